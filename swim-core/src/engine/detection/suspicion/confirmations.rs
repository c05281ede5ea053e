//! Confirmations of a suspicion (Lifeguard, sections 4.2 and 4.3): the members that accuse a
//! suspect, and the updates that let the suspect refute.
//!
//! Only distinct accusers count. A gossiped suspicion names its accusers. If it names none, its
//! sender counts as a presumed accuser, until evidence shows that it only passed the suspicion on.

use std::time::Duration;

use super::Phase;
use super::state::{ConfirmedAlive, Role, Silence};
use crate::config::Timers;
use crate::engine::detection::Suspector;
use crate::engine::message::{Accusers, Dest, MemberIdx, Rumor};
use crate::engine::output::{Output, Profile};
use crate::engine::timers::Timer;
use crate::formulas;
use crate::member::{Incarnation, MemberState};
use crate::time::Time;

impl<P: Profile, O: Output<P>> Suspector<'_, P, O> {
    /// Length of a suspicion with its present accusers.
    pub(in crate::engine::detection) fn suspicion_timeout(&self, member: MemberIdx) -> Duration {
        let Self { cx, .. } = self;
        let possible = formulas::confirmations_possible(cx.table.n(), cx.config.confirmations);
        let mut confirmed = 0;
        if cx.config.mechanisms.confirmations {
            // A member with bad network paths confirms nothing, and neither does the first accuser.
            let mut accusers = self.detection.suspicions.accusers_of(member);
            accusers.retain(|accuser| !cx.table.is_degraded(accuser));
            confirmed = (accusers.len() as u32).saturating_sub(1);
        }
        formulas::suspicion_timeout(cx.suspicion_max(), cx.suspicion_min(), confirmed, possible)
    }

    /// Adds accusers to a suspicion. New accusers are gossiped and shorten the suspicion timeout. A
    /// suspicion that only this node had is gossiped from now on. Returns true if an accuser is
    /// new, and the mechanism `confirmations` is on.
    pub(crate) fn confirm(&mut self, now: Time, member: MemberIdx, accusers: &Accusers) -> bool {
        let Some(suspicion) = self.detection.suspicions.get_mut(member) else { return false };
        // Without that mechanism, only the first accusers are stored, as the cause to report.
        let counts_confirmations = self.cx.config.mechanisms.confirmations;
        let is_wanted = counts_confirmations || suspicion.confirmations.accusers.is_empty();
        let has_new_accuser = is_wanted && suspicion.confirmations.add(accusers);
        let confirmed = has_new_accuser && counts_confirmations;
        let is_local = suspicion.silence().is_none();
        if is_local && !accusers.is_empty() {
            self.gossip_suspicion(now, member, Role::Follower, None);
        } else if confirmed {
            self.rearm_expiry(now, member);
            // If this node gossips the member's crash, it no longer gossips the suspicion.
            if !self.detection.suspicions.has_confirmed_report(member) {
                self.gossiper().gossip_accusers(now, member);
            }
        }
        confirmed
    }

    /// Confirms a gossiped suspicion after this node's own probe has failed too. If that adds an
    /// accuser, this node acts like the one that found the failure, and informs the suspect.
    pub(super) fn confirm_by_probe(&mut self, now: Time, member: MemberIdx, accusers: &Accusers) {
        if self.confirm(now, member, accusers)
            && let Some(Phase::Waiting(silence)) = self.detection.suspicions.phase(member)
        {
            let phase = Phase::Waiting(Silence { role: Role::Finder, ..silence });
            self.detection.suspicions.set_phase(member, phase);
            self.inform_suspect(member);
        }
    }

    /// Confirms a suspicion that names no accuser. Its sender is presumed to be one. The queued
    /// update is saved, so that `handle_accusers` can undo a wrong presumption.
    pub(crate) fn confirm_by_sender(&mut self, now: Time, member: MemberIdx, sender: MemberIdx) {
        let queued = self.gossiper().queued_update(member);
        if self.confirm(now, member, &Accusers::one(sender, 0))
            && let Some(suspicion) = self.detection.suspicions.get_mut(member)
        {
            suspicion.confirmations.presumed.insert(sender, 0);
            suspicion.confirmations.last_presumed = Some((sender, queued));
        }
    }

    /// Adds the list of accusers that follows a gossiped suspicion. The `sender` may have been
    /// presumed to be an accuser meanwhile. If the list does not name the sender, that is undone.
    pub(crate) fn handle_accusers(
        &mut self,
        now: Time,
        sender: Option<MemberIdx>,
        member: MemberIdx,
        accusers: &Accusers,
    ) {
        let Some(suspicion) = self.detection.suspicions.get_mut(member) else { return };
        let mut wrongly_presumed = None;
        if let Some(sender) = sender
            && suspicion.confirmations.presumed.contains(sender)
        {
            suspicion.confirmations.presumed.remove(sender);
            if !accusers.contains(sender) {
                suspicion.confirmations.accusers.remove(sender);
                wrongly_presumed =
                    suspicion.confirmations.last_presumed.take_if(|(by, _)| *by == sender);
            }
        }
        if self.confirm(now, member, accusers) {
            return;
        }
        if let Some((_, queued)) = wrongly_presumed {
            // The sender had shortened the timeout and renewed the gossip. Both are undone.
            self.rearm_expiry(now, member);
            self.gossiper().restore_queued_update(member, queued);
        }
    }

    /// Returns true if this node gossips the suspicion of a member and is itself one of the
    /// accusers. It is always false if the caller keeps the timers.
    pub(crate) fn is_accuser_of(&self, member: MemberIdx) -> bool {
        let suspicions = &self.detection.suspicions;
        self.cx.config.timers == Timers::Owned
            && !suspicions.is_local(member)
            && suspicions.accusers_of(member).contains(self.cx.table.me)
    }

    /// Sends a suspect its suspicion, so that it can refute.
    pub(crate) fn inform_suspect(&mut self, member: MemberIdx) {
        if self.cx.config.mechanisms.buddy {
            self.gossiper().send_record_by_both_paths(member);
        }
    }

    /// Stops gossiping a suspicion, and ignores it for some time, because others may still send it.
    pub(super) fn ignore_suspicions(&mut self, now: Time, of: MemberIdx, incarnation: Incarnation) {
        self.gossiper().dequeue(of);
        let timer = self.cx.arm(Timer::Vouch(of), now, self.cx.suspicion_max(), self.out);
        let refutation_due = now + self.cx.config.probe_timeout;
        let alive = ConfirmedAlive { incarnation, refutation_due, timer };
        self.detection.suspicions.confirmed_alive.insert(of, alive);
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
