//! The record of a run: each process, and what its user has seen. The judge reads nothing else.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use swim_core::engine::MemberIdx;
use swim_core::{Incarnation, MemberState, Reason, Time};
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
    /// The hosts that have taken the name of another one.
    pub(super) namesakes: BTreeSet<MemberIdx>,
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
    /// When its user asked it to leave. It may have been killed before it had finished.
    pub(super) began_leave: Option<Time>,
    /// The changes of its list of members.
    pub(super) listings: Vec<Listing>,
    /// The changes of what it shows about itself, sampled about once a second.
    pub(super) marks: Vec<(Time, Marks)>,
    /// The names for which it has accepted a `force-leave`.
    pub(super) removals: Vec<(Time, String)>,
    /// The times at which it has received each event and request, by their numbers.
    pub(super) received: BTreeMap<u64, Vec<Time>>,
    pub(super) requests: Vec<Request>,
    pub(super) events: Vec<SentEvent>,
    /// The answers to its queries: the number of each, and the name of the member.
    pub(super) answers: BTreeSet<(u64, String)>,
}

/// The state of an agent as its clients see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Marks {
    /// Before its join, an agent answers with errors.
    pub(super) has_joined: bool,
    pub(super) is_ready: bool,
    pub(super) is_stale: bool,
}

/// An event or a query that a process has accepted from its user.
#[derive(Debug, PartialEq)]
pub(super) struct SentEvent {
    pub(super) number: u64,
    pub(super) sent: Time,
    pub(super) bytes: u32,
    pub(super) is_query: bool,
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
    /// The host at the address of the entry.
    pub(super) host: MemberIdx,
    /// 0 for an entry from the data directory.
    pub(super) incarnation: Incarnation,
    /// `None` if the member is no longer listed.
    pub(super) state: Option<MemberState>,
    /// `None` for an entry from the data directory.
    pub(super) reason: Option<Reason>,
    /// The member that has caused the change, if the event names one.
    pub(super) by: Option<String>,
}

impl Listing {
    pub(super) fn is_live(&self) -> bool {
        self.state.is_some_and(MemberState::is_live)
    }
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

    /// Returns the processes that have had a name, host by host.
    pub(super) fn named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Process> {
        let owner = member_named(name);
        let others = self.namesakes.iter().copied().filter(move |host| *host != owner);
        let hosts = [owner].into_iter().chain(others);
        hosts.flat_map(|host| &self.hosts[host.0 as usize]).filter(move |it| it.name == name)
    }

    /// Returns a process, and then the earlier ones whose data directory it has.
    pub(super) fn with_predecessors<'a>(
        &'a self,
        process: &'a Process,
    ) -> impl Iterator<Item = &'a Process> {
        let all = &self.hosts[process.host.0 as usize];
        let until = &all[..all.partition_point(|it| it.started <= process.started)];
        let first = until.iter().rposition(|it| it.comeback != Comeback::Stored);
        until[first.unwrap_or(0)..].iter().rev()
    }

    /// Returns the times at which any agent has accepted a `force-leave` of a name.
    pub(super) fn removals<'a>(
        &'a self,
        name: &'a str,
    ) -> impl Iterator<Item = (Time, &'a Process)> {
        self.processes().flat_map(move |process| {
            process.removals.iter().filter(move |it| it.1 == name).map(move |it| (it.0, process))
        })
    }

    /// Returns each entry of a process with the process that it describes. That one may have a
    /// successor already, but only until the list has shown the successor.
    pub(super) fn entries<'a>(
        &'a self,
        of: &'a Process,
    ) -> impl Iterator<Item = (&'a Listing, &'a Process)> {
        let mut newest = BTreeMap::new();
        of.listings.iter().map(move |listing| {
            let shown = newest.entry((&listing.name, listing.host)).or_insert(Time::ZERO);
            let possible = *shown..=listing.at;
            let on_host = &self.hosts[listing.host.0 as usize];
            let candidates = || {
                on_host
                    .iter()
                    .filter(|it| it.name == listing.name && possible.contains(&it.started))
            };
            let Some(subject) =
                candidates().find(|it| it.incarnations.contains(&listing.incarnation))
            else {
                return (listing, candidates().next_back().expect("a listed member has run"));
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

    /// Returns the times in which it lists another process as live, by name and address.
    pub(super) fn times_listing(&self, other: &Process) -> Vec<Range<Time>> {
        let (mut times, mut since) = (Vec::new(), None);
        for listing in self.listings.iter().filter(|it| it.name == other.name) {
            if listing.is_live() && listing.host == other.host {
                since.get_or_insert(listing.at);
            } else if let Some(since) = since.take() {
                times.push(since..listing.at);
            }
        }
        times.extend(since.map(|since| since..self.lifetime().end));
        times
    }

    pub(super) fn marks_at(&self, at: Time) -> Option<Marks> {
        self.marks.iter().rfind(|(since, _)| *since <= at).map(|(_, marks)| *marks)
    }

    pub(super) fn lifetime(&self) -> Range<Time> {
        self.started..self.ended.map_or(Time(u64::MAX), |(end, _)| end)
    }

    pub(super) fn is_running(&self, at: Time) -> bool {
        self.started <= at && self.ended.is_none_or(|(end, _)| at < end)
    }
}
