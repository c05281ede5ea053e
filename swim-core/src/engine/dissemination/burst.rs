//! Bursts of joins: many new members spread by comparisons of views instead of gossip.
//!
//! Gossip delivers each record about eight times, and a comparison delivers it once. But a
//! comparison costs up to four bytes for each member of the cluster, so it pays off only for many
//! records. A node therefore gossips a quota of new members in each period. All further ones are
//! treated like one update: each gossip round starts a comparison, up to the retransmit limit. The
//! other side then exceeds its own quota, or gossips the few members that it has lacked.
//!
//! Only unknown members count. Updates about known ones are always gossiped, because a comparison
//! does not reveal suspicions.
//!
//! A node that can neither accept nor open streams can miss members of a burst, in a cluster of
//! more than about 250. It catches up when streams pass again.

use super::Gossiper;
use crate::config::{Config, Timers};
use crate::engine::message::Dest;
use crate::engine::output::{Output, Profile};
use crate::formulas;

/// Number of new members that a node gossips in a period, at least. They fit into one datagram.
const MIN_QUOTA: usize = 16;
/// The quota of a large cluster is one for this many members, because its comparisons cost more.
const MEMBERS_PER_QUOTA: usize = 64;

/// How a new member reaches the other members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Spread {
    ByGossip,
    ByComparisons,
}

/// The state of a burst of joins at one node.
#[derive(Debug, Clone, Default, Hash)]
pub(crate) struct Burst {
    /// Number of new members that were queued in this period.
    gossiped: usize,
    /// Number of further gossip rounds that start a comparison.
    rounds_left: u32,
}

impl Burst {
    pub(crate) fn start_period(&mut self) {
        self.gossiped = 0;
    }

    /// Returns true if the next gossip round starts a comparison.
    #[inline]
    pub(crate) fn is_spreading(&self) -> bool {
        self.rounds_left > 0
    }
}

impl<P: Profile, O: Output<P>> Gossiper<'_, P, O> {
    /// Counts a new member that this node has to pass on. Within the period's quota, it spreads by
    /// gossip. Beyond that, the next gossip rounds are set to start comparisons.
    pub(crate) fn count_new_member(&mut self) -> Spread {
        let (config, n) = (&self.cx.config, self.cx.table.n());
        let burst = &mut self.dissemination.burst;
        let quota = MIN_QUOTA.max(n / MEMBERS_PER_QUOTA);
        if burst.gossiped < quota || !can_compare_in_rounds(config) {
            burst.gossiped += 1;
            return Spread::ByGossip;
        }
        burst.rounds_left = formulas::retransmit_limit(config.retransmit_mult, n);
        Spread::ByComparisons
    }

    /// Sends a view hash to one random member, if a burst is spreading, and counts the round.
    /// Several comparisons at once would all bring the same records.
    pub(crate) fn compare_for_burst(&mut self) {
        if !self.dissemination.burst.is_spreading() {
            return;
        }
        self.dissemination.burst.rounds_left -= 1;
        if let Some(&member) = self.cx.sample(1, |_| true).first() {
            self.cx.send_view_hash(Dest::Member(member), self.out);
        }
    }
}

/// Returns false if the user has turned off comparisons or rounds, or may not fire their timers.
fn can_compare_in_rounds(config: &Config) -> bool {
    config.timers == Timers::Owned
        && config.sync_interval.is_some()
        && config.mechanisms.anti_entropy
        && config.mechanisms.checks
        && config.mechanisms.gossip_rounds
}
