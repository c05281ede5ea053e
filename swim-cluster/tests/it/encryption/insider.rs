//! Tests of an attacker that has the cluster's key and forges packets of members. Virtual time.
//! `docs/internals/wire-format.md` describes the packets.
#![cfg(feature = "seal")]

use std::time::Duration;

use crate::support::{Raw, addr, alive, builder, cluster_of, state, sweep};
use aes_gcm::Aes256Gcm;
use aes_gcm::aead::{AeadInOut as _, KeyInit as _};
use bytes::BytesMut;
use hkdf::Hkdf;
use sha2::Sha256;
use swim_cluster::keys::{Algorithm, Key, Keyring, Mode, Zeroizing};
use swim_cluster::{EventItem, EventKind, EventStream, Node};
use swim_core::{GossipMessage, MemberState, Options};
use swim_transport::{Network, Transport as _};
use swim_wire::encode_frame_header;
use swim_wire::seal::{Carrier, Seal};
use tokio::io::AsyncWriteExt as _;
use tokio::time::{sleep, timeout};

const SECRET: [u8; 32] = *b"32 bytes that no two tests share";

fn ring() -> Keyring {
    Keyring::new(Key::new(Algorithm::Aes256Gcm, Zeroizing::new(SECRET)).expect("a key"))
}

/// Attacker that has the key and is no member.
struct Insider {
    raw: Raw,
    seal: Seal,
}

impl Insider {
    fn new(network: &Network) -> Self {
        let seal = Seal::new("swim", ring(), Mode::Require).expect("a random source");
        Self { raw: Raw::new(network, 99), seal }
    }

    /// Returns the plaintext header of a member's packet without the counter. It identifies the
    /// member's session.
    async fn session(&self, of: u8) -> [u8; 17] {
        let mut packet = self.raw.packet(&[GossipMessage::Ping { seq: 1, from: "x".into() }]);
        self.seal.seal(Carrier::Datagram, &mut packet).unwrap();
        self.raw.transport.send_to(addr(of), &packet).unwrap();
        let mut answer = BytesMut::new();
        while self.raw.transport.recv_from(&mut answer).await.unwrap() != addr(of) {}
        answer[..17].try_into().unwrap()
    }

    /// Exhausts a member's session at other agents: they receive its last possible packet first.
    async fn exhaust(&self, session: [u8; 17], at: &[u8]) {
        self.exhaust_datagrams(session, at);
        self.exhaust_streams(session, at).await;
    }

    async fn exhaust_streams(&self, session: [u8; 17], at: &[u8]) {
        for &to in at {
            let packet = last_packet(session, 2);
            let mut stream = self.raw.transport.connect(addr(to)).await.unwrap();
            stream.write_all(&encode_frame_header(packet.len()).unwrap()).await.unwrap();
            stream.write_all(&packet).await.unwrap();
        }
    }

    fn exhaust_datagrams(&self, session: [u8; 17], at: &[u8]) {
        for &to in at {
            self.raw.transport.send_to(addr(to), &last_packet(session, 1)).unwrap();
        }
    }
}

/// Returns the last packet of a session, in the format of `docs/internals/wire-format.md`.
fn last_packet(session: [u8; 17], carrier: u8) -> Vec<u8> {
    let info: [&[u8]; 3] = [b"swim seal 1 session", &[1, carrier], &session[5..]];
    let mut key = [0; 32];
    Hkdf::<Sha256>::from_prk(&SECRET).unwrap().expand_multi_info(&info, &mut key).unwrap();
    let header = [&session[..], &[0xff; 4]].concat();
    let nonce = [0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff];
    let aad = [&header[..], b"swim"].concat();
    let mut text = *b"anything";
    let cipher = Aes256Gcm::new(&key.into());
    let tag = cipher.encrypt_inout_detached(&nonce.into(), &aad, text[..].as_mut().into()).unwrap();
    [&header[..], &text, &tag].concat()
}

/// Starts agents 1 to `count` with the protocol's default timing, and waits until they know each
/// other.
async fn cluster(network: &Network, count: u8) -> Vec<Node> {
    let agents = cluster_of(1..=count, |number| {
        let options = Options { seed: Some(number.into()), boot_epoch: 1, ..Options::default() };
        builder(network, number).options(options).seal(ring(), Mode::Require)
    })
    .await;
    sleep(Duration::from_secs(20)).await;
    agents
}

/// Returns the members that any stream has reported as dead so far.
fn dead(streams: &mut [EventStream]) -> Vec<String> {
    let mut dead = Vec::new();
    for events in streams {
        while let Some(item) = events.try_next() {
            if let EventItem::Event(event) = item
                && event.kind == EventKind::Died
            {
                dead.push(event.name);
            }
        }
    }
    dead
}

async fn refused(agents: &[Node]) -> u64 {
    let mut refused = 0;
    for agent in agents {
        refused += agent.info().await.unwrap().counters.refused_replayed;
    }
    refused
}

#[tokio::test(start_paused = true)]
async fn exhausted_session_causes_no_death() {
    for count in sweep([2, 3, 5, 12]) {
        let network = Network::new();
        let agents = cluster(&network, count).await;
        let mut events: Vec<_> = agents.iter().map(Node::events).collect();
        let insider = Insider::new(&network);
        let others: Vec<u8> = (1..=count).filter(|number| *number != 2).collect();
        // At ten different moments of the protocol period.
        for round in 0..10 {
            insider.exhaust(insider.session(2).await, &others).await;
            sleep(Duration::from_millis(10_000 + 100 * round)).await;
        }
        let before = refused(&agents).await;
        sleep(Duration::from_secs(60)).await;
        assert!(before > 0 && refused(&agents).await == before, "no more packets are dropped");
        assert_eq!(dead(&mut events), Vec::<String>::new(), "among {count}");
    }
}

#[tokio::test(start_paused = true)]
async fn repeatedly_exhausted_member_recovers_after_the_attack() {
    for count in sweep([2, 3, 8]) {
        let network = Network::new();
        let agents = cluster(&network, count).await;
        let insider = Insider::new(&network);
        let others: Vec<u8> = (1..=count).filter(|number| *number != 2).collect();
        let mut last = [0; 17];
        for _ in 0..600 {
            let session = insider.session(2).await;
            if session != last {
                insider.exhaust(session, &others).await;
                last = session;
            }
            sleep(Duration::from_millis(100)).await;
        }
        for agent in &agents {
            alive(agent, count.into()).await;
        }
        sleep(Duration::from_secs(60)).await;
        assert!(agents.iter().all(|it| it.members().count(MemberState::Alive) == others.len() + 1));
    }
}

#[tokio::test(start_paused = true)]
async fn all_sessions_exhausted_at_once_recover() {
    let network = Network::new();
    let agents = cluster(&network, 5).await;
    let mut events: Vec<_> = agents.iter().map(Node::events).collect();
    let insider = Insider::new(&network);
    let mut sessions = Vec::new();
    for number in 1..=5 {
        sessions.push(insider.session(number).await);
    }
    for (number, session) in (1..).zip(sessions) {
        let others: Vec<u8> = (1..=5).filter(|other| *other != number).collect();
        insider.exhaust(session, &others).await;
    }
    sleep(Duration::from_secs(20)).await;
    let before = refused(&agents).await;
    sleep(Duration::from_secs(60)).await;
    assert!(before > 0 && refused(&agents).await == before);
    assert_eq!(dead(&mut events), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn exhausted_datagram_session_delivers_events_within_seconds() {
    for count in [2, 5] {
        let network = Network::new();
        let agents = cluster(&network, count).await;
        let insider = Insider::new(&network);
        let others: Vec<u8> = (1..=count).filter(|number| *number != 2).collect();
        insider.exhaust_datagrams(insider.session(2).await, &others);
        sleep(Duration::from_secs(10)).await;
        let mut events = agents[0].events();
        agents[1].send_event("e", Vec::new()).await.unwrap();
        let arrived = timeout(Duration::from_secs(10), async {
            while !matches!(events.next().await, Some(EventItem::User(_))) {}
        });
        arrived.await.expect("an event");
        assert!(refused(&agents).await > 0);
    }
}

#[tokio::test(start_paused = true)]
async fn exhausted_stream_session_recovers_after_one_failure() {
    let network = Network::new();
    let agents = cluster(&network, 2).await;
    let insider = Insider::new(&network);
    insider.exhaust_streams(insider.session(2).await, &[1]).await;
    assert_eq!(refused(&agents).await, 0);
    agents[1].join(vec![addr(1).to_string()]).await.unwrap();
    assert!(refused(&agents).await > 0, "the first request fails");
}

#[tokio::test(start_paused = true)]
async fn session_exhausted_during_partition_recovers() {
    for victim in [1, 2] {
        let network = Network::new();
        let agents = cluster(&network, 2).await;
        network.cut(addr(1), addr(2));
        state(&agents[0], "n2", MemberState::Dead).await;
        state(&agents[1], "n1", MemberState::Dead).await;
        let insider = Insider::new(&network);
        insider.exhaust(insider.session(victim).await, &[3 - victim]).await;
        network.heal(addr(1), addr(2));
        for agent in &agents {
            alive(agent, 2).await;
        }
    }
}
