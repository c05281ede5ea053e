//! The node: its inputs and outputs, and the order in which the mechanisms run.
//!
//! [`receive`] has the steps of a packet, [`actions`] passes the results of the protocol on,
//! [`crashes`] reports streams to it, [`links`] carries frames, and [`commands`] and [`status`]
//! serve the user.

mod actions;
mod commands;
mod crashes;
mod links;
mod receive;
mod status;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use bytes::BytesMut;
use swim_core::{GossipAction, MemberState, Time};
use swim_wire::Messages;

use crate::access::Allowed;
use crate::clock::{HostClocks, NodeClock, earliest};
use crate::config::{Config, StartError};
use crate::diagnostics::counters::Counters;
use crate::encryption::Carrier;
use crate::encryption::session_renewal::SessionRenewal;
use crate::env::Env;
use crate::event::Event;
use crate::extension::experience::Experiences;
use crate::extension::runner::Extensions;
use crate::extension::{Context, LINKS, announcement};
use crate::guard::Guard;
use crate::guard::decoder::PacketError;
use crate::guard::packet::{Packet, Via};
use crate::guard::stream_queue::StreamQueue;
use crate::join::Joiner;
use crate::join::lookup::Lookup;
use crate::leave::Leave;
use crate::links::Links;
use crate::metadata::LocalMetadata;
use crate::outbox::Outbox;
use crate::outbox::origin::{AnswerPacket, Origin};
use crate::outbox::streams::{Purpose, WATCH_LIFETIME};
use crate::queries;
use crate::random::{Random, Secret};
use crate::received_queries::ReceivedQueries;
use crate::requests::{self, Requests};
use crate::transport::{Answer, FailureKind, StreamFailure, StreamId, Transmit};
use crate::view::View;
use crate::wake_up::WakeUp;
use crate::watcher::Watcher;

/// Reason of a request that brought no answer.
const UNANSWERED: &str = "the peer closed the connection without an answer: it is overloaded, a \
    proxy without an agent behind it, or another program, such as Serf; otherwise check that the \
    cluster name and the encryption keys are equal, and that the peer accepts this agent";
/// The answer to a request that cannot be read. It reveals nothing, but shows that an agent is
/// there and not a proxy. A stream cannot carry an empty packet.
const UNREADABLE_ANSWER: &[u8] = &[0];
/// Reason of a request with that answer.
const UNREADABLE: &str = "the peer cannot read the packets of this agent: check that the cluster \
    name and the encryption keys are equal; its log has the reason";

/// A whole member, without I/O.
///
/// Each input takes the current time, which must not go back. After the start and each input, call
/// [`poll_transmit`](Self::poll_transmit) and [`poll_event`](Self::poll_event) until they return
/// `None`: the node keeps its outputs until then. Call [`handle_timeout`](Self::handle_timeout) at
/// [`next_timeout`](Self::next_timeout). No packet makes the node panic.
pub struct NodeCore {
    env: Env,
    guard: Guard,
    joiner: Joiner,
    outbox: Outbox,
    view: View,
    extensions: Extensions,
    metadata: LocalMetadata,
    renewal: SessionRenewal,
    wake_up: WakeUp,
    leave: Leave,
    /// `None` if the node does not look for evidence of crashes.
    watcher: Option<Watcher>,
    has_own_patterns: bool,
    /// The messages of the packet at hand, and the actions that follow from one of them; kept to
    /// reuse their memory.
    messages: Messages<'static>,
    actions: Vec<GossipAction>,
}

impl NodeCore {
    /// Starts a node at the time `now`. It has outputs at once.
    ///
    /// # Errors
    /// A setting is invalid.
    pub fn new(mut config: Config, now: Instant) -> Result<Self, StartError> {
        let secret = config.secret.map_or_else(Secret::random, Secret::new);
        let origin = config.schedule_origin();
        let seed = *config.options.seed.get_or_insert(secret.derive("seed").hash(()));
        let host = HostClocks { monotonic: config.monotonic_clock, system: config.system_clock };
        let clock = NodeClock::new((now, config.started), host);
        let codec = config.codec()?;
        let mut env = Env {
            now,
            time: Time::ZERO,
            protocol: config.protocol(&*codec)?.unix_time(origin).clock(clock.clone()).build()?,
            clock: clock.clone(),
            transport: Arc::clone(&config.transport),
            encryption: config.encryption(),
            allowed: Allowed::new(&config.allow),
            hosts: Arc::default(),
            is_single_node: true,
            awaits_members_until: None,
            joined: None,
            links: Links::default(),
            experiences: Experiences::new(),
            tickets: secret.derive("tickets"),
            is_stored: config.stored.is_some(),
            is_leaving: false,
            is_closing: false,
            queries: ReceivedQueries::default(),
            counters: Counters::default(),
            // Members with equal seeds must not make the same choices.
            random: Random::new(Secret::default().hash((seed, &config.name))),
            actions: Vec::new(),
            events: VecDeque::new(),
        };
        env.links.is_enabled = announcement::has(env.protocol.local_member(), LINKS);
        let mut outbox = config.outbox(Arc::clone(&codec), clock);
        let watcher = config.uses_crash_evidence().then(Watcher::default);
        outbox.streams.has_watch_port = watcher.is_some() && config.transport.has_watch_port();
        config
            .optional_extensions
            .retain(|it| announcement::has(env.protocol.local_member(), it.id()));
        config.extensions.append(&mut config.optional_extensions);
        if announcement::has(env.protocol.local_member(), requests::ID) {
            config.extensions.push(Box::new(Requests::new(
                secret.derive("requests").hash(env.protocol.local_member().incarnation),
            )));
        }
        let mut node = Self {
            watcher,
            guard: Guard::new(&mut config, &outbox, secret.derive("guard"), now),
            joiner: Joiner::new(&config, &mut env),
            view: View::new(&config, &mut env),
            extensions: Extensions::new(
                config.extensions,
                &mut env,
                codec,
                secret.derive("frames"),
            ),
            metadata: LocalMetadata::new(
                config.metadata,
                config.stored.unwrap_or_default().overlay,
            ),
            outbox,
            env,
            renewal: SessionRenewal::default(),
            wake_up: WakeUp::default(),
            leave: Leave::new(config.leave_timeout),
            has_own_patterns: config.has_own_patterns,
            messages: Messages::default(),
            actions: Vec::new(),
        };
        node.metadata.save_at_start(&mut node.env);
        node.handle_timeout(now);
        Ok(node)
    }

    /// Handles a datagram. It is decrypted in place.
    pub fn handle_datagram(&mut self, now: Instant, from: SocketAddr, datagram: &mut [u8]) {
        self.input(now, |node| {
            node.env.counters.datagrams_received += 1;
            node.env.counters.datagram_bytes_received += datagram.len() as u64;
            let packet = &mut Packet::new(Via::Datagram, from, datagram.len());
            match node.receive(packet, Carrier::Datagram, datagram) {
                // A flood is counted, but not logged.
                Ok(()) | Err(PacketError::Source) => {}
                Err(error) => log!(DEBUG, %from, %error, "a datagram was rejected"),
            }
        });
    }

    /// Handles the packet on a stream that a peer has opened. Returns what goes back on the stream,
    /// if anything. Close the stream then, unless it is a watch or a link. The rate limit of streams
    /// is in [`stream_queue`](Self::stream_queue).
    pub fn handle_request(
        &mut self,
        now: Instant,
        from: SocketAddr,
        request: &mut [u8],
    ) -> Option<Answer> {
        self.input(now, |node| {
            let carrier = Carrier::answer_to(request);
            let mut packet = Packet::new(Via::Request, from, request.len());
            packet.origin = Origin::Stream { from, answer: AnswerPacket::default() };
            let received = node.receive(&mut packet, Carrier::Stream, request);
            let Self { env, guard, joiner, .. } = node;
            if let Err(error) = received {
                env.counters.streams_failed += 1;
                guard.decoder.log_refused_request(env, from, &error);
                log!(DEBUG, %from, "an inbound stream failed: a packet was rejected: {error}");
                if error.is_own_packet() {
                    joiner.seeds.handle_own_request();
                    return None;
                }
                let is_allowed = !matches!(error, PacketError::Source);
                return is_allowed.then(|| Answer {
                    packet: UNREADABLE_ANSWER.into(),
                    watch: None,
                    link: None,
                });
            }
            if let Some(member) = packet.link_from {
                let link = env.links.inbound.accept((member, from), carrier, env.now)?;
                return Some(Answer { packet: BytesMut::new(), watch: None, link: Some(link) });
            }
            let Origin::Stream { answer, .. } = packet.origin else { return None };
            let mut answer = answer.finish()?;
            let is_encrypted = env.encryption.encrypt(carrier, &mut answer, &mut env.counters);
            let watch = packet.is_watch.then_some(WATCH_LIFETIME);
            is_encrypted.then_some(Answer { packet: answer, watch, link: None })
        })
    }

    /// Handles a packet on a stream that this node has asked for. Returns false if the stream is to
    /// be closed without a further answer.
    pub fn handle_answer(&mut self, now: Instant, id: StreamId, answer: &mut [u8]) -> bool {
        self.input(now, |node| {
            let Some(stream) = node.outbox.streams.get_mut(id) else { return false };
            if answer == UNREADABLE_ANSWER {
                let failure = StreamFailure::new(FailureKind::Unreadable, UNREADABLE, None);
                let is_request = stream.purpose == Purpose::Request;
                node.end_stream(id, is_request.then_some(failure));
                return false;
            }
            stream.answers += 1;
            let stream = *stream;
            let is_challenge = stream.purpose.is_challenge();
            let packet = &mut Packet::new(Via::Answer { is_challenge }, stream.to, answer.len());
            // Nothing answers a frame on its stream.
            let mut failure = None;
            if stream.purpose != Purpose::Frame {
                match node.receive(packet, stream.answer_carrier, answer) {
                    Ok(()) => node.report_acceptance(&stream),
                    Err(error) => {
                        let why = format!("a packet was rejected: {error}");
                        failure = Some(StreamFailure::new(FailureKind::Rejected, why, None));
                    }
                }
                if failure.is_none() && stream.has_room() || node.is_watch(id) {
                    return true;
                }
            }
            node.end_stream(id, failure);
            false
        })
    }

    /// Handles the end of a stream that this node has asked for.
    pub fn handle_stream_end(
        &mut self,
        now: Instant,
        id: StreamId,
        result: Result<(), StreamFailure>,
    ) {
        self.input(now, |node| node.end_stream(id, result.err()));
    }

    fn end_stream(&mut self, id: StreamId, mut failure: Option<StreamFailure>) {
        let Some(stream) = self.outbox.streams.end(id, self.env.now) else { return };
        let is_refused = failure.as_ref().is_some_and(StreamFailure::is_refusal);
        if failure.as_ref().is_some_and(StreamFailure::is_shortage) {
            self.env.links.close_idle(self.env.now);
        }
        // A watch ends in many ways, and a port for watches may be closed. Neither is a failure.
        let is_expected = self.is_watch(id) || self.is_to_watch_port(&stream);
        self.report_end((id, &stream), failure.as_ref());
        if is_expected {
            return;
        }
        let Self { env, guard, joiner, outbox, view, .. } = self;
        if is_refused {
            guard.namesakes.handle_refusal(stream.to);
        } else if failure.as_ref().is_some_and(StreamFailure::is_silence) {
            view.record_silent_host(env, &stream.to);
        }
        if stream.purpose == Purpose::Request && stream.answers == 0 {
            failure.get_or_insert_with(|| {
                StreamFailure::new(FailureKind::Unanswered, UNANSWERED, None)
            });
        }
        let is_tried = !failure.as_ref().is_some_and(StreamFailure::is_shortage);
        if let Some(StreamFailure { reason, .. }) = &failure {
            env.counters.streams_failed += u64::from(is_tried);
            let is_member = env.protocol.member_at(&stream.to).is_some_and(|it| it.state.is_live());
            env.counters.streams_failed_no_member += u64::from(is_tried && !is_member);
            log!(DEBUG, to = %stream.to, failure = %reason.why, "a stream failed");
        }
        if stream.purpose == Purpose::Frame || stream.purpose.is_about_crashes() {
            return;
        }
        joiner.handle_stream_end(env, outbox, stream.to, failure.as_ref());
        if !is_tried {
            return;
        }
        if failure.is_some() && !is_refused {
            self.renewal.after_failed_stream(env);
        }
        guard.contacts.record_stream(stream.to, failure.map(|it| it.reason.why), env.now);
        self.tidy_contacts();
    }

    /// Handles the addresses of the seeds after [`Event::LookUp`], and ends that lookup.
    pub fn handle_lookup(&mut self, now: Instant, found: Vec<Lookup>) {
        self.add_seed_addresses(now, found, true);
    }

    /// Handles the addresses of some seeds, so that a slow name does not delay the join. Pass the
    /// last ones to [`handle_lookup`](Self::handle_lookup).
    pub fn handle_partial_lookup(&mut self, now: Instant, found: Vec<Lookup>) {
        self.add_seed_addresses(now, found, false);
    }

    /// Notes that the lookup under way, if there is one, waits for a resource of this process. A
    /// seed then waits longer before it starts a cluster of its own.
    pub fn handle_delayed_lookup(&mut self, now: Instant) {
        self.joiner.seeds.handle_delayed_lookup(now);
    }

    fn add_seed_addresses(&mut self, now: Instant, found: Vec<Lookup>, is_last: bool) {
        self.input(now, |node| {
            let is_alone = node.is_alone();
            node.joiner.handle_lookup(&mut node.env, found, is_last, is_alone);
        });
    }

    /// Handles the timers that are due. If the call is late, pass in the packets that wait in the
    /// sockets first: they may be the answers that prevent a suspicion.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.input(now, |node| {
            node.wake_up.finish(&node.env);
            node.handle_protocol_timeouts();
            let is_alone = node.is_alone();
            let Self { env, joiner, outbox, guard, .. } = node;
            joiner.handle_timeout(env, outbox, is_alone);
            guard.admission.log_ignored_incarnations(env);
            node.execute_queued();
            let Self { env, outbox, extensions, view, watcher, .. } = node;
            view.review_outliers(env);
            if let Some(watcher) = watcher {
                watcher.handle_timeout(env, outbox, view.members());
            }
            env.links.handle_timeout(env.now);
            extensions.handle_timeout((env, outbox, view.members()));
        });
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout) next.
    pub fn next_timeout(&self) -> Option<Instant> {
        earliest([
            self.env.protocol.next_timeout(),
            self.joiner.next_timeout(),
            self.guard.next_timeout(),
            self.extensions.next_timeout(),
            self.env.links.next_timeout(),
            self.leave.next_timeout(),
            self.watcher.as_ref().and_then(Watcher::next_timeout),
        ])
    }

    /// Replaces the contents of `out` by the next packet to send. Pass the same buffer each time,
    /// and datagrams need no allocation.
    #[inline]
    pub fn poll_transmit(&mut self, out: &mut BytesMut) -> Option<Transmit> {
        if self.outbox.is_empty() && !self.guard.has_due_challenges(self.env.now) {
            return None;
        }
        self.next_transmit(out)
    }

    fn next_transmit(&mut self, out: &mut BytesMut) -> Option<Transmit> {
        let Self { env, guard, outbox, extensions, .. } = self;
        loop {
            let fill = |env: &mut Env, to, room, packet: &mut BytesMut| {
                extensions.fill(env, to, room, packet);
            };
            let transmit = outbox.poll(env, out, fill);
            if transmit.is_some() || !guard.has_due_challenges(env.now) {
                return transmit;
            }
            guard.send_challenges(env, outbox);
            outbox.flush();
        }
    }

    /// Returns the next event.
    #[inline]
    pub fn poll_event(&mut self) -> Option<Event> {
        let event = self.env.events.pop_front();
        if event.is_none() {
            // The view of a large cluster causes an event for each member.
            self.env.events.shrink_to(16);
        }
        event
    }

    /// Returns a queue for inbound streams. Without one, a flooding host can occupy all of the
    /// caller's connections, and its streams have no rate limit.
    pub fn stream_queue<S, T>(&self) -> StreamQueue<S, T> {
        self.guard.stream_queue(&self.env)
    }

    /// Handles an input that can cause outputs: sets the time before, and completes them after.
    fn input<R>(&mut self, now: Instant, handle: impl FnOnce(&mut Self) -> R) -> R {
        self.set_time(now);
        let result = handle(self);
        self.complete_outputs();
        result
    }

    fn set_time(&mut self, now: Instant) {
        self.env.now = self.env.now.max(now);
        let elapsed = self.env.protocol.set_time(self.env.now);
        let before = std::mem::replace(&mut self.env.time, Time::ZERO + elapsed);
        let may_be_late = WakeUp::may_be_late(before, self.env.time);
        if may_be_late && !self.env.is_single_node {
            // Before the clock, from which snapshots learn that this node runs again.
            self.view.record_gap(self.env.time - before, now);
        }
        self.env.clock.set(elapsed);
        if may_be_late
            && let Some(lasted) = self.wake_up.detect_standstill(&self.env, self.next_timeout())
        {
            self.view.isolation.record_standstill(lasted, now);
        }
    }

    /// Takes the steps that any input can make due. The order matters: publishing can cause a join
    /// request, and the node stops only when everything is sent.
    fn complete_outputs(&mut self) {
        self.execute_queued();
        self.joiner.send_delayed_events(&mut self.env);
        if self.leave.is_finishing() {
            self.continue_leave();
        }
        self.execute_queued();
        if self.guard.has_due_challenges(self.env.now) {
            self.guard.send_challenges(&mut self.env, &mut self.outbox);
        }
        self.publish();
        self.outbox.flush();
        self.outbox.streams.send_waiting(self.env.now);
        while let Some(to) = self.outbox.unsent_requests.pop() {
            self.joiner.note_unsent(to);
        }
        self.joiner.publish_results(&mut self.env);
        self.leave.stop_when_spread(&mut self.env, &self.joiner);
    }

    /// Sends the leave message if the handlers and the extensions have finished their work.
    fn continue_leave(&mut self) {
        // New members can give an extension work.
        self.publish();
        let Self { env, outbox, extensions, view, joiner, leave, .. } = self;
        let has_running = |it: &mut Requests, cx: &mut Context<'_>| it.has_running(cx);
        let has_handlers = queries::has_waiting(env)
            || extensions.with((env, outbox, view.members()), has_running) == Some(true);
        env.is_closing |= !has_handlers;
        let has_work = has_handlers
            || env.protocol.has_unspread_events()
            || queries::has_answer_on_stream(env, outbox)
            || extensions.has_unfinished_work((env, outbox, view.members()));
        leave.send_when_finished(env, joiner, has_work);
    }

    /// Publishes the changes of the members. A single-node cluster that gets its first member joins
    /// through that member.
    fn publish(&mut self) {
        let Self { env, outbox, view, extensions, joiner, .. } = self;
        let was_single_node = env.is_single_node;
        let first_event = view.publish(env);
        debug_assert!(
            view.members().count(MemberState::Alive) == env.protocol.cluster_size()
                || !env.actions.is_empty(),
            "the snapshot follows the protocol"
        );
        if let Some(first_event) = first_event {
            env.awaits_members_until = joiner.awaits_members_until();
            if was_single_node && view.members().live_count() > 2 {
                env.joined = Some(env.now);
            }
            links::follow_members(env, first_event);
            extensions.handle_member_events((env, outbox, view.members()), first_event);
        }
        view.watch_isolation(env, |env| {
            env.protocol.next_timeout().is_some_and(|due| due <= env.now)
        });
        if was_single_node && !env.is_single_node {
            outbox.flush();
            joiner.handle_first_member(env);
            // A query that has waited for the first member must not overtake the events.
            joiner.send_delayed_events(env);
            self.execute_queued();
        }
    }

    /// Returns whether this node has lost all other members, or never had any. While a node is
    /// isolated, it marks no member dead.
    fn is_alone(&self) -> bool {
        self.env.is_single_node || self.view.isolation.isolation(self.env.now).is_some()
    }

    /// Removes the contacts with addresses that no member has, when there are many.
    fn tidy_contacts(&mut self) {
        let is_member = |address: &SocketAddr| self.env.protocol.member_at(address).is_some();
        self.guard.contacts.tidy(self.view.members().len(), is_member);
    }
}

impl std::fmt::Debug for NodeCore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeCore").field("name", &self.env.own_name()).finish_non_exhaustive()
    }
}
