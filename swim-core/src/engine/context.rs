//! The state that all mechanisms share. State of a single mechanism does not belong here.

use std::time::Duration;

use super::budget::Budget;
use super::message::{Dest, DigestRef, MemberIdx, Message, Outgoing};
use super::output::{Output, Profile};
use super::table::sample::Sample;
use super::table::{SENT, Table};
use super::timers::{Deadlines, Timer, TimerKey};
use crate::config::{Config, Timers};
use crate::formulas;
use crate::rng::SwimRng;
use crate::stats::Stats;
use crate::time::Time;

/// Minimum delay of a timer.
pub(crate) const LEAST_DELAY: Duration = Duration::from_millis(1);
/// Minimum number of other live members, the suspect included, at which silence means isolation.
const MIN_OTHERS: usize = 3;

#[derive(Debug, Clone)]
pub(crate) struct Context<P> {
    pub(crate) config: Config,
    pub(crate) rng: SwimRng,
    pub(crate) table: Table<P>,
    pub(crate) deadlines: Deadlines,
    pub(crate) budget: Budget,
    pub(crate) stats: Stats,
}

impl<P: Profile> Context<P> {
    pub(crate) fn new(config: Config, rng: SwimRng, table: Table<P>) -> Self {
        let deadlines = Deadlines::default();
        Self { config, rng, table, deadlines, budget: Budget::new(), stats: Stats::default() }
    }

    /// Arms a timer with a delay of at least [`LEAST_DELAY`], and reports its deadline to `out`.
    pub(crate) fn arm<O: Output<P>>(
        &mut self,
        timer: Timer,
        now: Time,
        delay: Duration,
        out: &mut O,
    ) -> TimerKey {
        let at = now + delay.max(LEAST_DELAY);
        out.timer_set(&self.table.profiles, timer, at);
        self.deadlines.arm(timer, at)
    }

    /// Arms a timer in place of the one in `slot`.
    pub(crate) fn rearm<O: Output<P>>(
        &mut self,
        slot: &mut Option<TimerKey>,
        timer: Timer,
        now: Time,
        delay: Duration,
        out: &mut O,
    ) {
        if let Some(former) = slot.replace(self.arm(timer, now, delay, out)) {
            self.deadlines.cancel(former);
        }
    }

    /// Sends a message by datagram.
    #[inline(always)]
    pub(crate) fn transmit<O: Output<P>>(
        &mut self,
        to: Dest<P::Address>,
        message: Outgoing<'_>,
        out: &mut O,
    ) {
        self.stats.messages_sent += 1;
        out.send(&self.table.profiles, to, message);
    }

    pub(crate) fn send_by_stream<O: Output<P>>(
        &mut self,
        to: Dest<P::Address>,
        message: Outgoing<'_>,
        out: &mut O,
    ) {
        self.stats.messages_sent += 1;
        out.send_by_stream(&self.table.profiles, to, message);
    }

    pub(crate) fn send_view_hash<O: Output<P>>(&mut self, to: Dest<P::Address>, out: &mut O) {
        let hash = self.table.view.whole();
        self.transmit(to, Message::Digest(DigestRef::View(hash)), out);
    }

    /// Takes a correction from the period's budget and counts it. Returns false when none is left.
    pub(crate) fn take_correction(&mut self) -> bool {
        let available = self.budget.take_correction();
        self.stats.corrections += u64::from(available);
        available
    }

    /// Picks at most `k` random live members that `fit`, neighbours first. Any other member that it
    /// picks becomes a neighbour. O(k), unless most members do not fit.
    pub(crate) fn sample(&mut self, k: usize, fits: impl Fn(MemberIdx) -> bool) -> Sample {
        let mut chosen = Sample::new();
        chosen.fill(k, self.table.nearest(), &mut self.rng, &fits);
        if chosen.len() < k && self.table.neighbours.is_some() {
            chosen.fill(k, self.table.ring.members(), &mut self.rng, fits);
            chosen.iter().for_each(|member| self.adopt_neighbour(*member));
        }
        chosen
    }

    /// Makes another live member a neighbour, if this node has neighbours.
    #[inline]
    pub(crate) fn adopt_neighbour(&mut self, member: MemberIdx) {
        if self.table.neighbours.is_none() || member == self.table.me {
            return;
        }
        let others = self.table.others();
        if self.table.is_live(member)
            && let Some(neighbours) = &mut self.table.neighbours
        {
            neighbours.add(member, others, &mut self.rng);
        }
    }

    /// Takes the member to probe in this period, if the shared schedule or the neighbours have one.
    #[inline]
    pub(crate) fn scheduled_or_neighbour(&mut self, now: Time) -> Option<MemberIdx> {
        if let Some(member) = self.table.scheduled_target(now) {
            self.adopt_neighbour(member);
            return Some(member);
        }
        let others = self.table.others();
        // The neighbours wait while a member was moved to the front of the probe order.
        if self.table.ring.has_promoted() {
            return None;
        }
        self.table.neighbours.as_mut()?.next_target(others)
    }

    /// Total weight of transmissions after which an update leaves the queue. One transmission
    /// weighs [`SENT`].
    pub(crate) fn retransmit_weight(&self) -> u32 {
        SENT * formulas::retransmit_limit(self.config.retransmit_mult, self.table.n())
    }

    /// Length of a suspicion without confirmations.
    pub(crate) fn suspicion_max(&self) -> Duration {
        let config = &self.config;
        formulas::suspicion_max(config.probe_timeout, config.suspicion_multiplier, self.table.n())
    }

    /// Length of a suspicion with all confirmations.
    pub(crate) fn suspicion_min(&self) -> Duration {
        self.suspicion_max() / self.config.suspicion_ratio
    }

    /// Returns true if suspicions wait while this node could not receive an answer.
    pub(crate) fn has_listening_clock(&self) -> bool {
        self.config.timers == Timers::Owned && self.config.mechanisms.deaf_guard
    }

    /// Returns true if the cluster is so small that all members are relays of each probe. All have
    /// then pinged a new suspect, so the tolerated pause counts from those pings.
    pub(crate) fn counts_from_first_ping(&self) -> bool {
        self.verifies_beyond_paper() && self.table.others() <= self.config.indirect_probes + 1
    }

    /// Returns true if this node gossips a suspicion only after a second failed probe.
    pub(crate) fn probes_twice(&self) -> bool {
        self.config.mechanisms.quiet && self.detects_isolation()
    }

    /// Returns true if this node probes a suspect once more when the suspicion has expired.
    pub(crate) fn needs_last_probe(&self) -> bool {
        self.verifies_beyond_paper() || self.probes_twice() || !self.config.tolerate_pause.is_zero()
    }

    /// Returns true if this node concludes from silence that it is isolated. Needs `Timers::Owned`.
    pub(crate) fn detects_isolation(&self) -> bool {
        self.config.timers == Timers::Owned && self.guards_against_isolation()
    }

    /// Returns true if `deaf_guard` is on, and enough others are live that silence means isolation.
    /// With fewer, it is likely enough that they have really failed.
    pub(crate) fn guards_against_isolation(&self) -> bool {
        self.config.mechanisms.deaf_guard && self.table.others() >= MIN_OTHERS
    }

    /// Returns true if this node reports a silent member only on its own evidence. Otherwise it
    /// accepts a gossiped death, as in the paper.
    pub(crate) fn verifies_beyond_paper(&self) -> bool {
        self.config.timers == Timers::Owned && self.config.mechanisms.verify
    }

    /// Returns true if this node tries streams where datagrams get no answer.
    pub(crate) fn tries_streams(&self) -> bool {
        self.config.mechanisms.by_stream && self.config.mechanisms.stream_ping
    }
}
