//! Forced leave: a member removes another one that will not return.
//!
//! The removed member becomes `Left` at its incarnation, and no member tries to reconnect to it. A
//! pruned member is not shown either. If a removed member is in fact alive, it receives the update
//! first and refutes it.

use std::collections::BTreeMap;

use crate::engine::Engine;
use crate::engine::Merger;
use crate::engine::message::{Accusers, Dest, MemberIdx, Removal, Rumor};
use crate::engine::output::{Cause, Output, Profile, Reason};
use crate::member::{Incarnation, MemberState};
use crate::time::Time;

/// Maximum number of forced leaves that are sent along with a comparison of views.
const SENT_ALONG: usize = 8;

/// Members that were forced to leave, each with the member that ordered it, until they are reaped.
/// There are few at any time.
#[derive(Debug, Clone, Default)]
pub(crate) struct ForcedLeaves {
    removed: BTreeMap<MemberIdx, (Removal, Option<MemberIdx>)>,
    /// The index at which the next comparison of views continues.
    next: u32,
}

impl ForcedLeaves {
    /// Returns how a member was removed.
    pub(crate) fn removal_of(&self, member: MemberIdx) -> Removal {
        self.removed.get(&member).map(|(removal, _)| *removal).unwrap_or_default()
    }

    /// Returns the two fields of a gossiped `Left` update that describe how the member left.
    ///
    /// After a forced leave, the only accuser is the member that ordered it. There is no accuser if
    /// that member is unknown, or if the subject left by itself.
    pub(crate) fn removal_and_accusers(&self, member: MemberIdx) -> (Removal, Accusers) {
        let Some(&(removal, ordered_by)) = self.removed.get(&member) else {
            return (Removal::No, Accusers::default());
        };
        let accusers = match ordered_by {
            Some(origin) => Accusers::one(origin, 0),
            None => Accusers::default(),
        };
        (removal, accusers)
    }

    /// Takes the next `max` removed members in turn.
    fn next_members(&mut self, max: usize) -> Vec<MemberIdx> {
        let next = MemberIdx(self.next);
        let in_turn = self.removed.range(next..).chain(self.removed.range(..next));
        let members: Vec<MemberIdx> = in_turn.take(max).map(|(&member, _)| member).collect();
        self.next = members.last().map_or(0, |last| last.0 + 1);
        members
    }

    /// Removes the mark of a member that is back.
    pub(crate) fn end(&mut self, member: MemberIdx) {
        self.removed.remove(&member);
    }

    /// Drops a reaped member, also as the origin of forced leaves, because its index may be reused.
    pub(crate) fn forget(&mut self, member: MemberIdx) {
        self.end(member);
        for (_, by) in self.removed.values_mut() {
            by.take_if(|by| *by == member);
        }
    }

    pub(crate) fn is_pruned(&self, member: MemberIdx) -> bool {
        self.removal_of(member) == Removal::Pruned
    }

    fn pruned_count(&self) -> usize {
        self.removed.values().filter(|(removal, _)| *removal == Removal::Pruned).count()
    }
}

impl Rumor {
    /// The kind of leave that the update reports. Only updates with the state `Left` can report a
    /// forced leave.
    pub(crate) fn removed(&self) -> Removal {
        if self.state == MemberState::Left { self.removal } else { Removal::No }
    }

    /// The same update as a normal leave.
    pub(crate) fn without_removal(self) -> Self {
        Self { removal: Removal::No, accusers: Accusers::default(), ..self }
    }
}

/// The reason that is reported for a forced leave.
pub(crate) fn reason(removal: Removal) -> Option<Reason> {
    match removal {
        Removal::No => None,
        Removal::Removed => Some(Reason::Removed),
        Removal::Pruned => Some(Reason::Pruned),
    }
}

impl<P: Profile, O: Output<P>> Merger<'_, P, O> {
    /// Marks a member as removed. Also records the member that ordered the removal, if it is known.
    /// The caller decides whether to gossip the removal.
    pub(crate) fn remove(
        &mut self,
        now: Time,
        member: MemberIdx,
        incarnation: Incarnation,
        removal: Removal,
        by: Option<MemberIdx>,
    ) {
        self.cx.stats.removals += 1;
        let cause = Cause { by, reason: reason(removal).unwrap_or(Reason::OwnWord) };
        self.suspector().mark_gone(now, member, MemberState::Left, incarnation, cause);
        self.membership.forced_leaves.removed.insert(member, (removal, by));
    }
}

impl<P: Profile> Engine<P> {
    /// Forces another member to leave. All members mark it as `Left` and do not try to reconnect to
    /// it. With `prune`, they do not show it either.
    ///
    /// Its tombstone keeps older updates from reviving it. The member comes back if it restarts
    /// with a higher boot epoch, or if it is alive and refutes. Does nothing for this node, for
    /// unknown members, and after this node has left.
    pub fn force_leave<O: Output<P>>(
        &mut self,
        now: Time,
        member: MemberIdx,
        prune: bool,
        out: &mut O,
    ) {
        self.start(now, out);
        let Some(record) = self.cx.table.get(member).copied() else { return };
        let removal = if prune { Removal::Pruned } else { Removal::Removed };
        let is_removed_already = record.state() == MemberState::Left
            && self.membership.forced_leaves.removal_of(member) >= removal;
        let me = self.cx.table.me;
        if is_removed_already || member == me || self.membership.leave.is_some() {
            return;
        }
        self.merger(out).remove(now, member, record.incarnation, removal, Some(me));
        self.gossiper(out).enqueue(now, member, Some(0));
        // The member gets the update at once, so that it can refute if it still runs.
        if record.is_live() {
            self.gossiper(out).send_record(member, Dest::Member(member));
        }
    }

    /// Reaps the members that this node has forced to leave. Call it when the cluster excludes this
    /// node, and so has ignored those orders. They must not spread when the node is back.
    pub(crate) fn drop_own_removals<O: Output<P>>(&mut self, out: &mut O) {
        let removed = self.membership.forced_leaves.removed.iter();
        let own = removed.filter(|(_, (_, by))| *by == Some(self.cx.table.me));
        for member in Vec::from_iter(own.map(|(member, _)| *member)) {
            self.reap(member, out);
        }
    }

    /// Sends some forced leaves along with a comparison of views. The comparison covers live
    /// members only, so it does not find a forced leave that gossip missed.
    pub(crate) fn send_forced_leaves<O: Output<P>>(&mut self, to: Dest<P::Address>, out: &mut O) {
        let mut room = self.room_beside(0);
        // The updates go without their ages, which are unknown by now.
        room.evidence = false;
        self.dissemination.rumors.clear();
        for member in self.membership.forced_leaves.next_members(SENT_ALONG) {
            let rumor = self.gossiper(out).rumor(member, 0);
            self.gossiper(out).put(&rumor, &mut room);
        }
        self.gossiper(out).send_rumors(to);
    }

    /// Number of pruned members that are not reaped yet. O(removed members).
    pub fn pruned_count(&self) -> usize {
        self.membership.forced_leaves.pruned_count()
    }

    /// Returns true if a member was pruned. Only its tombstone is left, and it is not shown.
    pub fn is_pruned(&self, member: MemberIdx) -> bool {
        self.membership.forced_leaves.is_pruned(member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_members_are_sent_in_turn() {
        let mut forced = ForcedLeaves::default();
        for member in 0..5 {
            forced.removed.insert(MemberIdx(member), (Removal::Removed, Some(MemberIdx(9))));
        }
        let turns = [3, 3].map(|max| forced.next_members(max));
        assert_eq!(turns[0], [0, 1, 2].map(MemberIdx));
        assert_eq!(turns[1], [3, 4, 0].map(MemberIdx));
    }

    #[test]
    fn reaped_member_is_dropped_as_origin() {
        let mut forced = ForcedLeaves::default();
        forced.removed.insert(MemberIdx(1), (Removal::Pruned, Some(MemberIdx(2))));
        forced.forget(MemberIdx(2));
        let (removal, accusers) = forced.removal_and_accusers(MemberIdx(1));
        assert_eq!((removal, accusers.len()), (Removal::Pruned, 0));
        assert_eq!(forced.pruned_count(), 1);
    }
}
