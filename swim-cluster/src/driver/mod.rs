//! The one task that runs a [`NodeCore`]. It moves bytes, sleeps, resolves names and passes changes
//! to the disk. The core makes the decisions of the protocol.
//!
//! Its inputs are datagrams, reports of other tasks, commands and one timer. It handles each input
//! to the end without waiting, and then passes on the outputs of the core.

pub(crate) mod address_watch;
mod callers;
pub(crate) mod command;
pub(crate) mod dyn_transport;
pub(crate) mod input;
#[cfg(feature = "kv")]
pub(crate) mod kv_view;
mod late_state;
mod publisher;
mod query_router;
pub(crate) mod request_router;
mod sending;
mod sources;
mod streams;

use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::BytesMut;
use swim_core::EventKind;
use swim_node::{Event, NodeCore};
use swim_transport::Transport;
use tokio::sync::{broadcast, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tracing::Instrument as _;

pub(crate) use command::Command;

use crate::Members;
use crate::diagnostics::info::Info;
use crate::diagnostics::meter::Meter;
use crate::discovery::{Announcement, SHORTAGE_PAUSE, host};
use crate::events::EventItem;
use crate::events::ring_buffer::EventLog;
use crate::internal::lock;
use crate::queries::handlers::QueryHandlers;
use crate::queries::received::SharedQuery;
use crate::requests::RequestHandlers;
use crate::shared::NodeContext;
use crate::state::StateWriter;
use address_watch::AddressWatch;
use callers::Callers;
use command::reply_with;
use dyn_transport::{BoxFuture, DynTransport};
use input::{AddressChange, Input};
use publisher::Publisher;
use query_router::QueryRouter;
use request_router::RequestRouter;
use sources::{Channels, DatagramReceiver, Sources, Wake};
use streams::client::OutboundStreams;
use streams::exchange::Exchange;
use streams::links::Links;

/// Maximum queued commands. When the queue is full, callers wait.
const MAX_COMMANDS: usize = 64;
/// Maximum queued packets from streams. When the queue is full, streams wait.
const MAX_INPUTS: usize = 64;
/// Time limit for one byte on each watch, before a restart.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(400);
/// Sleep time when no timer is set.
const IDLE_SLEEP: Duration = Duration::from_secs(3600);
/// Maximum datagrams handled in a row before other inputs get their turn. Handling that many takes
/// a fraction of a millisecond, but much longer than a check of the other inputs.
const MAX_DATAGRAMS: usize = 64;
/// A sleep that ends this late means that the process was paused or starved.
const LATE_WAKEUP: Duration = Duration::from_millis(100);
/// Maximum datagrams handled before late timers fire: as many as a socket buffer holds.
const MAX_DATAGRAMS_LATE: usize = 8_192;
/// Maximum further delay of late timers.
const MAX_DELAY: Duration = Duration::from_millis(200);
/// Number and length of the pauses in which the runtime finds out which sockets have data.
const PAUSES_LATE: u32 = 4;
const PAUSE: Duration = Duration::from_millis(2);

/// Returns the time of the runtime, which tests can pause.
pub(crate) fn now() -> std::time::Instant {
    Instant::now().into_std()
}

/// A transport, and the only code of the driver that depends on its type.
pub(crate) struct BoundTransport {
    pub(crate) transport: Arc<dyn DynTransport>,
    run: Run,
}

/// Runs a driver until it is over, or has another transport.
type Run = Box<dyn FnOnce(Driver, Channels) -> BoxFuture<'static, (Driver, Channels)> + Send>;

impl BoundTransport {
    pub(crate) fn new<T: Transport>(transport: T) -> Self {
        let transport = Arc::new(dyn_transport::Erased(transport));
        let receiver = DatagramReceiver::new(Arc::clone(&transport));
        let run = |driver: Driver, channels| -> BoxFuture<'static, _> {
            Box::pin(driver.run(Sources { receiver, channels }))
        };
        Self { transport, run: Box::new(run) }
    }
}

/// Everything that a driver starts with.
pub(crate) struct Setup {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) core: NodeCore,
    pub(crate) meter: Arc<Meter>,
    /// Writes the data directory, if there is one.
    pub(crate) writer: Option<StateWriter>,
    /// Announces this node by multicast DNS until it is dropped.
    pub(crate) announcement: Option<Announcement>,
    pub(crate) watch: Option<AddressWatch>,
}

/// The ends of a running driver's channels that its handles have. They do not keep it running.
#[derive(Clone)]
pub(crate) struct Outputs {
    pub(crate) members: watch::Receiver<Members>,
    pub(crate) events: EventLog,
    #[cfg(feature = "kv")]
    pub(crate) kv_view: watch::Receiver<kv_view::KvView>,
    pub(crate) queries: broadcast::WeakSender<Arc<SharedQuery>>,
    pub(crate) query_handlers: Weak<QueryHandlers>,
    pub(crate) request_handlers: Weak<RequestHandlers>,
    /// Whether the join is done. False once the node has stopped.
    pub(crate) ready: watch::Receiver<bool>,
}

/// Connects a core with its transport, its users and its disk.
struct Driver {
    context: Arc<NodeContext>,
    core: NodeCore,
    transport: Arc<dyn DynTransport>,
    streams: OutboundStreams,
    links: Links,
    inputs: mpsc::Sender<Input>,
    publisher: Publisher,
    queries: QueryRouter,
    requests: RequestRouter,
    callers: Callers,
    meter: Arc<Meter>,
    writer: Option<StateWriter>,
    announcement: Option<Announcement>,
    /// The packet that is being sent; kept to reuse its memory.
    packet: BytesMut,
    /// Whether the last datagram could not be sent, so that a broken transport is reported once.
    has_send_failed: bool,
    /// Number and bytes of the datagrams that the core counts as sent, and the transport refused.
    unsent: (u64, u64),
    /// The count of the transport when it was last read.
    accept_retries: u64,
    /// The node's address while the host does not have it. Nothing is sent then: streams would
    /// come from another address, and revive a member that nobody can reach.
    lost_addr: Option<SocketAddr>,
    /// The transport at the node's new address, until the driver receives from it.
    next_run: Option<Run>,
    /// Whether the driver handles no more input.
    is_over: bool,
}

/// Starts the tasks of a node.
pub(crate) fn start(setup: Setup, bound: BoundTransport) -> (mpsc::Sender<Command>, Outputs) {
    let Setup { context, core, meter, writer, announcement, watch } = setup;
    let BoundTransport { transport, run } = bound;
    let (commands, received_commands) = mpsc::channel(MAX_COMMANDS);
    let (inputs, received_inputs) = mpsc::channel(MAX_INPUTS);
    let publisher = Publisher::new(&core, &context);
    let queries = QueryRouter::new(&context, commands.downgrade(), inputs.clone(), &meter);
    let requests = RequestRouter::default();
    let outputs = Outputs {
        members: publisher.members.subscribe(),
        events: publisher.events.log(),
        #[cfg(feature = "kv")]
        kv_view: publisher.kv.view.subscribe(),
        queries: queries.received.downgrade(),
        query_handlers: Arc::downgrade(&queries.handlers),
        request_handlers: Arc::downgrade(&requests.handlers),
        ready: publisher.ready.subscribe(),
    };
    let (runtime, span) = (context.runtime.clone(), context.span());
    let shortages = context.shortages.clone();
    let exchange = Arc::new(Exchange::new(Arc::clone(&meter), shortages, inputs.clone()));
    if let Some(watch) = watch.filter(AddressWatch::is_needed) {
        let (members, inputs) = (outputs.members.clone(), inputs.clone());
        let watching = async move {
            tokio::select! {
                biased;
                () = inputs.closed() => {}
                () = watch.run(members, inputs.clone()) => {}
            }
        };
        runtime.spawn(watching.instrument(span.clone()));
    }
    let driver = Driver {
        links: Links::new(Arc::clone(&exchange)),
        streams: OutboundStreams::new(Arc::clone(&transport), exchange),
        context,
        core,
        transport,
        inputs,
        publisher,
        queries,
        requests,
        callers: Callers::default(),
        meter,
        writer,
        announcement,
        packet: BytesMut::new(),
        has_send_failed: false,
        unsent: (0, 0),
        accept_retries: 0,
        lost_addr: None,
        next_run: None,
        is_over: false,
    };
    let channels = Channels::new(received_inputs, received_commands, driver.accept_streams());
    runtime.spawn(drive(driver, channels, run).instrument(span));
    (commands, outputs)
}

/// Runs a driver on one transport after another, and closes it.
async fn drive(mut driver: Driver, mut channels: Channels, mut run: Run) {
    loop {
        (driver, channels) = run(driver, channels).await;
        let Some(next) = driver.next_run.take().filter(|_| !driver.is_over) else { break };
        std::mem::replace(&mut channels.accepting, driver.accept_streams()).abort();
        run = next;
    }
    driver.close(channels).await;
}

impl Driver {
    fn accept_streams(&self) -> JoinHandle<()> {
        let (transport, exchange) = (Arc::clone(&self.transport), &self.streams.exchange);
        let accept =
            streams::server::accept(transport, Arc::clone(exchange), self.core.stream_queue());
        self.context.runtime.spawn(accept.instrument(self.context.span()))
    }

    async fn run<T: Transport>(mut self, mut sources: Sources<T>) -> (Self, Channels) {
        self.pass_on_outputs();
        let mut datagram = BytesMut::new();
        let mut sleep = std::pin::pin!(sleep(IDLE_SLEEP));
        while !self.is_over && self.next_run.is_none() {
            let timeout = self
                .core
                .next_timeout()
                .map_or_else(|| Instant::now() + IDLE_SLEEP, Instant::from_std);
            if sleep.deadline() != timeout {
                sleep.as_mut().reset(timeout);
            }
            let wake = sources.next(&mut datagram, sleep.as_mut()).await;
            let is_datagram = matches!(wake, Wake::Datagram(_));
            if matches!(wake, Wake::Timeout) {
                self.catch_up(timeout, &mut sources, &mut datagram).await;
            }
            self.handle(wake, &mut datagram);
            if is_datagram {
                self.handle_waiting_datagrams(MAX_DATAGRAMS, &mut sources, &mut datagram).await;
            }
        }
        (self, sources.channels)
    }

    /// Handles the inputs that have arrived, before the timers that were due at `timeout` fire.
    ///
    /// A process that was paused (a suspended laptop, a stopped process, a starved container) finds
    /// all its deadlines passed. The answers that would have met them are still in its sockets, and
    /// the runtime needs time to find them.
    async fn catch_up<T: Transport>(
        &mut self,
        timeout: Instant,
        sources: &mut Sources<T>,
        datagram: &mut BytesMut,
    ) {
        let woken = Instant::now();
        let (mut pauses_left, mut datagrams_left) = (0, MAX_DATAGRAMS);
        if woken > timeout + LATE_WAKEUP {
            self.meter.late_wakeups.one();
            let late_ms = (woken - timeout).as_millis();
            tracing::debug!(late_ms, "woke up late, handling received packets before timers");
            (pauses_left, datagrams_left) = (PAUSES_LATE, MAX_DATAGRAMS_LATE);
        }
        loop {
            let handled = self.handle_waiting_datagrams(datagrams_left, sources, datagram).await;
            datagrams_left -= handled;
            let mut was_idle = handled == 0;
            for _ in 0..MAX_INPUTS {
                let Ok(input) = sources.channels.inputs.try_recv() else { break };
                self.handle(Wake::Input(input), datagram);
                was_idle = false;
            }
            let is_done = pauses_left == 0 || datagrams_left == 0 || self.is_over;
            if is_done || Instant::now() >= woken + MAX_DELAY {
                return;
            }
            // More input may follow, so only rounds without input count.
            pauses_left -= u32::from(was_idle);
            sleep(PAUSE).await;
        }
    }

    /// Handles at most `most` datagrams that have already arrived. Returns their number.
    async fn handle_waiting_datagrams<T: Transport>(
        &mut self,
        most: usize,
        sources: &mut Sources<T>,
        datagram: &mut BytesMut,
    ) -> usize {
        for handled in 0..most {
            if self.is_over {
                return handled;
            }
            let Some(received) = sources.receiver.try_next(datagram).await else { return handled };
            self.handle(Wake::Datagram(received), datagram);
        }
        most
    }

    /// Passes one input to the core, and its outputs on.
    fn handle(&mut self, wake: Wake, datagram: &mut [u8]) {
        let now = now();
        match wake {
            Wake::Datagram(Ok(from)) => self.core.handle_datagram(now, from, datagram),
            Wake::Datagram(Err(error)) => {
                self.meter.transport_errors.one();
                tracing::warn!(%error, "cannot receive datagrams, trying again");
            }
            Wake::Input(input) => self.handle_input(input, now),
            Wake::Command(Some(command)) => self.handle_command(command, now),
            // The last handle was dropped. If the caller of `leave` has stopped waiting, the leave
            // message is still sent.
            Wake::Command(None) => {
                if !self.callers.leaving.is_empty() {
                    self.core.leave_at_once(now);
                }
                self.is_over = true;
            }
            Wake::Timeout => {
                self.callers.cancel_abandoned_joins(&mut self.core, now);
                self.requests.cancel_abandoned(&mut self.core, now);
                if let Some(state) = self.writer.as_mut().and_then(StateWriter::watch) {
                    late_state::apply(&mut self.core, &state, now);
                }
                self.check_accepts();
                if self.context.shortages.last().is_some_and(|it| it.ago < 2 * SHORTAGE_PAUSE) {
                    self.core.handle_delayed_lookup(now);
                }
                self.core.handle_timeout(now);
            }
        }
        self.pass_on_outputs();
    }

    /// Looks for a shortage if accepts have failed. The transport repeats them without a report.
    fn check_accepts(&mut self) {
        let Some(stats) = self.transport.net_stats() else { return };
        let before = std::mem::replace(&mut self.accept_retries, stats.accept_retries);
        if stats.accept_retries > before
            && let Err(shortage) = host::check_sockets()
        {
            self.context.shortages.note(shortage);
            self.core.close_idle_links(now());
        }
    }

    /// Handles a report from one of this node's tasks.
    fn handle_input(&mut self, input: Input, now: std::time::Instant) {
        let Self { core, callers, .. } = self;
        match input {
            Input::Request { from, mut packet, reply } => {
                callers.reply(reply_with(reply, core.handle_request(now, from, &mut packet)));
            }
            Input::Answer { id, mut packet, reply } => {
                callers.reply(reply_with(reply, core.handle_answer(now, id, &mut packet)));
            }
            Input::WatchPort { id, names, reply } => {
                callers.reply(reply_with(reply, core.handle_watch_port(now, id, &names)));
            }
            Input::StreamEnd(id, result) => core.handle_stream_end(now, id, result),
            Input::Link(id, input) => self.links.handle(core, id, input, now),
            Input::Matched(query, Ok(is_match)) => core.handle_match(now, query, is_match),
            Input::Matched(query, Err(why)) => core.decline_query(now, &query, why),
            Input::Resolved { found, is_last: true } => core.handle_lookup(now, found),
            Input::Resolved { found, .. } => core.handle_partial_lookup(now, found),
            Input::Address(change) => self.handle_address(change, now),
        }
    }

    fn handle_address(&mut self, change: AddressChange, now: std::time::Instant) {
        match change {
            AddressChange::Lost(address) => self.lost_addr = address,
            AddressChange::Moved { advertised, transport, announcement } => {
                if let Some(BoundTransport { transport, run }) = transport {
                    *lock(&self.context.local_addr) = transport.local_addr();
                    self.core.set_transport(Arc::clone(&transport) as _, transport.local_addr());
                    self.streams.transport = Arc::clone(&transport);
                    (self.transport, self.next_run) = (transport, Some(run));
                } else {
                    self.transport.reset_connections();
                }
                (self.lost_addr, self.announcement) = (None, announcement);
                self.core.set_address(now, advertised);
            }
        }
    }

    fn handle_command(&mut self, command: Command, now: std::time::Instant) {
        let Self { core, callers, queries, .. } = self;
        match command {
            Command::Call(call) => callers.reply(call(core, now)),
            Command::Info(reply) => {
                let mut info = Info::new(&self.context, core, now);
                self.meter.add_to(&mut info.counters);
                info.counters.datagrams_sent -= self.unsent.0;
                info.counters.datagram_bytes_sent -= self.unsent.1;
                info.counters.shortages = self.context.shortages.count();
                info.net = self.transport.net_stats();
                info.watch = info.watch.with_port(self.transport.watch_port());
                info.certificate_expiry = self.transport.certificate_expiry();
                info.certificate_problem = self.transport.certificate_problem();
                info.lost_addr = self.lost_addr;
                info.disk_hang = self.writer.as_ref().and_then(StateWriter::hang);
                info.queries_open = queries.count_open();
                callers.reply(reply_with(reply, info));
            }
            Command::Join { targets, all, reply } => {
                let id = if all { core.join_all(now, targets) } else { core.join(now, targets) };
                callers.joining.insert(id, reply);
            }
            Command::Save(reply) => {
                callers.reply(reply_with(reply, self.writer.as_mut().map(StateWriter::save)));
            }
            Command::Query { query, sender, reply } => {
                callers.reply(reply_with(reply, queries.start(core, query, sender)));
            }
            Command::Respond { query, payload, reply } => {
                callers.reply(reply_with(reply, query_router::respond(core, &query, &payload)));
            }
            Command::Decline(query, why) => core.decline_query(now, &query.incoming, why),
            Command::AwaitJoin(reply) => callers.await_join(reply),
            Command::Request(request) => self.requests.start(core, request, now),
            Command::Outcome(outcome) => request_router::respond(core, outcome, now),
            Command::Subscribe(reply) => {
                callers.reply(reply_with(reply, self.publisher.subscribe()));
            }
            Command::Leave(reply) => {
                callers.leaving.push(reply);
                core.leave(now);
            }
            Command::Shutdown => self.is_over = true,
        }
    }

    /// Sends the packets of the core and publishes its events. Callers get their replies last, so
    /// that they see the results of their calls.
    fn pass_on_outputs(&mut self) {
        loop {
            self.send_packets();
            // The handling of a query can cause further packets.
            let Some(event) = self.core.poll_event() else { break };
            self.handle_event(event);
        }
        self.publisher.publish(&self.core);
        self.callers.send_replies(&self.core);
    }

    fn handle_event(&mut self, event: Event) {
        let Self { core, publisher, queries, .. } = self;
        match event {
            Event::MembersChanged => publisher.has_new_members = true,
            Event::Member(event) => {
                if matches!(event.kind, EventKind::Died | EventKind::Left) {
                    self.transport.disconnect(event.address);
                }
                publisher.new_events.push(EventItem::Event(event));
            }
            Event::User(event) => publisher.new_events.push(EventItem::User(event)),
            Event::AnyQuery(event) => publisher.new_events.push(EventItem::Query(event)),
            Event::Query(query) => queries.dispatch(core, query),
            Event::MatchQuery(query) => queries.match_patterns(core, query),
            #[cfg(feature = "seal")]
            Event::KeyQuery(query) => queries.answer_key_query(core, query),
            Event::Reply(id, reply) => queries.handle_reply(id, reply),
            Event::RelayedAck(id, member) => queries.handle_relayed_ack(id, member),
            Event::Request(request) => self.requests.dispatch(core, request, now()),
            Event::Response(id, result) => self.requests.end(id, result),
            Event::CloseWatch(id) => self.streams.close_watch(id),
            Event::LookUp(seeds) => self.look_up(seeds),
            Event::JoinEnded(id, result) => self.callers.end_join(id, result),
            Event::Store(change) => {
                if let Some(writer) = &self.writer {
                    writer.store(change);
                }
            }
            Event::Leaving => self.announcement = None,
            Event::Stopped => self.is_over = true,
            _ => {}
        }
    }

    /// Looks up the seeds in a task, because a resolver may take its time.
    fn look_up(&self, seeds: Vec<String>) {
        let (inputs, resolver) = (self.inputs.clone(), self.context.resolver.clone());
        let lookup = async move {
            let mut lookups = resolver.look_up(&seeds);
            let mut is_last = false;
            while !is_last {
                let found = lookups.next().await;
                is_last = lookups.are_over();
                // An error means that the driver has ended.
                let _ = inputs.send(Input::Resolved { found, is_last }).await;
            }
        };
        self.context.runtime.spawn(lookup.in_current_span());
    }

    /// Ends all tasks and frees the address before the callers of `leave` get their replies.
    async fn close(mut self, mut channels: Channels) {
        let has_left = self.core.has_left();
        let is_restart = self.core.has_stopped_for_restart();
        self.publisher.ready.send_replace(false);
        // The last snapshot stays readable.
        self.publisher.members.send_replace(self.core.into_members());
        if is_restart {
            self.streams.exchange.release_watches.notify_one();
        }
        if !is_restart || timeout(RELEASE_TIMEOUT, &mut channels.accepting).await.is_err() {
            channels.accepting.abort();
            // An error means that the task was aborted.
            let _ = channels.accepting.await;
        }
        drop((self.transport, channels.inputs));
        self.streams.close().await;
        self.links.close().await;
        if let Some(writer) = self.writer {
            writer.close().await;
        }
        tracing::info!("agent stopped");
        if !has_left {
            return;
        }
        // Users may have called `leave` again while the node stopped.
        channels.commands.close();
        while let Ok(command) = channels.commands.try_recv() {
            if let Command::Leave(caller) = command {
                self.callers.leaving.push(caller);
            }
        }
        for caller in self.callers.leaving {
            let _ = caller.send(());
        }
    }
}
