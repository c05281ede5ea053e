//! The data of all members, as readers see it.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use crate::snapshot::{Change, Snapshot};
use swim_node::shared_list::{Comparison, Position, SharedList};

/// The data of all members at one moment. It never changes, and is cheap to clone.
#[derive(Clone, Default)]
pub struct Copies(SharedList<(Arc<str>, Snapshot)>);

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
        self.with_name(member).map(|(_, snapshot)| snapshot)
    }

    /// Like [`of`](Self::of), with a name that the caller can share.
    #[doc(hidden)]
    pub fn with_name(&self, member: &str) -> Option<&(Arc<str>, Snapshot)> {
        self.0.get(self.search(member).ok()?)
    }

    /// Returns all members that have written something, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Snapshot)> {
        self.0.iter().map(|(member, snapshot)| (&**member, snapshot))
    }

    /// Returns an update for each member whose keys with this prefix differ from `older`.
    /// Its time depends mostly on the keys of the members that have written since.
    pub fn updates_since(&self, older: &Self, prefix: &str) -> Vec<Update> {
        let none = Snapshot::default();
        let update = |member: &str| {
            let snapshot = self.of(member).unwrap_or(&none);
            let changes = snapshot.changes_since(older.of(member).unwrap_or(&none), prefix);
            let version = snapshot.version();
            (!changes.is_empty()).then(|| Update { member: member.to_owned(), version, changes })
        };
        let mut updates: Vec<_> = self.changed_since(older).filter_map(update).collect();
        // Data that is gone comes first.
        updates.sort_by_key(|update| update.version != 0);
        updates
    }

    /// Returns the members whose data was written or dropped since `older`, sorted by name.
    #[doc(hidden)]
    pub fn changed_since<'a>(&'a self, older: &'a Self) -> impl Iterator<Item = &'a str> {
        let mut comparison = Comparison::default();
        let next = move || {
            comparison.next((&older.0, &self.0), |(old, _), (new, _)| {
                if Arc::ptr_eq(old, new) { Ordering::Equal } else { old.cmp(new) }
            })
        };
        std::iter::from_fn(next).filter_map(|pair| match pair {
            (Some(old), Some(new)) if old.1.has_memory_of(&new.1) => None,
            (old, new) => old.or(new).map(|(member, _)| &**member),
        })
    }

    /// Returns the sorted members whose names follow this one.
    pub(crate) fn members_after(&self, name: &str) -> impl Iterator<Item = &str> + use<'_> {
        let start = self.0.partition_point(|(member, _)| **member <= *name);
        self.0.range(start, self.0.end()).map(|(member, _)| &**member)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn insert(&mut self, member: Arc<str>, snapshot: Snapshot) {
        match self.search(&member) {
            Ok(at) => *self.0.get_mut(at) = (member, snapshot),
            Err(at) => self.0.insert(at, (member, snapshot)),
        }
    }

    pub(crate) fn remove(&mut self, member: &str) {
        if let Ok(at) = self.search(member) {
            self.0.remove(at);
        }
    }

    fn search(&self, member: &str) -> Result<Position, Position> {
        self.0.search(|(name, _)| (**name).cmp(member))
    }
}

impl PartialEq for Copies {
    fn eq(&self, other: &Self) -> bool {
        self.changed_since(other).all(|member| self.of(member) == other.of(member))
    }
}

impl Eq for Copies {}

impl fmt::Debug for Copies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}
