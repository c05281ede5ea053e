//! The agents of the demo.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Instant;

use swim_cluster::swim_transport::internal::boxed;
use swim_cluster::{EventItem, EventStream, MemberEvent, Members, Node, Options};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::output::failure::Failure;

/// The cluster name of the demo. It keeps the demo apart from real clusters on this machine.
pub(crate) const NAME: &str = "demo";
/// The name of the timing profile of its agents.
pub(crate) const PROFILE: &str = "local";

/// An agent of the demo, which may have stopped.
pub(crate) struct DemoAgent {
    pub(crate) name: String,
    pub(crate) state: AgentState,
    /// Whether its thread is blocked.
    pub(crate) is_stalled: bool,
}

/// The state of an agent.
pub(crate) enum AgentState {
    Running(Node),
    Crashed,
    Left,
}

/// An event that one agent reported.
pub(crate) struct ObservedEvent {
    pub(crate) observer: String,
    pub(crate) at: Instant,
    pub(crate) event: MemberEvent,
}

/// All agents, including those that have stopped.
pub(crate) struct Cluster {
    pub(crate) agents: Vec<DemoAgent>,
    events: mpsc::UnboundedSender<ObservedEvent>,
}

impl Cluster {
    /// Creates an empty cluster. Its agents send their events to `events`.
    pub(crate) fn new(events: mpsc::UnboundedSender<ObservedEvent>) -> Self {
        Self { agents: Vec::new(), events }
    }

    /// Starts another agent, which joins through the first one. With a thread of its own, it can
    /// stall without the others.
    pub(crate) async fn add(&mut self, name: &str, has_own_thread: bool) -> Result<(), Failure> {
        let state = AgentState::Running(self.spawn(name, has_own_thread).await?);
        self.agents.push(DemoAgent { name: name.to_owned(), state, is_stalled: false });
        Ok(())
    }

    /// Restarts a stopped agent under the same name.
    pub(crate) async fn restart(&mut self, index: usize) -> Result<SocketAddr, Failure> {
        let node = self.spawn(&self.agents[index].name, false).await?;
        let address = node.advertise_addr();
        self.agents[index].state = AgentState::Running(node);
        Ok(address)
    }

    async fn spawn(&self, name: &str, has_own_thread: bool) -> Result<Node, Failure> {
        let seed = self.running().next().map(|node| node.advertise_addr().to_string());
        let builder = Node::builder()
            .name(name)
            .bind((Ipv4Addr::LOCALHOST, 0).into())
            .join(seed)
            .cluster(NAME)
            .options(Options::local());
        let node =
            if has_own_thread { builder.spawn_on_thread().await } else { builder.spawn().await };
        let node =
            node.map_err(|error| Failure::Failed(format!("cannot start {name}: {error}")))?;
        tokio::spawn(boxed(forward_events(name.to_owned(), node.events(), self.events.clone())));
        Ok(node)
    }

    /// Stops an agent as a crash would: its sockets are closed, and it sends no leave message.
    pub(crate) async fn crash(&mut self, index: usize) {
        let state = std::mem::replace(&mut self.agents[index].state, AgentState::Crashed);
        if let AgentState::Running(node) = state {
            node.abort().await;
        }
    }

    /// Marks an agent as left, and returns its node so that the caller can make it leave.
    pub(crate) fn mark_left(&mut self, index: usize) -> Option<Node> {
        match std::mem::replace(&mut self.agents[index].state, AgentState::Left) {
            AgentState::Running(node) => Some(node),
            AgentState::Crashed | AgentState::Left => None,
        }
    }

    /// Makes all agents leave at the same time.
    pub(crate) async fn leave(&mut self) {
        let mut tasks = JoinSet::new();
        for index in 0..self.agents.len() {
            if let Some(node) = self.mark_left(index) {
                tasks.spawn(boxed(async move { node.leave().await }));
            }
        }
        while tasks.join_next().await.is_some() {}
    }

    /// Returns the nodes of the running agents.
    pub(crate) fn running(&self) -> impl Iterator<Item = &Node> {
        self.agents.iter().filter_map(|agent| match &agent.state {
            AgentState::Running(node) => Some(node),
            AgentState::Crashed | AgentState::Left => None,
        })
    }

    /// Returns the name of the first running agent whose member list is not as expected.
    pub(crate) fn first_mismatch(&self, is_expected: impl Fn(&Members) -> bool) -> Option<&str> {
        self.running().find(|node| !is_expected(&node.members())).map(Node::name)
    }
}

async fn forward_events(
    observer: String,
    mut events: EventStream,
    observed: mpsc::UnboundedSender<ObservedEvent>,
) {
    while let Some(item) = events.next().await {
        let EventItem::Event(event) = item else { continue };
        let event = ObservedEvent { observer: observer.clone(), at: Instant::now(), event };
        if observed.send(event).is_err() {
            return;
        }
    }
}
