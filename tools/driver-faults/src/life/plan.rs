//! The life of a cluster: when each agent runs, with which settings, and when the network is cut.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Range;

use crate::plan::{Member, Millis};

pub(super) type Members = BTreeSet<Member>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Leave,
    /// A stop for a restart, without a leave.
    Pause,
    /// The process ends, and its host refuses connections.
    Crash,
    /// The host goes silent.
    PowerOff,
}

/// One process of an agent.
#[derive(Debug, Clone)]
pub(super) struct Life {
    pub(super) member: Member,
    pub(super) address: SocketAddr,
    /// Both clusters have the same name, key and network. Only their seeds differ.
    pub(super) is_in_second_cluster: bool,
    pub(super) seeds: Vec<SocketAddr>,
    /// The number of its data directory.
    pub(super) directory: Option<usize>,
    /// No other process has the same wrong key.
    pub(super) has_wrong_key: bool,
    pub(super) time: Range<Millis>,
    pub(super) ending: Ending,
}

impl Life {
    pub(super) fn is_seed(&self) -> bool {
        self.seeds.is_empty() || self.seeds.contains(&self.address)
    }
}

/// Separates some members from all others.
#[derive(Debug, Clone)]
pub(super) struct Cut {
    pub(super) side: Members,
    pub(super) time: Range<Millis>,
}

impl Cut {
    fn separates(&self, one: Member, other: Member) -> bool {
        self.side.contains(&one) != self.side.contains(&other)
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) tolerate_pause: Millis,
    pub(super) dead_retention: Millis,
    pub(super) failed_retention: Millis,
    /// The time that a packet takes.
    pub(super) delay: Millis,
    /// In the order of their starts.
    pub(super) lives: Vec<Life>,
    pub(super) cuts: Vec<Cut>,
    pub(super) end: Millis,
}

impl Plan {
    /// Returns the times at which a process or a cut begins or ends.
    pub(super) fn changes(&self) -> BTreeSet<Millis> {
        let times = self.lives.iter().map(|it| &it.time).chain(self.cuts.iter().map(|it| &it.time));
        times.flat_map(|time| [time.start, time.end]).collect()
    }

    pub(super) fn is_cut(&self, one: Member, other: Member, now: Millis) -> bool {
        self.cuts.iter().any(|it| it.time.contains(&now) && it.separates(one, other))
    }

    /// Returns the time since which both processes have run without a cut between them.
    pub(super) fn linked_since(&self, one: &Life, other: &Life, now: Millis) -> Option<Millis> {
        let cuts = self.cuts.iter().filter(|it| it.separates(one.member, other.member));
        let repairs = cuts.filter(|it| it.time.start < now).map(|it| it.time.end);
        let since = repairs.fold(one.time.start.max(other.time.start), Millis::max);
        (since <= now && now <= one.time.end.min(other.time.end)).then_some(since)
    }
}

/// The last byte names the member, so that the judge can read DNS answers.
pub(super) fn address(member: Member, subnet: usize) -> SocketAddr {
    ([10, 0, subnet as u8, member as u8], 7946).into()
}
