//! A cluster, its faults and its work.

use std::collections::BTreeSet;
use std::time::Duration;

use swim_core::Time;
use swim_core::engine::MemberIdx;

use crate::network::{Effect, Protocols, Rule};

/// Size limit of a cluster. Memory grows with its square.
pub(super) const MAX_MEMBERS: u32 = 1_000;
/// Number of hosts through which members join.
const JOIN_HOSTS: usize = 3;
/// Time over which the members start, before the first step.
pub(super) const BOOT: Duration = Duration::from_secs(1);
/// The default of `tolerate_pause`.
pub(super) const DEFAULT_PAUSE: Duration = Duration::from_secs(5);

pub(super) type Hosts = BTreeSet<MemberIdx>;

/// Rounds to the precision of the notation.
pub(super) fn duration(seconds: f64) -> Duration {
    Duration::from_millis((seconds * 100.0).max(1.0) as u64 * 10)
}

/// Everything that decides a run. It is printed and parsed as one line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule {
    pub(super) cluster: Cluster,
    pub(super) steps: Vec<Step>,
}

/// The members and their settings. Each member has a host of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Cluster {
    /// Decides the delays and losses of packets, and the random choices of the members.
    pub(super) seed: u64,
    /// The number of hosts, with those that start late.
    pub(super) members: u32,
    /// The size of each member table, if it is below the product's.
    pub(super) max_members: Option<u32>,
    pub(super) tolerate_pause: Duration,
    /// The largest cluster in which all members ping a suspect, if it is below the product's.
    pub(super) monitors: Option<u32>,
    /// Host `i` has the zone `i % zones`. With 0, there are no zones.
    pub(super) zones: u32,
    pub(super) is_encrypted: bool,
    pub(super) without_links: Hosts,
    /// Largest difference between two system clocks. Unless it is 0, the clocks drift too.
    pub(super) skew: Duration,
    /// Time that the handler of a request takes.
    pub(super) handler_time: Duration,
}

/// A fault or a piece of work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) at: Time,
    /// `None` for work, and for a fault without end.
    pub(super) lasts: Option<Duration>,
    pub(super) action: Action,
    pub(super) hosts: Hosts,
    /// The bridges that a fault of the network spares, the receivers of requests, the members that
    /// are removed, or the hosts of an [`Arrival`].
    pub(super) others: Hosts,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Network(Effect, Direction),
    /// All streams to the hosts come from the address of a proxy.
    Sidecar,
    /// A proxy for UDP and TCP closes the watches in order, and refuses new connections.
    ProxyRestart(Proxy),
    /// The processes stop, as with SIGSTOP.
    Pause,
    /// The hosts sleep. They receive nothing, and only their system clocks go on.
    Suspend,
    /// The processes are throttled, and wait this long for each turn.
    Slow(Duration),
    /// The processes end. New ones start at the end of the step.
    Stop(Ending, Comeback),
    /// The hosts start only now, and not with the cluster.
    Start(Arrival),
    /// The users of the hosts run `force-leave` for the other hosts.
    ForceLeave {
        prunes: bool,
    },
    /// Work of this many bytes.
    Work(Work, u32),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Arrival {
    /// With a new name. The other hosts of the step are its seeds, if there are any.
    Newcomer,
    /// With the name of the other host of the step.
    Namesake,
}

/// A proxy that stands before its host for the whole run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Proxy {
    /// It carries all packets in both directions.
    Mesh,
    /// It publishes the port. The member's own packets leave directly.
    Port,
    /// The same, and it keeps the source IP.
    Transparent,
}

/// The packets that a fault of the network applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    /// Between the hosts and the rest.
    Across,
    /// From the hosts to the rest.
    Out,
    /// From the rest to the hosts.
    In,
    /// All packets of each host, also within the group.
    Each,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    /// The process is killed, and its host refuses connections.
    Crash,
    /// The host falls silent.
    PowerOff,
    Leave,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Comeback {
    /// With its data directory.
    Stored,
    /// With an empty data directory.
    Fresh,
    /// As a member of another name.
    Successor,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Work {
    Metadata,
    Keys,
    Event,
    Query,
    Request,
}

impl Cluster {
    /// Returns a cluster with the default settings.
    pub(super) fn new(seed: u64, members: u32) -> Self {
        Self {
            seed,
            members,
            max_members: None,
            tolerate_pause: DEFAULT_PAUSE,
            zones: 0,
            is_encrypted: false,
            without_links: Hosts::new(),
            skew: Duration::ZERO,
            monitors: None,
            handler_time: Duration::ZERO,
        }
    }

    pub(super) fn hosts(&self) -> impl Iterator<Item = MemberIdx> + use<> {
        (0..self.members).map(MemberIdx)
    }
}

impl Schedule {
    pub(super) fn members(&self) -> u32 {
        self.cluster.members
    }

    /// Returns this schedule, and then the same with other random numbers.
    pub(super) fn with_next_seeds(&self) -> impl Iterator<Item = Self> + use<> {
        std::iter::successors(Some(self.clone()), |last| {
            let mut next = last.clone();
            next.cluster.seed = last.cluster.seed.wrapping_add(1);
            Some(next)
        })
    }

    pub(super) fn has_fault_at(&self, host: MemberIdx) -> bool {
        self.steps.iter().any(|step| !step.is_work() && step.hosts.contains(&host))
    }

    /// Returns the step that starts a host, unless it starts with the cluster.
    pub(super) fn late_start(&self, host: MemberIdx) -> Option<&Step> {
        let mut starts = self.steps.iter().filter(|it| matches!(it.action, Action::Start(_)));
        starts.find(|step| step.hosts.contains(&host))
    }

    /// Returns the hosts through which one host joins.
    pub(super) fn seeds_of(&self, host: MemberIdx) -> Vec<MemberIdx> {
        match self.late_start(host) {
            Some(Step { action: Action::Start(Arrival::Newcomer), others, .. })
                if !others.is_empty() =>
            {
                others.iter().copied().collect()
            }
            _ => self.join_hosts(),
        }
    }

    /// Returns true if streams reach a host from the address of a proxy.
    pub(super) fn is_behind_proxy(&self, host: MemberIdx, now: Time) -> bool {
        self.steps.iter().filter(|step| step.hosts.contains(&host)).any(|step| match step.action {
            Action::Sidecar => step.is_active(now),
            Action::ProxyRestart(proxy) => proxy != Proxy::Transparent,
            _ => false,
        })
    }

    /// Returns the hosts through which members join. They run in the end, so that all can.
    pub(super) fn join_hosts(&self) -> Vec<MemberIdx> {
        let is_final =
            |step: &&Step| matches!(step.action, Action::Stop(..)) && step.lasts.is_none();
        let stays =
            |host: &_| !self.steps.iter().filter(is_final).any(|it| it.hosts.contains(host));
        self.cluster.hosts().filter(stays).take(JOIN_HOSTS).collect()
    }
}

impl Step {
    pub(super) fn end(&self) -> Option<Time> {
        self.lasts.map(|lasts| self.at + lasts)
    }

    pub(super) fn is_active(&self, now: Time) -> bool {
        self.at <= now && self.end().is_none_or(|end| now < end)
    }

    pub(super) fn is_work(&self) -> bool {
        matches!(self.action, Action::Work(..))
    }

    /// Returns true if the processes of the hosts stand still during the step.
    pub(super) fn is_stall(&self) -> bool {
        matches!(self.action, Action::Pause | Action::Suspend)
    }

    /// Returns the option that the action needs for its other hosts, if the step has none.
    pub(super) fn missing_option(&self) -> Option<&'static str> {
        match self.action {
            _ if !self.others.is_empty() => None,
            Action::Work(Work::Request, _) => Some("to"),
            Action::ForceLeave { .. } => Some("of"),
            Action::Start(Arrival::Namesake) => Some("as"),
            _ => None,
        }
    }

    /// Returns the effect of the step on the network.
    pub(super) fn rules(&self, cluster: &Cluster) -> Vec<Rule> {
        let (effect, direction) = match self.action {
            Action::Network(effect, direction) => (effect, direction),
            Action::Suspend => (Effect::Drop(Protocols::Both), Direction::Each),
            Action::ProxyRestart(Proxy::Mesh) => (Effect::Reject(Protocols::Both), Direction::Each),
            Action::ProxyRestart(_) => (Effect::Reject(Protocols::Port), Direction::In),
            _ => return Vec::new(),
        };
        let flags = |has: &dyn Fn(&MemberIdx) -> bool| cluster.hosts().map(|it| has(&it)).collect();
        let group = || flags(&|it| self.hosts.contains(it));
        let rest = || flags(&|it| !self.hosts.contains(it) && !self.others.contains(it));
        let paths = match direction {
            Direction::Across => vec![(group(), rest()), (rest(), group())],
            Direction::Out => vec![(group(), rest())],
            Direction::In => vec![(rest(), group())],
            Direction::Each => vec![(group(), rest()), (rest(), group()), (group(), group())],
        };
        paths.into_iter().map(|(from, to)| Rule::new(from, to, effect)).collect()
    }
}
