//! Timeouts of each phase of a probe, and the pings that are repeated within them. The timeouts are
//! learned from round trips, and scaled by local health.
//!
//! A member that answers late may have a queue, and each further ping makes that longer. So a
//! routine probe sends its extra packets late. The probe of a suspect sends them at once.

use std::time::Duration;

use super::probe_state::{NextPing, ProbePhase};
use crate::config::Timers;
use crate::engine::context::LEAST_DELAY;
use crate::engine::detection::Prober;
use crate::engine::message::{Dest, MemberIdx, Message};
use crate::engine::output::{Output, Profile};
use crate::engine::timers::Timer;
use crate::formulas;
use crate::member::MemberState;
use crate::time::Time;

/// Number of pings that this node spreads over the time in which relays ping the member.
const PINGS_BESIDE_RELAYS: u32 = 5;
/// A routine probe asks relays after `1 / RELAY_DELAY` of the configured timeout at the earliest.
const RELAY_DELAY: u32 = 4;

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Returns true if this node has no reason yet to think that a member has failed.
    fn is_routine(&self, member: MemberIdx) -> bool {
        self.cx.verifies_beyond_paper()
            && self.cx.table.state(member) == Some(MemberState::Alive)
            && !self.detection.suspicions.reports.contains_key(&member)
    }

    /// Timeout of one ping. It is learned from round trips, limited to the configured timeout, and
    /// then scaled by local health.
    pub(crate) fn ping_timeout(&mut self, member: MemberIdx) -> Duration {
        let cap = self.cx.config.probe_timeout;
        let mut timeout = cap;
        if self.cx.config.mechanisms.learned_timeout {
            if let Some(learned) = self.cx.table.rtt(member).timeout(cap) {
                timeout = learned;
            } else if let Some(typical) = self.detection.probes.typical.timeout(cap / 2) {
                // Without a round trip to this member, twice the usual timeout.
                timeout = 2 * typical;
            }
        }
        match self.cx.config.mechanisms.scaled_timeout {
            true => formulas::scaled(timeout, self.detection.local_health.score()),
            false => timeout,
        }
    }

    /// Time that a member has to answer before relays are asked. Up to the configured timeout, it
    /// is enough for a second ping, which costs less than relays. A routine probe may wait longer.
    pub(crate) fn direct_timeout(&self, member: MemberIdx, ping_timeout: Duration) -> Duration {
        if !self.cx.config.mechanisms.repeated_pings {
            return ping_timeout;
        }
        let health = self.detection.local_health.score();
        let cap = formulas::scaled(self.cx.config.probe_timeout, health);
        let least = if self.is_routine(member) { cap / RELAY_DELAY } else { Duration::ZERO };
        (2 * ping_timeout).clamp(least, cap).max(ping_timeout)
    }

    /// Time that relays have to reach the member. All members compute the same time.
    pub(crate) fn indirect_timeout(&self) -> Duration {
        let timeout = self.cx.config.probe_timeout;
        match self.cx.config.mechanisms.early_suspicion {
            true => timeout / 2,
            false => (self.cx.config.probe_interval - timeout).max(timeout / 2),
        }
    }

    /// Time that this node waits for the relays of a probe: until their nacks are due. Without
    /// `early_suspicion`, it waits for the rest of the period, as in the paper.
    pub(crate) fn indirect_wait(&mut self, member: MemberIdx) -> Duration {
        let health = self.detection.local_health.score();
        if self.cx.config.mechanisms.early_suspicion {
            let relays = formulas::scaled(self.indirect_timeout(), health);
            return relays + self.nack_travel_time() + self.extra_time_for_streams(member);
        }
        let period = formulas::scaled(self.cx.config.probe_interval, health);
        period.saturating_sub(self.ping_timeout(member)).max(self.indirect_timeout())
    }

    /// Arms the pings that this node goes on sending during the `wait` for the relays of a probe.
    pub(super) fn arm_repeated_pings(&mut self, now: Time, place: usize, wait: Duration) {
        let member = self.detection.probes[place].member;
        let (first, delay) = self.delays_beside_relays(member, wait);
        if let ProbePhase::Indirect { next_ping, .. } = &mut self.detection.probes[place].phase {
            let timer = self.cx.arm(Timer::PingAgain(member), now, first, self.out);
            *next_ping = Some(NextPing { timer, delay });
        }
    }

    /// Returns the delay until the first of the repeated pings, and the delay between them.
    fn delays_beside_relays(&mut self, member: MemberIdx, wait: Duration) -> (Duration, Duration) {
        let spread = wait / PINGS_BESIDE_RELAYS;
        if self.only_streams_reach(member) {
            return (spread, spread);
        }
        let timeout = self.ping_timeout(member);
        if self.is_routine(member) {
            // The pings go out as late as possible, so that the last one has just its timeout left.
            let gap = timeout / 2;
            let time_for_pings = gap * (PINGS_BESIDE_RELAYS - 1) + timeout;
            let first = wait.saturating_sub(time_for_pings).max(timeout);
            return (first, gap);
        }
        // The member may have failed, so the first ping goes out after one ping timeout.
        (timeout, spread.max(timeout))
    }

    /// Extra time for nacks to arrive, because relays send them shortly before their own timeout.
    /// It is zero if the caller keeps the timers.
    fn nack_travel_time(&self) -> Duration {
        let cap = self.cx.config.probe_timeout;
        match self.cx.config.timers {
            Timers::Owned => self.detection.probes.typical.timeout(cap).unwrap_or_default(),
            Timers::Named => Duration::ZERO,
        }
    }

    /// Returns true if this node goes on pinging while the relays try. That would fill the queue of
    /// a slow member, so it is done only if a verdict may follow, or datagrams may get lost.
    pub(super) fn repeats_pings(
        &self,
        member: MemberIdx,
        relays: &[MemberIdx],
        is_crash: bool,
    ) -> bool {
        let is_expired = self.detection.suspicions.is_expired(member);
        let may_be_last = is_crash || is_expired || !self.cx.verifies_beyond_paper();
        let needs_streams = relays.iter().chain([&member]).any(|&it| self.only_streams_reach(it));
        let may_lose_datagrams = needs_streams || self.detection.path_health.has_lost_pings();
        self.cx.config.mechanisms.repeated_pings && (may_be_last || may_lose_datagrams)
    }

    /// Sends the next ping of an open probe, because a datagram may be lost, and arms the timer of
    /// the next step. While relays try, it may repeat the ping by stream too. If all pings are
    /// sent, it only ends an inquiry that has all its answers.
    pub(crate) fn ping_again(&mut self, now: Time, member: MemberIdx) {
        let Some(place) = self.detection.probes.place_of(member) else { return };
        let probe = &mut self.detection.probes[place];
        if !probe.can_ping_again() {
            if probe.is_complete_inquiry() {
                let _ = self.probe_failed(now, place);
            }
            return;
        }
        let seq = probe.seq + probe.pings.push(now);
        self.cx.transmit(Dest::Member(member), Message::Ping { seq }, self.out);
        if let ProbePhase::Direct = probe.phase {
            self.cx.deadlines.cancel(probe.timer);
            // The second ping is out, so the next timer ends the phase. An end that has passed is
            // moved after `now`, because it would keep other timers from firing in the same call.
            let ends = probe.ends.max(now + LEAST_DELAY);
            probe.timer = self.cx.deadlines.arm(Timer::Probe(member), ends);
            return;
        }
        self.ping_again_by_stream(place);
        if let Some(next) = self.detection.probes[place].next_ping() {
            self.cx.deadlines.cancel(next.timer);
            next.timer = self.cx.arm(Timer::PingAgain(member), now, next.delay, self.out);
        }
    }
}
