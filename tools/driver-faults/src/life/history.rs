//! What clients and operators have seen of each process.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use swim_cluster::swim_transport::Traffic;

use super::plan::{Members, Plan};
use crate::plan::{Member, Millis};

/// Each member has one healthy instance of `Web`, and the only one of a service of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Name {
    Web,
    Only(Member),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Question {
    Dns(Name),
    /// Consul's healthy instances of a service.
    Passing(Name),
    /// Consul's list of all services.
    Services,
    /// Consul's list of all nodes.
    Nodes,
}

impl Question {
    /// Returns `None` for a list.
    pub(super) fn name(self) -> Option<Name> {
        match self {
            Self::Dns(name) | Self::Passing(name) => Some(name),
            Self::Services | Self::Nodes => None,
        }
    }

    /// Returns true if the answer of a healthy cluster has this member.
    pub(super) fn is_about(self, member: Member) -> bool {
        self.name().is_none_or(|name| name == Name::Web || name == Name::Only(member))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Answer {
    pub(super) members: Members,
    /// Only from DNS.
    pub(super) addresses: BTreeSet<IpAddr>,
    pub(super) is_stale: bool,
}

/// The other members in `swim members`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct List {
    pub(super) live: Members,
    pub(super) dead: Members,
    pub(super) left: Members,
    /// The address and the incarnation of each, which identify its process.
    pub(super) records: BTreeMap<Member, (SocketAddr, u64)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Sample {
    pub(super) at: Millis,
    /// `None` is SERVFAIL or 503.
    pub(super) answers: Vec<(Question, Option<Answer>)>,
    /// The lines of `swim info`.
    pub(super) awaited: Members,
    pub(super) missing: Members,
    pub(super) is_ready: bool,
}

impl Sample {
    /// Returns the list of all services, which each sample asks for.
    pub(super) fn services(&self) -> Option<&Answer> {
        self.answers.iter().find(|(question, _)| *question == Question::Services)?.1.as_ref()
    }

    pub(super) fn has_service_of(&self, member: Member) -> bool {
        self.services().is_some_and(|it| it.members.contains(&member))
    }

    /// Returns true if the agent gives lists, and does not mark them as stale.
    pub(super) fn is_current(&self) -> bool {
        self.services().is_some_and(|it| !it.is_stale)
    }

    /// Returns the questions with an answer that is no error.
    pub(super) fn answered(&self) -> impl Iterator<Item = (Question, &Answer)> {
        self.answers.iter().filter_map(|(question, answer)| Some((*question, answer.as_ref()?)))
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Log {
    /// The incarnation with which the process has started.
    pub(super) incarnation: u64,
    /// The times at which `swim force-leave` has succeeded, each with the member.
    pub(super) removals: Vec<(Millis, Member)>,
    /// The list at the start, and after each change.
    pub(super) lists: Vec<(Millis, List)>,
    /// The last one is from just before the stop.
    pub(super) samples: Vec<Sample>,
}

pub(super) struct History {
    pub(super) plan: Plan,
    /// One for each life of the plan.
    pub(super) logs: Vec<Log>,
    pub(super) traffic: Traffic,
}
