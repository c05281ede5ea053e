//! Node with its own clock, and the seeds that decide which member it probes next.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use swim_core::engine::MemberIdx;
use swim_core::{Connection, Incarnation, MemberState, Reason, Time};
use swim_sim::node::{Io, Node};
use swim_sim::nodes::swim::{Item, SwimNode, SwimPacket};

use crate::hosts::{Content, Flight};
use crate::mistake::Mistake;
use crate::properties::Observations;
use crate::scenario::Scenario;
use crate::silence::Silences;

/// Initial seed, the same for all nodes.
const SEED: u64 = 1;
/// Number of seeds that are tried to find one for each choice of the next probe.
const MAX_TRIES: u64 = 64;

/// Node with its clock and the deaths that it has recorded.
#[derive(Debug, Clone)]
pub(crate) struct Machine {
    /// Simulated node.
    pub(crate) node: SwimNode,
    /// Index of the node.
    pub(crate) me: MemberIdx,
    /// Clock of the node, independent of all others.
    pub(crate) now: Time,
    /// Highest incarnation at which the node recorded each member as dead.
    tombstones: Vec<Option<Incarnation>>,
    silences: Silences,
    /// Hash of all state that affects the node's next steps.
    fingerprint: u64,
}

impl Machine {
    /// Creates a node that has known all members for long.
    pub(crate) fn new(scenario: &Scenario, me: u32) -> Self {
        let (me, now) = (MemberIdx(me), Time::ZERO);
        let mut node = SwimNode::new(&scenario.setup(), me, 0, SEED);
        let all: Vec<_> = (0..scenario.members).map(|member| (MemberIdx(member), 0)).collect();
        node.preload(now, &all, &mut Io::new());
        for &(member, _) in all.iter().filter(|(it, _)| scenario.hosts.is_watched(*it)) {
            node.handle_connection(now, member, Connection::Accepted, &mut Io::new());
        }
        let silences = Silences::new(scenario.tolerate_pause, scenario.members);
        let tombstones = vec![None; all.len()];
        let mut machine = Self { node, me, now, tombstones, silences, fingerprint: 0 };
        machine.update_fingerprint();
        machine
    }

    /// Returns the next timeout on the node's clock.
    pub(crate) fn due(&self) -> Option<Time> {
        self.node.next_timeout()
    }

    /// Advances the clock to the next timeout and handles it. `seed` decides the random numbers.
    pub(crate) fn wake(
        &mut self,
        seed: u64,
        mistake: Mistake,
        observations: &mut Observations,
    ) -> Io<SwimPacket> {
        self.now = self.due().map_or(self.now, |due| due.max(self.now));
        self.node.reseed(seed);
        let mut io = Io::new();
        self.node.handle_timeout(self.now, &mut io);
        mistake.change_results(&mut self.node, self.now, &mut io);
        self.check_verdicts(&io, observations);
        self.check_deaths(mistake, observations);
        io
    }

    /// Handles a packet, or the report of a connection.
    pub(crate) fn receive(
        &mut self,
        flight: &Flight,
        mistake: Mistake,
        observations: &mut Observations,
    ) -> Io<SwimPacket> {
        self.node.reseed(SEED);
        let mut io = Io::new();
        match &flight.content {
            Content::Packet(via, packet) => {
                let mut received = packet.clone();
                mistake.change_packet(&self.node, self.me, &mut received);
                self.node.handle_packet(self.now, flight.from, *via, &mut received, &mut io);
                self.check_packet(packet, observations);
                let is_alive = |member| self.node.state(member) == Some(MemberState::Alive);
                self.silences.record_acks(packet, is_alive);
            }
            Content::Connection(connection) => {
                self.node.handle_connection(self.now, flight.from, *connection, &mut io);
            }
        }
        self.check_verdicts(&io, observations);
        self.check_deaths(mistake, observations);
        io
    }

    /// Returns the state and the incarnation of a member in the node's view.
    pub(crate) fn record_of(&self, member: MemberIdx) -> Option<(MemberState, Incarnation)> {
        self.node.state(member).zip(self.node.engine().incarnation_of(member))
    }

    /// Returns the hash of all state that affects the node's next steps.
    pub(crate) fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    /// Checks the node's view after it has received a packet.
    fn check_packet(&self, packet: &SwimPacket, observations: &mut Observations) {
        for rumor in &packet.rumors {
            let record = self.record_of(rumor.member);
            let is_behind = record.is_some_and(|(_, incarnation)| incarnation < rumor.incarnation);
            let is_other = rumor.member != self.me;
            observations.unrefuted |= is_other && rumor.state == MemberState::Alive && is_behind;
        }
    }

    fn check_verdicts(&mut self, io: &Io<SwimPacket>, observations: &mut Observations) {
        observations.early_verdict |= self.silences.record_results(self.now, io);
        for change in &io.changes {
            if change.cause.reason == Reason::Crashed && change.cause.by == Some(self.me) {
                observations.crash_verdicts |= 1 << change.member.0;
            }
        }
    }

    fn check_deaths(&mut self, mistake: Mistake, observations: &mut Observations) {
        for (member, tombstone) in (0..).map(MemberIdx).zip(&mut self.tombstones) {
            let record = self.node.state(member).zip(self.node.engine().incarnation_of(member));
            let Some((state, incarnation)) = record else { continue };
            let incarnation = mistake.reported_incarnation(incarnation);
            if state.is_live() {
                observations.resurrected |=
                    tombstone.is_some_and(|tombstone| incarnation <= tombstone);
            } else {
                *tombstone = (*tombstone).max(Some(incarnation));
            }
        }
    }

    /// Updates the hash after a change.
    pub(crate) fn update_fingerprint(&mut self) {
        let mut hasher = DefaultHasher::new();
        self.node.engine().fingerprint(self.now, &mut hasher);
        (self.now, &self.tombstones).hash(&mut hasher);
        self.silences.fingerprint(self.now, &mut hasher);
        self.fingerprint = hasher.finish();
    }
}

/// Returns seeds for all choices of the next probe. Whichever members a round has probed, each of
/// the others is next with one of these seeds.
pub(crate) fn probe_seeds(first: &Machine, members: u32) -> Vec<u64> {
    let (mut seeds, mut machine) = (BTreeSet::new(), first.clone());
    for _ in 1..members {
        let mut found = BTreeSet::new();
        for seed in 0..MAX_TRIES {
            let target = next_target(&mut machine.clone(), seed);
            if target.is_some_and(|target| found.insert(target)) {
                seeds.insert(seed);
            }
        }
        next_target(&mut machine, 0);
    }
    seeds.into_iter().collect()
}

/// Returns the member that a node probes in its next period.
fn next_target(machine: &mut Machine, seed: u64) -> Option<MemberIdx> {
    let pinged = |io: &Io<SwimPacket>| {
        let ping = io
            .sent
            .iter()
            .find(|sent| sent.packet.items.iter().any(|item| matches!(item, Item::Ping { .. })));
        ping.map(|sent| sent.to)
    };
    (0..MAX_TRIES).find_map(|_| {
        pinged(&machine.wake(seed, Mistake::NoSuspicion, &mut Observations::default()))
    })
}
