//! Keys that each become due at some time.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

/// A set of timers. Each operation is O(log n).
#[derive(Debug)]
pub(super) struct Schedule<K> {
    times: BTreeMap<K, Instant>,
    order: BTreeSet<(Instant, K)>,
}

impl<K> Default for Schedule<K> {
    fn default() -> Self {
        Self { times: BTreeMap::new(), order: BTreeSet::new() }
    }
}

impl<K: Ord + Clone> Schedule<K> {
    /// Sets the time of a key, instead of its former one.
    pub(super) fn set(&mut self, key: K, due: Instant) {
        self.cancel(&key);
        self.times.insert(key.clone(), due);
        self.order.insert((due, key));
        debug_assert_eq!(self.order.len(), self.times.len(), "each key has one timer");
    }

    pub(super) fn cancel(&mut self, key: &K) {
        if let Some((key, due)) = self.times.remove_entry(key) {
            self.order.remove(&(due, key));
        }
    }

    pub(super) fn len(&self) -> usize {
        self.times.len()
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.order.first().map(|(due, _)| *due)
    }

    /// Removes the earliest key, if it is due.
    pub(super) fn pop_due(&mut self) -> Option<K> {
        self.next_due().filter(|due| *due <= Instant::now())?;
        let (_, key) = self.order.pop_first()?;
        self.times.remove(&key);
        debug_assert_eq!(self.order.len(), self.times.len(), "each key has one timer");
        Some(key)
    }
}
