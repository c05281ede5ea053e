//! The data of all members, as readers see it.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use crate::snapshot::{Change, Snapshot};
use swim_node::internal::{Comparison, Position, SharedList};

/// The data of all members at one moment. It never changes, and is cheap to clone.
#[derive(Clone, Default)]
pub struct Copies {
    snapshots: SharedList<(Arc<str>, Snapshot)>,
    /// The members whose data is not current. Some may have no snapshot.
    behind: SharedList<(Arc<str>, Freshness)>,
}

/// The relation of a copy to the latest known version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// Any other fetch counts as that, as long as it makes progress.
    Current,
    /// See [`Copies::is_awaited`].
    Awaited,
    /// Only the reserved keys are current, because the others lack room.
    Partial,
    Stale,
}

impl Freshness {
    fn is_stale(self) -> bool {
        matches!(self, Self::Partial | Self::Stale)
    }
}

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
        self.snapshots.get(self.search(member).ok()?)
    }

    /// Returns all members that have written something, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Snapshot)> {
        self.snapshots.iter().map(|(member, snapshot)| (&**member, snapshot))
    }

    /// Returns true if this node knows of a newer version of a member's data, and cannot get it. No
    /// part of it has arrived for ten seconds, or it is above a [limit](crate::Limits). The node may
    /// have no data of that member at all.
    pub fn is_stale(&self, member: &str) -> bool {
        self.freshness(member).is_stale()
    }

    /// Like [`is_stale`](Self::is_stale), for the keys that begin with `swim.`. These stay current
    /// while only the member's other keys lack room.
    #[doc(hidden)]
    pub fn has_stale_reserved_keys(&self, member: &str) -> bool {
        self.freshness(member) == Freshness::Stale
    }

    /// Returns the members whose data [is stale](Self::is_stale), sorted by name. Some may have died
    /// or left since.
    pub fn stale(&self) -> impl Iterator<Item = &str> {
        self.behind.iter().filter(|(_, it)| it.is_stale()).map(|(member, _)| &**member)
    }

    /// Returns true if the last version of a member that has died or left is on its way, or the first
    /// one after its restart.
    pub fn is_awaited(&self, member: &str) -> bool {
        self.freshness(member) == Freshness::Awaited
    }

    pub(crate) fn freshness(&self, member: &str) -> Freshness {
        let found = self.behind.search(|(name, _)| (**name).cmp(member));
        found.ok().and_then(|at| self.behind.get(at)).map_or(Freshness::Current, |(_, it)| *it)
    }

    /// Returns true if that is a change.
    pub(crate) fn set_freshness(&mut self, member: &str, freshness: Freshness) -> bool {
        if self.freshness(member) == freshness {
            return false;
        }
        match self.behind.search(|(name, _)| (**name).cmp(member)) {
            Ok(at) if freshness == Freshness::Current => drop(self.behind.remove(at)),
            Ok(at) => self.behind.get_mut(at).1 = freshness,
            Err(at) => self.behind.insert(at, (member.into(), freshness)),
        }
        if let Ok(at) = self.search(member) {
            self.snapshots.get_mut(at).1.is_stale = freshness.is_stale();
        }
        true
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
    pub fn changed_since<'a>(&'a self, older: &'a Self) -> impl Iterator<Item = &'a str> {
        let mut comparison = Comparison::default();
        let next = move || {
            comparison.next(&older.snapshots, &self.snapshots, |(old, _), (new, _)| {
                if Arc::ptr_eq(old, new) { Ordering::Equal } else { old.cmp(new) }
            })
        };
        std::iter::from_fn(next).filter_map(|pair| match pair {
            (Some(old), Some(new)) if old.1.has_memory_of(&new.1) => None,
            (old, new) => old.or(new).map(|(member, _)| &**member),
        })
    }

    /// Returns these copies, but with the data that `older` has of one member. A reader can so
    /// put off the changes of that member. Nothing changes if `older` has no data of it.
    #[must_use]
    pub fn with_older(mut self, member: &str, older: &Self) -> Self {
        if let Some((name, snapshot)) = older.with_name(member) {
            self.insert(Arc::clone(name), snapshot.clone());
        }
        self
    }

    /// Returns the sorted members whose names follow this one.
    pub(crate) fn members_after(&self, name: &str) -> impl Iterator<Item = &str> + use<'_> {
        let start = self.snapshots.partition_point(|(member, _)| **member <= *name);
        self.snapshots.range(start, self.snapshots.end()).map(|(member, _)| &**member)
    }

    pub(crate) fn len(&self) -> usize {
        self.snapshots.len()
    }

    pub(crate) fn insert(&mut self, member: Arc<str>, snapshot: Snapshot) {
        match self.search(&member) {
            Ok(at) => *self.snapshots.get_mut(at) = (member, snapshot),
            Err(at) => self.snapshots.insert(at, (member, snapshot)),
        }
    }

    pub(crate) fn remove(&mut self, member: &str) {
        if let Ok(at) = self.search(member) {
            self.snapshots.remove(at);
        }
    }

    fn search(&self, member: &str) -> Result<Position, Position> {
        self.snapshots.search(|(name, _)| (**name).cmp(member))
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
