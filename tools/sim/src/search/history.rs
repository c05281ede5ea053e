//! The record of a run: each process, and what its user has seen. The judge reads nothing else.

use std::collections::BTreeMap;

use swim_core::{Incarnation, MemberIdx, MemberState, Reason, Time};
use swim_node::RequestError;

use super::schedule::{Comeback, Ending};
use crate::nodes::identity::member_named;

/// The processes of each host, the oldest first.
#[derive(Debug, Default, PartialEq)]
pub(super) struct History {
    pub(super) hosts: Vec<Vec<Process>>,
    /// The steps that had another effect than the schedule says, for the timeline.
    pub(super) notes: Vec<(Time, String)>,
    /// The number of members that claimed the lead, about once a second.
    pub(super) leaders: Vec<(Time, usize)>,
    pub(super) end: Time,
}

/// One run of a member.
#[derive(Debug, PartialEq)]
pub(super) struct Process {
    pub(super) host: MemberIdx,
    pub(super) name: String,
    /// All incarnations that it has had.
    pub(super) incarnations: Vec<Incarnation>,
    pub(super) started: Time,
    pub(super) comeback: Comeback,
    pub(super) ended: Option<(Time, Ending)>,
    /// The changes of its list of members.
    pub(super) listings: Vec<Listing>,
    /// The times at which it has received each event and request, by their numbers.
    pub(super) received: BTreeMap<u64, Vec<Time>>,
    pub(super) requests: Vec<Request>,
    pub(super) events: Vec<SentEvent>,
}

/// An event that a process has accepted from its user.
#[derive(Debug, PartialEq)]
pub(super) struct SentEvent {
    pub(super) number: u64,
    pub(super) sent: Time,
    pub(super) bytes: u32,
}

/// A request that a process has sent.
#[derive(Debug, PartialEq)]
pub(super) struct Request {
    pub(super) number: u64,
    pub(super) sent: Time,
    pub(super) bytes: u32,
    pub(super) receiver: String,
    /// The number in the answer; `None` while the request is open.
    pub(super) result: Option<Result<u64, RequestError>>,
}

/// A new entry in a list of members.
#[derive(Debug, PartialEq)]
pub(super) struct Listing {
    pub(super) at: Time,
    pub(super) name: String,
    /// 0 for an entry from the data directory.
    pub(super) incarnation: Incarnation,
    /// `None` if the member is no longer listed.
    pub(super) state: Option<MemberState>,
    /// `None` for an entry from the data directory.
    pub(super) reason: Option<Reason>,
}

impl History {
    pub(super) fn processes(&self) -> impl Iterator<Item = &Process> {
        self.hosts.iter().flatten()
    }

    pub(super) fn running(&self, host: MemberIdx, at: Time) -> Option<&Process> {
        self.hosts[host.0 as usize].iter().find(|process| process.is_running(at))
    }

    /// Returns true if more than half of the hosts run a process.
    pub(super) fn has_quorum(&self, at: Time) -> bool {
        2 * self.processes().filter(|process| process.is_running(at)).count() > self.hosts.len()
    }

    /// Returns the processes that have had a name.
    pub(super) fn named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Process> {
        self.hosts[member_named(name).0 as usize].iter().filter(move |it| it.name == name)
    }

    /// Returns each entry of a process with the process that it describes. That one may have a
    /// successor already, but only until the list has shown the successor.
    pub(super) fn entries<'a>(
        &'a self,
        of: &'a Process,
    ) -> impl Iterator<Item = (&'a Listing, &'a Process)> {
        let mut newest = BTreeMap::new();
        of.listings.iter().map(move |listing| {
            let shown = newest.entry(&listing.name).or_insert(Time::ZERO);
            let possible = *shown..=listing.at;
            let candidates =
                || self.named(&listing.name).filter(|it| possible.contains(&it.started));
            let Some(subject) =
                candidates().find(|it| it.incarnations.contains(&listing.incarnation))
            else {
                return (listing, candidates().last().expect("a listed member has run"));
            };
            // A member that has reaped a name can learn of an older process again.
            *shown = if listing.state.is_some() { subject.started } else { Time::ZERO };
            (listing, subject)
        })
    }
}

impl Process {
    /// Returns its entry of a member at this time.
    pub(super) fn listing_of(&self, name: &str, at: Time) -> Option<&Listing> {
        self.listings.iter().rfind(|listing| listing.at <= at && listing.name == name)
    }

    pub(super) fn state_of(&self, name: &str, at: Time) -> Option<MemberState> {
        self.listing_of(name, at)?.state
    }

    pub(super) fn is_running(&self, at: Time) -> bool {
        self.started <= at && self.ended.is_none_or(|(end, _)| at < end)
    }
}
