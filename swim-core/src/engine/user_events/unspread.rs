//! The events of this node that would be lost if it left now.
//!
//! The tree confirms an event. Gossip does not, but a member that has it soon gossips it here too.

use std::collections::BTreeMap;
use std::time::Duration;

use super::UserEvents;
use super::archive::Archive;
use crate::event_envelope::{Body, Stamp};
use crate::time::Time;

/// Time in which members fetch a long event. In a large cluster, none may gossip it to this node.
const FETCH_TIME: Duration = Duration::from_secs(10);

/// The own events that no member has gossiped back. A long one has the end of its fetch time.
#[derive(Debug, Default, Clone)]
pub(super) struct Unspread(BTreeMap<Stamp, Option<Time>>);

impl Unspread {
    pub(super) fn add(&mut self, now: Time, stamp: Stamp, is_long: bool) {
        self.0.insert(stamp, is_long.then(|| now + FETCH_TIME));
    }

    pub(super) fn contains(&self, stamp: Stamp) -> bool {
        self.0.contains_key(&stamp)
    }

    pub(super) fn remove(&mut self, stamp: Stamp) {
        self.0.remove(&stamp);
    }

    /// Drops the events for which this node can do no more.
    pub(super) fn expire<B: Body>(&mut self, now: Time, archive: &Archive<B>) {
        if !self.0.is_empty() {
            self.0.retain(|stamp, fetch_end| is_spreading(now, archive, *stamp, *fetch_end));
        }
    }
}

/// Returns true if this node still gossips an event, or members may still fetch it.
fn is_spreading<B: Body>(
    now: Time,
    archive: &Archive<B>,
    stamp: Stamp,
    fetch_end: Option<Time>,
) -> bool {
    archive.get(stamp).is_some_and(|it| {
        it.queued.is_some() || now < it.only_by_tree || fetch_end.is_some_and(|end| now < end)
    })
}

impl<B: Body> UserEvents<B> {
    /// Returns true if an event of this node may not have reached any other member yet.
    pub(crate) fn has_unspread(&self, now: Time) -> bool {
        let mut unspread = self.unspread.0.iter();
        unspread.any(|(stamp, end)| is_spreading(now, &self.archive, *stamp, *end))
            || self.backlog.count() > 0
    }
}
