//! Refutation (SWIM, section 4.2): a node that is reported suspect, dead or left raises its
//! incarnation above the report. Members that hold such a record send it to its subject, so that
//! the subject can refute it.

use super::force_leave;
use super::merge::{Origin, Outcome};
use crate::engine::Merger;
use crate::engine::message::Update;
use crate::engine::output::{Cause, Output, Profile, Reason};
use crate::member::{Incarnation, MemberState};

impl<P: Profile, O: Output<P>> Merger<'_, P, O> {
    /// Merges an update about this node itself. A current accusation is refuted, unless this node
    /// has left, or another process has replaced it under its name. Alive updates and outdated
    /// suspicions have handlers of their own.
    pub(crate) fn apply_own(&mut self, origin: &Origin<P>, update: &mut Update<P>) -> Outcome {
        let rumor = update.rumor;
        if self.membership.leave.is_some() {
            self.handle_own_update_after_leave(origin, &rumor);
            return Outcome::Ignored;
        }
        let own = self.cx.table.own_incarnation();
        if rumor.incarnation < own {
            let is_gossiped_suspicion =
                rumor.state == MemberState::Suspect && origin.reason == Reason::Rumor;
            if is_gossiped_suspicion && self.cx.verifies_beyond_paper() {
                self.handle_outdated_suspicion(origin);
            }
            return Outcome::Outdated;
        }
        if self.yield_to_replacement(origin, update) {
            return Outcome::Ignored;
        }
        if rumor.state == MemberState::Alive {
            return self.handle_alive_of_self(origin, update);
        }
        let limit = &mut self.membership.incarnation_limit;
        let Some(overridden) = limit.pick_overridden(own, rumor.incarnation) else {
            // The accusation is too high to be overridden, and this node has answered it before.
            return Outcome::Ignored;
        };
        let raised = overridden.saturating_add(limit.refutation_step(own, overridden));
        self.cx.stats.own_refutations += 1;
        // A suspicion or a death worsens local health. A reported leave says nothing about health.
        if self.cx.config.mechanisms.local_health && rumor.state != MemberState::Left {
            self.detection.local_health.worsen(1);
        }
        let forced_leave = force_leave::reason(rumor.removed());
        let reason = forced_leave.unwrap_or(Reason::Refutation);
        let cause = Cause { by: origin.cause(&rumor).by, reason };
        // SWIM 4.2: gossip Alive at a higher incarnation, normally the accused one plus one.
        self.refute(raised, origin, cause);
        Outcome::Changed
    }

    /// Raises this node's incarnation. The source of the report receives it at once, other members
    /// by gossip.
    pub(crate) fn refute(&mut self, incarnation: Incarnation, origin: &Origin<P>, cause: Cause) {
        let me = self.cx.table.me;
        self.membership.last_refutation = origin.now;
        self.records().record(me, MemberState::Alive, incarnation, cause);
        self.gossiper().answer_and_announce(origin.now, &origin.source);
    }

    /// Handles a suspicion that this node has refuted already. Usually the sender has missed that
    /// refutation, and gets it again.
    ///
    /// If such suspicions still arrive much later, and local health is poor, this node is behind
    /// with its packets. It would read the current suspicion too late, so it refutes in advance.
    fn handle_outdated_suspicion(&mut self, origin: &Origin<P>) {
        let since_refutation = origin.now.since(self.membership.last_refutation);
        let is_late = since_refutation > self.cx.config.probe_interval * 3 / 2;
        if is_late && self.detection.local_health.score() > 0 {
            let cause = Cause { by: origin.source.member, reason: Reason::Refutation };
            self.refute(self.cx.table.own_incarnation().saturating_add(1), origin, cause);
        } else if self.cx.budget.take_repeated_refutation() {
            self.gossiper().send_own_record_back(&origin.source);
        }
    }
}
