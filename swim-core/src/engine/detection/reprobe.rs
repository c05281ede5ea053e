//! Re-probes: a node gossips its own suspicion only after a second probe failed, and probes a
//! suspect itself before it marks it dead.
//!
//! A member that stalls for a second is probed twice and causes no gossip. A gossiped suspicion
//! costs a message to every member, and so does its refutation.

use std::time::Duration;

use super::Suspector;
use super::crash::Refusal;
use super::open_probes::{SEQS, is_of_probe};
use crate::engine::message::{Accusers, MemberIdx, Source};
use crate::engine::output::{Cause, Output, Profile, Reason};
use crate::engine::timers::{Timer, TimerKey};
use crate::formulas;
use crate::member::MemberState;
use crate::time::Time;

/// Evidence from a failed probe.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ProbeFailure {
    pub(crate) member: MemberIdx,
    /// The first sequence number of the probe.
    pub(crate) seq: u64,
    /// When its first ping was sent.
    pub(crate) started: Time,
    /// Pings by datagram, each under the next sequence number.
    pub(crate) pings: usize,
    /// True if any relay answered, or the member's host refused a connection.
    pub(crate) reaches_others: bool,
    /// True if this node received nothing at all during the probe.
    pub(crate) silence: bool,
    /// Relays that pinged the member without success.
    pub(crate) confirming: Accusers,
    pub(crate) refusal: Refusal,
}

/// Number of immediate re-probes after which partly confirmed refusals suffice.
const QUICK_REPROBES: u8 = 3;
/// Maximum number of immediate re-probes after a sign of a crash. The relays may have crashed too,
/// or be too old to confirm.
const MAX_QUICK_REPROBES: u8 = 8;
/// Maximum delay of the re-probe of a gossiped suspect, as a fraction of the shortest suspicion.
const LAST_REPROBE: f64 = 0.75;
/// Delay of the re-probe of a local suspect, as a fraction of the shortest suspicion.
const SECOND_PROBE: f64 = 0.5;
/// Minimum time that a suspect has to refute, as a fraction of the shortest suspicion.
const TIME_TO_REFUTE: f64 = 0.35;

impl<P: Profile, O: Output<P>> Suspector<'_, P, O> {
    /// Suspects a member that neither this node nor a relay reached, or confirms its suspicion.
    pub(crate) fn handle_probe_failure(&mut self, now: Time, failure: &ProbeFailure) {
        let member = failure.member;
        let mechanisms = self.cx.config.mechanisms;
        // Relays owe a nack. If none came, this node is probably isolated and accuses no one.
        let relays_silent = self.cx.config.indirect_probes > 0 && !failure.reaches_others;
        let isolated = relays_silent && mechanisms.nack && self.cx.detects_isolation();
        if isolated && failure.silence {
            self.detection.path_health.record_isolation(now);
        }
        let reprobes = self.detection.suspicions.get(member).map_or(0, |it| it.quick_reprobes);
        let is_crash = failure.refusal == Refusal::Confirmed
            || failure.refusal == Refusal::PartlyConfirmed && reprobes >= QUICK_REPROBES;
        let stays_local = isolated || is_crash || (mechanisms.quiet && self.cx.detects_isolation());
        let mut accusers = Accusers::default();
        if !isolated {
            accusers.insert(self.cx.table.me, self.detection.local_health.score());
        }
        if stays_local {
            for (relay, _) in failure.confirming.iter() {
                accusers.insert(relay, 0);
            }
        }
        let was_alive = self.cx.table.state(member) == Some(MemberState::Alive);
        match self.cx.table.state(member) {
            Some(MemberState::Alive) => self.suspect(now, member, accusers, stays_local),
            Some(MemberState::Suspect) if is_crash => {}
            Some(MemberState::Suspect) if self.detection.suspicions.is_local(member) => {
                self.handle_second_failure(now, failure, &accusers);
            }
            Some(MemberState::Suspect) if !isolated => {
                self.confirm_by_probe(now, member, &accusers);
            }
            _ => {}
        }
        let Some(suspicion) = self.detection.suspicions.get_mut(member) else { return };
        if is_crash {
            self.detection.suspicions.crashed.insert(member);
            let cause = Cause { by: Some(self.cx.table.me), reason: Reason::Crashed };
            return self.declare_dead(now, member, cause);
        }
        if stays_local {
            suspicion.own_probes.rotate_right(1);
            suspicion.own_probes[0] = Some((failure.seq, failure.pings));
        }
        if failure.refusal != Refusal::None && reprobes < MAX_QUICK_REPROBES {
            suspicion.quick_reprobes += 1;
            self.reprobe_after(now, member, Duration::ZERO);
        }
        self.count_silence(now, failure, (was_alive, isolated));
    }

    /// Counts a failed probe towards the tolerated pause. A suspect can die only after a probe has
    /// failed that started when this pause was over.
    fn count_silence(
        &mut self,
        now: Time,
        failure: &ProbeFailure,
        (was_alive, isolated): (bool, bool),
    ) {
        let pause = self.cx.config.tolerate_pause;
        let Some(suspicion) = self.detection.suspicions.get_mut(failure.member) else { return };
        let since_last_failure = now.since(suspicion.last_failure);
        suspicion.last_failure = now;
        if isolated && !suspicion.own_probe_failed {
            // The silence since the last failed probe may have been this node's own.
            suspicion.silent_since = (suspicion.silent_since + since_last_failure).min(now);
        } else if was_alive {
            suspicion.silent_since = failure.started;
        }
        if pause.is_zero() {
            suspicion.own_probe_failed |= !isolated;
        } else if !isolated {
            suspicion.own_probe_failed |= failure.started >= suspicion.silent_since + pause;
            self.rearm_suspicion(now, failure.member);
        }
    }

    /// Starts a suspicion after this node's own probe failed. It has no accusers if this node may
    /// be isolated.
    fn suspect(&mut self, now: Time, member: MemberIdx, accusers: Accusers, stays_local: bool) {
        let cause = Cause { by: Some(self.cx.table.me), reason: Reason::ProbeFailed };
        let presumed = Accusers::default();
        self.start_suspicion(now, member, (accusers, presumed), !stays_local, cause);
        if stays_local {
            self.reprobe_later(now, member, accusers.is_empty());
        } else {
            self.inform_suspect(member);
            self.gossiper().enqueue(now, member, Some(0), false);
        }
    }

    /// Gossips a local suspicion after a second probe failed, unless this node may be isolated.
    fn handle_second_failure(&mut self, now: Time, failure: &ProbeFailure, accusers: &Accusers) {
        let (member, isolated) = (failure.member, accusers.is_empty());
        let received = self.receive_time(now);
        let Some(suspicion) = self.detection.suspicions.get_mut(member) else { return };
        let first_evidence = suspicion.accusers.is_empty();
        if !isolated {
            suspicion.record_evidence(failure.started);
        }
        for (accuser, health) in accusers.iter() {
            suspicion.accusers.insert(accuser, health);
        }
        if !isolated && !first_evidence {
            self.gossip_suspicion(now, member, Some(0));
            self.inform_suspect(member);
            return;
        }
        if !isolated {
            // The earlier probes may have failed because this node was isolated, so the suspicion
            // starts now.
            suspicion.started = now;
            suspicion.received_at_start = received;
        }
        self.reprobe_later(now, member, isolated);
    }

    /// Arms the next probe of a local suspect. If this node may be isolated, the next probe waits
    /// for a whole period.
    fn reprobe_later(&mut self, now: Time, member: MemberIdx, isolated: bool) {
        let delay = match isolated {
            true => self.detection.probe_interval(&self.cx.config),
            false => self.suspicion_min().mul_f64(SECOND_PROBE),
        };
        self.reprobe_after(now, member, delay);
    }

    fn reprobe_after(&mut self, now: Time, member: MemberIdx, delay: Duration) {
        let timer = self.cx.arm(Timer::Verify(member), now, delay, self.out);
        let Some(suspicion) = self.detection.suspicions.get_mut(member) else { return };
        if let Some(earlier) = suspicion.reprobe_timer.replace(timer) {
            self.cx.deadlines.cancel(earlier);
        }
    }

    /// Gossips a suspicion that was local so far. It is extended, so that the suspect has time to
    /// refute it.
    pub(crate) fn gossip_suspicion(&mut self, now: Time, member: MemberIdx, age: Option<u8>) {
        let time_to_refute = self.suspicion_min().mul_f64(TIME_TO_REFUTE);
        let Some(suspicion) = self.detection.suspicions.get(member) else { return };
        let earliest_end = self.suspicion_age(now, suspicion) + time_to_refute;
        let extension = earliest_end.saturating_sub(self.suspicion_length(suspicion));
        if let Some(suspicion) = self.detection.suspicions.get_mut(member) {
            suspicion.gossiped = true;
            suspicion.extension += extension;
        }
        self.rearm_suspicion(now, member);
        if !self.detection.suspicions.has_confirmed_report(member) {
            self.gossiper().enqueue(now, member, age, false);
        }
    }

    /// Arms this node's own probe of a suspect that others accuse.
    ///
    /// A few members probe the suspect immediately. The others probe it later, and only if too few
    /// confirmations have arrived by then. This limits the load. The number of members that have
    /// probed grows exponentially with time, like feedback timers in multicast (Nonnenmacher and
    /// Biersack 1999).
    pub(crate) fn arm_reprobe(&mut self, now: Time, member: MemberIdx) -> Option<TimerKey> {
        if !self.cx.config.mechanisms.verify {
            return None;
        }
        let share = formulas::feedback_share(self.cx.rng.unit(), self.cx.table.n());
        let delay = self.suspicion_min().mul_f64(LAST_REPROBE * share);
        Some(self.cx.arm(Timer::Verify(member), now, delay, self.out))
    }

    /// Handles the timer of a re-probe. Returns true if the caller must probe the member, because
    /// too few other members have confirmed the suspicion, or this node may know better than they.
    #[must_use]
    pub(crate) fn reprobe_timed_out(&mut self, now: Time, member: MemberIdx) -> bool {
        if self.take_due_check(now, member) {
            return true;
        }
        let Some(suspicion) = self.detection.suspicions.get_mut(member) else { return false };
        let Some(timer) = suspicion.reprobe_timer.take() else { return false };
        self.cx.deadlines.cancel(timer);
        let config = &self.cx.config;
        let lacks_accusers = suspicion.accusers.len() <= config.confirmations as usize;
        let is_bridge = self.cx.checks_verdicts()
            && self.detection.contacts.is_bridge(now, config.probe_interval);
        !suspicion.gossiped || lacks_accusers || suspicion.quick_reprobes > 0 || is_bridge
    }

    /// Handles an ack to a probe that has already failed. It still shows that the member is alive.
    /// Returns whether the ack belongs to such a probe.
    pub(crate) fn handle_late_ack(
        &mut self,
        now: Time,
        source: &Source<P::Address>,
        member: MemberIdx,
        seq: u64,
    ) -> bool {
        let Some(suspicion) = self.detection.suspicions.get(member) else { return false };
        let mut probes = suspicion.own_probes.iter().flatten();
        let Some(&(first, _)) = probes.find(|&&(first, pings)| is_of_probe(seq, first, pings))
        else {
            return false;
        };
        if self.cx.table.lives_at(member, source.address) {
            let by_stream = seq.wrapping_sub(first) == SEQS - 1;
            self.cx.table.record_path(member, by_stream);
        }
        self.detection.contacts.record_sign_of_life(now, member);
        self.confirm_alive(now, member);
        true
    }
}
