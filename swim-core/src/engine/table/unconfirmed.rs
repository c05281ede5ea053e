//! The members whose records are in question after an absence of this node.

use std::collections::BTreeSet;

use crate::engine::message::MemberIdx;

/// The live members that this node does not pass on, because they may have ended long ago.
#[derive(Debug, Clone)]
pub(crate) enum Unconfirmed {
    /// The node is absent. Members that it adds meanwhile are unconfirmed too.
    All,
    These(BTreeSet<MemberIdx>),
}

impl Unconfirmed {
    pub(crate) const NONE: Self = Self::These(BTreeSet::new());

    #[inline]
    pub(crate) fn contains(&self, member: MemberIdx) -> bool {
        match self {
            Self::All => true,
            Self::These(members) => !members.is_empty() && members.contains(&member),
        }
    }

    /// Confirms a member, or drops one that has ended. Does nothing during the absence.
    #[inline]
    pub(crate) fn remove(&mut self, member: MemberIdx) {
        if let Self::These(members) = self
            && !members.is_empty()
        {
            members.remove(&member);
        }
    }

    /// Takes a confirmation back.
    pub(crate) fn insert(&mut self, member: MemberIdx) {
        if let Self::These(members) = self {
            members.insert(member);
        }
    }

    /// Returns the members, but none during the absence.
    pub(crate) fn after_return(&self) -> impl Iterator<Item = MemberIdx> {
        let members = if let Self::These(members) = self { Some(members) } else { None };
        members.into_iter().flatten().copied()
    }
}
