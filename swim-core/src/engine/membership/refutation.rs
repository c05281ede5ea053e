//! Refutation (SWIM, section 4.2): a node that is reported suspect, dead or left raises its
//! incarnation above the report. Members that hold such a record send it to its subject, so that
//! the subject can refute it.

use super::force_leave;
use super::incarnation::has_restarted;
use super::merge::{MergeOutcome, UpdateOrigin};
use crate::engine::Merger;
use crate::engine::message::Update;
use crate::engine::output::{Cause, Output, Profile, Reason};
use crate::member::{Incarnation, MemberState};
use crate::time::Time;

impl<P: Profile, O: Output<P>> Merger<'_, P, O> {
    /// Merges an update about this node itself.
    pub(crate) fn apply_own(
        &mut self,
        now: Time,
        origin: &UpdateOrigin<P::Address>,
        update: &mut Update<P>,
    ) -> MergeOutcome {
        let rumor = update.rumor;
        if self.membership.leave.is_some() {
            self.handle_own_update_after_leave(now, &origin.source, &rumor);
            return MergeOutcome::Ignored;
        }
        let own = self.cx.table.own_incarnation();
        if rumor.state == MemberState::Dead && !has_restarted(rumor.incarnation, own) {
            self.detection.suspicions.record_wrong_verdict(now);
        }
        if rumor.incarnation < own {
            return MergeOutcome::Outdated;
        }
        if rumor.state == MemberState::Alive {
            return self.handle_alive_of_self(now, origin, update);
        }
        let limit = &mut self.membership.incarnation_limit;
        let Some(overridden) = limit.pick_overridden(own, rumor.incarnation) else {
            return MergeOutcome::Ignored;
        };
        let refuted = overridden.saturating_add(limit.refutation_step(own, overridden));
        self.cx.stats.own_refutations += 1;
        // A leave that others report says nothing about this node's health.
        if self.cx.config.mechanisms.local_health && rumor.state != MemberState::Left {
            self.detection.local_health.worsen(1);
        }
        if rumor.state != MemberState::Left {
            self.suspector().handle_own_accusation(now);
        }
        let forced_leave = force_leave::reason(rumor.removed());
        let reason = forced_leave.unwrap_or(Reason::Refutation);
        let cause = Cause { by: origin.cause(&rumor).by, reason };
        self.refute(now, refuted, origin, cause);
        MergeOutcome::Changed
    }

    /// Raises this node's incarnation. The source of the report receives it at once, other members
    /// by gossip.
    pub(crate) fn refute(
        &mut self,
        now: Time,
        incarnation: Incarnation,
        origin: &UpdateOrigin<P::Address>,
        cause: Cause,
    ) {
        let me = self.cx.table.me;
        self.records().record(me, MemberState::Alive, incarnation, cause);
        self.gossiper().answer_and_announce(now, &origin.source);
    }
}
