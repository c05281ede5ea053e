//! The latest restarts of other members, each with a mark of the run before it.
//!
//! A member that joins learns that mark. Its own disk cannot show it what a run could not store.

use std::collections::VecDeque;

use super::incarnation::boot_epoch;
use crate::member::Incarnation;

/// Maximum number of restarts. A member asks for its own right after it.
const MAX_RESTARTS: usize = 64;

/// The bit of a mark that is set if the run has left. The lower bits have its boot epoch.
pub(crate) const HAS_LEFT: u64 = 1 << 32;

/// Pairs of a member's identity and a mark, the oldest first.
#[derive(Debug, Clone, Default)]
pub(crate) struct Restarts(VecDeque<(u64, u64)>);

impl Restarts {
    pub(crate) fn add(&mut self, identity: u64, former: Incarnation, has_left: bool) {
        if self.0.len() == MAX_RESTARTS {
            self.0.pop_front();
        }
        self.0.push_back((identity, boot_epoch(former) | if has_left { HAS_LEFT } else { 0 }));
    }

    pub(crate) fn former_run(&self, identity: u64) -> Option<u64> {
        self.0.iter().rev().find(|(it, _)| *it == identity).map(|(_, mark)| *mark)
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("latest restarts", self.0.len(), MAX_RESTARTS);
    }
}
