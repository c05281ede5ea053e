//! Gossiped deaths. The verdict of another member on a silent one is only a reason to probe it.
//!
//! That verdict may come from a side that was cut off. So the member keeps its state, and the
//! report is not gossiped on. A crash is different: the reporter has seen the member's host close a
//! connection, which other members cannot see. So a crash counts after one failed probe, and a
//! refused connection lets this node gossip it even before.

use std::time::Duration;

use super::accusers::Confirmations;
use crate::engine::detection::Suspector;
use crate::engine::detection::probe::probe_state::Probe;
use crate::engine::message::{Dest, MemberIdx, Rumor};
use crate::engine::output::{Cause, Output, Profile, Reason};
use crate::engine::timers::{Timer, TimerKey};
use crate::member::{Incarnation, MemberState};
use crate::time::Time;

/// Number of probe intervals over which checks are spread when the budget of a period is used up.
const LATE_CHECK_INTERVALS: u32 = 4;
/// Expected number of members that send its death to a member that returns.
const FORMER_DEATH_REPORTS: usize = 8;

/// A gossiped death that this node checks.
#[derive(Debug, Clone)]
pub(crate) struct DeathReport {
    /// The member must refute this incarnation, which may be above the one known here.
    incarnation: Incarnation,
    reporter: Option<MemberIdx>,
    /// Starts the probe; `None` once it has started.
    pub(in crate::engine::detection) timer: Option<TimerKey>,
    /// True if it is a crash, and the member's host has refused this node too.
    pub(crate) is_confirmed: bool,
}

impl DeathReport {
    /// Removes a reaped reporter, because its index may be reused.
    pub(super) fn forget_reporter(&mut self, member: MemberIdx) {
        self.reporter.take_if(|reporter| *reporter == member);
    }
}

impl<P: Profile, O: Output<P>> Suspector<'_, P, O> {
    /// Handles the gossiped death of a live member. An Alive member gets a probe, and so does any
    /// member that is reported as crashed. Any other suspect is being checked already, so this node
    /// only notes that another member has declared it dead.
    pub(crate) fn handle_death_report(&mut self, now: Time, rumor: &Rumor, by: Option<MemberIdx>) {
        // A death with the member as its own accuser is a crash.
        let is_crash = rumor.accusers.contains(rumor.member);
        if is_crash {
            self.handle_crash_report(now, rumor.member, rumor.incarnation, by);
        } else if self.cx.table.state(rumor.member) == Some(MemberState::Alive) {
            self.schedule_check(now, rumor.member, rumor.incarnation, by);
        } else {
            self.record_other_verdict(now, rumor.member);
        }
    }

    /// Handles gossip that a member has crashed. A live member is noted as crashed and refusing,
    /// and gets one probe. A dead one is only noted, so that its death is passed on as a crash.
    pub(crate) fn handle_crash_report(
        &mut self,
        now: Time,
        member: MemberIdx,
        incarnation: Incarnation,
        by: Option<MemberIdx>,
    ) {
        let crashed = &mut self.detection.suspicions.crashed;
        let is_live_peer = member != self.cx.table.me && self.cx.table.is_live(member);
        if self.cx.table.state(member) == Some(MemberState::Dead) {
            crashed.insert(member);
        } else if is_live_peer && self.cx.verifies_beyond_paper() && !crashed.contains(&member) {
            crashed.insert(member);
            self.detection.crashes.record_refusal(member);
            self.schedule_check(now, member, incarnation, by);
        }
    }

    /// Stores the report of a death, unless the member has one, and arms the probe that checks it.
    /// The probe gets a random delay if the budget of this period is used up.
    fn schedule_check(
        &mut self,
        now: Time,
        member: MemberIdx,
        incarnation: Incarnation,
        reporter: Option<MemberIdx>,
    ) {
        if self.detection.suspicions.reports.contains_key(&member) {
            return;
        }
        let mut delay = Duration::ZERO;
        if !self.cx.budget.take_check() {
            delay =
                (self.cx.config.probe_interval * LATE_CHECK_INTERVALS).mul_f64(self.cx.rng.unit());
        }
        let timer = Some(self.cx.arm(Timer::Verify(member), now, delay, self.out));
        let report = DeathReport { incarnation, reporter, timer, is_confirmed: false };
        self.detection.suspicions.reports.insert(member, report);
    }

    /// Returns true once if the probe of a reported member is due. For a reported crash, it also
    /// closes the member's open probe, so that the caller starts a new one.
    pub(crate) fn take_due_check(&mut self, now: Time, member: MemberIdx) -> bool {
        let Some(report) = self.detection.suspicions.reports.get_mut(&member) else { return false };
        let Some(timer) = report.timer.take_if(|timer| timer.at <= now) else { return false };
        self.cx.deadlines.cancel(timer);
        // The open probe is closed, because it may wait for relays that the reporter has asked
        // already. A member that has been suspect for over an interval keeps its probe. Otherwise
        // repeated reports could close each probe before it fails, and no verdict would follow.
        let suspicion = self.detection.suspicions.get(member);
        let keeps_probe =
            suspicion.is_some_and(|it| now.since(it.started) > self.cx.config.probe_interval);
        if self.detection.suspicions.crashed.contains(&member) && !keeps_probe {
            self.detection.probes.close_for_member(member, &mut self.cx.deadlines);
        }
        true
    }

    /// Marks a reported crash as confirmed, and gossips it the first time. Call it after the
    /// member's host has refused a connection. Returns false if there is no report of a crash.
    pub(in crate::engine::detection) fn confirm_report(
        &mut self,
        now: Time,
        member: MemberIdx,
    ) -> bool {
        let is_crash = self.detection.suspicions.crashed.contains(&member);
        let Some(report) = self.detection.suspicions.reports.get_mut(&member) else { return false };
        if is_crash && !report.is_confirmed {
            report.is_confirmed = true;
            self.gossiper().enqueue(now, member, None);
        }
        is_crash
    }

    /// Ends the check of a reported death, after this node's `probe` has failed too. For a crash,
    /// it marks the member dead, gossips that, and returns true. It drops any other report, and an
    /// unconfirmed crash while this node may be cut off.
    pub(in crate::engine::detection) fn apply_report(&mut self, now: Time, probe: &Probe) -> bool {
        let member = probe.member;
        let suspicions = &mut self.detection.suspicions;
        let Some(report) = suspicions.end_report(member, &mut self.cx.deadlines) else {
            return false;
        };
        let Some(record) = self.cx.table.get(member).copied() else { return false };
        // A crash is dropped too if this node may be cut off, and the host has not refused it.
        let is_isolated = self.detection.receive_clock.is_stopped() && !report.is_confirmed;
        if is_isolated || !suspicions.crashed.contains(&member) {
            suspicions.crashed.remove(&member);
            return false;
        }
        // Users see a suspicion before each death, so a member that is still Alive gets one.
        let cause = |reason| Cause { by: report.reporter, reason };
        let no_accusers = Confirmations::default();
        self.start_suspicion(now, member, probe.seq, no_accusers, cause(Reason::Rumor));
        self.mark_gone(now, member, MemberState::Dead, record.incarnation, cause(Reason::Crashed));
        if !report.is_confirmed {
            self.gossiper().enqueue(now, member, None);
        }
        true
    }

    /// Drops a reported death, and sends the member a suspicion. Call it after the member has shown
    /// that it runs. Others may still list it as dead, so it must refute. It is not sent the death
    /// itself, because that would make a leader step down.
    pub(in crate::engine::detection) fn reject_report(&mut self, member: MemberIdx) {
        let suspicions = &mut self.detection.suspicions;
        let Some(report) = suspicions.end_report(member, &mut self.cx.deadlines) else { return };
        suspicions.crashed.remove(&member);
        if report.is_confirmed {
            // This node has already begun to gossip the death.
            self.gossiper().dequeue(member);
        }
        if self.cx.take_correction() {
            self.send_suspicion(member, report.incarnation);
        }
    }

    /// May send a returning member its record as dead, so call it before that record changes. The
    /// member may have refuted only the suspicion, and a leader must learn that it was replaced.
    pub(crate) fn report_former_death(&mut self, member: MemberIdx) {
        if !self.cx.verifies_beyond_paper() {
            return;
        }
        // While the death is still gossiped, few members may have it, so each of them sends it.
        // Later, about `FORMER_DEATH_REPORTS` random members do.
        let is_gossiped = self.gossiper().queued_update(member).is_some();
        let is_chosen = is_gossiped || self.cx.rng.below(self.cx.table.n()) < FORMER_DEATH_REPORTS;
        if is_chosen && self.cx.take_correction() {
            self.gossiper().send_record(member, Dest::Member(member));
        }
    }
}
