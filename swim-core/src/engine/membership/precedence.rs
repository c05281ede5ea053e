//! Precedence (SWIM, section 4.2): decides whether a received update overrides a member's record.
//! The higher incarnation wins. At equal incarnations, Left > Dead > Suspect > Alive.
//!
//! Unlike in the paper, an Alive at a higher incarnation also overrides Dead. And a Suspect or Dead
//! update does not raise the incarnation of a live member, or a forged one could evict it for good.
//! If such an update has a profile, `apply_record` first merges the Alive that it implies.

use super::merge::{Origin, Outcome};
use crate::engine::Merger;
use crate::engine::detection::suspicion::accusers::Confirmations;
use crate::engine::dissemination::broadcast_queue::Urgency;
use crate::engine::message::{Dest, Removal, Rumor, Update};
use crate::engine::output::{Output, Profile};
use crate::member::MemberState;

impl<P: Profile, O: Output<P>> Merger<'_, P, O> {
    /// Merges one update, by the rules for its state, and counts it. The subject may be notified of
    /// an accepted accusation. A sender that takes a crashed member for live gets a correction.
    /// O(log n) if the update changes a record, else O(1).
    pub(crate) fn apply(&mut self, origin: &Origin<P>, update: &mut Update<P>) -> Outcome {
        if update.rumor.removed() != Removal::No {
            // A forced leave is stored with the member that ordered it, which travels as its
            // accuser. An unknown one is dropped, because its index is valid for this message only.
            update.rumor.accusers.retain(|by| self.cx.table.get(by).is_some());
        }
        let Rumor { member, state, age, .. } = update.rumor;
        let notifies_subject =
            state != MemberState::Alive && self.decide_notification(origin, &update.rumor);
        let outcome = match state {
            _ if member == self.cx.table.me => self.apply_own(origin, update),
            MemberState::Alive => self.apply_alive(origin, update),
            MemberState::Suspect => self.apply_suspect(origin, update),
            MemberState::Dead | MemberState::Left => self.apply_end(origin, &update.rumor),
        };
        if outcome != Outcome::Changed {
            self.cx.stats.updates_ignored += 1;
            if state.is_live() {
                self.gossiper().send_missed_crash(member, &origin.source);
            }
            return outcome;
        }
        self.cx.stats.updates_learned += 1;
        if let Some(age) = age {
            self.gossiper().count_age(age.saturating_add(1));
        }
        if notifies_subject {
            self.gossiper().send_correction(member, Dest::Member(member));
        }
        outcome
    }

    /// Merges an Alive update about another member. It adds an unknown member, and overrides a
    /// lower incarnation. Another profile at the same incarnation is a conflict.
    pub(super) fn apply_alive(&mut self, origin: &Origin<P>, update: &mut Update<P>) -> Outcome {
        let Rumor { member, incarnation, .. } = update.rumor;
        let known = self.cx.table.get(member).copied();
        let newer = known.is_none_or(|record| incarnation > record.incarnation);
        if newer && !self.membership.incarnation_limit.is_mutual(incarnation) {
            self.cx.stats.incarnations_refused += 1;
            return Outcome::Ignored;
        }
        let Some(record) = known else { return self.add_member(origin, update) };
        self.confirm_after_absence(&update.rumor, record.incarnation);
        // SWIM 4.2: only a higher incarnation overrides a suspicion.
        if newer {
            self.renew_member(origin, update);
            return Outcome::Changed;
        }
        if incarnation < record.incarnation || !record.is_live() {
            return Outcome::Outdated;
        }
        match update.profile.take() {
            Some(profile) if profile != *self.cx.table.profile(member) => {
                self.settle_conflict(origin, &update.rumor, profile)
            }
            _ => Outcome::Ignored,
        }
    }

    /// Merges a Suspect update. For an Alive or unknown member, starts a suspicion, which is
    /// gossiped if it has an accuser. For a suspect, adds accusers. If the member has just answered
    /// this node, the update is ignored, and may be forwarded for the member to refute.
    fn apply_suspect(&mut self, origin: &Origin<P>, update: &mut Update<P>) -> Outcome {
        let member = update.rumor.member;
        let is_unknown = self.cx.table.get(member).is_none();
        if is_unknown && !self.add_suspect(origin, update) {
            return Outcome::Ignored;
        }
        let rumor = update.rumor;
        let Some(record) = self.cx.table.get(member).copied() else { return Outcome::Ignored };
        if rumor.incarnation < record.incarnation {
            return Outcome::Outdated;
        }
        if !record.is_live() {
            return Outcome::Ignored;
        }
        if self.detection.suspicions.is_confirmed_alive(member, rumor.incarnation) {
            self.suspector().forward_ignored_suspicion(origin.now, member);
            return Outcome::Ignored;
        }
        let (accusers, presumed) = self.accusers_from(origin, &rumor);
        // SWIM 4.2: Suspect overrides Alive at the same or a lower incarnation.
        if record.state() == MemberState::Alive {
            let cause = origin.cause(&rumor);
            let confirmations = Confirmations { accusers, presumed, last_presumed: None };
            self.suspector().mark_suspect(origin.now, member, confirmations, cause);
            if let Some(suspicion) = self.detection.suspicions.get_mut(member) {
                suspicion.is_taken_over = is_unknown;
            }
            if !accusers.is_empty() {
                self.pass_on(origin, &rumor, Urgency::CanWait);
            }
            return Outcome::Changed;
        }
        // The member is a suspect already, so only a new accuser is a change.
        let before = self.detection.suspicions.accusers_of(member).len();
        if let Some((sender, _)) = presumed.iter().next() {
            self.suspector().confirm_by_sender(origin.now, member, sender);
        } else {
            self.suspector().confirm(origin.now, member, &accusers);
        }
        let has_new_accuser = self.detection.suspicions.accusers_of(member).len() > before;
        if has_new_accuser { Outcome::Changed } else { Outcome::Ignored }
    }

    /// Merges a Dead or Left update about a known member, and gossips the change. If this node
    /// checks verdicts itself, the reported death of a live member only starts that check.
    fn apply_end(&mut self, origin: &Origin<P>, rumor: &Rumor) -> Outcome {
        let member = rumor.member;
        let Some(record) = self.cx.table.get(member).copied() else { return Outcome::Ignored };
        if rumor.incarnation < record.incarnation {
            return Outcome::Outdated;
        }
        if rumor.state == MemberState::Dead && record.is_live() && self.cx.verifies_beyond_paper() {
            // The sender may have been cut off, so this node checks the member itself.
            self.suspector().handle_death_report(origin.now, rumor, origin.source.member);
            return Outcome::Ignored;
        }
        // This node may have missed a refutation or a restart. A member that leaves or is already
        // gone takes the higher incarnation, or an update between the two would override its end.
        // That holds only if the member could refute, or a forged update would evict it for good.
        let can_be_refuted = rumor.incarnation < self.membership.incarnation_limit.accused;
        let is_leave = rumor.state == MemberState::Left;
        let takes_incarnation = can_be_refuted && (is_leave || !record.is_live());
        let incarnation = if takes_incarnation { rumor.incarnation } else { record.incarnation };
        // SWIM 4.2: Dead overrides Alive and Suspect. Between two leaves, their kind decides.
        let rank = (rumor.state.rank(), rumor.removed());
        let known_rank = (record.state().rank(), self.membership.forced_leaves.removal_of(member));
        if incarnation == record.incarnation && rank <= known_rank {
            return Outcome::Ignored;
        }
        match rumor.removed() {
            Removal::No => {
                let cause = origin.cause(rumor);
                self.suspector().mark_gone(origin.now, member, rumor.state, incarnation, cause);
            }
            removal => {
                let by = rumor.accusers.iter().next().map(|(accuser, _)| accuser);
                self.remove(origin.now, member, incarnation, removal, by);
            }
        }
        if origin.spread {
            let age = rumor.age.map(|age| age.saturating_add(1));
            self.gossiper().enqueue(origin.now, member, age);
        } else {
            self.gossiper().dequeue(member);
        }
        Outcome::Changed
    }

    /// Gossips a merged update, unless it is from the answer to this node's first join, which the
    /// cluster has already. In that case, only resumes the gossip that has waited for a member.
    pub(crate) fn pass_on(&mut self, origin: &Origin<P>, rumor: &Rumor, urgency: Urgency) {
        if origin.spread {
            let age = rumor.age.map(|age| age.saturating_add(1));
            self.gossiper().enqueue_sent(origin.now, rumor.member, age, urgency, 0);
        } else {
            self.resume_gossip(origin.now);
        }
    }
}
