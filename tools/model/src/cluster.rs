//! State of a search: nodes, packets in flight, and the remaining faults.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use swim_core::engine::MemberIdx;
use swim_core::{Connection, MemberState, Time};
use swim_sim::node::Io;
use swim_sim::nodes::swim::SwimPacket;

use crate::hosts::{Content, Flight, Hosts};
use crate::machine::Machine;
use crate::mistake::Mistake;
use crate::properties::{ConvergenceResult, Observations};
use crate::scenario::{Budget, Scenario};

/// Action that the checker can choose.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    /// A node handles its next timeout, with random numbers from this seed.
    Wake(u32, u64),
    /// The packet at this index arrives.
    Deliver(usize),
    /// The packet at this index arrives, and will arrive again.
    Duplicate(usize),
    /// The packet at this index is lost.
    Lose(usize),
    /// A node stops forever.
    Crash(u32),
    /// The host of a node begins to reject all that arrives, until the search ends.
    Reject(u32),
}

/// Cluster at one moment. Nodes that have not changed are shared with the moment before.
#[derive(Debug, Clone)]
pub(crate) struct Cluster {
    nodes: Vec<Arc<Machine>>,
    /// Packets in flight, in an order that does not depend on the time of sending.
    flights: Vec<(u64, Arc<Flight>)>,
    pub(crate) hosts: Hosts,
    pub(crate) remaining_faults: Budget,
    /// Observations so far.
    pub(crate) observations: Observations,
    /// Result of the run without faults, in states where the checker has no choice left.
    pub(crate) end: Option<ConvergenceResult>,
}

impl Hash for Cluster {
    fn hash<H: Hasher>(&self, to: &mut H) {
        self.nodes.iter().for_each(|machine| machine.fingerprint().hash(to));
        self.flights.iter().for_each(|(fingerprint, _)| fingerprint.hash(to));
        (self.hosts, self.remaining_faults, self.observations).hash(to);
    }
}

impl PartialEq for Cluster {
    fn eq(&self, other: &Self) -> bool {
        let fingerprints = |cluster: &Self| -> Vec<u64> {
            cluster.nodes.iter().map(|machine| machine.fingerprint()).collect()
        };
        let flights = |cluster: &Self| -> Vec<u64> {
            cluster.flights.iter().map(|(fingerprint, _)| *fingerprint).collect()
        };
        let rest = |cluster: &Self| (cluster.hosts, cluster.remaining_faults, cluster.observations);
        (fingerprints(self), flights(self), rest(self))
            == (fingerprints(other), flights(other), rest(other))
    }
}

impl Cluster {
    /// Creates a cluster in which all nodes know each other.
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let machine = |me| Arc::new(Machine::new(scenario, me));
        let mut cluster = Self {
            nodes: (0..scenario.members).map(machine).collect(),
            flights: Vec::new(),
            hosts: scenario.hosts,
            remaining_faults: scenario.budget,
            observations: Observations::default(),
            end: None,
        };
        scenario.hosts.first_refusal().into_iter().for_each(|refusal| cluster.insert(refusal));
        if scenario.has_old_verdict {
            let subject = &cluster.nodes[cluster.nodes.len() - 1];
            cluster.insert(Flight::verdict_on(subject.me, subject.node.engine().incarnation()));
        }
        cluster
    }

    /// Returns all nodes.
    pub(crate) fn machines(&self) -> impl Iterator<Item = &Machine> {
        self.nodes.iter().map(AsRef::as_ref)
    }

    /// Returns the nodes that have not crashed.
    pub(crate) fn up(&self) -> impl Iterator<Item = &Machine> {
        self.machines().filter(|machine| self.is_up(machine.me))
    }

    /// Returns true if the member has not crashed.
    pub(crate) fn is_up(&self, member: MemberIdx) -> bool {
        self.hosts.crashed != Some(member)
    }

    /// Returns the crashed member.
    pub(crate) fn crashed(&self) -> Option<MemberIdx> {
        self.hosts.crashed
    }

    /// Returns the packets in flight.
    pub(crate) fn flights(&self) -> impl ExactSizeIterator<Item = &Arc<Flight>> {
        self.flights.iter().map(|(_, flight)| flight)
    }

    /// Returns true if a running node has a timeout before its horizon.
    pub(crate) fn may_wake(&self, machine: &Machine, horizon: Time) -> bool {
        self.is_up(machine.me) && machine.due().is_some_and(|due| due <= horizon)
    }

    /// Applies an action.
    pub(crate) fn act(&mut self, action: Action, mistake: Mistake) {
        match action {
            Action::Wake(node, seed) => {
                let (machine, observations) = self.node(node);
                let io = machine.wake(seed, mistake, observations);
                machine.update_fingerprint();
                self.send(MemberIdx(node), io);
            }
            Action::Deliver(index) => {
                let flight = self.flights.remove(index).1;
                self.deliver(&flight, mistake);
            }
            Action::Duplicate(index) => {
                self.remaining_faults.duplicates -= 1;
                let flight = self.flights[index].1.clone();
                self.deliver(&flight, mistake);
            }
            Action::Lose(index) => {
                self.remaining_faults.losses -= 1;
                self.flights.remove(index);
            }
            Action::Crash(node) => {
                self.remaining_faults.crashes -= 1;
                if let Some(closed) = self.hosts.crash(MemberIdx(node)) {
                    self.insert(closed);
                }
                self.flights.retain(|(_, flight)| flight.to != MemberIdx(node));
            }
            Action::Reject(node) => {
                self.remaining_faults.firewalls -= 1;
                let mut refusal = self.hosts.reject(MemberIdx(node));
                if mistake == Mistake::TrustsRefusal {
                    refusal.content = Content::Connection(Connection::Closed);
                }
                self.insert(refusal);
            }
        }
        self.check_views();
    }

    fn check_views(&mut self) {
        let mut observations = self.observations;
        for machine in self.machines() {
            for subject in self.machines() {
                let Some((state, incarnation)) = machine.record_of(subject.me) else { continue };
                let own = subject.node.engine().incarnation();
                observations.invented |= incarnation > own;
                observations.accused |= !state.is_live() && self.is_up(subject.me);
                observations.refuted |= own.trailing_zeros() < u32::BITS;
            }
        }
        observations.detected |=
            self.crashed().is_some_and(|crashed| self.is_dead_for_all(crashed));
        self.observations = observations;
    }

    fn is_dead_for_all(&self, member: MemberIdx) -> bool {
        self.up()
            .all(|machine| !machine.node.engine().state(member).is_some_and(MemberState::is_live))
    }

    fn node(&mut self, node: u32) -> (&mut Machine, &mut Observations) {
        (Arc::make_mut(&mut self.nodes[node as usize]), &mut self.observations)
    }

    fn deliver(&mut self, flight: &Flight, mistake: Mistake) {
        let (machine, observations) = self.node(flight.to.0);
        let io = machine.receive(flight, mistake, observations);
        machine.update_fingerprint();
        self.send(flight.to, io);
    }

    fn send(&mut self, from: MemberIdx, io: Io<SwimPacket>) {
        for sent in io.sent {
            if let Some(flight) = self.hosts.route(from, sent) {
                self.insert(flight);
            }
        }
    }

    fn insert(&mut self, flight: Flight) {
        let mut hasher = DefaultHasher::new();
        flight.hash(&mut hasher);
        let fingerprint = hasher.finish();
        let index = self.flights.partition_point(|(other, _)| *other < fingerprint);
        self.flights.insert(index, (fingerprint, Arc::new(flight)));
    }
}

/// Describes an action and the views before it.
pub(crate) fn describe_step(cluster: &Cluster, action: Option<Action>) -> String {
    let flight = |at: usize| cluster.flights().nth(at).map_or_else(String::new, |it| packet(it));
    let action = match action {
        Some(Action::Wake(node, seed)) => format!("node {node} handles a timeout with seed {seed}"),
        Some(Action::Deliver(at)) => format!("delivered: {}", flight(at)),
        Some(Action::Duplicate(at)) => format!("delivered and duplicated: {}", flight(at)),
        Some(Action::Lose(at)) => format!("lost: {}", flight(at)),
        Some(Action::Crash(node)) => format!("node {node} crashes"),
        Some(Action::Reject(node)) => format!("the host of node {node} begins to reject"),
        None => format!("end: {:?}", cluster.end),
    };
    format!("{}  {action}", views(cluster))
}

fn packet(flight: &Flight) -> String {
    let packet = match &flight.content {
        Content::Packet(_, packet) => packet,
        Content::Connection(end) => return format!("{} to {} {end:?}", flight.from.0, flight.to.0),
    };
    let rumor = |rumor: &swim_core::engine::Rumor| {
        format!(" {}:{:?}@{}", rumor.member.0, rumor.state, rumor.incarnation as u32)
    };
    let rumors: String = packet.rumors.iter().map(rumor).collect();
    format!("{} to {} {:?}{rumors}", flight.from.0, flight.to.0, packet.items)
}

/// Prints each view: a letter for the state of each member, with the incarnation. `A0` is Alive at
/// the first incarnation.
fn views(cluster: &Cluster) -> String {
    let members = || (0..).map(MemberIdx).take(cluster.machines().count());
    let row = |machine: &Machine| -> String {
        let record = |member| match machine.record_of(member) {
            Some((state, incarnation)) => {
                format!("{}{}", &format!("{state:?}")[..1], incarnation as u32)
            }
            None => "--".to_owned(),
        };
        let row: Vec<_> = members().map(record).collect();
        let mark = if cluster.is_up(machine.me) { ' ' } else { '!' };
        format!("[{mark}{}]", row.join(" "))
    };
    cluster.machines().map(row).collect()
}
