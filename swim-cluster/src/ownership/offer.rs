//! Keeps work from a call until a quorum of its group has answered the node since its offer.
//!
//! A node *offers* to work while its record has the call, is out of standby, and passes the filter.
//! The owners give up their work only when they receive that record. A node that has just been cut
//! off still lists them as alive, so it would take work that they go on with.
//!
//! The node therefore sends its record with a probe, and waits for the acks. That usually takes one
//! round trip. An ack shows only that a path works. If the record is lost, gossip brings it soon.

use std::time::Duration;

use swim_core::{Incarnation, MemberState};
use swim_node::MemberView;
use tokio::time::Instant;

use super::announcement::Announcement;
use super::roster::Roster;

/// Acks that are enough in any group, so that the cost of a call does not grow with it. With this
/// node, they are a majority of nine.
const MOST_ACKS: usize = 4;
/// Maximum number of members that are probed at once.
const MOST_PROBES: usize = 2 * MOST_ACKS;
/// Time after which the members without an ack are probed again.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Offer {
    None,
    /// The records from this incarnation on have the offer.
    Pending {
        incarnation: Incarnation,
        next_probes: Instant,
    },
    Received,
}

impl Offer {
    /// Follows a refreshed roster, and sends the probes that are due.
    pub(super) fn update(&mut self, roster: &Roster, announcement: &Announcement) {
        let (needed, views) = (MOST_ACKS.min(roster.size / 2), roster.members().views());
        if needed == 0 {
            // The node is a quorum by itself.
            *self = Self::Received;
        } else if !roster.tally.has_own_offer {
            *self = Self::None;
        } else if *self == Self::None {
            let incarnation = views.local().incarnation();
            *self = Self::Pending { incarnation, next_probes: Instant::now() };
        }
        let Self::Pending { incarnation, next_probes } = self else { return };
        // Without a quorum, the wait can be endless, and must cost nothing.
        if !roster.has_quorum() {
            return;
        }
        let peers = || views.live().filter(|it| it.name() != views.local().name());
        let has_acked = |it: &&MemberView| it.acked_incarnation() >= *incarnation;
        if peers().filter(has_acked).count() >= needed {
            *self = Self::Received;
        } else if *next_probes <= Instant::now() {
            *next_probes = Instant::now() + PROBE_INTERVAL;
            let mut others = Vec::from_iter(peers().filter(|it| !has_acked(it)));
            others.sort_by_key(|it| it.state() != MemberState::Alive);
            others.truncate(MOST_PROBES);
            announcement.probe(others.into_iter().map(MemberView::shared_name).collect());
        }
    }
}
