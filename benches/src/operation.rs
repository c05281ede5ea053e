//! Operations that are compared, each written once.

use std::time::Duration;

use crate::member::Member;
use crate::{MemberVersion, Node, RandomMembers, Stopwatch};

/// Number of updates in a datagram.
const UPDATES: usize = 8;
/// Number of datagrams that are created before they are timed together.
const BATCH: u64 = 256;
/// Versions of a member that one step may use, with its preparations.
const SPARE_VERSIONS: u32 = 2 * BATCH as u32;
/// Number of queued updates in a busy node; also the maximum of `swim`.
const BUSY_QUEUE: usize = 4_096;
/// Number of periods after which a new node has ended the work that follows its join.
const SETTLING: usize = 90;

/// Operation to measure. Members are random; packets are created before the clock runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Handles a ping without updates, and sends an ack.
    Ping,
    /// Handles a ping with eight known updates, and sends an ack.
    PingKnown,
    /// Handles a ping with eight new updates while the queue is empty, and sends an ack. The node
    /// gossips the updates between two operations. `swim` handles the ping first, so its ack has no
    /// updates; foca's ack has the new ones.
    PingFresh,
    /// Does the same without gossip between two operations: each ack carries as many updates as
    /// fit. The queue grows until as many updates are sent as arrive. `swim` keeps at most 4,096,
    /// foca one for each member.
    PingFreshBusy,
    /// Starts a period and pings a member; the previous one has answered.
    Probe,
    /// Runs a failed probe from the timeout of the ping on: relays are asked without success, the
    /// member is suspected, and the next period begins. `swim` also repeats the ping, six times by
    /// datagram and once by stream, and handles three nacks.
    FailedProbe,
    /// Gossips to three members with at least eight queued updates.
    Gossip,
    /// Runs an idle second: a probe and its answer, a ping and its answer, and all other timers.
    IdleSecond,
    /// Learns the view of all members as a new node that has requested it.
    Learn,
    /// Learns a view that the node has not requested. foca queues all of it for gossip. `swim`
    /// queues a few members, and spreads the rest by later comparisons, which are not measured.
    LearnAndGossip,
    /// Decodes a ping with eight updates.
    Decode,
    /// Encodes a ping with eight updates.
    Encode,
}

impl Operation {
    /// Returns the name of the operation in the filters and baselines of criterion.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ping => "ping, no updates",
            Self::PingKnown => "ping + 8 known",
            Self::PingFresh => "ping + 8 fresh",
            Self::PingFreshBusy => "ping + 8 fresh, busy",
            Self::Probe => "probe round, previous acked",
            Self::FailedProbe => "failed probe",
            Self::Gossip => "gossip to 3, 8 pending",
            Self::IdleSecond => "idle second",
            Self::Learn => "learn a view",
            Self::LearnAndGossip => "learn a view and gossip it",
            Self::Decode => "decode ping + 8",
            Self::Encode => "encode ping + 8",
        }
    }

    /// Returns the name of its row in the printed tables and in `benches/README.md`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Ping => "answer a ping",
            Self::PingKnown => "answer a ping with 8 known updates",
            Self::PingFresh => "answer a ping with 8 new updates",
            Self::PingFreshBusy => "answer a ping with 8 new updates, busy",
            Self::Probe => "start a probe",
            Self::FailedProbe => "a failed probe",
            Self::Gossip => "gossip 8 updates to 3 members",
            Self::IdleSecond => "an idle second",
            Self::Learn => "receive a member list",
            Self::LearnAndGossip => "receive a member list and gossip it",
            Self::Decode => "decode a ping with 8 updates",
            Self::Encode => "encode a ping with 8 updates",
        }
    }

    /// Returns whether all implementations have the same task. `benches/README.md`
    /// explains the differences.
    pub fn is_equal_work(self) -> bool {
        matches!(self, Self::Ping | Self::PingKnown | Self::Gossip | Self::Decode | Self::Encode)
    }
}

/// Node to measure, with everything that operations on it need.
#[derive(Debug)]
pub struct Harness<N> {
    /// Measured node.
    pub node: N,
    n: usize,
    /// Current version of each member; that of node 0 is not used.
    versions: Vec<u32>,
    highest_version: u32,
    random: RandomMembers,
    stopwatch: Stopwatch,
}

impl<N: Node> Harness<N> {
    /// Creates a node that learned the view of `n` members, and returns the time that this took. If
    /// it `joins`, its queue is empty.
    pub fn learned(n: usize, joins: bool) -> (Self, Duration) {
        let (mut harness, view) = (Self::newcomer(n, joins), N::view(n));
        let took = harness.stopwatch.time(|| harness.node.learn(&view));
        (harness, took)
    }

    fn newcomer(n: usize, joins: bool) -> Self {
        let (random, stopwatch) = Default::default();
        let versions = vec![0; n + 1];
        Self { node: N::newcomer(n, joins), n, versions, highest_version: 0, random, stopwatch }
    }

    /// Creates an idle node that knows `n` members and has an empty queue.
    pub fn new(n: usize) -> Self {
        let mut harness = Self::newcomer(n, true);
        harness.node.learn(&N::view(n));
        harness.drain();
        for _ in 0..SETTLING {
            harness.node.start_probe();
            harness.answer();
        }
        harness
    }

    /// Runs an operation `times` times. Returns the time without preparations.
    pub fn run(&mut self, operation: Operation, times: u64) -> Duration {
        if operation != Operation::PingFreshBusy {
            self.drain();
        }
        match operation {
            Operation::Ping => self.pings(times, |_| Vec::new()),
            Operation::PingKnown => self.pings(times, Self::known_updates),
            Operation::PingFresh => self.sum(times, Self::ping_fresh),
            Operation::PingFreshBusy => self.pings_busy(times),
            Operation::Probe => self.sum(times, Self::probe),
            Operation::FailedProbe => self.sum(times, Self::failed_probe),
            Operation::Gossip => self.sum(times, Self::gossip),
            Operation::IdleSecond => self.sum(times, Self::idle_second),
            Operation::Learn => self.sum(times, |harness| Self::learned(harness.n, true).1),
            Operation::LearnAndGossip => {
                self.sum(times, |harness| Self::learned(harness.n, false).1)
            }
            Operation::Decode => self.decode(times),
            Operation::Encode => self.encode(times),
        }
    }

    /// Gossips until the queue is empty.
    pub fn drain(&mut self) {
        while self.node.waiting() > 0 {
            self.node.gossip();
            self.node.answer_requests();
        }
    }

    /// Returns a ping by a random member with eight new updates.
    pub fn fresh_ping(&mut self) -> (usize, Vec<u8>) {
        let updates = self.fresh_updates();
        self.ping(&updates)
    }

    fn ping(&mut self, updates: &[MemberVersion]) -> (usize, Vec<u8>) {
        let from = self.random.member(self.n);
        (from, self.node.ping(from, updates))
    }

    fn known_updates(&mut self) -> Vec<MemberVersion> {
        let members: [usize; UPDATES] = self.random.members(self.n);
        members.map(|member| (member, self.versions[member])).to_vec()
    }

    fn fresh_updates(&mut self) -> Vec<MemberVersion> {
        let members: [usize; UPDATES] = self.random.members(self.n);
        members.map(|member| self.with_new_version(member)).to_vec()
    }

    fn with_new_version(&mut self, member: usize) -> MemberVersion {
        self.versions[member] += 1;
        self.highest_version = self.highest_version.max(self.versions[member]);
        (member, self.versions[member])
    }

    /// Replaces the node before its versions run out. Call it only between steps: a packet for the
    /// old node would make the new one ignore all further updates of those members.
    fn renew_if_used_up(&mut self) {
        if self.highest_version > N::VERSIONS - SPARE_VERSIONS {
            *self = Self::new(self.n);
        }
    }

    fn sum(&mut self, times: u64, mut one: impl FnMut(&mut Self) -> Duration) -> Duration {
        let mut took = Duration::ZERO;
        for _ in 0..times {
            self.renew_if_used_up();
            took += one(self);
        }
        took
    }

    /// Measures pings in batches, because one takes hardly longer than reading the clock.
    fn pings(
        &mut self,
        times: u64,
        mut updates: impl FnMut(&mut Self) -> Vec<MemberVersion>,
    ) -> Duration {
        let mut took = Duration::ZERO;
        for done in (0..times).step_by(BATCH as usize) {
            self.renew_if_used_up();
            let pings: Vec<_> = (0..BATCH.min(times - done))
                .map(|_| {
                    let updates = updates(self);
                    self.ping(&updates)
                })
                .collect();
            let node = &mut self.node;
            took += self.stopwatch.time(|| {
                pings.iter().for_each(|(from, ping)| node.receive(*from, ping));
            });
        }
        took
    }

    fn ping_fresh(&mut self) -> Duration {
        let (from, ping) = self.fresh_ping();
        let took = self.stopwatch.time(|| self.node.receive(from, &ping));
        self.drain();
        took
    }

    fn pings_busy(&mut self, times: u64) -> Duration {
        if self.node.waiting() == 0 {
            for _ in 0..2 * self.n.min(BUSY_QUEUE) / UPDATES {
                let (from, ping) = self.fresh_ping();
                self.node.receive(from, &ping);
            }
        }
        self.pings(times, Self::fresh_updates)
    }

    fn probe(&mut self) -> Duration {
        let took = self.stopwatch.time(|| self.node.start_probe());
        self.answer();
        // A member that nobody probes would begin to ask whether it is rejected.
        let (from, ping) = self.ping(&[]);
        self.node.receive(from, &ping);
        took
    }

    /// Answers the latest ping.
    fn answer(&mut self) {
        let ack = self.node.ack();
        self.node.receive(self.node.pinged(), &ack);
        self.node.idle();
    }

    fn failed_probe(&mut self) -> Duration {
        self.node.start_probe();
        let suspect = self.node.pinged();
        let mut took = self.stopwatch.time(|| self.node.ask_relays());
        let nacks = self.node.nacks();
        took += self.stopwatch.time(|| {
            nacks.iter().for_each(|(relay, nack)| self.node.receive(*relay, nack));
            self.node.start_probe();
        });
        self.answer();
        let refutation = self.with_new_version(suspect);
        let (from, ping) = self.ping(&[refutation]);
        self.node.receive(from, &ping);
        self.drain();
        took
    }

    fn gossip(&mut self) -> Duration {
        if self.node.waiting() < UPDATES {
            self.drain();
            let (from, ping) = self.fresh_ping();
            self.node.receive(from, &ping);
        }
        let mut is_round = false;
        let took = self.stopwatch.time(|| is_round = self.node.gossip());
        self.node.answer_requests();
        if is_round { took } else { self.gossip() }
    }

    fn idle_second(&mut self) -> Duration {
        let mut took = self.stopwatch.time(|| self.node.start_probe());
        let (pinged, ack) = (self.node.pinged(), self.node.ack());
        let (from, ping) = self.ping(&[]);
        took += self.stopwatch.time(|| {
            self.node.receive(pinged, &ack);
            self.node.receive(from, &ping);
            self.node.idle();
        });
        took
    }

    fn decode(&mut self, times: u64) -> Duration {
        let (_, ping) = self.fresh_ping();
        self.stopwatch.time(|| {
            for _ in 0..times {
                std::hint::black_box(self.node.decode(&ping));
            }
        })
    }

    fn encode(&mut self, times: u64) -> Duration {
        let (_, ping) = self.fresh_ping();
        let decoded = self.node.decode(&ping);
        self.stopwatch.time(|| {
            for _ in 0..times {
                assert_eq!(self.node.encode(&decoded), ping.len());
            }
        })
    }
}

impl<const IS_AGENT: bool, const IS_TAGGED: bool> Harness<Member<IS_AGENT, IS_TAGGED>> {
    /// Handles pings that each give one member new metadata, up to the event and the snapshot. This
    /// is no [`Operation`], because members of foca have no metadata.
    pub fn change_members(&mut self, times: u64) -> Duration {
        self.sum(times, |harness| {
            let [from, member] = harness.random.members(harness.n);
            let update = harness.with_new_version(member);
            let ping = harness.node.ping_with_change(from, update);
            let took = harness.stopwatch.time(|| harness.node.receive(from, &ping));
            harness.drain();
            took
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::Swim;

    #[test]
    fn updates_stay_fresh_after_versions_run_out() {
        let mut harness = Harness::<Swim>::new(10);
        harness.versions.fill(Swim::VERSIONS - SPARE_VERSIONS);
        harness.run(Operation::PingFreshBusy, 4 * BATCH);
        let learned = |it: &Harness<Swim>| it.node.core().protocol().stats().updates_learned;
        let before = learned(&harness);
        harness.run(Operation::PingFresh, 10);
        assert_eq!(learned(&harness), before + 80);
    }
}
