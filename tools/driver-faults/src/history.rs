//! The records of a run, and the questions about faults that the checks share.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use swim_cluster::swim_transport::Traffic;
use swim_cluster::{Reason, RequestError};

use crate::payload::Payload;
use crate::plan::{Call, Fault, Kind, Member, Millis, Plan, SECOND};

/// Time for which a fault still touches its members after its end.
pub(crate) const RECOVERY: Millis = 20 * SECOND;

/// A member's keys. A damaged value is `None`.
pub(crate) type Keys = BTreeMap<String, Option<Payload>>;

/// Writes and requests have IDs that grow during the run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Event {
    Started,
    Stopped,
    /// A write of so many bytes has succeeded, and has left the member with these keys.
    Wrote {
        id: u32,
        bytes: usize,
        keys: Keys,
    },
    /// The member's copy of the keys of `owner` has changed. It is from the write `id`, or gone.
    Copy {
        owner: Member,
        id: Option<u32>,
        keys: Keys,
    },
    Synced,
    Asked {
        id: u32,
        call: Call,
    },
    Handled(Option<Payload>),
    Answered {
        id: u32,
        result: Result<Option<Payload>, RequestError>,
    },
    Reported {
        is_healthy: bool,
    },
    /// The member's answer has changed: who has a healthy `web`, and the number of all instances.
    Instances {
        healthy: BTreeSet<Member>,
        count: usize,
        is_stale: bool,
    },
    Live(BTreeSet<Member>),
    Suspects(BTreeSet<Member>),
    Died(Member, Reason),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) at: Millis,
    pub(crate) member: Member,
    pub(crate) event: Event,
}

#[derive(Debug, Clone)]
pub(crate) struct History {
    pub(crate) plan: Plan,
    /// Sorted by time.
    pub(crate) records: Vec<Record>,
    pub(crate) traffic: Traffic,
}

/// A broken promise.
#[derive(Debug)]
pub(crate) struct Violation {
    pub(crate) kind: &'static str,
    pub(crate) time: Range<Millis>,
    /// The member that it is about, and the one on which it showed. Empty for the whole cluster.
    pub(crate) members: Vec<Member>,
    pub(crate) text: String,
}

impl History {
    /// Returns the records of the process that a member has at this time, the latest first.
    pub(crate) fn before(&self, member: Member, at: Millis) -> impl Iterator<Item = &Record> {
        let earlier = &self.records[..self.records.partition_point(|record| record.at <= at)];
        let own = earlier.iter().rev().filter(move |record| record.member == member);
        // Requests can still end after their process has stopped.
        let own = own.filter(|it| !matches!(it.event, Event::Handled(_) | Event::Answered { .. }));
        own.take_while(|record| record.event != Event::Stopped)
    }

    pub(crate) fn is_running(&self, member: Member, at: Millis) -> bool {
        self.before(member, at).next().is_some()
    }

    /// Returns true if the observer lists the member as alive or as a suspect.
    pub(crate) fn is_live(&self, [member, observer]: [Member; 2], at: Millis) -> bool {
        let is_live = self.before(observer, at).find_map(|record| match &record.event {
            Event::Live(live) => Some(live.contains(&member)),
            _ => None,
        });
        is_live == Some(true)
    }

    pub(crate) fn is_alive(&self, pair @ [member, observer]: [Member; 2], at: Millis) -> bool {
        let is_suspect = self.before(observer, at).find_map(|record| match &record.event {
            Event::Suspects(suspects) => Some(suspects.contains(&member)),
            _ => None,
        });
        self.is_live(pair, at) && is_suspect == Some(false)
    }

    /// Returns the faults in this time, and those from which members may still be recovering.
    pub(crate) fn faults(&self, time: &Range<Millis>) -> impl Iterator<Item = &Fault> {
        let faults = self.plan.faults.iter();
        faults.filter(|it| it.time.start <= time.end && time.start < it.time.end + RECOVERY)
    }

    /// Returns the kinds of those among them that touch one of these members.
    pub(crate) fn faults_on(
        &self,
        members: &[Member],
        time: &Range<Millis>,
    ) -> impl Iterator<Item = Kind> {
        let faults =
            self.faults(time).filter(|it| members.iter().any(|member| it.touches(*member)));
        faults.map(|fault| fault.kind)
    }
}
