//! Confirmations of a suspicion (Lifeguard, sections 4.2 and 4.3): the members that accuse a
//! suspect, and the updates that let the suspect refute.
//!
//! Only distinct accusers count. A gossiped suspicion names its accusers. If it names none, its
//! sender counts as a presumed accuser, until evidence shows that it only passed the suspicion on.

use super::Suspector;
use crate::config::Timers;
use crate::engine::message::{Accusers, Dest, MemberIdx};
use crate::engine::output::{Output, Profile};
use crate::time::Time;

/// Maximum number of suspects that receive their suspicion again in a period.
const REMINDERS: usize = 8;

impl<P: Profile, O: Output<P>> Suspector<'_, P, O> {
    /// Adds accusers to a gossiped suspicion. New accusers are gossiped and shorten the suspicion.
    /// Returns true if there was a new one.
    pub(crate) fn confirm(&mut self, now: Time, member: MemberIdx, accusers: &Accusers) -> bool {
        let Some(suspicion) = self.detection.suspicions.get_mut(member) else { return false };
        if !accusers.is_empty() {
            suspicion.record_evidence(now);
        }
        if !self.cx.config.mechanisms.confirmations {
            // The first accuser is enough to report a cause.
            if suspicion.accusers.is_empty() {
                suspicion.accusers = *accusers;
            }
            return false;
        }
        let mut confirmed = false;
        for (accuser, health) in accusers.iter() {
            confirmed |= suspicion.accusers.insert(accuser, health);
        }
        if !suspicion.gossiped && !accusers.is_empty() {
            self.gossip_suspicion(now, member, None);
        } else if confirmed {
            self.rearm_suspicion(now, member);
            // A confirmed death is gossiped in place of the suspicion, and names no accusers.
            if !self.detection.suspicions.has_confirmed_report(member) {
                self.gossiper().gossip_accusers(now, member);
            }
        }
        confirmed
    }

    /// Confirms a suspicion after this node's own probe has failed too.
    pub(crate) fn confirm_by_probe(&mut self, now: Time, member: MemberIdx, accusers: &Accusers) {
        if self.confirm(now, member, accusers) {
            self.inform_suspect(member);
        }
    }

    /// Confirms a suspicion that names no accuser. Its sender is presumed to be one.
    pub(crate) fn confirm_by_sender(&mut self, now: Time, member: MemberIdx, sender: MemberIdx) {
        let queued = self.gossiper().queued_update(member);
        if self.confirm(now, member, &Accusers::one(sender, 0))
            && let Some(suspicion) = self.detection.suspicions.get_mut(member)
        {
            suspicion.presumed.insert(sender, 0);
            suspicion.last_presumed = Some((sender, queued));
        }
    }

    /// Handles the accusers that `sender` names for a suspicion. A presumed accuser that does not
    /// name itself is removed again.
    pub(crate) fn handle_accusers(
        &mut self,
        now: Time,
        sender: Option<MemberIdx>,
        member: MemberIdx,
        accusers: &Accusers,
    ) {
        let mut accusers = *accusers;
        // No member accuses itself, so that marks a crash.
        if accusers.contains(member) {
            accusers.remove(member);
            self.record_reported_crash(now, member);
        }
        let Some(suspicion) = self.detection.suspicions.get_mut(member) else { return };
        let mut wrongly_presumed = None;
        if let Some(sender) = sender
            && suspicion.presumed.contains(sender)
        {
            suspicion.presumed.remove(sender);
            if !accusers.contains(sender) {
                suspicion.accusers.remove(sender);
                wrongly_presumed = suspicion.last_presumed.take_if(|(by, _)| *by == sender);
            }
        }
        if self.confirm(now, member, &accusers) {
            return;
        }
        if let Some((_, queued)) = wrongly_presumed {
            self.rearm_suspicion(now, member);
            self.gossiper().restore_queued_update(member, queued);
        }
    }

    /// Returns true if this node gossips the suspicion of a member and is itself one of the
    /// accusers.
    pub(crate) fn is_accuser_of(&self, member: MemberIdx) -> bool {
        let suspicions = &self.detection.suspicions;
        self.cx.config.timers == Timers::Owned
            && !suspicions.is_local(member)
            && suspicions.accusers_of(member).contains(self.cx.table.me)
    }

    /// Sends the suspects of this node their suspicion again during their tolerated pause. A member
    /// that is reachable for a moment can then refute, so that two outages do not add up.
    pub(crate) fn remind_suspects(&mut self, now: Time) {
        let suspects = self.detection.suspicions.suspects.keys().copied();
        let is_due = |&it: &MemberIdx| self.is_accuser_of(it) && !self.is_past_tolerance(now, it);
        let due: Vec<MemberIdx> = suspects.filter(is_due).take(REMINDERS).collect();
        for member in due {
            self.gossiper().send_record(member, Dest::Member(member));
        }
    }

    /// Sends a suspect its suspicion, if this node is one of the first accusers.
    pub(crate) fn inform_suspect(&mut self, member: MemberIdx) {
        let accuses = self.detection.suspicions.accusers_of(member).contains(self.cx.table.me);
        if accuses && self.cx.config.mechanisms.buddy {
            self.gossiper().send_record_by_both_paths(member);
        }
    }
}
