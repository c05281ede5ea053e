//! al8n's memberlist as a [`Node`]: its tasks run on one thread of tokio, because the crate has no
//! state machine without them. Datagrams stay in memory, the clock stands still, and repeating
//! timers fire by hand. Each figure includes tokio's scheduler.

#[path = "memberlist/by_hand.rs"]
mod by_hand;
#[path = "memberlist/memory.rs"]
mod memory;

use std::net::SocketAddr;
use std::time::Duration;

use memberlist_core::Options;
use memberlist_core::bytes::Bytes;
use memberlist_core::proto::{
    Ack, Alive, Data as _, Message, MessagesDecoder, Nack, NodeId, Payload, Ping, ProtoEncoder,
};
use memberlist_core::transport::{Node as Peer, Packet};
use swim_benches::{MemberVersion, Node, Wire, address, name, node_at};
use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;

use self::by_hand::Timer;
use self::memory::{Memory, Peers};

type Messages = Vec<Message<NodeId, SocketAddr>>;

/// Interval of HashiCorp's LAN configuration. The crate's own is 500 ms, but its pings time out
/// only after 1 s.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout of a ping, from the same configuration.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// Interval of gossip, the same in both configurations.
const GOSSIP_INTERVAL: Duration = Duration::from_millis(200);
/// Gossip ticks per second.
const TICKS: u32 = 5;
/// Maximum size of a datagram in bytes: the default of memberlist's UDP transport.
const BUDGET: usize = 1_472;
/// tokio rounds timeouts up to the next millisecond.
const ROUNDING: Duration = Duration::from_millis(1);

/// One node of memberlist.
pub(crate) struct Memberlist {
    runtime: Runtime,
    memberlist: memberlist_core::Memberlist<Memory>,
    peers: Peers,
    probe: Timer,
    gossip: Timer,
    /// Datagrams that the last run of the tasks sent, with their receivers.
    sent: Vec<(SocketAddr, Payload)>,
    wire: Wire,
    wake_ups: u64,
    /// Whether the ping of this period has timed out.
    timed_out: bool,
    n: usize,
    joins: bool,
    /// Retransmit limit of an update.
    transmissions: u64,
    /// Number of datagrams until the queue is empty, if each has room for all updates.
    until_empty: u64,
}

impl Memberlist {
    /// Runs all tasks until they wait for a datagram or a timer, and sends their datagrams.
    pub(crate) fn run(&mut self) {
        self.runtime.block_on(tokio::task::yield_now());
        self.peers.take_sent(&mut self.sent);
        self.sent.iter().for_each(|(_, datagram)| self.wire.send(datagram.as_slice()));
    }

    /// Advances the clock.
    fn pass(&mut self, time: Duration) {
        self.runtime.block_on(tokio::time::advance(time));
    }

    /// Returns the sequence number in the datagram sent last.
    fn sequence_number(&self) -> u32 {
        let number = |message| match message {
            Message::Ping(ping) => Some(ping.sequence_number()),
            Message::IndirectPing(ping) => Some(ping.sequence_number()),
            _ => None,
        };
        decode(&self.wire.last).into_iter().find_map(number).expect("a ping or a request")
    }
}

fn peer(node: usize) -> Peer<NodeId, SocketAddr> {
    Peer::new(id(node), address(node))
}

fn id(node: usize) -> NodeId {
    NodeId::new(name(node)).expect("a short name")
}

/// Returns an update. Incarnation 0 is that of unknown members.
fn alive((member, version): MemberVersion) -> Message<NodeId, SocketAddr> {
    Alive::new(version + 1, peer(member)).into()
}

fn encode(messages: &[Message<NodeId, SocketAddr>]) -> Vec<u8> {
    let encoder = ProtoEncoder::new(BUDGET).with_messages(messages);
    let mut datagrams = encoder.encode();
    let datagram = datagrams.next().expect("a datagram").expect("valid messages");
    assert!(datagrams.next().is_none(), "the messages fit into one datagram");
    datagram.as_slice().to_vec()
}

fn messages(datagram: &[u8]) -> MessagesDecoder<NodeId, SocketAddr, &[u8]> {
    MessagesDecoder::new(datagram).expect("a peer's datagram")
}

fn decode(datagram: &[u8]) -> Messages {
    let owned = |message| Message::from_ref(message).expect("a peer's message");
    messages(datagram).iter().map(|message| owned(message.expect("a peer's message"))).collect()
}

impl Node for Memberlist {
    const NAME: &'static str = "memberlist-core";
    const VERSIONS: u32 = u32::MAX - 2;
    type Decoded = Messages;

    /// Returns datagrams full of updates, each after its length, because the crate learns a view
    /// only from a stream.
    fn view(n: usize) -> Vec<u8> {
        let updates: Vec<_> = (1..=n).map(|member| alive((member, 0))).collect();
        let datagrams = updates.chunks(16).map(encode);
        datagrams.flat_map(|it| [&(it.len() as u16).to_be_bytes()[..], &it].concat()).collect()
    }

    fn newcomer(n: usize, joins: bool) -> Self {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            // By default, a run would end after 61 steps of tasks.
            .event_interval(u32::MAX)
            .build()
            .expect("a runtime without I/O");
        let options = Options::lan()
            .with_probe_interval(PROBE_INTERVAL)
            .with_probe_timeout(PROBE_TIMEOUT)
            .with_gossip_interval(GOSSIP_INTERVAL)
            .with_push_pull_interval(Duration::ZERO);
        let retransmit_mult = options.retransmit_mult() as u64;
        let (memory, peers) = Memory::new(id(0), address(0), BUDGET);
        let memberlist = runtime
            .block_on(memberlist_core::Memberlist::new(memory, options))
            .expect("a transport in memory");
        // The tasks start their timers after a random part of the interval.
        runtime.block_on(async {
            tokio::task::yield_now().await;
            tokio::time::advance(PROBE_INTERVAL + ROUNDING).await;
            tokio::task::yield_now().await;
        });
        Self {
            runtime,
            memberlist,
            peers,
            probe: Timer::started(PROBE_INTERVAL),
            gossip: Timer::started(GOSSIP_INTERVAL),
            sent: Vec::new(),
            wire: Wire::default(),
            wake_ups: 0,
            timed_out: false,
            n,
            joins,
            transmissions: retransmit_mult * ((n + 2) as f64).log10().ceil() as u64,
            until_empty: 0,
        }
    }

    fn learn(&mut self, mut view: &[u8]) {
        while let Some((&len, rest)) = view.split_first_chunk() {
            let (datagram, rest) = rest.split_at(u16::from_be_bytes(len).into());
            self.receive(1, datagram);
            view = rest;
        }
        if self.joins {
            // Larger datagrams empty the queue in a few ticks.
            self.peers.set_budget(usize::MAX / 2);
            while self.waiting() > 0 {
                self.gossip();
            }
            self.peers.set_budget(BUDGET);
        }
        let alive = self.runtime.block_on(self.memberlist.num_online_members());
        assert_eq!(alive, self.n + 1, "all members and the node itself");
    }

    fn ping(&self, member: usize, updates: &[MemberVersion]) -> Vec<u8> {
        let mut messages = vec![Ping::new(77, peer(member), peer(0)).into()];
        messages.extend(updates.iter().copied().map(alive));
        encode(&messages)
    }

    fn receive(&mut self, from: usize, datagram: &[u8]) {
        if messages(datagram).num_msgs() > 1 {
            self.until_empty += self.transmissions;
        }
        let datagram = Bytes::copy_from_slice(datagram);
        self.peers.send(Packet::new(address(from), Instant::now(), datagram));
        self.run();
    }

    fn start_probe(&mut self) {
        if std::mem::take(&mut self.timed_out) {
            self.pass(PROBE_INTERVAL - PROBE_TIMEOUT);
            self.run();
        }
        self.wake_ups += 1;
        self.probe.fire();
        self.run();
    }

    fn pinged(&self) -> usize {
        node_at(self.sent.last().expect("a ping was sent").0)
    }

    fn ack(&mut self) -> Vec<u8> {
        encode(&[Ack::new(self.sequence_number()).into()])
    }

    fn ask_relays(&mut self) {
        self.wake_ups += 1;
        self.pass(PROBE_TIMEOUT + ROUNDING);
        self.run();
        self.timed_out = true;
    }

    fn nacks(&mut self) -> Vec<(usize, Vec<u8>)> {
        let nack = encode(&[Nack::new(self.sequence_number()).into()]);
        self.sent.iter().map(|(relay, _)| (node_at(*relay), nack.clone())).collect()
    }

    /// Fires the gossip ticks. Exchanges of full views, every 30 s or less often, are switched off.
    fn idle(&mut self) {
        (0..TICKS).for_each(|_| _ = self.gossip());
    }

    fn gossip(&mut self) -> bool {
        self.wake_ups += 1;
        self.gossip.fire();
        self.run();
        self.until_empty = match self.sent.len() as u64 {
            0 => 0,
            sent => self.until_empty.saturating_sub(sent),
        };
        true
    }

    /// Returns eight updates for each datagram with updates, because the crate hides its queue.
    fn waiting(&self) -> usize {
        8 * self.until_empty.div_ceil(self.transmissions) as usize
    }

    fn wake_ups(&self) -> u64 {
        self.wake_ups
    }

    fn wire(&self) -> &Wire {
        &self.wire
    }

    fn decode(&mut self, datagram: &[u8]) -> Messages {
        decode(datagram)
    }

    fn encode(&mut self, messages: &Messages) -> usize {
        let encoder = ProtoEncoder::new(BUDGET).with_messages(messages);
        let datagram = encoder.encode().next().expect("a datagram").expect("valid messages");
        std::hint::black_box(datagram).as_slice().len()
    }
}
