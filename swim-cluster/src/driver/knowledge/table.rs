//! Chooses the row of the table of answers, which says what clients get while a node may lack
//! members or keys.
//!
//! A lasting error hides all changes from a load balancer. So an error lasts only as long as more
//! waiting could teach the node something.
//!
//! # The table of answers
//!
//! The judges in `tools/driver-faults` and `tools/lab/strain` cite these rows by their numbers.
//!
//! An *error* is SERVFAIL in DNS, and status 503 in the APIs for Prometheus and Consul. *Lists* are
//! the targets for Prometheus, and Consul's lists of all services, nodes or checks. A *seed* is an
//! agent that is in its own `join`, or has no `join`. Rows 2 to 6 are about a restart with a data
//! directory.
//!
//! **Row 1: The agent joins, and fetches the services of the others.** Clients get an error, for a
//! service by name and for lists.
//!
//! **Row 2: A peer knows the cluster.** Clients get that peer's answer, and that peer's lists.
//!
//! **Row 3: A former member is late, and no peer knows the cluster, as after a power loss.** For a
//! service by name, clients get the known healthy instances, marked as stale. Without one, they get
//! an error. For lists, they get an error until the wait for former members ends.
//!
//! **Row 4: The agent cannot join: it is no seed and finds nobody, or a seed rejects it.** After 10
//! s, clients get the agent's own healthy instances, marked as stale. Without one, they get an
//! error. For lists, they get an error until the agent joins.
//!
//! **Row 5: A seed finds nobody, and has not given up yet.** After 10 s, clients get the seed's own
//! healthy instances, marked as stale. Without one, they get an error. For lists, they get an
//! error.
//!
//! **Row 6: A seed finds nobody, and has given up.** Clients get the seed's own healthy instances,
//! or else the last known ones of dead members. For an unknown name, DNS gives an error, and
//! Consul's API an empty answer. The lists have the seed's own instances. Prometheus cannot see the
//! mark, so it gets an error while a member is missing, unless it asks for the absent members too.
//!
//! **Row 7: The agent has been isolated for a minute, or for a longer `tolerate_pause`.** DNS and
//! `?passing` give only the agent's own instances, if one fits. Otherwise the agent answers from
//! the data that it has. The lists have the data that the agent has.
//!
//! **Row 8: The agent has lost half of its members at once, and at least two.** Clients get the
//! instances of the live members, and all lists, marked as stale. DNS gives an error for a service
//! that a lost member had and no live member has. `losses` has the rule.
//!
//! **Row 9: The agent has started beside a peer that is in rows 3 to 8, or withholds members.** If
//! that peer awaits members, row 3 applies for up to 2 s more than an own wait. Otherwise, and
//! afterwards, all answers are marked as stale. Both end with the peer's doubt, or when a peer that
//! knows the cluster has none. The rules are in `standing.rs` of `swim-kv`.
//!
//! **Row 10: A new seed has started a cluster while another seed is silent.** Clients get the
//! seed's own instances, and all lists, marked as stale. For an unknown name, DNS gives an error.
//!
//! # The terms of the table
//!
//! **A peer knows the cluster** if it awaits nobody, and has been in the cluster for
//! `tolerate_pause`, at least for 10 s. It needs no such time if it knows of the death or leave of
//! each late member. A peer does not know the cluster while it lists a late member as live, because
//! a suspect may only be cut off. The rules are in `unlisted/questions.rs` of `swim-node`.
//!
//! **A seed gives up** after two minutes, or after a longer `tolerate_pause`, if other members were
//! live at its stop. It gives up after 10 s if they were all dead or missing. It cannot know
//! whether it is cut off or all other hosts have failed, so it marks all answers as stale. That
//! ends when the other members have expired after `failed_retention`. If all others had left or
//! expired, the seed is a cluster of its own, and its answers are not stale. Row 4 applies instead
//! while a former member cannot read the seed's packets.
//!
//! **The fetch** of row 1 can end early. After 10 s, a restarted agent that has fetched from one
//! peer serves the healthy instances that it knows. One that reaches members and can fetch from
//! none of them keeps giving errors.
//!
//! Row 3 also applies while the services of a live member are unknown. `key_wait.rs` limits that
//! time, and the time of the fetch.

use std::time::Duration;

use swim_node::internal::Former;

/// Time for a restarted node to find any member. All of them may be late or gone.
pub(super) const JOIN_TIME: Duration = Duration::from_secs(10);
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
        if before.has_known_cluster() || self.fetched == Fetched::Everything {
            return if self.isolation.is_some() {
                Knowledge::Isolated
            } else {
                Knowledge::Complete
            };
        }
        let Some(since_restart) = self.since_restart else { return Knowledge::Fetching };
        let row = if !self.has_joined {
            if since_restart >= JOIN_TIME { Knowledge::Unjoined } else { Knowledge::Fetching }
        } else if !self.has_contact() && self.has_given_up(since_restart) {
            Knowledge::Alone
        } else if before != Knowledge::Fetching || self.can_end_fetch(since_restart) {
            Knowledge::Awaiting
        } else {
            Knowledge::Fetching
        };
        row.max(before)
    }

    /// Returns true if the other hosts are more likely gone than cut off. That can hold in any row.
    pub(super) fn is_long_isolated(&self) -> bool {
        self.isolation >= Some(self.at_least_pause(LONG_ISOLATION))
    }

    /// Returns true if a node without contact has waited long enough for its former members.
    fn has_given_up(&self, since_restart: Duration) -> bool {
        let reboot_time = self.at_least_pause(REBOOT_TIME);
        match self.former {
            Former::Late(waited) => waited >= reboot_time,
            // It has lost its peers during the fetch.
            _ if self.fetched < Fetched::AllPeers => since_restart >= reboot_time,
            Former::Absent => since_restart >= JOIN_TIME && !self.has_peers,
            Former::Gone | Former::Nobody => false,
        }
    }

    /// Returns true if clients are to get the instances that the node has so far.
    fn can_end_fetch(&self, since_restart: Duration) -> bool {
        let is_overdue = since_restart >= JOIN_TIME;
        // Without late members, the whole fetch is about to end, unless a silent one delays it.
        let enough = match self.former {
            Former::Late(_) => Fetched::OnePeer,
            _ if is_overdue => Fetched::OnePeer,
            _ => Fetched::AllPeers,
        };
        self.fetched >= enough || is_overdue && !self.has_contact()
    }

    fn has_contact(&self) -> bool {
        self.has_peers && self.isolation.is_none()
    }

    fn at_least_pause(&self, time: Duration) -> Duration {
        time.max(self.tolerated_pause)
    }
}

#[cfg(test)]
mod tests {
    use super::Knowledge::*;
    use super::*;

    const fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    /// A node that has restarted `time` seconds ago, and has joined its peers.
    fn restarted(time: u64, former: Former, fetched: Fetched) -> Situation {
        Situation {
            since_restart: Some(seconds(time)),
            isolation: None,
            tolerated_pause: seconds(5),
            has_joined: true,
            has_peers: true,
            former,
            fetched,
        }
    }

    fn late(time: u64, fetched: Fetched) -> Situation {
        restarted(time, Former::Late(seconds(time)), fetched)
    }

    #[test]
    fn each_documented_situation_has_its_row() {
        let joined = |time, fetched| restarted(time, Former::Absent, fetched);
        let new =
            Situation { since_restart: None, ..restarted(0, Former::Nobody, Fetched::AllPeers) };
        let unjoined = |time| Situation {
            has_joined: false,
            has_peers: false,
            ..late(time, Fetched::Nothing)
        };
        let seed = |time| Situation { has_peers: false, ..late(time, Fetched::Nothing) };
        let last_seed = |time| Situation { has_peers: false, ..joined(time, Fetched::AllPeers) };
        let deserted = |time| Situation { has_peers: false, ..joined(time, Fetched::Nothing) };
        let isolated = |time| Situation { isolation: Some(seconds(time)), ..new };
        let long_pause = |it| Situation { tolerated_pause: seconds(600), ..it };
        // The numbers are those of the table at the top of this file.
        let rows = [
            (1, Fetching, new, Fetching),
            (1, Fetching, late(60, Fetched::Nothing), Fetching),
            (1, Fetching, joined(9, Fetched::OnePeer), Fetching),
            (2, Awaiting, joined(1, Fetched::Everything), Complete),
            (3, Fetching, late(1, Fetched::OnePeer), Awaiting),
            (3, Fetching, joined(1, Fetched::AllPeers), Awaiting),
            (3, Fetching, joined(10, Fetched::OnePeer), Awaiting),
            (3, Unjoined, late(20, Fetched::Nothing), Awaiting),
            (3, Awaiting, late(600, Fetched::AllPeers), Awaiting),
            (4, Fetching, unjoined(9), Fetching),
            (4, Fetching, unjoined(10), Unjoined),
            (4, Unjoined, unjoined(600), Unjoined),
            (5, Fetching, seed(9), Fetching),
            (5, Fetching, seed(10), Awaiting),
            (5, Awaiting, seed(119), Awaiting),
            (5, Awaiting, long_pause(seed(599)), Awaiting),
            (5, Awaiting, last_seed(9), Awaiting),
            (5, Awaiting, deserted(119), Awaiting),
            (6, Awaiting, seed(120), Alone),
            (6, Awaiting, last_seed(10), Alone),
            (6, Awaiting, deserted(120), Alone),
            (6, Alone, late(130, Fetched::OnePeer), Alone),
            (7, Complete, isolated(59), Isolated),
            (7, Isolated, new, Complete),
        ];
        for (row, before, situation, expected) in rows {
            assert_eq!(situation.row(before), expected, "row {row}: {before:?}, {situation:?}");
        }
        let isolations = [new, isolated(59), isolated(60), long_pause(isolated(599))];
        assert_eq!(isolations.map(|it| it.is_long_isolated()), [false, false, true, false]);
    }
}
