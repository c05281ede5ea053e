//! [`Watch`]: the changes of all instances.

use std::sync::Arc;

use swim_kv::internal::{Comparison, SharedList};
use tokio::sync::watch;

use crate::index::Index;
use crate::instance::Instance;
use crate::listing::Listing;

/// An instance that is new, has changed or is gone.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The instance, or its last state if it is gone.
    pub instance: Arc<Instance>,
    /// Whether it was removed, or its member has died, left or restarted.
    pub is_gone: bool,
}

/// The instances that exist, and then their changes; from
/// [`Catalog::watch`](crate::Catalog::watch). The changes that a slow reader has not read are
/// merged.
#[derive(Debug)]
pub struct Watch {
    index: watch::Receiver<Index>,
    /// The next changes lead from the first of these versions to the second.
    old: SharedList<Listing>,
    new: SharedList<Listing>,
    removals: Comparison,
    others: Comparison,
}

impl Watch {
    pub(crate) fn new(mut index: watch::Receiver<Index>) -> Self {
        index.mark_changed();
        let (old, new, removals, others) = Default::default();
        Self { index, old, new, removals, others }
    }

    /// Returns the next change, or `None` when the catalog has ended. Cancel safe.
    pub async fn next(&mut self) -> Option<Change> {
        loop {
            if let Some((listing, is_gone)) = self.next_difference() {
                return Some(Change { instance: Arc::new(listing.instance()), is_gone });
            }
            self.old = self.new.clone();
            (self.removals, self.others) = Default::default();
            self.index.changed().await.ok()?;
            self.new = self.index.borrow_and_update().list.clone();
        }
    }

    /// Returns the next listing that has changed, and whether it is gone.
    fn next_difference(&mut self) -> Option<(&Listing, bool)> {
        let lists = (&self.old, &self.new);
        // Removals come first, because an ID can move to another service.
        while let Some(pair) = self.removals.next(lists, Listing::compare) {
            if let (Some(old), None) = pair {
                return Some((old, true));
            }
        }
        loop {
            if let (old, Some(new)) = self.others.next(lists, Listing::compare)?
                && !old.is_some_and(|old| old.has_instance_of(new))
            {
                return Some((new, false));
            }
        }
    }
}
