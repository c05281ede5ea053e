//! Keeps an invited node from starting a cluster while its seeds lead only to itself.
//!
//! The node is meant for a cluster that exists, so such seeds are a mistake, or a DNS record that
//! is still incomplete. Beside a silent seed it starts a cluster like any other node, because its
//! host may have no network.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::SeedJoin;
use crate::api::error::Unanswered;

/// The state of an invited node, until it has met a member.
#[derive(Debug)]
pub(super) struct Invited {
    /// The failure of a seed that leads only to this node, with the caller's remedy.
    why: String,
    /// The asked addresses whose last request came back to this node.
    pub(super) returning: BTreeSet<SocketAddr>,
}

impl SeedJoin {
    pub(crate) fn set_invited(&mut self, why: String) {
        self.invited = Some(Invited { why, returning: BTreeSet::new() });
    }

    /// Returns true if this node is invited, and each of its seeds leads only to itself.
    pub(super) fn lacks_other_seed(&self) -> bool {
        let Some(invited) = &self.invited else { return false };
        !self.has_joined() && self.seeds_with(|at| !invited.returning.contains(at)).next().is_none()
    }

    /// Returns the seeds that have not answered, with reasons. Those that lead to this node count
    /// only if it lacks any other.
    pub(super) fn seed_failures(&self) -> Vec<Unanswered> {
        match &self.invited {
            Some(Invited { why, .. }) if self.lacks_other_seed() => {
                self.configured().iter().map(|it| Unanswered::new(it, why.into())).collect()
            }
            _ => self.addresses.unanswered(),
        }
    }
}
