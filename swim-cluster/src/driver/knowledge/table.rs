//! Chooses the row of the table of answers in `docs/internals/restarts.md`.
//!
//! An error lasts only as long as more waiting could teach the node something.

use std::time::Duration;

use swim_node::internal::Former;

/// Time for a restarted node to find any member. All of them may be late or gone.
const JOIN_TIME: Duration = Duration::from_secs(10);
/// The same for a seed whose members were live at its stop. Their hosts may be rebooting.
const REBOOT_TIME: Duration = Duration::from_secs(120);
/// Isolation after which the other hosts are more likely gone than cut off.
const LONG_ISOLATION: Duration = Duration::from_secs(60);

/// The completeness of a node's members and keys. A node never returns to one of the first four
/// states.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Knowledge {
    /// The node joins, or still fetches the keys of the others.
    Fetching,
    /// It has restarted, and cannot join. It knows only its own keys.
    Unjoined,
    /// It has restarted, and awaits former members or their keys.
    Awaiting,
    /// It has restarted, and has found nobody. It is cut off, or the last one.
    Alone,
    /// It has known its cluster, and now receives nothing.
    Isolated,
    /// That has lasted too long to trust the old keys as much as its own.
    LongIsolated,
    /// Anything that it lacks is gone.
    Complete,
}

impl Knowledge {
    /// Returns true if anything that the node lacks may exist, so that no list is complete.
    pub fn is_partial(self) -> bool {
        self < Self::Alone
    }

    /// Returns true if the node has known its whole cluster at some time.
    pub(super) fn has_known_cluster(self) -> bool {
        self > Self::Alone
    }
}

/// The keys of other members that a node has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fetched {
    Nothing,
    /// Those of one peer, which may lack some itself.
    OnePeer,
    /// Those that its peers have, if it has any peers.
    AllPeers,
    /// No further ones are expected.
    Everything,
}

/// All that the row depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Situation {
    /// `None` if the node remembered no member at its start.
    pub(super) since_restart: Option<Duration>,
    pub(super) isolation: Option<Duration>,
    pub(super) tolerated_pause: Duration,
    pub(super) has_joined: bool,
    pub(super) has_peers: bool,
    pub(super) former: Former,
    pub(super) fetched: Fetched,
}

impl Situation {
    /// Returns the row that follows on the row `before`.
    pub(super) fn row(&self, before: Knowledge) -> Knowledge {
        let outlasts = |time, least: Duration| time >= least.max(self.tolerated_pause);
        if before.has_known_cluster() || self.fetched == Fetched::Everything {
            return match self.isolation {
                None => Knowledge::Complete,
                Some(time) if outlasts(time, LONG_ISOLATION) => Knowledge::LongIsolated,
                Some(_) => Knowledge::Isolated,
            };
        }
        let Some(since_restart) = self.since_restart else { return Knowledge::Fetching };
        let is_overdue = since_restart >= JOIN_TIME;
        let has_contact = self.has_peers && self.isolation.is_none();
        let has_given_up = match self.former {
            Former::Late(waited) => outlasts(waited, REBOOT_TIME),
            // It has lost its peers during the fetch.
            _ if self.fetched < Fetched::AllPeers => outlasts(since_restart, REBOOT_TIME),
            Former::Absent => is_overdue && !self.has_peers,
            Former::Gone | Former::Nobody => false,
        };
        // Without late members, the whole fetch is about to end, unless a silent one delays it.
        let enough = match self.former {
            Former::Late(_) => Fetched::OnePeer,
            _ if is_overdue => Fetched::OnePeer,
            _ => Fetched::AllPeers,
        };
        let row = if !self.has_joined {
            if is_overdue { Knowledge::Unjoined } else { Knowledge::Fetching }
        } else if !has_contact && has_given_up {
            Knowledge::Alone
        } else if self.fetched >= enough
            || before != Knowledge::Fetching
            || is_overdue && !has_contact
        {
            Knowledge::Awaiting
        } else {
            Knowledge::Fetching
        };
        row.max(before)
    }
}
