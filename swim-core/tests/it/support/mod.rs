//! A cluster on virtual time: real protocols on a simulated network, without sockets or waiting.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use proptest::test_runner::{Config as ProptestConfig, FileFailurePersistence, RngAlgorithm};
use rand::{RngExt as _, SeedableRng as _};
use rand_pcg::Pcg32;
use swim_core::{
    Clock, Decline, EventKind, GossipAction, GossipProtocol, Mechanisms, MemberEvent, MemberId,
    MemberState, Options, Timers, UserEvent, UserQuery,
};

mod clock;
pub(crate) mod events;
pub(crate) mod lone;
mod named_timers;
mod network;
mod users;

pub(crate) use clock::ManualClock;
use named_timers::NamedTimers;
pub(crate) use named_timers::{Fired, TICK, prototype};
pub(crate) use network::Sent;
use network::{Blocked, Censor, Distances, Packet, Tamper};

pub(crate) fn addr(node: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, (node / 250) as u8, (node % 250) as u8 + 1], 7946))
}

pub(crate) fn id(node: usize) -> MemberId {
    MemberId(format!("node-{node:06}"))
}

/// Returns the default options with these mechanisms.
pub(crate) fn with(mechanisms: Mechanisms) -> Options {
    Options { mechanisms, ..Options::default() }
}

/// Returns options with which a node applies gossiped deaths without a check, for tests of what
/// follows a death.
pub(crate) fn unchecked() -> Options {
    with(Mechanisms { verify: false, ..Mechanisms::all() })
}

/// Returns options with which a node gossips every new member, for tests that fill the queue with
/// them. Such a node still compares views periodically.
pub(crate) fn gossiping_all() -> Options {
    with(Mechanisms { checks: false, ..Mechanisms::all() })
}

/// Returns a configuration with this many cases in a sweep. Failed cases run first: their seeds are
/// kept in a file beside the test.
pub(crate) fn cases(cases: u32) -> ProptestConfig {
    let beside = FileFailurePersistence::WithSource("proptest-regressions");
    ProptestConfig {
        cases: sized(cases / 4, cases),
        failure_persistence: Some(Box::new(beside)),
        // ChaCha, the default generator, takes longer in a debug build than the code under test.
        rng_algorithm: RngAlgorithm::XorShift,
        ..ProptestConfig::default()
    }
}

/// Ack or answer to a query: time, receiving node, query ID, sender, payload of an answer.
pub(crate) type QueryReply = (u64, usize, u64, MemberId, Option<Vec<u8>>);

struct Node {
    protocol: GossipProtocol,
    address: SocketAddr,
    /// The node neither receives nor wakes up before this time.
    frozen_until: u64,
    /// Packets from and to the node are delayed until this time.
    held_until: u64,
    /// Fractions of packets that are lost on the way out and in, streams included.
    loss_out: f64,
    loss_in: f64,
    /// Time of the next wake-up, as entered in [`Cluster::wakes`].
    wake: Option<u64>,
    /// `None` if the protocol owns its timers.
    timers: Option<NamedTimers>,
}

/// Nodes, the packets between them, and the events that they reported.
pub(crate) struct Cluster {
    pub(crate) clock: ManualClock,
    nodes: BTreeMap<usize, Node>,
    /// Times at which nodes wake up next. Asking every node before each packet took most of the
    /// time.
    wakes: BTreeSet<(u64, usize)>,
    at: BTreeMap<SocketAddr, usize>,
    due: BinaryHeap<Reverse<(u64, u64)>>,
    packets: BTreeMap<u64, Packet>,
    sequence: u64,
    rng: Pcg32,
    /// Options of the next node to start.
    pub(crate) options: Options,
    pub(crate) loss: f64,
    pub(crate) duplication: f64,
    pub(crate) latency: (u64, u64),
    /// Latency by pair of addresses. Replaces `latency`.
    distances: Option<Distances>,
    tamper: Option<Tamper>,
    /// Partition groups. Nodes in different groups do not reach each other.
    groups: BTreeMap<SocketAddr, u32>,
    cut: BTreeSet<(SocketAddr, SocketAddr)>,
    censor: Option<Censor>,
    /// Pairs of addresses between which datagrams are lost. Streams still pass.
    blocked: Option<Blocked>,
    /// Messages sent since recording began, if it has.
    sent: Option<Vec<Sent>>,
    /// Member events: virtual time in microseconds, reporting node, event.
    pub(crate) events: Vec<(u64, usize, MemberEvent)>,
    /// Changes of state: time, reporting node, member, new state. Only with named timers.
    pub(crate) changes: Vec<(u64, usize, MemberId, MemberState)>,
    /// The ticks and named timers that have fired.
    pub(crate) fired: Vec<Fired>,
    /// User events: time, receiving node, event.
    pub(crate) received: Vec<(u64, usize, Arc<UserEvent>)>,
    /// Queries: time, receiving node, query ID, query.
    pub(crate) asked: Vec<(u64, usize, u64, Arc<UserQuery>)>,
    /// Acks and answers to queries.
    pub(crate) answers: Vec<QueryReply>,
    /// Declined queries: query ID, declining member, reason.
    pub(crate) declined: Vec<(u64, MemberId, Decline)>,
    pub(crate) datagrams: u64,
    /// Boot epoch of the next node to start.
    pub(crate) epoch: u32,
    answering: Option<SocketAddr>,
    /// Arrival times of the last message. An `Evidence` message travels with it.
    companion: Vec<u64>,
}

impl Cluster {
    pub(crate) fn new(seed: u64, options: Options) -> Self {
        Self {
            clock: ManualClock::new(),
            nodes: BTreeMap::new(),
            wakes: BTreeSet::new(),
            at: BTreeMap::new(),
            due: BinaryHeap::new(),
            packets: BTreeMap::new(),
            sequence: 0,
            rng: Pcg32::seed_from_u64(seed),
            options,
            loss: 0.0,
            duplication: 0.0,
            latency: (500, 1_500),
            distances: None,
            tamper: None,
            groups: BTreeMap::new(),
            cut: BTreeSet::new(),
            censor: None,
            blocked: None,
            sent: None,
            events: Vec::new(),
            changes: Vec::new(),
            fired: Vec::new(),
            received: Vec::new(),
            asked: Vec::new(),
            answers: Vec::new(),
            declined: Vec::new(),
            datagrams: 0,
            epoch: 1,
            answering: None,
            companion: Vec::new(),
        }
    }

    /// Creates `n` nodes that joined through node 0 and know each other.
    pub(crate) fn converged(seed: u64, n: usize, options: Options) -> Self {
        let mut cluster = Self::new(seed, options);
        for node in 0..n {
            cluster.start(node);
            if node > 0 {
                cluster.join(node, 0);
            }
        }
        cluster.run_until(60, |cluster| cluster.agree(n));
        assert!(cluster.agree(n), "{n} nodes must find each other");
        cluster
    }

    pub(crate) fn start(&mut self, node: usize) {
        self.start_at(node, addr(node));
    }

    /// Starts a node under its usual name, at any address, with the next boot epoch.
    pub(crate) fn start_at(&mut self, node: usize, address: SocketAddr) {
        self.start_named(node, id(node), address);
    }

    pub(crate) fn start_named(&mut self, node: usize, name: MemberId, address: SocketAddr) {
        let mut options = self.options.clone();
        options.seed = Some(self.rng.random());
        let mut timers = None;
        if options.timers == Timers::Named {
            // As with `GossipProtocol::new`, the node has no boot epoch and reports no events.
            let interval = options.gossip.base.probe_interval * 1_000;
            let first_tick = self.clock.micros() + self.rng.random_range(0..interval);
            timers = Some(NamedTimers::new(first_tick, interval));
        } else {
            options.events = true;
            options.boot_epoch = self.epoch;
            self.epoch += 1;
        }
        let protocol = GossipProtocol::builder(name, address)
            .options(options)
            .clock(self.clock.clone())
            .build()
            .unwrap();
        self.at.insert(address, node);
        let started = Node {
            protocol,
            address,
            frozen_until: 0,
            held_until: 0,
            loss_out: 0.0,
            loss_in: 0.0,
            wake: None,
            timers,
        };
        if let Some(wake) = self.nodes.insert(node, started).and_then(|before| before.wake) {
            self.wakes.remove(&(wake, node));
        }
        self.wake_up(node);
    }

    pub(crate) fn join(&mut self, node: usize, seed: usize) {
        let seed = self.nodes.get(&seed).map_or_else(|| addr(seed), |node| node.address);
        self.act(node, |protocol| protocol.bootstrap(vec![seed]));
    }

    /// Stops a node without a leave message.
    pub(crate) fn crash(&mut self, node: usize) {
        if let Some(gone) = self.nodes.remove(&node) {
            self.at.remove(&gone.address);
            gone.wake.map(|wake| self.wakes.remove(&(wake, node)));
        }
    }

    pub(crate) fn freeze(&mut self, node: usize, seconds: f64) {
        let until = self.clock.micros() + (seconds * 1e6) as u64;
        self.node_mut(node).frozen_until = until;
        self.note_wake(node);
    }

    /// Delays packets from and to a node for this long, while its timers run.
    pub(crate) fn hold(&mut self, node: usize, seconds: f64) {
        let until = self.clock.micros() + (seconds * 1e6) as u64;
        self.node_mut(node).held_until = until;
    }

    pub(crate) fn node(&self, node: usize) -> &GossipProtocol {
        &self.nodes[&node].protocol
    }

    fn node_mut(&mut self, node: usize) -> &mut Node {
        self.nodes.get_mut(&node).expect("the node must be started")
    }

    pub(crate) fn running(&self) -> Vec<usize> {
        self.nodes.keys().copied().collect()
    }

    /// Returns the state of a member in the view of one node.
    pub(crate) fn state(&self, at: usize, of: usize) -> Option<MemberState> {
        self.node(at).member(&id(of)).map(|member| member.state)
    }

    /// Returns whether every running node has exactly `n` live members and all views have one hash.
    pub(crate) fn agree(&self, n: usize) -> bool {
        let mut hashes = self.nodes.values().map(|node| node.protocol.view_hash());
        let first = hashes.next();
        self.nodes.values().all(|node| node.protocol.cluster_size() == n)
            && hashes.all(|hash| Some(hash) == first)
    }

    /// Returns whether every running node except `of` has `of` in this state.
    pub(crate) fn all_hold(&self, of: usize, state: MemberState) -> bool {
        let id = id(of);
        let holds = |node: &Node| node.protocol.member(&id).map(|member| member.state);
        self.nodes.iter().filter(|(at, _)| **at != of).all(|(_, node)| holds(node) == Some(state))
    }

    pub(crate) fn events_about(&self, of: usize, kind: EventKind) -> Vec<(u64, usize)> {
        let about = |(_, _, event): &&(u64, usize, MemberEvent)| {
            event.member == id(of) && event.kind == kind
        };
        self.events.iter().filter(about).map(|&(time, at, _)| (time, at)).collect()
    }

    /// Calls a method of one node's protocol and carries out the actions that it returns.
    pub(crate) fn act(
        &mut self,
        node: usize,
        call: impl FnOnce(&mut GossipProtocol) -> Vec<GossipAction>,
    ) {
        let actions = call(&mut self.node_mut(node).protocol);
        let (now, from) = (self.clock.micros(), self.nodes[&node].address);
        for action in actions {
            match action {
                GossipAction::Send { to, message } => self.post(from, to, message, false),
                GossipAction::SendByStream { to, message } => self.post(from, to, message, true),
                GossipAction::Event(event) => self.events.push((now, node, event)),
                GossipAction::MembershipChange { member, new_state, .. } => {
                    if self.nodes[&node].timers.is_some() {
                        self.changes.push((now, node, member, new_state));
                    }
                }
                GossipAction::ScheduleTimer { name, delay } => {
                    let timers = self.node_mut(node).timers.as_mut().expect("timers are owned");
                    timers.schedule(name, now + delay.as_micros() as u64);
                }
                other => self.record_user_action(node, other),
            }
        }
        self.note_wake(node);
    }

    /// Returns a hash of all reported events.
    pub(crate) fn trace(&self) -> u64 {
        let text = format!("{:?}", self.events);
        text.bytes().fold(0, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
    }

    /// Advances to the next packet or timer. Returns `false` if that is after `end`.
    fn step(&mut self, end: u64) -> bool {
        let packet = self.due.peek().map_or(u64::MAX, |Reverse((at, _))| *at);
        let (wake, node) = self.wakes.first().copied().unwrap_or((u64::MAX, 0));
        let next = packet.min(wake);
        if next > end {
            self.clock.set(end);
            return false;
        }
        self.clock.set(next.max(self.clock.micros()));
        if packet <= wake {
            self.deliver();
        } else {
            self.wake_up(node);
        }
        true
    }

    fn wake_up(&mut self, node: usize) {
        if self.nodes[&node].timers.is_some() {
            self.fire_named_timer(node);
        } else {
            let now = self.clock.now();
            self.act(node, |protocol| protocol.handle_timeout(now));
        }
    }

    /// Updates the wake-up time of a node after a call of its protocol or a freeze.
    fn note_wake(&mut self, node: usize) {
        let origin = self.clock.now() - Duration::from_micros(self.clock.micros());
        let held = self.node_mut(node);
        let due = match &held.timers {
            Some(timers) => timers.next(),
            None => held.protocol.next_timeout().map(|due| (due - origin).as_micros() as u64),
        };
        let wake = due.map(|due| due.max(held.frozen_until));
        let before = std::mem::replace(&mut held.wake, wake);
        if before != wake {
            before.map(|before| self.wakes.remove(&(before, node)));
            wake.map(|wake| self.wakes.insert((wake, node)));
        }
    }

    pub(crate) fn run(&mut self, seconds: f64) {
        let end = self.clock.micros() + (seconds * 1e6) as u64;
        while self.step(end) {}
    }

    /// Runs until the condition holds, at most `seconds`. Returns the seconds that it took.
    pub(crate) fn run_until(&mut self, seconds: u64, holds: impl Fn(&Self) -> bool) -> f64 {
        let start = self.clock.micros();
        let end = start + seconds * 1_000_000;
        while !holds(self) && self.step(end) {}
        (self.clock.micros() - start) as f64 / 1e6
    }
}

/// Returns a size or a number of seeds: `full` with `SWIM_SWEEP=1`, as in CI, and else `quick`.
pub(crate) fn sized<T>(quick: T, full: T) -> T {
    if std::env::var_os("SWIM_SWEEP").is_some_and(|it| it == "1") { full } else { quick }
}
