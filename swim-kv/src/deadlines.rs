//! A table with at most one deadline for each key.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct Deadlines {
    by_key: BTreeMap<Arc<str>, Instant>,
    by_time: BTreeSet<(Instant, Arc<str>)>,
}

impl Deadlines {
    /// Replaces the deadline of a key. `None` removes it.
    pub(crate) fn set(&mut self, key: &str, deadline: Option<Instant>) {
        if let Some((key, old)) = self.by_key.remove_entry(key) {
            self.by_time.remove(&(old, key));
        }
        if let Some(deadline) = deadline {
            let key = Arc::from(key);
            self.by_key.insert(Arc::clone(&key), deadline);
            self.by_time.insert((deadline, key));
        }
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.by_time.first().map(|(deadline, _)| *deadline)
    }

    /// Takes the keys whose deadline has passed, sorted.
    pub(crate) fn take_due(&mut self, now: Instant) -> Vec<Arc<str>> {
        let mut keys = Vec::new();
        while self.next_timeout().is_some_and(|deadline| deadline <= now)
            && let Some((_, key)) = self.by_time.pop_first()
        {
            self.by_key.remove(&key);
            keys.push(key);
        }
        keys.sort_unstable();
        keys
    }
}
