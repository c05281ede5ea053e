//! The data of all members, as readers see it.

use std::fmt;
use std::sync::Arc;

use rpds::RedBlackTreeMapSync;

use crate::snapshot::{Change, Snapshot};

/// The data of all members at one moment. It never changes, and is cheap to clone.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Copies(pub(crate) RedBlackTreeMapSync<Arc<str>, Snapshot>);

/// The changes from one version of a member's data to a later one.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Update {
    /// The name of the owner.
    pub member: String,
    /// The later version; 0 if the data is gone, because the member has restarted or was reaped.
    pub version: u64,
    /// The changed keys, sorted.
    pub changes: Vec<Change>,
}

impl Copies {
    /// Returns the data of a member, or `None` if it has written nothing.
    pub fn of(&self, member: &str) -> Option<&Snapshot> {
        self.0.get(member)
    }

    /// Returns all members that have written something, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Snapshot)> {
        self.0.iter().map(|(member, snapshot)| (&**member, snapshot))
    }

    /// Returns an update for each member whose keys with this prefix differ from `older`.
    /// O(members, and the keys of those that have written).
    pub fn updates_since(&self, older: &Self, prefix: &str) -> Vec<Update> {
        let none = Snapshot::default();
        let gone = older.iter().filter(|(member, _)| self.of(member).is_none());
        let all = gone.map(|(member, _)| (member, &none)).chain(self.iter());
        let update = |(member, snapshot): (&str, &Snapshot)| {
            let changes = snapshot.changes_since(older.of(member).unwrap_or(&none), prefix);
            let version = snapshot.version();
            (!changes.is_empty()).then(|| Update { member: member.to_owned(), version, changes })
        };
        all.filter_map(update).collect()
    }
}

impl fmt::Debug for Copies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}
