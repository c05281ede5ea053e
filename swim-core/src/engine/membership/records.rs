//! Changes of records, each with its report to the caller.

use super::Records;
use crate::engine::message::MemberIdx;
use crate::engine::output::{Cause, Change, Output, Profile, Reason};
use crate::member::{Incarnation, MemberState};

impl<P: Profile, O: Output<P>> Records<'_, P, O> {
    /// Changes state and incarnation of a known member and reports the change.
    pub(crate) fn record(
        &mut self,
        member: MemberIdx,
        state: MemberState,
        incarnation: Incarnation,
        cause: Cause,
    ) {
        let old = self.cx.table.state(member);
        let hidden = self.membership.forced_leaves.is_pruned(member);
        self.cx.table.set(member, state, incarnation);
        let change = Change { member, old, hidden, new: Some(state), incarnation, cause };
        self.out.changed(&mut self.cx.table.profiles, change, None);
    }

    /// Sets this node's address and metadata, raises its incarnation, and reports that. No gossip.
    pub(crate) fn change_profile(&mut self, profile: P) {
        let me = self.cx.table.me;
        let incarnation = self.cx.table.own_incarnation().saturating_add(1);
        let replaced = Some(self.cx.table.set_profile(me, profile, incarnation));
        let change = Change {
            member: me,
            old: Some(MemberState::Alive),
            hidden: false,
            new: Some(MemberState::Alive),
            incarnation,
            cause: Cause { by: Some(me), reason: Reason::OwnWord },
        };
        self.out.changed(&mut self.cx.table.profiles, change, replaced);
    }
}
