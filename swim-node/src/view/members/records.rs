//! The records of a snapshot. A clone shares them, and a change copies only what it touches.
//!
//! A record has the index that its member has in the protocol. So the node changes it without a
//! search, and the order of names changes only when a member is added or removed.

use std::ops::Bound;

use rpds::RedBlackTreeMapSync;
use swim_core::MemberIdx;

use super::shared_array::SharedArray;
use crate::view::member_info::MemberInfo;

/// Members by index and by name.
#[derive(Clone)]
pub(super) struct Records {
    by_index: SharedArray<MemberInfo>,
    next_index: u32,
    indices: RedBlackTreeMapSync<Box<str>, MemberIdx>,
}

impl Records {
    pub(super) fn new() -> Self {
        Self {
            by_index: SharedArray::new(),
            next_index: 0,
            indices: RedBlackTreeMapSync::new_sync(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.indices.size()
    }

    pub(super) fn index_of(&self, name: &str) -> Option<MemberIdx> {
        self.indices.get(name).copied()
    }

    /// Returns an index that no record has had.
    pub(super) fn next_index(&self) -> MemberIdx {
        MemberIdx(self.next_index)
    }

    pub(super) fn get(&self, index: MemberIdx) -> Option<&MemberInfo> {
        self.by_index.get(index.0)
    }

    /// Returns a record to change. Its name must stay.
    pub(super) fn get_mut(&mut self, index: MemberIdx) -> Option<&mut MemberInfo> {
        self.by_index.get_mut(index.0)
    }

    /// Returns the records from a name on, sorted by name.
    pub(super) fn sorted_from<'a>(
        &'a self,
        start: Bound<&'a str>,
    ) -> impl Iterator<Item = (MemberIdx, &'a MemberInfo)> {
        let indices = self.indices.range::<str, _>((start, Bound::Unbounded));
        indices.filter_map(|(_, &index)| Some((index, self.get(index)?)))
    }

    /// Adds a record. No other one may have its index or its name.
    pub(super) fn insert(&mut self, index: MemberIdx, member: MemberInfo) {
        debug_assert!(self.get(index).is_none() && self.index_of(&member.name).is_none());
        self.indices.insert_mut(member.name.as_str().into(), index);
        self.by_index.set(index.0, Some(member));
        self.next_index = self.next_index.max(index.0 + 1);
    }

    pub(super) fn remove(&mut self, index: MemberIdx) {
        if let Some(member) = self.by_index.get(index.0) {
            self.indices.remove_mut(member.name.as_str());
            self.by_index.set(index.0, None);
        }
    }
}
