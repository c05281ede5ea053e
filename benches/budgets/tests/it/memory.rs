//! Memory per member, which must not grow with time.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use allocation_counter::measure;
use swim_benches::engine::{Counting, alive_update, drain, empty_engine, source};
use swim_benches::protocol::alive;
use swim_benches::{address, name};
use swim_core::engine::{Engine, Message};
use swim_core::{
    Clock, GossipAction, GossipMessage, GossipProtocol, Member, MemberId, MemberState,
    MemberUpdate, Options, Time, Timers,
};

use swim_benches::hot::{a_coordinate, joined};

use crate::support::{sized, skip_unless_sweep};

/// Cluster sizes at which tables that double are full or half empty, and one between. Tables of
/// names are full at 7/8 of a power of two.
const SIZES: [usize; 5] = [10_000, 14_337, 16_383, 16_384, 20_000];
/// Bytes apart from the tables: 1 KiB of bucket hashes, timers, short lists.
const FIXED: usize = 2 * 1_024;

/// Checks the live heap of a value that knows `n` members, with a budget in bytes per member.
fn check<T>(what: &str, n: usize, budget: usize, build: impl FnOnce() -> T) {
    let mut built = None;
    let live = measure(|| built = Some(build())).bytes_current as usize;
    let each = live as f64 / n as f64;
    println!("{what}, {n} members: {each:.1} bytes each, {live} in all");
    let max = budget * n + FIXED;
    assert!(live <= max, "{what}, {n} members: {live} bytes are more than {max}");
}

/// The answer to the join shows how much room is needed, so the tables have no spare room.
#[test]
fn engine_takes_24_bytes_per_member() {
    for n in SIZES {
        check("engine, joined", n, 24, || joined(0..=n, Options::default()));
    }
}

/// Tables grow by an eighth with the first new member after the join. If the seed did not know this
/// node, the node itself is that member.
#[test]
fn engine_with_grown_tables_takes_an_eighth_more() {
    for n in SIZES {
        check("engine, joined, and one more", n, 28, || joined(1..=n, Options::default()));
    }
    for n in [10_000, 16_384] {
        check("engine, one by one", n, 28, || grown_engine(n));
    }
}

/// Creates an engine that learned of members 1 to `n` one by one.
fn grown_engine(n: usize) -> Engine<()> {
    let (mut engine, mut out) = (empty_engine(), Counting::default());
    for member in 1..=n {
        let mut updates = [alive_update(member, 0)];
        engine.handle_message(Time::ZERO, source(1), Message::Gossip(&mut updates), &mut out);
    }
    drain(&mut engine);
    engine
}

/// Names have 11 bytes, addresses are IPv4, and there is no metadata.
#[test]
fn protocol_takes_at_most_195_bytes_per_member() {
    for n in SIZES {
        check("protocol, joined", n, 195, || joined_protocol(0..=n));
    }
}

#[test]
fn coordinates_take_15_bytes_per_member() {
    check("protocol, with coordinates", 10_000, 195 + 15, || located_protocol(10_000));
}

/// Tables grow as those of the engine.
#[test]
fn protocol_with_grown_tables_takes_little_more() {
    if skip_unless_sweep() {
        return;
    }
    for n in SIZES {
        check("protocol, joined, and one more", n, 216, || joined_protocol(1..=n));
    }
    for n in [10_000, 16_384] {
        check("protocol, one by one", n, 216, || grown_protocol(n));
    }
}

/// Creates a protocol after the answer to its join.
fn joined_protocol(nodes: impl Iterator<Item = usize>) -> GossipProtocol {
    let mut joiner = fresh_protocol();
    joiner.bootstrap(vec![address(1)]);
    let members = nodes.map(member).collect();
    joiner.handle_message(address(1), GossipMessage::Sync { members });
    drain_queue(joiner)
}

/// Creates a protocol that learned of nodes 1 to `n` one by one.
fn grown_protocol(n: usize) -> GossipProtocol {
    let mut protocol = fresh_protocol();
    for node in 1..=n {
        let updates = vec![MemberUpdate { id: exact(name(node)), ..alive(node, 0) }];
        protocol.handle_message(address(1), GossipMessage::Gossip { updates });
    }
    drain_queue(protocol)
}

/// Creates a protocol that has received the network coordinates of all members.
fn located_protocol(n: usize) -> GossipProtocol {
    let mut protocol = joined_protocol(0..=n);
    let mut located = 0;
    while located < n {
        for action in protocol.tick() {
            let GossipAction::Send { to, message: GossipMessage::Ping { seq, .. } } = action else {
                continue;
            };
            let from = protocol.record_at(&to).expect("a member").id.clone();
            let coordinate = a_coordinate();
            protocol.handle_message(to, GossipMessage::LocatedAck { seq, from, coordinate });
            located += 1;
        }
    }
    protocol
}

fn fresh_protocol() -> GossipProtocol {
    let options = Options { timers: Timers::Named, ..Options::default() };
    GossipProtocol::builder(MemberId(name(0)), address(0)).options(options).build().expect("valid")
}

fn drain_queue(mut protocol: GossipProtocol) -> GossipProtocol {
    while protocol.queue_len() > 0 {
        protocol.handle_timer("gossip");
    }
    protocol
}

/// Removes spare room, as in names from the codec.
fn exact(mut name: String) -> MemberId {
    name.shrink_to_fit();
    MemberId(name)
}

fn member(node: usize) -> Member {
    Member {
        id: exact(name(node)),
        address: address(node),
        state: MemberState::Alive,
        incarnation: alive(node, 0).incarnation,
        metadata: HashMap::new(),
        last_update: start(),
    }
}

#[test]
fn suspicions_and_refutations_do_not_grow_the_heap() {
    let thousands = sized(2, 10);
    let mut churn = Churn::new();
    churn.live(1_000);
    let before = *churn.protocol.stats();
    let info = measure(|| churn.live(1_100 * thousands as usize));
    let stats = churn.protocol.stats();
    let [suspicions, deaths] = [stats.suspicions - before.suspicions, stats.deaths - before.deaths];
    println!("{suspicions} suspicions, {deaths} deaths: {info:?}");
    assert!(
        suspicions > 1_000 * thousands && deaths > 100 * thousands,
        "too few suspicions or deaths"
    );
    let grown = info.bytes_current;
    assert!(grown.abs() <= 1_024, "the heap has changed by {grown} bytes");
}

fn start() -> Instant {
    static START: OnceLock<Instant> = OnceLock::new();
    *START.get_or_init(Instant::now)
}

/// Clock with virtual time in microseconds.
#[derive(Clone, Default)]
struct VirtualClock(Arc<AtomicU64>);

impl VirtualClock {
    fn set(&self, now: Instant) {
        self.0.store((now - start()).as_micros() as u64, Ordering::Relaxed);
    }
}

impl Clock for VirtualClock {
    fn now(&self) -> Instant {
        start() + Duration::from_micros(self.0.load(Ordering::Relaxed))
    }
}

/// Node in a cluster where members are silent at times. Each member in turn is reported suspect and
/// then refutes, some in time and others after their death.
struct Churn {
    protocol: GossipProtocol,
    clock: VirtualClock,
    incarnations: [u32; PEERS],
    seconds: u64,
}

const PEERS: usize = 64;

impl Churn {
    fn new() -> Self {
        let clock = VirtualClock::default();
        let options = Options { seed: Some(7), ..Options::default() };
        let builder = GossipProtocol::builder(MemberId(name(0)), address(0)).options(options);
        let mut protocol = builder.clock(clock.clone()).build().expect("valid");
        let updates = (1..=PEERS).map(|node| alive(node, 0)).collect();
        protocol.handle_message(address(1), GossipMessage::Gossip { updates });
        Self { protocol, clock, incarnations: [0; PEERS], seconds: 0 }
    }

    fn live(&mut self, periods: usize) {
        for _ in 0..periods {
            self.seconds += 1;
            self.run_timers(start() + Duration::from_secs(self.seconds));
            self.gossip_state(self.peer(0), MemberState::Suspect);
            for (parity, seconds_later) in [(0, 2), (1, 12)] {
                let peer = self.peer(seconds_later);
                if peer % 2 == parity {
                    self.incarnations[peer - 1] += 1;
                    self.gossip_state(peer, MemberState::Alive);
                }
            }
        }
    }

    /// Returns the member whose turn was `ago` seconds before.
    fn peer(&self, ago: u64) -> usize {
        1 + self.seconds.wrapping_sub(ago) as usize % PEERS
    }

    fn gossip_state(&mut self, peer: usize, state: MemberState) {
        let update = alive(peer, self.incarnations[peer - 1]);
        let updates = vec![MemberUpdate { state, ..update }];
        let sender = address(1 + peer % PEERS);
        self.protocol.handle_message(sender, GossipMessage::Gossip { updates });
    }

    fn run_timers(&mut self, end: Instant) {
        while let Some(due) = self.protocol.next_timeout().filter(|due| *due < end) {
            self.clock.set(due);
            for action in self.protocol.handle_timeout(due) {
                if let GossipAction::Send { to, message } = action {
                    self.answer(to, message);
                }
            }
        }
        self.clock.set(end);
    }

    /// Answers for a member. One in eight is silent at a time, also for relays.
    fn answer(&mut self, to: SocketAddr, message: GossipMessage) {
        let node = (1..=PEERS).find(|&node| address(node) == to).expect("a fellow");
        let silent = (node as u64 + self.seconds / 16).is_multiple_of(8);
        let answer = match message {
            GossipMessage::Ping { seq, .. } if !silent => {
                GossipMessage::Ack { seq, from: MemberId(name(node)) }
            }
            GossipMessage::PingReq { seq, .. } => {
                GossipMessage::Nack { seq, from: MemberId(name(node)) }
            }
            _ => return,
        };
        self.protocol.handle_message(to, answer);
    }
}
