//! The state of each suspect (SWIM, section 4.2), and the start and end of a suspicion.
//!
//! `docs/internals/protocol.md` has the table of the transitions between the phases. `reprobe.rs`
//! makes those after a failed probe, and `verdict.rs` those after the tolerated pause.
//!
//! A *report* is a gossiped death that this node still checks with a probe of its own.

pub(crate) mod accusers;
pub(crate) mod confirmations;
pub(crate) mod death_report;
pub(crate) mod monitors;
pub(crate) mod reprobe;
pub(crate) mod verdict;

use std::collections::{BTreeMap, BTreeSet};

use super::Suspector;
use crate::engine::message::{Accusers, Dest, MemberIdx, Rumor};
use crate::engine::output::{Cause, Output, Profile, Reason};
use crate::engine::timers::{Deadlines, Timer, TimerKey};
use crate::member::{Incarnation, MemberState};
use crate::time::Time;
use accusers::Confirmations;
use death_report::DeathReport;

/// The progress of a suspicion towards a verdict.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Phase {
    /// No relay has answered the last probe either, so this node may be the one that is cut off.
    Inconclusive,
    /// One probe has failed. The suspicion is not gossiped yet.
    Local,
    /// The suspicion is gossiped, and the tolerated pause runs.
    Waiting(Silence),
    /// The pause is over, and the next failed probe is the verdict. Holds the number of probe
    /// intervals since, in which too few relays have answered.
    Expired(Silence, u32),
}

/// The silence of a suspect, as this node counts it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Silence {
    /// Its start on the [listening clock](Suspector::listening_time).
    pub(crate) since: Time,
    /// The real time since which this node has sent each ping that was due, so that it would have
    /// noticed a short return. In the earlier phases, a node in poor health pings too rarely.
    pub(crate) unreached_since: Time,
    /// The count of received messages at its start. It shows isolation if the caller runs timers.
    pub(crate) messages_before: u64,
    pub(crate) role: Role,
}

/// The reason why this node suspects a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Role {
    /// Its own probe has failed. A suspect has only a few finders, so their probes are not limited.
    Finder,
    /// It has received the suspicion, like the whole cluster.
    Follower,
}

/// A suspicion is bound to one incarnation of its member. A newer incarnation ends it.
#[derive(Debug, Clone)]
pub(crate) struct Suspicion {
    pub(crate) phase: Phase,
    pub(crate) started: Time,
    /// Pings from this sequence number on belong to the suspicion.
    pub(crate) first_seq: u64,
    pub(crate) confirmations: Confirmations,
    /// True if another member has reported the death.
    pub(crate) has_other_verdict: bool,
    /// True if the member was a suspect already when this node learned of it.
    pub(crate) is_taken_over: bool,
    /// When this node last pinged the suspect by stream, as its monitor or its finder.
    pub(crate) last_stream: Option<Time>,
    /// True if the suspect's host has refused a connection since the monitor's last stream.
    pub(crate) is_refusing: bool,
    /// Ends the phase `Waiting`, and then repeats the last probe.
    pub(super) expiry: Option<TimerKey>,
    /// Starts the next probe or ping before that.
    pub(super) reprobe: Option<TimerKey>,
}

impl Suspicion {
    /// Returns `None` until the suspicion is gossiped.
    pub(crate) fn silence(&self) -> Option<Silence> {
        match self.phase {
            Phase::Inconclusive | Phase::Local => None,
            Phase::Waiting(silence) | Phase::Expired(silence, _) => Some(silence),
        }
    }

    pub(super) fn retries(&self) -> u32 {
        if let Phase::Expired(_, retries) = self.phase { retries } else { 0 }
    }

    /// A suspicion that is not gossiped yet comes from this node's own probe, so it is a finder's.
    pub(super) fn role(&self) -> Role {
        self.silence().map_or(Role::Finder, |silence| silence.role)
    }
}

/// A member that answered this node itself while other members suspected it.
#[derive(Debug, Clone)]
pub(crate) struct ConfirmedAlive {
    pub(crate) incarnation: Incarnation,
    /// From this time on, the member's refutation is overdue.
    pub(crate) refutation_due: Time,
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
}

impl Suspicions {
    pub(crate) fn get(&self, member: MemberIdx) -> Option<&Suspicion> {
        self.suspects.get(&member)
    }

    pub(crate) fn get_mut(&mut self, member: MemberIdx) -> Option<&mut Suspicion> {
        self.suspects.get_mut(&member)
    }

    pub(super) fn phase(&self, member: MemberIdx) -> Option<Phase> {
        self.get(member).map(|suspicion| suspicion.phase)
    }

    /// Returns true if the next failed probe of a member is its verdict.
    pub(super) fn is_expired(&self, member: MemberIdx) -> bool {
        matches!(self.phase(member), Some(Phase::Expired(..)))
    }

    pub(super) fn set_phase(&mut self, member: MemberIdx, phase: Phase) {
        if let Some(suspicion) = self.get_mut(member) {
            suspicion.phase = phase;
        }
    }

    /// Sets [`Silence::unreached_since`], if the tolerated pause of a member runs.
    pub(crate) fn set_unreached_since(&mut self, member: MemberIdx, since: Time) {
        if let Some(Suspicion { phase: Phase::Waiting(silence), .. }) = self.get_mut(member) {
            silence.unreached_since = since;
        }
    }

    /// Returns true if this node suspects a member and has not gossiped it.
    pub(crate) fn is_local(&self, member: MemberIdx) -> bool {
        self.get(member).is_some_and(|suspicion| suspicion.silence().is_none())
    }

    /// Returns true if a member is suspect without a known accuser, as after a full sync.
    pub(crate) fn has_no_accuser(&self, member: MemberIdx) -> bool {
        self.get(member).is_some_and(|suspicion| suspicion.confirmations.accusers.is_empty())
    }

    /// The known accusers of a suspect.
    pub(crate) fn accusers_of(&self, member: MemberIdx) -> Accusers {
        self.get(member).map(|suspicion| suspicion.confirmations.accusers).unwrap_or_default()
    }

    /// Removes a reaped member as accuser, reporter and crashed member: its index may be reused.
    pub(crate) fn forget_accuser(&mut self, member: MemberIdx) {
        self.suspects.values_mut().for_each(|suspicion| suspicion.confirmations.remove(member));
        self.reports.values_mut().for_each(|report| report.forget_reporter(member));
        self.crashed.remove(&member);
    }

    /// Returns true if a member is reported as crashed, and its host has refused this node too.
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
        if let Some(timer) = report.timer {
            deadlines.cancel(timer);
        }
        Some(report)
    }

    /// Ends a member's suspicion and the check of its death, and accepts new suspicions of it.
    pub(crate) fn end(&mut self, member: MemberIdx, deadlines: &mut Deadlines) {
        self.end_report(member, deadlines);
        self.end_confirmed_alive(member, deadlines);
        if let Some(Suspicion { expiry, reprobe, .. }) = self.suspects.remove(&member) {
            expiry.into_iter().chain(reprobe).for_each(|timer| deadlines.cancel(timer));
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
    /// Marks an Alive member as Suspect, in the phase `Inconclusive`.
    pub(super) fn start_suspicion(
        &mut self,
        now: Time,
        member: MemberIdx,
        first_seq: u64,
        confirmations: Confirmations,
        cause: Cause,
    ) {
        let Some(record) = self.cx.table.get(member).copied() else { return };
        if record.state() != MemberState::Alive {
            return;
        }
        self.detection.suspicions.end_confirmed_alive(member, &mut self.cx.deadlines);
        self.cx.stats.suspicions += 1;
        let suspicion = Suspicion {
            phase: Phase::Inconclusive,
            started: now,
            first_seq,
            confirmations,
            has_other_verdict: false,
            is_taken_over: false,
            last_stream: None,
            is_refusing: false,
            expiry: None,
            reprobe: None,
        };
        self.detection.suspicions.suspects.insert(member, suspicion);
        self.records().record(member, MemberState::Suspect, record.incarnation, cause);
    }

    /// Marks an Alive member as Suspect because others suspect it, and starts its tolerated pause.
    pub(crate) fn mark_suspect(
        &mut self,
        now: Time,
        member: MemberIdx,
        confirmations: Confirmations,
        cause: Cause,
    ) {
        self.start_suspicion(now, member, self.detection.probes.last_seq + 1, confirmations, cause);
        self.start_waiting(now, member, Role::Follower);
    }

    /// Marks a member as Dead or Left, and drops its suspicion and the evidence of a crash. This
    /// node then tries to reconnect to a dead member, and closes the probes of one that has left.
    /// The caller decides whether to gossip the change.
    pub(crate) fn mark_gone(
        &mut self,
        now: Time,
        member: MemberIdx,
        state: MemberState,
        incarnation: Incarnation,
        cause: Cause,
    ) {
        self.detection.suspicions.end(member, &mut self.cx.deadlines);
        self.detection.crashes.record_end(member);
        self.records().keep_tombstone(now, member, state, incarnation, cause);
        if state == MemberState::Dead {
            let by_stream = self.detection.stream_fallback.only_streams_reach(self.cx, member);
            self.records().start_reconnecting(now, member, by_stream);
            self.detection.isolation.record_death(now);
        } else {
            self.detection.close_probes_of(member, &mut self.cx.deadlines);
        }
    }

    /// Drops a reported death of a member, and marks a suspect as Alive again in this node's view.
    /// Call it after the member has answered this node. If the suspicion was gossiped, this node
    /// stops gossiping it, and ignores it for some time, because others may still send it.
    pub(crate) fn confirm_alive(&mut self, now: Time, member: MemberIdx) {
        self.reject_report(member);
        let Some(record) = self.cx.table.get(member).copied() else { return };
        if record.state() != MemberState::Suspect || !self.cx.config.mechanisms.first_hand {
            return;
        }
        self.cx.stats.refuted += 1;
        self.detect_own_outage(now, member);
        let was_local = self.detection.suspicions.is_local(member);
        self.detection.suspicions.end(member, &mut self.cx.deadlines);
        let cause = Cause { by: Some(self.cx.table.me), reason: Reason::FirstHand };
        self.records().record(member, MemberState::Alive, record.incarnation, cause);
        if !was_local {
            self.gossiper().dequeue(member);
            let timer = self.cx.arm(Timer::Vouch(member), now, self.cx.suspicion_max(), self.out);
            let refutation_due = now + self.cx.config.probe_timeout;
            let alive = ConfirmedAlive { incarnation: record.incarnation, refutation_due, timer };
            self.detection.suspicions.confirmed_alive.insert(member, alive);
        }
    }

    /// Sends a member the suspicion that this node ignores, once in a probe interval while its
    /// refutation is overdue. The member has answered this node, but its accusers may not reach it.
    pub(crate) fn forward_ignored_suspicion(&mut self, now: Time, member: MemberIdx) {
        let Some(alive) = self.detection.suspicions.confirmed_alive.get_mut(&member) else {
            return;
        };
        if now >= alive.refutation_due && self.cx.verifies_beyond_paper() {
            alive.refutation_due = now + self.cx.config.probe_interval;
            let incarnation = alive.incarnation;
            self.send_suspicion(member, incarnation);
        }
    }

    /// Sends a member that is Alive here a suspicion, so that it refutes this incarnation.
    pub(super) fn send_suspicion(&mut self, member: MemberIdx, incarnation: Incarnation) {
        let (state, accusers) = (MemberState::Suspect, Accusers::default());
        let alive = self.gossiper().rumor(member, 0);
        let rumor = Rumor { state, incarnation, accusers, with_profile: false, ..alive };
        self.gossiper().send_rumor(rumor, Dest::Member(member));
    }
}
