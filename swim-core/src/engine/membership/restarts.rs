//! The latest restarts of other members, each with the boot epoch of the run before it.
//!
//! A member that joins learns that epoch. Its own disk cannot show it a run that stored nothing.

use std::collections::VecDeque;

use super::incarnation::boot_epoch;
use crate::member::Incarnation;

/// Maximum number of restarts. A member asks for its own right after it.
const MAX_RESTARTS: usize = 64;

/// Pairs of a member's identity and a boot epoch, the oldest first.
#[derive(Debug, Clone, Default)]
pub(crate) struct Restarts(VecDeque<(u64, u64)>);

impl Restarts {
    pub(crate) fn add(&mut self, identity: u64, former: Incarnation) {
        if self.0.len() == MAX_RESTARTS {
            self.0.pop_front();
        }
        self.0.push_back((identity, boot_epoch(former)));
    }

    pub(crate) fn former_epoch(&self, identity: u64) -> Option<u64> {
        self.0.iter().rev().find(|(it, _)| *it == identity).map(|(_, epoch)| *epoch)
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("latest restarts", self.0.len(), MAX_RESTARTS);
    }
}
