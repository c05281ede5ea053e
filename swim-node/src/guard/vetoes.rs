//! Remembers the members that the embedding program has rejected, so that this node does not ask
//! them for their records again and again.

use std::collections::BTreeMap;
use std::time::Instant;

use swim_core::MemberId;

use crate::guard::repeated_exchanges::RETRY_INTERVAL;

/// Maximum number of names.
const MAX_VETOES: usize = 1_024;

/// The time of the latest veto against each member.
#[derive(Debug, Default)]
pub(super) struct Vetoes(BTreeMap<String, Instant>);

impl Vetoes {
    /// Returns true if the program has rejected this member lately, and not accepted it since.
    pub(super) fn has(&self, name: &MemberId, now: Instant) -> bool {
        self.0.get(name.as_str()).is_some_and(|at| now - *at < RETRY_INTERVAL)
    }

    /// Records a veto. A full table is emptied first, which only costs further questions.
    pub(super) fn insert(&mut self, name: &str, now: Instant) {
        if self.0.len() == MAX_VETOES && !self.0.contains_key(name) {
            self.0.clear();
        }
        self.0.insert(name.to_owned(), now);
    }

    pub(super) fn remove(&mut self, name: &str) {
        self.0.remove(name);
    }

    #[cfg(feature = "model")]
    pub(super) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("vetoes", self.0.len(), MAX_VETOES);
    }
}
