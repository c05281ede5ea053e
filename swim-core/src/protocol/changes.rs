//! Lets a caller keep a copy of the member table by index, without a search for each change.

use super::GossipProtocol;
use crate::engine::MemberIdx;
use crate::record::MemberRecord;

/// A record that may have changed, also without an event.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct ChangedRecord {
    /// Its place in the table. Another member can get it after the record is reaped.
    pub index: MemberIdx,
    /// Whether the member has stepped back.
    pub has_new_term: bool,
}

#[doc(hidden)]
impl GossipProtocol {
    /// Starts to collect the changed records. The list grows until the caller takes it.
    pub fn track_changes(&mut self) {
        self.changes = Some(Vec::new());
    }

    /// Returns true if a record may have changed since the list was last taken.
    #[inline]
    pub fn has_changes(&self) -> bool {
        self.changes.as_ref().is_some_and(|changes| !changes.is_empty())
    }

    /// Swaps the list with an empty one.
    #[inline]
    pub fn take_changes(&mut self, empty: &mut Vec<ChangedRecord>) {
        if let Some(changes) = &mut self.changes {
            std::mem::swap(changes, empty);
        }
    }

    /// Returns the index of a member. That of this node is 0.
    #[inline]
    pub fn index_of(&self, name: &str) -> Option<MemberIdx> {
        self.directory.find(self.engine.profiles(), name)
    }

    /// Returns the member with an index; `None` if it is unknown or pruned.
    #[inline]
    pub fn member_by_index(&self, index: MemberIdx) -> Option<&MemberRecord> {
        self.shown(index)
    }
}
