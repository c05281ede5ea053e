//! The one task that owns the protocol.
//!
//! Its inputs are datagrams, packets from streams, commands and one timer. It handles each input to
//! the end without waiting: [`send`] queues what goes to other nodes, and [`publish`] what users
//! see.

#[path = "../../../swim-node/src/node/actions.rs"]
mod actions;
mod catch_up;
pub(crate) mod command;
pub(crate) mod dyn_transport;
#[path = "../../../swim-node/src/encryption/mod.rs"]
pub(crate) mod encryption;
mod handle_command;
#[path = "../../../swim-node/src/guard/mod.rs"]
pub(crate) mod ingress;
#[path = "../../../swim-node/src/join/mod.rs"]
pub(crate) mod join;
#[path = "../../../swim-node/src/metadata.rs"]
pub(crate) mod local_metadata;
#[path = "../../../swim-node/src/outbox/open_packet.rs"]
mod open_packet;
#[path = "../../../swim-node/src/guard/decoder.rs"]
pub(crate) mod packet;
pub(crate) mod publish;
#[path = "../../../swim-node/src/node/receive.rs"]
mod receive;
#[path = "../../../swim-node/src/outbox/mod.rs"]
pub(crate) mod send;
#[path = "../../../swim-node/src/leave.rs"]
mod shutdown;
#[path = "../../../swim-node/src/signatures/mod.rs"]
mod signatures;
pub(crate) mod streams;
pub(crate) mod user_events;

use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::BytesMut;
use swim_core::{GossipAction, GossipProtocol, MemberState};
use swim_transport::Transport;
use swim_wire::{Codec, Messages};
use tokio::sync::{broadcast, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tracing::Instrument as _;

pub(crate) use command::Command;
pub(crate) use join::JoinState;
pub(crate) use local_metadata::LocalMetadata;
pub(crate) use publish::failed_members::dead_before_start;

use crate::access::{RateLimits, Rules};
use crate::diagnostics::counters::Meter;
use crate::events::ring_buffer::EventLog;
use crate::members::{MemberInfo, Members};
use crate::queries::handlers::QueryHandlers;
use crate::queries::received::SharedQuery;
use crate::shared::NodeContext;
use crate::state::Keeper;
use catch_up::DatagramReceiver;
use dyn_transport::{BoxFuture, DynTransport};
use ingress::Ingress;
use ingress::address_validation::pending_updates;
use packet::Wire;
use publish::contacts::Contacts;
use publish::isolation::IsolationMonitor;
use publish::log::MemberLog;
use publish::snapshot::View;
use send::MessageSender;
use shutdown::Shutdown;
use signatures::Signatures;
use streams::client::OutboundStreams;
use streams::exchange::{Exchange, Input};
use streams::fair_queue::StreamQueue;
use user_events::QueryRouter;

/// Maximum queued commands. When the queue is full, callers wait.
const MAX_COMMANDS: usize = 64;
/// Maximum queued packets from streams. When the queue is full, streams wait.
const MAX_INPUTS: usize = 64;
/// Sleep time when no timer is set.
const IDLE_SLEEP: Duration = Duration::from_secs(3600);

/// A transport, and the only code of the driver that depends on its type.
pub(crate) struct BoundTransport {
    pub(crate) transport: Arc<dyn DynTransport>,
    run: Box<dyn FnOnce(Driver, Channels) -> BoxFuture<'static, ()> + Send>,
}

impl BoundTransport {
    pub(crate) fn new<T: Transport>(transport: T) -> Self {
        let transport = Arc::new(transport);
        let receiver = DatagramReceiver::new(Arc::clone(&transport));
        let run = |driver: Driver, channels| -> BoxFuture<'static, ()> {
            Box::pin(driver.run(Sources { receiver, channels }))
        };
        Self { transport, run: Box::new(run) }
    }
}

/// Everything that a driver starts with.
pub(crate) struct Setup {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) protocol: GossipProtocol,
    pub(crate) codec: Box<dyn Codec>,
    /// Maximum bytes of a datagram.
    pub(crate) datagram_budget: usize,
    pub(crate) rules: Rules,
    pub(crate) limits: RateLimits,
    pub(crate) joins: JoinState,
    pub(crate) local_metadata: LocalMetadata,
    pub(crate) meter: Arc<Meter>,
    /// Writes the data directory, if there is one.
    pub(crate) keeper: Option<Keeper>,
    /// Members that were dead when the node stopped.
    pub(crate) dead: Vec<MemberInfo>,
    /// How long dead members are listed.
    pub(crate) failed_retention: Duration,
}

/// Owns the protocol and orders the calls of the mechanisms around it.
struct Driver {
    context: Arc<NodeContext>,
    protocol: GossipProtocol,
    transport: Arc<dyn DynTransport>,
    wire: Arc<Wire>,
    sender: MessageSender,
    exchange: Arc<Exchange>,
    ingress: Ingress,
    joins: JoinState,
    local_metadata: LocalMetadata,
    queries: QueryRouter,
    view: View,
    /// Whether the join is done, for callers of `joined`.
    ready: watch::Sender<bool>,
    member_log: MemberLog,
    contacts: Contacts,
    isolation: IsolationMonitor,
    meter: Arc<Meter>,
    keeper: Option<Keeper>,
    shutdown: Shutdown,
    /// The messages of the datagram at hand, and the actions that follow from one of them; kept to
    /// reuse their memory.
    messages: Messages<'static>,
    actions: Vec<GossipAction>,
}

/// Where the driver's inputs come from.
struct Sources<T> {
    receiver: DatagramReceiver<T>,
    channels: Channels,
}

/// The inputs that other tasks send, and the task that accepts streams.
struct Channels {
    inputs: mpsc::Receiver<Input>,
    commands: mpsc::Receiver<Command>,
    accepting: JoinHandle<()>,
}

/// The ends of a running driver's channels that belong to its handles.
pub(crate) struct Started {
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) members: watch::Receiver<Members>,
    pub(crate) events: EventLog,
    pub(crate) queries: broadcast::WeakSender<Arc<SharedQuery>>,
    pub(crate) handlers: Weak<QueryHandlers>,
    /// Whether the join is done. False once the node has stopped.
    pub(crate) ready: watch::Receiver<bool>,
}

/// Starts the tasks of a node.
pub(crate) fn start(mut setup: Setup, bound: BoundTransport) -> Started {
    let (commands, received_commands) = mpsc::channel(MAX_COMMANDS);
    let dead = std::mem::take(&mut setup.dead);
    let view = View::new(setup.protocol.local_member(), dead, setup.failed_retention);
    let queries = QueryRouter::new(commands.downgrade());
    let ready = watch::Sender::new(setup.joins.is_ready(Instant::now().into_std()));
    let started = Started {
        commands,
        members: view.subscribe(),
        events: view.event_log(),
        queries: queries.received.downgrade(),
        handlers: Arc::downgrade(&queries.handlers),
        ready: ready.subscribe(),
    };
    let runtime = setup.context.runtime.clone();
    let span = setup.context.span();
    let BoundTransport { transport, run } = bound;
    let new_driver = || Driver::new(setup, transport, view, queries, ready, received_commands);
    let (driver, channels) = span.in_scope(new_driver);
    runtime.spawn(run(driver, channels).instrument(span));
    started
}

impl Driver {
    /// Creates a driver, and starts the task that accepts streams.
    fn new(
        setup: Setup,
        transport: Arc<dyn DynTransport>,
        view: View,
        queries: QueryRouter,
        ready: watch::Sender<bool>,
        commands: mpsc::Receiver<Command>,
    ) -> (Self, Channels) {
        let Setup { context, protocol, codec, meter, rules, limits, .. } = setup;
        let allowed = rules.allowed.clone();
        let wire = Arc::new(Wire::new(codec, context.keys.as_ref(), allowed, Arc::clone(&meter)));
        let (input_sender, inputs) = mpsc::channel(MAX_INPUTS);
        let exchange = Arc::new(Exchange::new(Arc::clone(&wire), Arc::clone(&meter), input_sender));
        let queue = StreamQueue::new(Arc::clone(view.hosts()), limits.stranger_streams);
        let accept = streams::server::accept(Arc::clone(&transport), Arc::clone(&exchange), queue);
        let channels = Channels {
            inputs,
            commands,
            accepting: context.runtime.spawn(accept.in_current_span()),
        };
        let sender = MessageSender::new(
            Arc::clone(&transport),
            Arc::clone(&wire),
            Arc::clone(&meter),
            OutboundStreams::new(Arc::clone(&transport), Arc::clone(&exchange)),
            Signatures::new(&context.cluster, &context.name),
            setup.datagram_budget,
        );
        let sizes = pending_updates::ping_sizes(|message| sender.datagram_len(message));
        let driver = Self {
            // The interval at the start is the configured one.
            isolation: IsolationMonitor::new(protocol.probe_interval()),
            protocol,
            transport,
            wire,
            sender,
            exchange,
            ingress: Ingress::new(rules, limits, Arc::clone(&meter), sizes),
            joins: setup.joins,
            local_metadata: setup.local_metadata,
            queries,
            view,
            ready,
            member_log: MemberLog::default(),
            contacts: Contacts::default(),
            meter,
            keeper: setup.keeper,
            shutdown: Shutdown::default(),
            messages: Messages::default(),
            actions: Vec::new(),
            context,
        };
        (driver, channels)
    }

    async fn run<T: Transport>(mut self, mut sources: Sources<T>) {
        self.begin();
        let mut datagram = BytesMut::new();
        let sleep = tokio::time::sleep_until(self.next_timeout());
        tokio::pin!(sleep);
        while !self.shutdown.is_over {
            let timeout = self.next_timeout();
            if sleep.deadline() != timeout {
                sleep.as_mut().reset(timeout);
            }
            tokio::select! {
                received = sources.receiver.next(&mut datagram) => {
                    self.handle_received(received, &mut datagram);
                    let at_most = catch_up::MAX_DATAGRAMS;
                    self.handle_waiting_datagrams(at_most, &mut sources, &mut datagram).await;
                }
                Some(input) = sources.channels.inputs.recv() => self.handle_input(input),
                command = sources.channels.commands.recv() => self.handle_command(command),
                () = &mut sleep => self.wake_up(timeout, &mut sources, &mut datagram).await,
            }
        }
        drop(sources.receiver);
        self.close(sources.channels).await;
    }

    /// Runs once, before the first input.
    fn begin(&mut self) {
        tracing::info!(
            address = %self.context.advertise_addr,
            bound = %self.context.local_addr,
            cluster = self.context.cluster,
            "agent started"
        );
        self.local_metadata.save_at_start(self.keeper.as_ref());
        self.handle_timeouts();
    }

    /// Returns when [`handle_timeouts`](Self::handle_timeouts) is due next.
    fn next_timeout(&self) -> Instant {
        let timeouts = [
            self.protocol.next_timeout(),
            self.joins.next_timeout(),
            self.ingress.next_timeout(),
            self.shutdown.next_timeout(),
        ];
        match timeouts.into_iter().flatten().min() {
            Some(next) => Instant::from_std(next),
            None => Instant::now() + IDLE_SLEEP,
        }
    }

    fn handle_received(&mut self, received: std::io::Result<SocketAddr>, datagram: &mut [u8]) {
        match received {
            Ok(from) => self.handle_datagram(from, datagram),
            Err(error) => {
                self.meter.transport_errors.one();
                tracing::warn!(%error, "cannot receive datagrams, trying again");
            }
        }
    }

    /// Runs after each input. The order matters: publishing can cause a join request, and the
    /// driver ends only when everything is sent.
    fn send_and_publish(&mut self) {
        self.continue_after_join();
        self.leave_after_join();
        self.continue_validation();
        self.ping_joining_nodes();
        self.repeat_questions();
        self.send_queued();
        self.publish();
        self.save_event_clock();
        self.end_after_leave();
    }

    /// Sends the packet that was kept open for further messages to the same address.
    fn send_queued(&mut self) {
        self.sender.flush();
        for to in self.sender.take_unsent() {
            self.joins.note_failure(to, &"too many streams are open".into());
        }
    }

    /// Publishes the changes. A single-node cluster that gets its first member joins through that
    /// member.
    fn publish(&mut self) {
        let was_single_node = self.view.is_single_node();
        self.view.publish(&self.protocol, self.keeper.as_ref());
        // A leave ends the join without success.
        let has_left = self.protocol.local_member().state == MemberState::Left;
        let is_ready = self.joins.is_ready(Instant::now().into_std()) && !has_left;
        self.ready.send_if_modified(|ready| std::mem::replace(ready, is_ready) != is_ready);
        self.watch_isolation();
        if was_single_node && !self.view.is_single_node() && !self.joins.has_answer() {
            self.join_through_first_member();
            self.sender.flush();
        }
    }

    /// Ends all tasks and frees the address before the callers of `leave` get their replies.
    async fn close(mut self, mut channels: Channels) {
        self.ready.send_replace(false);
        // The last snapshot stays readable, and must not name this node as a leader for ever.
        self.view.begin_isolation();
        let has_left = self.has_left();
        channels.accepting.abort();
        // An error means that the task was aborted.
        let _ = channels.accepting.await;
        drop((self.transport, channels.inputs));
        self.sender.close().await;
        if let Some(keeper) = self.keeper {
            keeper.close().await;
        }
        tracing::info!("agent stopped");
        if !has_left {
            return;
        }
        // Users may have called `leave` again while the node stopped.
        channels.commands.close();
        while let Ok(command) = channels.commands.try_recv() {
            if let Command::Leave(caller) = command {
                self.shutdown.callers.push(caller);
            }
        }
        for caller in self.shutdown.callers {
            let _ = caller.send(());
        }
    }
}
