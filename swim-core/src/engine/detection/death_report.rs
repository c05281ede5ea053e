//! Checks of gossiped deaths: a node that has reason to doubt a death probes the member first.
//!
//! The verdict may come from a side that was cut off, or from a group that cannot reach the member.
//! The member keeps its state during the check, and the report is not gossiped on. So a wrong
//! verdict ends at the first member that knows better. A refused connection lets the report of a
//! crash pass at once, because a crash must be known to all within a second.
//!
//! A node skips the probe if the member has had its `TIME_TO_REFUTE`, and has sent nothing within
//! the tolerated pause. A node that relays between separated groups always probes.

use std::time::Duration;

use super::Suspector;
use super::open_probes::Probe;
use crate::engine::message::{Accusers, Dest, MemberIdx, Rumor};
use crate::engine::output::{Cause, Output, Profile, Reason};
use crate::engine::timers::{Timer, TimerKey};
use crate::member::{Incarnation, MemberState};
use crate::time::Time;

/// A suspect that has not refuted for `1 / TIME_TO_REFUTE` of the shortest way to a verdict is
/// probably gone. An honest verdict comes about twice that time after the gossiped suspicion.
const TIME_TO_REFUTE: u32 = 3;
/// Number of probe intervals over which checks are spread when the budget of a period is used up.
const LATE_CHECK_INTERVALS: u32 = 4;

/// Time after a wrong verdict, beyond the shortest silence, in which views may hold more of them.
const OLD_VERDICTS: Duration = Duration::from_secs(30);
/// The same for gossip, in probe intervals. Its queues drain long before all views are compared.
const OLD_GOSSIP_INTERVALS: u32 = 10;

/// Expected number of members that send its death to a member that returns.
const FORMER_DEATH_REPORTS: usize = 8;

/// A gossiped death that this node has not applied.
#[derive(Debug, Clone)]
pub(crate) struct DeathReport {
    incarnation: Incarnation,
    cause: Cause,
    /// Age of the update, if this node is to gossip it.
    gossip: Option<Option<u8>>,
    /// Starts the probe; `None` once it has started.
    pub(super) timer: Option<TimerKey>,
    /// True if the member's host has refused this node's connection. The death is gossiped then.
    pub(crate) is_confirmed: bool,
}

impl DeathReport {
    /// Removes a reaped member from the cause, because its index may be reused.
    pub(super) fn forget_reporter(&mut self, member: MemberIdx) {
        self.cause.by.take_if(|by| *by == member);
    }
}

impl<P: Profile, O: Output<P>> Suspector<'_, P, O> {
    /// Returns true if this node must probe a live member before it applies its gossiped death.
    pub(crate) fn doubts_death(&self, now: Time, member: MemberIdx, reason: Reason) -> bool {
        if !self.cx.checks_verdicts() || self.membership.leave.is_some() {
            return false;
        }
        let suspicion = self.detection.suspicions.get(member);
        let suspected_for = suspicion.map_or(Duration::ZERO, |it| now.since(it.started));
        suspected_for < self.shortest_silence() / TIME_TO_REFUTE
            || !self.missing_silence(now, member, reason).is_zero()
            || self.detection.contacts.is_bridge(now, self.cx.config.probe_interval)
    }

    /// The shortest silence that can lead to a verdict.
    fn shortest_silence(&self) -> Duration {
        self.cx.config.tolerate_pause.max(self.suspicion_min())
    }

    /// Returns true if a running member was recently called dead. A split has then healed, and each
    /// side passes on its old verdicts about the other. `reason` is the way in which one arrives.
    fn expects_old_verdicts(&self, now: Time, member: MemberIdx, reason: Reason) -> bool {
        let circulation = match reason {
            Reason::Rumor => self.cx.config.probe_interval * OLD_GOSSIP_INTERVALS,
            _ => OLD_VERDICTS,
        };
        let last = self.detection.suspicions.last_wrong_verdict_beside(member);
        last.is_some_and(|last| now.since(last) < self.shortest_silence() + circulation)
    }

    /// The time until a member has been silent for the shortest silence, as far as this node has
    /// reason to count that itself.
    fn missing_silence(&self, now: Time, member: MemberIdx, reason: Reason) -> Duration {
        let mut since = self.detection.contacts.last_message_of(member);
        if self.expects_old_verdicts(now, member, reason) {
            let suspicion = self.detection.suspicions.get(member);
            since = since.max(Some(suspicion.map_or(now, |it| it.silent_since)));
        }
        since.map_or(Duration::ZERO, |since| (since + self.shortest_silence()).since(now))
    }

    /// Schedules the check of a gossiped death, unless one is under way. `spread` is true if the
    /// death is to be gossiped after it.
    pub(crate) fn check_death(&mut self, now: Time, rumor: &Rumor, cause: Cause, spread: bool) {
        let member = rumor.member;
        if self.detection.suspicions.reports.contains_key(&member) {
            return;
        }
        let mut delay = Duration::ZERO;
        if !self.cx.budget.take_check() {
            delay =
                (self.cx.config.probe_interval * LATE_CHECK_INTERVALS).mul_f64(self.cx.rng.unit());
        }
        let timer = Some(self.cx.arm(Timer::Verify(member), now, delay, self.out));
        let gossip = spread.then_some(rumor.age.map(|age| age.saturating_add(1)));
        let incarnation = rumor.incarnation;
        let report = DeathReport { incarnation, cause, gossip, timer, is_confirmed: false };
        self.detection.suspicions.reports.insert(member, report);
    }

    /// Returns true once if the probe of a reported member is due.
    pub(super) fn take_due_check(&mut self, now: Time, member: MemberIdx) -> bool {
        let Some(report) = self.detection.suspicions.reports.get_mut(&member) else { return false };
        let Some(timer) = report.timer.take_if(|timer| timer.at <= now) else { return false };
        self.cx.deadlines.cancel(timer);
        true
    }

    /// Records that the gossiped death of a member is a crash. It needs no tolerated pause then.
    pub(super) fn record_reported_crash(&mut self, now: Time, member: MemberIdx) {
        let suspicions = &mut self.detection.suspicions;
        if self.cx.table.state(member) == Some(MemberState::Dead) {
            suspicions.crashed.insert(member);
        } else if suspicions.reports.contains_key(&member) && suspicions.crashed.insert(member) {
            self.detection.crashes.record_refusal(now, member);
            // An earlier report without the mark may wait for the end of the pause.
            if self.detection.suspicions.get(member).is_some() {
                self.check_again(now, member, Duration::ZERO);
            }
        }
    }

    /// Gossips a reported death, because the member's host has refused a connection. Returns false
    /// if there is no report, or if it may be an old verdict.
    pub(super) fn confirm_report(&mut self, now: Time, member: MemberIdx) -> bool {
        let Some(report) = self.detection.suspicions.reports.get(&member) else { return false };
        // Agents of 0.3.0 mark no crash, so a report without the mark counts in quiet times.
        let is_marked = self.detection.suspicions.crashed.contains(&member);
        if !is_marked && self.expects_old_verdicts(now, member, report.cause.reason) {
            return false;
        }
        let Some(report) = self.detection.suspicions.reports.get_mut(&member) else { return false };
        let was_confirmed = std::mem::replace(&mut report.is_confirmed, true);
        if !was_confirmed && let Some(age) = report.gossip {
            self.gossiper().enqueue(now, member, age, false);
        }
        true
    }

    /// Applies a reported death after this node's `probe` has failed too. Returns false if there is
    /// no report, or if it needs another probe: the member was not silent for long enough, or this
    /// node `is_isolated`.
    pub(super) fn apply_report(&mut self, now: Time, probe: &Probe, is_isolated: bool) -> bool {
        let member = probe.member;
        let Some(report) = self.detection.suspicions.reports.get(&member) else { return false };
        let DeathReport { mut cause, gossip, is_confirmed, .. } = *report;
        let Some(record) = self.cx.table.get(member).copied() else { return false };
        let is_crash = is_confirmed || self.detection.suspicions.crashed.contains(&member);
        let was_early =
            !is_crash && !self.missing_silence(probe.sent[0], member, cause.reason).is_zero();
        if !is_confirmed && (is_isolated || was_early) {
            let delay = match is_isolated {
                true => self.cx.config.probe_interval,
                false => self.missing_silence(now, member, cause.reason),
            };
            self.check_again(now, member, delay);
            return false;
        }
        if record.state() == MemberState::Alive {
            let nobody = (Accusers::default(), Accusers::default());
            self.start_suspicion(now, member, nobody, false, cause);
        }
        if is_crash {
            cause.reason = Reason::Crashed;
        }
        self.mark_gone(now, member, MemberState::Dead, record.incarnation, cause);
        match gossip {
            Some(age) if !is_confirmed => self.gossiper().enqueue(now, member, age, false),
            Some(_) => {}
            None => self.gossiper().dequeue(member),
        }
        true
    }

    fn check_again(&mut self, now: Time, member: MemberIdx, delay: Duration) {
        let timer = self.cx.arm(Timer::Verify(member), now, delay, self.out);
        let Some(report) = self.detection.suspicions.reports.get_mut(&member) else { return };
        if let Some(earlier) = report.timer.replace(timer) {
            self.cx.deadlines.cancel(earlier);
        }
    }

    /// Sends its death to a member that returns. It may have refuted only the suspicion, and a
    /// leader must learn that it was replaced. All members do this while they still gossip the
    /// death, because few may have it. Later, some do.
    pub(crate) fn report_former_death(&mut self, member: MemberIdx) {
        if !self.cx.checks_verdicts() {
            return;
        }
        let is_chosen = self.gossiper().queued_update(member).is_some()
            || self.cx.rng.below(self.cx.table.n()) < FORMER_DEATH_REPORTS;
        if is_chosen && self.cx.take_correction() {
            self.gossiper().send_record(member, Dest::Member(member));
        }
    }

    /// Drops a reported death that rests on refusals, because the member has sent a packet.
    pub(super) fn reject_crash_report(&mut self, now: Time, member: MemberIdx) {
        let suspicions = &self.detection.suspicions;
        if suspicions.crashed.contains(&member) || suspicions.has_confirmed_report(member) {
            self.reject_report(now, member);
        }
    }

    /// Drops a reported death, because the member has answered. The member receives a suspicion, so
    /// that its refutation reaches those who applied the death. A death would make it give up the
    /// lead.
    pub(super) fn reject_report(&mut self, now: Time, member: MemberIdx) {
        let suspicions = &mut self.detection.suspicions;
        let Some(report) = suspicions.end_report(member, &mut self.cx.deadlines) else { return };
        suspicions.crashed.remove(&member);
        suspicions.record_wrong_verdict(now);
        if report.is_confirmed {
            self.gossiper().dequeue(member);
        }
        if self.cx.take_correction() {
            let mut rumor = self.gossiper().rumor(member, 0);
            (rumor.state, rumor.with_profile) = (MemberState::Suspect, false);
            (rumor.incarnation, rumor.accusers) = (report.incarnation, Accusers::default());
            self.gossiper().send_rumor(rumor, Dest::Member(member));
        }
    }
}
