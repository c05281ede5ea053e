//! The signed leaves of other members and of this node.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use swim_core::{Incarnation, MemberId, Signature, Signed};

/// Maximum number of signed leaves. Other members refuse a leave without its signature, and report
/// the member as failed.
const MAX_MEMBERS: usize = 1_024;

/// The latest signed leave of each member. The oldest one makes room.
#[derive(Debug, Default)]
pub(super) struct SignedLeaves {
    by_member: HashMap<MemberId, (Incarnation, Arc<[u8]>)>,
    /// Oldest first.
    order: VecDeque<MemberId>,
}

impl SignedLeaves {
    pub(super) fn insert(
        &mut self,
        member: MemberId,
        incarnation: Incarnation,
        signature: Arc<[u8]>,
    ) {
        if self.has(&member, incarnation) {
            return;
        }
        if self.by_member.insert(member.clone(), (incarnation, signature)).is_some() {
            self.order.retain(|other| *other != member);
        }
        self.order.push_back(member);
        if self.order.len() > MAX_MEMBERS
            && let Some(oldest) = self.order.pop_front()
        {
            self.by_member.remove(&oldest);
        }
    }

    /// Returns true if the member left at this incarnation or a later one. Members that missed the
    /// last updates pass the leave on with an earlier incarnation.
    pub(super) fn has(&self, member: &MemberId, incarnation: Incarnation) -> bool {
        self.by_member.get(member).is_some_and(|(left_at, _)| *left_at >= incarnation)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    pub(super) fn get(&self, member: &MemberId) -> Option<Signature> {
        let (incarnation, signature) = self.by_member.get(member)?;
        let subject = Signed::Leave { member: member.clone(), incarnation: *incarnation };
        Some(Signature { subject, signature: Arc::clone(signature) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_member_has_one_signed_leave() {
        let mut leaves = SignedLeaves::default();
        let insert = |leaves: &mut SignedLeaves, name: usize, incarnation| {
            leaves.insert(MemberId(name.to_string()), incarnation, [].into());
        };
        for incarnation in [7, 9, 8] {
            insert(&mut leaves, 0, incarnation);
        }
        let member = MemberId("0".to_owned());
        assert!(leaves.has(&member, 9) && !leaves.has(&member, 10));
        for name in 1..=2 * MAX_MEMBERS {
            insert(&mut leaves, name, 1);
        }
        assert_eq!((leaves.by_member.len(), leaves.order.len()), (MAX_MEMBERS, MAX_MEMBERS));
        assert!(leaves.get(&member).is_none());
    }
}
