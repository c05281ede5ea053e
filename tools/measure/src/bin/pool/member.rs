//! The packets that one simulated member sends to the measured agent of its own accord.
//!
//! They and their times are those of a real member with the profile `lan`, among more than 200.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use swim_core::{GossipMessage, MemberId, MemberState, MemberUpdate, Seq};
use swim_wire::encode_frame_header;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;
use tokio::time::{sleep, timeout};

use crate::Outcome;
use crate::mirror::{self, Mirror};

/// The timeouts of the challenges by datagram.
const CHALLENGES: [Duration; 3] =
    [Duration::from_millis(300), Duration::from_millis(600), Duration::from_millis(1_200)];
const PING_TIMEOUT: Duration = Duration::from_millis(25);
/// Time from the second ping of a probe until relays are asked, and the time that these have.
const RELAY_DELAY: Duration = Duration::from_millis(100);
const RELAY_TIME: Duration = Duration::from_millis(275);
const RELAYS: usize = 3;
const STREAM_TIMEOUT: Duration = Duration::from_secs(5);
/// The mean wait for the receipt of an answer, and the repeat that goes by stream.
const RECEIPT_WAIT: Duration = Duration::from_millis(400);
const STREAM_REPEAT: u32 = 6;
const MAX_REPEATS: u32 = 8;

static NEXT_SEQ: AtomicU64 = AtomicU64::new(1 << 40);

#[derive(Clone)]
pub(crate) struct Member {
    mirror: Arc<Mirror>,
    host: IpAddr,
}

impl Member {
    pub(crate) fn new(mirror: &Arc<Mirror>, number: u32) -> Self {
        Self { mirror: Arc::clone(mirror), host: mirror.address(number).ip() }
    }

    /// Validates the address of a new member. Returns true if that has answered.
    pub(crate) async fn validate(&self) -> Outcome<bool> {
        let seq = self.open_ping(Seq::Cookie);
        // The ack may have three times the bytes of the ping.
        let from = MemberId("?".repeat(1 + self.agent_name().as_str().len() / 3));
        let challenge = [GossipMessage::Ping { seq, from }];
        for wait in CHALLENGES {
            self.send(&challenge)?;
            sleep(wait).await;
            if self.has_ack(seq) {
                return Ok(true);
            }
        }
        self.ask_by_stream(&challenge).await
    }

    /// Checks a gossiped crash. Returns true if the member answers, which then gets the suspicion of
    /// its `incarnation`.
    pub(crate) async fn check_crash(&self, incarnation: u64) -> Outcome<bool> {
        let seq = self.open_ping(Seq::Probe);
        let ping = [self.ping(seq)];
        self.send(&ping)?;
        let by_datagram = async {
            sleep(PING_TIMEOUT).await;
            if self.has_ack(seq) { Ok(()) } else { self.send(&ping) }
        };
        let (sent, has_answer) = tokio::join!(by_datagram, self.ask_by_stream(&ping));
        sent?;
        let has_answer = has_answer? || self.has_ack(seq);
        if has_answer {
            self.send(&[self.accusation(MemberState::Suspect, incarnation)])?;
        }
        Ok(has_answer)
    }

    /// Sends the ping of a monitor, or the last one before a verdict.
    pub(crate) fn ping_suspect(&self, incarnation: u64) -> Outcome {
        let ping = self.ping(NEXT_SEQ.fetch_add(1, Relaxed));
        self.send(&[ping, self.accusation(MemberState::Suspect, incarnation)])
    }

    /// Sends its death to a member that has returned.
    pub(crate) fn report_death(&self, incarnation: u64) -> Outcome {
        self.send(&[self.accusation(MemberState::Dead, incarnation)])
    }

    /// Acknowledges and answers a query. Returns true if the receipt has come.
    pub(crate) async fn answer(&self, query: u64) -> Outcome<bool> {
        let responses = [None, Some(b"0.7".to_vec())].map(|payload| {
            let (from, to) = (MemberId(mirror::name(self.host)), self.agent_name());
            GossipMessage::QueryAnswer { query, from, to, relay: false, payload, declined: None }
        });
        for repeat in 0..=MAX_REPEATS {
            let wait = sleep(RECEIPT_WAIT);
            if repeat == STREAM_REPEAT {
                self.ask_by_stream(&responses).await?;
            } else {
                self.send(&responses)?;
            }
            wait.await;
            if self.mirror.receipts().contains(&self.host) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Runs a routine probe. Returns false if it would end in a suspicion.
    pub(crate) async fn probe(&self) -> Outcome<bool> {
        let seq = self.open_ping(Seq::Probe);
        let ping = [self.ping(seq)];
        for wait in [PING_TIMEOUT, RELAY_DELAY] {
            self.send(&ping)?;
            sleep(wait).await;
            if self.has_ack(seq) {
                return Ok(true);
            }
        }
        (0..RELAYS).try_for_each(|_| self.send(&ping))?;
        let (by_stream, ()) =
            tokio::join!(timeout(RELAY_TIME, self.ask_by_stream(&ping)), sleep(RELAY_TIME));
        Ok(by_stream.unwrap_or(Ok(false))? || self.has_ack(seq))
    }

    fn agent_name(&self) -> MemberId {
        MemberId(mirror::name(self.mirror.agents[1].ip()))
    }

    fn open_ping(&self, kind: fn(u64) -> Seq) -> u64 {
        let seq = kind(NEXT_SEQ.fetch_add(1, Relaxed)).write();
        self.mirror.open_pings().insert(seq);
        seq
    }

    fn has_ack(&self, seq: u64) -> bool {
        !self.mirror.open_pings().contains(&seq)
    }

    fn ping(&self, seq: u64) -> GossipMessage {
        GossipMessage::Ping { seq, from: MemberId(mirror::name(self.host)) }
    }

    fn accusation(&self, state: MemberState, incarnation: u64) -> GossipMessage {
        let id = self.agent_name();
        let update = MemberUpdate { id, state, incarnation, address: None, metadata: None };
        GossipMessage::Gossip { updates: vec![update] }
    }

    fn send(&self, messages: &[GossipMessage]) -> Outcome {
        Ok(self.mirror.send(
            self.host,
            self.mirror.agents[1],
            &self.mirror.packet(messages, None),
        )?)
    }

    /// Returns true if the agent answers. Only a shortage of this program is an error.
    async fn ask_by_stream(&self, messages: &[GossipMessage]) -> Outcome<bool> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(SocketAddr::new(self.host, 0))?;
        let packet = self.mirror.packet(messages, None);
        let request = [&encode_frame_header(packet.len())?, &packet[..]].concat();
        let exchange = async {
            let mut stream = socket.connect(self.mirror.agents[1]).await?;
            stream.write_all(&request).await?;
            stream.read_u8().await
        };
        let timed_out = Err(io::Error::from(ErrorKind::TimedOut));
        Ok(timeout(STREAM_TIMEOUT, exchange).await.unwrap_or(timed_out).is_ok())
    }
}
