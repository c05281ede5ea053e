//! Prepared instances of [`GossipProtocol`], with members by name.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use swim_core::{
    Clock, GossipMessage, GossipProtocol, Incarnation, Member, MemberId, MemberState, MemberUpdate,
    Options,
};

use crate::{address, name};

/// Start of node 0 in Unix time, and the span in seconds within which the others start.
const FIRST_BOOT: u32 = 1_790_000_000;
const BOOT_SPAN: usize = 30_000_000;

/// Returns the boot epoch of a node. Members of a real cluster rarely start in the same second.
pub(crate) fn boot_epoch(node: usize) -> u32 {
    FIRST_BOOT + (node * 7_919 % BOOT_SPAN) as u32
}

fn incarnation(node: usize, version: u32) -> Incarnation {
    (u64::from(boot_epoch(node)) << 32) + u64::from(version)
}

/// Returns an Alive update about a node in some version.
pub fn alive(node: usize, version: u32) -> MemberUpdate {
    MemberUpdate {
        id: MemberId(name(node)),
        state: MemberState::Alive,
        incarnation: incarnation(node, version),
        address: Some(address(node)),
        metadata: Some(HashMap::new()),
    }
}

/// Returns the view of some nodes, as a seed sends it to a joining node.
pub fn view(nodes: impl IntoIterator<Item = usize>) -> GossipMessage {
    let last_update = Instant::now();
    let member = |node| Member {
        id: MemberId(name(node)),
        address: address(node),
        state: MemberState::Alive,
        incarnation: incarnation(node, 0),
        metadata: HashMap::new(),
        last_update,
    };
    GossipMessage::Sync { members: nodes.into_iter().map(member).collect() }
}

/// Clock that shows virtual time, so that runs repeat. Reading it costs as much as the machine's
/// clock.
#[derive(Debug, Clone)]
pub struct BenchClock {
    origin: Instant,
    /// Virtual time in nanoseconds; only one thread writes it.
    elapsed: Arc<AtomicU64>,
}

impl Default for BenchClock {
    fn default() -> Self {
        Self { origin: Instant::now(), elapsed: Arc::default() }
    }
}

impl BenchClock {
    /// Returns the virtual time without that cost.
    pub fn time(&self) -> Instant {
        self.origin + Duration::from_nanos(self.elapsed.load(Ordering::Relaxed))
    }

    /// Advances to a time; never goes back.
    pub fn advance_to(&self, time: Instant) {
        let elapsed = (time - self.origin).as_nanos() as u64;
        if elapsed > self.elapsed.load(Ordering::Relaxed) {
            self.elapsed.store(elapsed, Ordering::Relaxed);
        }
    }
}

impl Clock for BenchClock {
    fn now(&self) -> Instant {
        std::hint::black_box(Instant::now());
        self.time()
    }
}

/// Creates a node without members, with the options of an agent.
pub fn newcomer(me: usize, clock: BenchClock) -> GossipProtocol {
    let options =
        Options { boot_epoch: boot_epoch(me), events: true, seed: Some(7), ..Options::default() };
    let builder = GossipProtocol::builder(MemberId(name(me)), address(me));
    builder.options(options).clock(clock).build().expect("valid")
}

/// Joins through one member, which answers with `view`.
pub fn join(protocol: &mut GossipProtocol, seed: usize, view: GossipMessage) {
    protocol.bootstrap(vec![address(seed)]);
    protocol.handle_message(address(seed), view);
}

/// Creates node 0, which knows members 1 to `n` and has an empty queue.
pub fn joined_protocol(n: usize) -> (GossipProtocol, BenchClock) {
    let clock = BenchClock::default();
    let mut protocol = newcomer(0, clock.clone());
    join(&mut protocol, 1, view(1..=n));
    assert_eq!((protocol.cluster_size(), protocol.queue_len()), (n + 1, 0));
    (protocol, clock)
}

/// Gossips until the queue is empty.
pub fn drain(protocol: &mut GossipProtocol) {
    while protocol.queue_len() > 0 {
        protocol.handle_timer("gossip");
    }
}
