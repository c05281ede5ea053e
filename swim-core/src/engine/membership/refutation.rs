//! Refutation (SWIM, section 4.2): a node that is reported suspect, dead or left raises its
//! incarnation above the report. Members that hold such a record send it to its subject, so that
//! the subject can refute it.

use super::force_leave;
use super::merge::{MergeOutcome, UpdateOrigin};
use crate::engine::Engine;
use crate::engine::message::{MemberIdx, Rumor, Update};
use crate::engine::output::{Cause, Output, Profile, Reason};
use crate::member::{Incarnation, MemberState};
use crate::time::Time;

/// Yields the updates of one message, with those about this node last. Of these, only the highest
/// Alive below `limit` and the highest accusation remain. One refutation outbids them all. Separate
/// refutations would each cost an incarnation, an event and a packet.
pub(crate) fn own_last<P>(
    me: MemberIdx,
    limit: Incarnation,
    updates: &mut [Update<P>],
) -> impl Iterator<Item = &mut Update<P>> {
    let mut updates = updates.iter_mut();
    let mut alive: Option<&mut Update<P>> = None;
    let mut accused: Option<&mut Update<P>> = None;
    std::iter::from_fn(move || {
        for update in updates.by_ref() {
            let Rumor { member, state, incarnation, .. } = update.rumor;
            if member != me {
                return Some(update);
            }
            if state == MemberState::Alive && incarnation >= limit {
                continue;
            }
            let highest = if state == MemberState::Alive { &mut alive } else { &mut accused };
            if highest.as_ref().is_none_or(|held| held.rumor.incarnation < incarnation) {
                *highest = Some(update);
            }
        }
        alive.take().or_else(|| accused.take())
    })
}

impl<P: Profile> Engine<P> {
    /// Merges an update about this node itself.
    pub(crate) fn apply_own<O: Output<P>>(
        &mut self,
        now: Time,
        origin: &UpdateOrigin<P::Address>,
        update: &mut Update<P>,
        out: &mut O,
    ) -> MergeOutcome {
        let rumor = update.rumor;
        if self.membership.leave.is_some() {
            self.handle_own_update_after_leave(now, &origin.source, &rumor, out);
            return MergeOutcome::Ignored;
        }
        let own = self.incarnation();
        if rumor.incarnation < own {
            return MergeOutcome::Outdated;
        }
        if rumor.state == MemberState::Alive {
            return self.handle_alive_of_self(now, origin, update, out);
        }
        let limit = &mut self.membership.incarnation_limit;
        let Some(outbid) = limit.outbid(own, rumor.incarnation) else {
            return MergeOutcome::Ignored;
        };
        let refuted = outbid.saturating_add(limit.refutation_step(own, outbid));
        self.cx.stats.own_refutations += 1;
        // A leave that others report says nothing about this node's health.
        if self.cx.config.mechanisms.local_health && rumor.state != MemberState::Left {
            self.detection.local_health.worsen(1);
        }
        let forced_leave = force_leave::reason(rumor.removed());
        let reason = forced_leave.unwrap_or(Reason::Refutation);
        let cause = Cause { by: origin.cause(&rumor).by, reason };
        self.refute(now, refuted, origin, cause, out);
        MergeOutcome::Changed
    }

    /// Raises this node's incarnation. The source of the report receives it at once, other members
    /// by gossip.
    pub(crate) fn refute<O: Output<P>>(
        &mut self,
        now: Time,
        incarnation: Incarnation,
        origin: &UpdateOrigin<P::Address>,
        cause: Cause,
        out: &mut O,
    ) {
        let me = self.cx.table.me;
        self.records(out).record(me, MemberState::Alive, incarnation, cause);
        self.gossiper(out).answer_and_announce(now, &origin.source);
    }
}
