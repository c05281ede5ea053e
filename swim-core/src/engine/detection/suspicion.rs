//! Suspicion (SWIM, section 4.2; Lifeguard, section 4.2): how long a member stays suspect, and what
//! ends it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Suspector;
use super::death_report::DeathReport;
use crate::config::Timers;
use crate::engine::dissemination::broadcast_queue::QueuedUpdate;
use crate::engine::message::{Accusers, Dest, MemberIdx};
use crate::engine::output::{Cause, Output, Profile, Reason};
use crate::engine::timers::{Deadlines, Timer, TimerKey};
use crate::formulas;
use crate::member::{Incarnation, MemberState};
use crate::time::Time;

/// Number of failed probes of a suspect for which a late ack still counts. TCP repeats the opening
/// of a connection after one and three seconds.
const OWN_PROBES: usize = 3;
/// Number of probe intervals by which an accusation of this node alone can delay a verdict.
const EXCUSED_INTERVALS: u32 = 5;

/// A suspicion is bound to one incarnation of its member. A newer incarnation ends it.
#[derive(Debug, Clone)]
pub(crate) struct Suspicion {
    pub(crate) started: Time,
    /// The time on the receive clock at the start.
    pub(crate) received_at_start: Duration,
    /// Messages that this node had received at the start.
    pub(crate) messages_before: u64,
    /// Distinct accusers. Empty while only this node suspects the member and may be isolated.
    pub(crate) accusers: Accusers,
    /// The accusers that are only presumed, because they sent a suspicion that names none.
    pub(crate) presumed: Accusers,
    /// The last presumed accuser, and the queued update before this accuser was added.
    pub(crate) last_presumed: Option<(MemberIdx, Option<QueuedUpdate>)>,
    /// True if the suspicion is gossiped. The suspect does not receive a local suspicion.
    pub(crate) gossiped: bool,
    /// Extra length of the suspicion, so that the suspect has time to refute after the first
    /// gossip.
    pub(crate) extension: Duration,
    /// This node's last failed probes, latest first: first sequence number, and number of pings.
    pub(crate) own_probes: [Option<(u64, usize)>; OWN_PROBES],
    /// Start of the tolerated pause: this node's first unanswered ping while it was not isolated,
    /// or the arrival of the gossiped suspicion.
    pub(crate) silent_since: Time,
    /// True if the pause was extended because this node may have been cut off.
    pub(crate) was_excused: bool,
    /// End of this node's last failed probe, or the start of the suspicion.
    pub(crate) last_failure: Time,
    /// True if a probe of this node failed after the pause, while it was not isolated.
    pub(crate) own_probe_failed: bool,
    /// Number of re-probes that followed a sign of a crash at once.
    pub(crate) quick_reprobes: u8,
    timer: TimerKey,
    /// Starts this node's next probe of the suspect.
    pub(crate) reprobe_timer: Option<TimerKey>,
}

impl Suspicion {
    /// Starts the tolerated pause at the first evidence against the suspect. Until then only this
    /// node may have been isolated. Call it before accusers are added.
    pub(super) fn record_evidence(&mut self, at: Time) {
        if !self.gossiped && self.accusers.is_empty() {
            self.silent_since = self.silent_since.max(at);
        }
    }
}

/// A member that answered this node itself while other members suspected it.
#[derive(Debug, Clone)]
pub(crate) struct ConfirmedAlive {
    pub(crate) incarnation: Incarnation,
    timer: TimerKey,
}

/// Suspects, members whose gossiped suspicions are ignored, and gossiped deaths that are being
/// checked. All are few, so ordered maps suffice.
#[derive(Debug, Default, Clone)]
pub(crate) struct Suspicions {
    pub(crate) suspects: BTreeMap<MemberIdx, Suspicion>,
    pub(crate) confirmed_alive: BTreeMap<MemberIdx, ConfirmedAlive>,
    pub(crate) reports: BTreeMap<MemberIdx, DeathReport>,
    /// The dead and reported members whose verdict began with a sign of a crash. Their deaths are
    /// gossiped with the member as its own accuser, which older agents ignore.
    pub(crate) crashed: BTreeSet<MemberIdx>,
    /// When a member that was called dead last turned out to run.
    pub(crate) last_wrong_verdict: Option<Time>,
    /// The member that has last refuted its death, which is not yet counted above.
    pub(crate) last_return: Option<(MemberIdx, Time)>,
}

impl Suspicions {
    pub(crate) fn record_wrong_verdict(&mut self, now: Time) {
        self.last_wrong_verdict = Some(now);
    }

    /// Records that a member has refuted its death.
    pub(crate) fn record_return(&mut self, now: Time, member: MemberIdx) {
        self.last_wrong_verdict = self.last_wrong_verdict_beside(member);
        self.last_return = Some((member, now));
    }

    /// Returns the last wrong verdict, except for the return of this member. No old verdict has the
    /// incarnation with which it has returned.
    pub(crate) fn last_wrong_verdict_beside(&self, member: MemberIdx) -> Option<Time> {
        let other = self.last_return.filter(|&(returned, _)| returned != member);
        self.last_wrong_verdict.max(other.map(|(_, at)| at))
    }

    pub(crate) fn get(&self, member: MemberIdx) -> Option<&Suspicion> {
        self.suspects.get(&member)
    }

    pub(crate) fn get_mut(&mut self, member: MemberIdx) -> Option<&mut Suspicion> {
        self.suspects.get_mut(&member)
    }

    /// Returns true if this node suspects a member and has not gossiped it.
    pub(crate) fn is_local(&self, member: MemberIdx) -> bool {
        self.get(member).is_some_and(|suspicion| !suspicion.gossiped)
    }

    /// Returns true if a member is suspect without a known accuser, as after a full sync.
    pub(crate) fn has_no_accuser(&self, member: MemberIdx) -> bool {
        self.get(member).is_some_and(|suspicion| suspicion.accusers.is_empty())
    }

    /// The known accusers of a suspect.
    pub(crate) fn accusers_of(&self, member: MemberIdx) -> Accusers {
        self.get(member).map(|suspicion| suspicion.accusers).unwrap_or_default()
    }

    /// Removes a reaped member from all accusers, because its index may be reused.
    pub(crate) fn forget_accuser(&mut self, member: MemberIdx) {
        for suspicion in self.suspects.values_mut() {
            suspicion.accusers.remove(member);
            suspicion.presumed.remove(member);
        }
        self.reports.values_mut().for_each(|report| report.forget_reporter(member));
        self.crashed.remove(&member);
    }

    /// Starts the tolerated pause of a local suspect again, because it has sent a ping. A gossiped
    /// suspect must refute instead. Otherwise a member that can only send would never die.
    pub(crate) fn restart_pause(&mut self, now: Time, member: MemberIdx) {
        if let Some(suspicion) = self.get_mut(member).filter(|it| !it.gossiped) {
            suspicion.silent_since = now;
        }
    }

    /// Returns true if this node gossips the death of a member that it still checks.
    #[inline]
    pub(crate) fn has_confirmed_report(&self, member: MemberIdx) -> bool {
        !self.reports.is_empty() && self.reports.get(&member).is_some_and(|it| it.is_confirmed)
    }

    /// Ends the check of a gossiped death, if there is one.
    #[inline]
    pub(crate) fn end_report(
        &mut self,
        member: MemberIdx,
        deadlines: &mut Deadlines,
    ) -> Option<DeathReport> {
        if self.reports.is_empty() {
            return None;
        }
        let report = self.reports.remove(&member)?;
        report.timer.into_iter().for_each(|timer| deadlines.cancel(timer));
        Some(report)
    }

    /// Ends a member's suspicion and the check of its death, and cancels their timers.
    pub(crate) fn end(&mut self, member: MemberIdx, deadlines: &mut Deadlines) {
        self.end_report(member, deadlines);
        if let Some(suspicion) = self.suspects.remove(&member) {
            deadlines.cancel(suspicion.timer);
            if let Some(timer) = suspicion.reprobe_timer {
                deadlines.cancel(timer);
            }
        }
    }

    /// Returns true if this node ignores gossiped suspicions of a member at this incarnation.
    pub(crate) fn is_confirmed_alive(&self, member: MemberIdx, incarnation: Incarnation) -> bool {
        self.confirmed_alive.get(&member).is_some_and(|alive| alive.incarnation == incarnation)
    }

    /// Accepts gossiped suspicions of a member again.
    pub(crate) fn end_confirmed_alive(&mut self, member: MemberIdx, deadlines: &mut Deadlines) {
        if let Some(alive) = self.confirmed_alive.remove(&member) {
            deadlines.cancel(alive.timer);
        }
    }
}

impl<P: Profile, O: Output<P>> Suspector<'_, P, O> {
    /// Length of a suspicion with all confirmations.
    pub(crate) fn suspicion_min(&self) -> Duration {
        self.cx.suspicion_max() / self.cx.config.suspicion_ratio
    }

    /// Marks an Alive member as Suspect. `presumed` are those `accusers` that sent the suspicion
    /// without naming an accuser. `gossiped` is false while the suspicion is local.
    pub(crate) fn start_suspicion(
        &mut self,
        now: Time,
        member: MemberIdx,
        (accusers, presumed): (Accusers, Accusers),
        gossiped: bool,
        cause: Cause,
    ) {
        let Some(incarnation) = self.cx.table.get(member).map(|record| record.incarnation) else {
            return;
        };
        self.detection.suspicions.end_confirmed_alive(member, &mut self.cx.deadlines);
        self.cx.stats.suspicions += 1;
        let mut reprobe_timer = None;
        if gossiped && !accusers.contains(self.cx.table.me) {
            reprobe_timer = self.arm_reprobe(now, member);
        }
        let received_at_start = self.receive_time(now);
        let length = self.length_with(&accusers).max(self.cx.config.tolerate_pause);
        let timer = self.cx.arm(Timer::Suspicion(member), now, length, self.out);
        let suspicion = Suspicion {
            started: now,
            received_at_start,
            messages_before: self.detection.receive_clock.messages(),
            accusers,
            presumed,
            last_presumed: None,
            gossiped,
            extension: Duration::ZERO,
            own_probes: [None; OWN_PROBES],
            silent_since: now,
            was_excused: false,
            last_failure: now,
            own_probe_failed: false,
            quick_reprobes: 0,
            timer,
            reprobe_timer,
        };
        self.detection.suspicions.suspects.insert(member, suspicion);
        self.records().record(member, MemberState::Suspect, incarnation, cause);
    }

    /// Length of a suspicion with its present accusers.
    pub(crate) fn suspicion_length(&self, suspicion: &Suspicion) -> Duration {
        self.length_with(&suspicion.accusers) + suspicion.extension
    }

    fn length_with(&self, accusers: &Accusers) -> Duration {
        let max = self.cx.suspicion_max();
        let min = max / self.cx.config.suspicion_ratio;
        let possible =
            formulas::confirmations_possible(self.cx.table.n(), self.cx.config.confirmations);
        let mut confirmed = 0;
        if self.cx.config.mechanisms.confirmations {
            // A member with bad network paths confirms nothing.
            let healthy =
                accusers.iter().filter(|&(accuser, _)| !self.cx.table.is_degraded(accuser)).count();
            confirmed = (healthy as u32).saturating_sub(1);
        }
        formulas::suspicion_timeout(max, min, confirmed, possible)
    }

    /// The time until a suspicion expires; zero if it has expired.
    fn suspicion_rest(&self, now: Time, suspicion: &Suspicion) -> Duration {
        let rest =
            self.suspicion_length(suspicion).saturating_sub(self.suspicion_age(now, suspicion));
        rest.max(self.pause_left(now, suspicion))
    }

    /// Returns true for a suspect whose tolerated pause is over.
    pub(super) fn is_past_tolerance(&self, now: Time, member: MemberIdx) -> bool {
        self.detection.suspicions.get(member).is_some_and(|it| self.pause_left(now, it).is_zero())
    }

    /// The rest of the tolerated pause.
    fn pause_left(&self, now: Time, suspicion: &Suspicion) -> Duration {
        (suspicion.silent_since + self.cx.config.tolerate_pause).since(now)
    }

    /// Moves the end of a suspicion after its accusers or its length changed.
    pub(crate) fn rearm_suspicion(&mut self, now: Time, member: MemberIdx) {
        let Some(suspicion) = self.detection.suspicions.get(member) else { return };
        let rest = self.suspicion_rest(now, suspicion);
        if self.cx.deadlines.at(suspicion.timer) == Some(now + rest) {
            return;
        }
        self.cx.deadlines.cancel(suspicion.timer);
        self.arm_suspicion(now, member, rest);
    }

    fn arm_suspicion(&mut self, now: Time, member: MemberIdx, delay: Duration) {
        let timer = self.cx.arm(Timer::Suspicion(member), now, delay, self.out);
        if let Some(suspicion) = self.detection.suspicions.get_mut(member) {
            suspicion.timer = timer;
        }
    }

    /// The age of a suspicion. Only time in which this node received messages counts, because it
    /// may have missed a refutation at other times. With named timers, the caller decides how much
    /// time has passed.
    pub(crate) fn suspicion_age(&self, now: Time, suspicion: &Suspicion) -> Duration {
        match self.cx.detects_isolation() {
            true => self.receive_time(now).saturating_sub(suspicion.received_at_start),
            false => now.since(suspicion.started),
        }
    }

    /// Marks a suspect as dead when its suspicion expires, unless this node must probe it first or
    /// was isolated meanwhile. Returns true if the caller must probe the suspect now.
    #[must_use]
    pub(crate) fn suspicion_timed_out(&mut self, now: Time, member: MemberIdx) -> bool {
        let Some(suspicion) = self.detection.suspicions.get(member) else { return false };
        self.cx.deadlines.cancel(suspicion.timer);
        let pause_left = self.pause_left(now, suspicion);
        if !pause_left.is_zero() {
            self.arm_suspicion(now, member, pause_left);
            return false;
        }
        if let Some(delay) = self.time_for_own_probe(suspicion) {
            let reprobe_armed = suspicion.reprobe_timer.is_some();
            self.cx.stats.deaf += u64::from(suspicion.accusers.is_empty());
            self.arm_suspicion(now, member, delay);
            return !reprobe_armed && !self.detection.probes.is_open(member);
        }
        if let Some(rest) = self.time_after_isolation(now, suspicion) {
            self.cx.stats.deaf += 1;
            self.arm_suspicion(now, member, rest);
            if self.cx.config.timers == Timers::Named
                && let Some(suspicion) = self.detection.suspicions.get_mut(member)
            {
                // The suspicion starts again in full, because no refutation could arrive.
                suspicion.started = now;
            }
            return false;
        }
        let by = suspicion.accusers.iter().next().map(|(accuser, _)| accuser);
        self.declare_dead(now, member, Cause { by, reason: Reason::SuspicionExpired });
        false
    }

    /// Marks a suspect as dead by this node's own verdict, and gossips that.
    pub(super) fn declare_dead(&mut self, now: Time, member: MemberIdx, cause: Cause) {
        let Some(record) = self.cx.table.get(member).copied() else { return };
        let is_accuser = self.detection.suspicions.accusers_of(member).contains(self.cx.table.me);
        self.mark_gone(now, member, MemberState::Dead, record.incarnation, cause);
        self.gossiper().enqueue(now, member, Some(0), false);
        if is_accuser && self.cx.config.mechanisms.buddy {
            self.gossiper().send_record(member, Dest::Member(member));
        }
    }

    /// Marks a member as Dead or Left, and ends its suspicion. The caller decides whether to gossip
    /// the change.
    pub(crate) fn mark_gone(
        &mut self,
        now: Time,
        member: MemberIdx,
        state: MemberState,
        incarnation: Incarnation,
        cause: Cause,
    ) {
        self.detection.suspicions.end(member, &mut self.cx.deadlines);
        self.detection.suspicions.end_confirmed_alive(member, &mut self.cx.deadlines);
        self.detection.crashes.record_end(now, member, state == MemberState::Left);
        self.records().keep_tombstone(now, member, state, incarnation, cause);
        if state == MemberState::Dead {
            let by_stream = self.detection.stream_fallback.only_streams_reach(self.cx, member);
            self.records().start_reconnecting(now, member, by_stream);
        } else {
            self.detection.close_probes_of(member, &mut self.cx.deadlines);
        }
    }

    /// Extra time for a suspicion that this node has not gossiped, or that no failed probe of its
    /// own supports; `None` if neither applies.
    fn time_for_own_probe(&self, suspicion: &Suspicion) -> Option<Duration> {
        let is_quiet = self.cx.config.mechanisms.quiet && self.cx.detects_isolation();
        if !is_quiet && self.cx.config.tolerate_pause.is_zero() {
            return None;
        }
        if !suspicion.gossiped {
            return Some(self.suspicion_min());
        }
        if suspicion.own_probe_failed {
            return None;
        }
        let health = u32::from(self.detection.local_health.score());
        Some(self.cx.config.probe_timeout * (1 + health))
    }

    /// Extra time for a suspicion because this node was isolated and may have missed a refutation;
    /// `None` if it was not isolated.
    fn time_after_isolation(&self, now: Time, suspicion: &Suspicion) -> Option<Duration> {
        if !self.cx.guards_against_isolation() {
            return None;
        }
        let received_nothing = self.detection.receive_clock.messages() == suspicion.messages_before;
        let rest = match self.cx.config.timers {
            Timers::Owned => self.suspicion_rest(now, suspicion),
            Timers::Named if received_nothing => self.suspicion_length(suspicion),
            Timers::Named => Duration::ZERO,
        };
        (!rest.is_zero()).then_some(rest)
    }

    /// The time on the receive clock. Silence of one configured period is normal, because other
    /// members ping this node about once a period.
    pub(crate) fn receive_time(&self, now: Time) -> Duration {
        self.detection.receive_clock.passed_at(now, self.cx.config.probe_interval)
    }

    /// Handles the return of an accused member. If relays were silent with it, a cut has healed.
    pub(crate) fn handle_return(&mut self, now: Time, member: MemberIdx) {
        let suspicion = self.detection.suspicions.suspects.get(&member);
        let since = suspicion.map_or(now, |suspicion| suspicion.silent_since);
        if self.detection.contacts.suggests_mass_failure(since, self.cx.config.probe_interval) {
            self.excuse_suspects(now, false);
        }
    }

    /// Handles an accusation of this node, which may have been cut off.
    pub(crate) fn handle_own_accusation(&mut self, now: Time) {
        self.excuse_suspects(now, true);
    }

    /// Extends the tolerated pause of suspects, because this node may have been cut off
    /// together with some relays. Each suspect is excused only once, so that lasting trouble does
    /// not prevent a verdict.
    fn excuse_suspects(&mut self, now: Time, is_accused: bool) {
        if self.cx.config.tolerate_pause.is_zero() {
            return;
        }
        let interval = self.cx.config.probe_interval;
        for suspicion in self.detection.suspicions.suspects.values_mut() {
            // Suspects are no relays, so relays are silent only at the start of a long cut.
            let was_cut_off =
                self.detection.contacts.suggests_mass_failure(suspicion.silent_since, interval);
            if (was_cut_off || is_accused) && !std::mem::replace(&mut suspicion.was_excused, true) {
                let extended = now.min(suspicion.silent_since + interval * EXCUSED_INTERVALS);
                suspicion.silent_since = if was_cut_off { now } else { extended };
                suspicion.own_probe_failed = false;
            }
        }
    }

    /// Marks a suspect as Alive again, because it answered this node's probe. Only this node's view
    /// changes. For some time, it ignores gossiped suspicions of the member.
    pub(crate) fn confirm_alive(&mut self, now: Time, member: MemberIdx) {
        self.reject_report(now, member);
        let Some(record) = self.cx.table.get(member).copied() else { return };
        if record.state() != MemberState::Suspect || !self.cx.config.mechanisms.first_hand {
            return;
        }
        self.cx.stats.refuted += 1;
        self.handle_return(now, member);
        if !self.detection.suspicions.is_local(member) {
            self.gossiper().dequeue(member);
        }
        self.detection.suspicions.end(member, &mut self.cx.deadlines);
        let cause = Cause { by: Some(self.cx.table.me), reason: Reason::FirstHand };
        self.records().record(member, MemberState::Alive, record.incarnation, cause);
        let timer = self.cx.arm(Timer::Vouch(member), now, self.cx.suspicion_max(), self.out);
        self.detection.suspicions.end_confirmed_alive(member, &mut self.cx.deadlines);
        let alive = ConfirmedAlive { incarnation: record.incarnation, timer };
        self.detection.suspicions.confirmed_alive.insert(member, alive);
    }
}
