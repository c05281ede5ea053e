//! A whole member in the simulator: the [`NodeCore`] that agents run, with the real codec.
//!
//! This module takes the place of `swim-cluster`. It moves bytes and keeps the timeouts of streams.

mod events;
mod handshakes;
mod preload;
mod streams;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use swim_core::{Member, MemberIdx, MemberState, Options, Stamp, Time};
use swim_node::{BytesMut, Config, FailureKind, Lookup, NodeCore, StreamFailure, StreamQueue};

use super::identity::{address, epoch, member_at, name};
use crate::node::{ConnectError, Io, Node, Sent, Via};
use handshakes::Connections;
use streams::{OpenStreams, StreamTag};

/// Source port of streams. As with TCP, it is not the port that the member listens on.
const EPHEMERAL_PORT: u16 = 50_000;
/// Unix time at the start of a simulation.
const FIRST_TIME: Duration = Duration::from_secs(1_790_000_000);

thread_local! {
    /// The host's clock of the node whose snapshot is read. It goes on while that node stands
    /// still.
    static HOST_CLOCK: Cell<Instant> = Cell::new(Instant::now());
}

/// Encoded packet. An answer without bytes closes its stream.
#[derive(Debug, Clone, Default)]
pub struct WirePacket {
    /// Bytes on the wire.
    pub bytes: BytesMut,
    stream: Option<StreamTag>,
}

/// One whole member.
#[derive(Debug)]
pub struct WholeNode {
    core: NodeCore,
    me: MemberIdx,
    /// The options and the seed of `core`.
    settings: (Options, u64),
    /// The start of the node on the clock of `core`. No decision depends on its value.
    origin: Instant,
    /// The same moment on the simulated clock. The first call sets it.
    started: Option<Time>,
    outbound: OpenStreams,
    inbound: StreamQueue<(), ()>,
    /// The latest stream of each member that has watched this node.
    watchers: BTreeMap<MemberIdx, Option<StreamTag>>,
    sent_events: u32,
    /// Set if the first packet to each member waits for a handshake.
    connections: Option<Arc<Connections>>,
}

impl WholeNode {
    /// Creates a node without members.
    pub fn new(options: &Options, me: MemberIdx, boot: u32, seed: u64) -> Self {
        Self::create(options, (me, boot), seed, false)
    }

    /// Creates a node whose transport has the handshakes and the limits of QUIC.
    pub fn with_handshakes(options: &Options, me: MemberIdx, boot: u32, seed: u64) -> Self {
        Self::create(options, (me, boot), seed, true)
    }

    fn create(options: &Options, (me, boot): (MemberIdx, u32), seed: u64, is_quic: bool) -> Self {
        let options = Options { boot_epoch: epoch(me, boot), ..options.clone() };
        let origin = Instant::now();
        let connections = is_quic.then(|| Arc::new(Connections::new(me, origin)));
        let config = config(me, (options.clone(), seed), connections.as_ref());
        let core = NodeCore::new(config, origin).expect("valid options");
        let (outbound, inbound) = (OpenStreams::new(boot), core.stream_queue());
        Self {
            core,
            me,
            settings: (options, seed),
            origin,
            started: None,
            outbound,
            inbound,
            watchers: BTreeMap::new(),
            sent_events: 0,
            connections,
        }
    }

    /// Returns the member, for its counters and its view.
    pub fn core(&self) -> &NodeCore {
        &self.core
    }

    /// Creates the member again with the right system time, which only the first call shows.
    fn start_at(&mut self, now: Time) {
        let mut config = config(self.me, self.settings.clone(), self.connections.as_ref());
        config.started += now.since(Time::ZERO);
        self.core = NodeCore::new(config, self.origin).expect("valid options");
        self.inbound = self.core.stream_queue();
    }

    fn instant(&mut self, now: Time) -> Instant {
        if self.started.is_none() && now > Time::ZERO {
            self.start_at(now);
        }
        let now = self.origin + now.since(*self.started.get_or_insert(now));
        self.connections.iter().for_each(|connections| connections.set_time(now));
        now
    }

    /// Passes all outputs of the member to the world.
    fn pass_on_outputs(&mut self, now: Instant, io: &mut Io<WirePacket>) {
        while let Some(event) = self.core.poll_event() {
            match event {
                swim_node::Event::CloseWatch(id) => self.outbound.close(id),
                event => events::report(event, self.me, io),
            }
        }
        loop {
            let mut packet = io.packet();
            let Some(transmit) = self.core.poll_transmit(&mut packet.bytes) else {
                return io.give_back(packet);
            };
            packet.stream = transmit.stream.map(|stream| self.outbound.open(stream, now));
            let via = if packet.stream.is_some() { Via::Stream } else { Via::Datagram };
            let (to, bytes) = (member_at(transmit.to), packet.bytes.len() as u32);
            let after = self.connections.as_ref().map_or(Duration::ZERO, |it| it.send(to));
            io.sent.push(Sent { to, via, bytes, after, packet });
        }
    }

    /// Serves a stream at once, unless the rate limit of its host forbids that.
    fn serve(&mut self, now: Instant, from: MemberIdx, request: &mut WirePacket) -> WirePacket {
        let source = match self.connections {
            Some(_) => address(from),
            None => SocketAddr::new(address(from).ip(), EPHEMERAL_PORT),
        };
        let mut answer = None;
        self.inbound.add((), source, now);
        self.inbound.serve(now, |(), _| {
            answer = self.core.handle_request(now, source, &mut request.bytes);
        });
        self.inbound.finish(|()| true);
        if answer.as_ref().is_some_and(|answer| answer.watch.is_some()) {
            self.watchers.insert(from, request.stream);
        }
        WirePacket { bytes: answer.map(|it| it.packet).unwrap_or_default(), stream: request.stream }
    }

    fn handle_answer(&mut self, now: Instant, answer: &mut WirePacket) {
        let Some(id) = answer.stream.and_then(|tag| self.outbound.id_of(tag)) else { return };
        let goes_on =
            !answer.bytes.is_empty() && self.core.handle_answer(now, id, &mut answer.bytes);
        if !goes_on || !self.outbound.keep_watch(id) {
            self.outbound.close(id);
            self.core.handle_stream_end(now, id, Ok(()));
        }
    }

    fn member(&self, member: MemberIdx) -> Option<&Member> {
        self.core.protocol().member_named(&name(member))
    }
}

/// Returns the settings of a node that starts with the simulation.
fn config(
    me: MemberIdx,
    (options, seed): (Options, u64),
    connections: Option<&Arc<Connections>>,
) -> Config {
    let mut config = Config::new(name(me), address(me), UNIX_EPOCH + FIRST_TIME);
    config.options = options;
    config.secret = Some(u128::from(seed).to_le_bytes());
    config.monotonic_clock = Some(|| HOST_CLOCK.get());
    if let Some(connections) = connections {
        config.transport = Arc::clone(connections) as _;
    }
    config
}

fn send(io: &mut Io<WirePacket>, to: MemberIdx, via: Via, packet: WirePacket) {
    let bytes = packet.bytes.len() as u32;
    io.sent.push(Sent { to, via, bytes, after: Duration::ZERO, packet });
}

fn lookup(seed: MemberIdx) -> Lookup {
    Lookup::new(&name(seed), Ok(vec![address(seed)]))
}

impl Node for WholeNode {
    type Packet = WirePacket;

    fn next_timeout(&self) -> Option<Time> {
        let due = self.core.next_timeout().into_iter().chain(self.outbound.next_timeout()).min()?;
        // Rounded up, because the node would wake too early for its timer again and again.
        let micros = due.saturating_duration_since(self.origin).as_nanos().div_ceil(1_000);
        Some(self.started? + Duration::from_micros(micros as u64))
    }

    fn handle_timeout(&mut self, now: Time, io: &mut Io<WirePacket>) {
        let now = self.instant(now);
        while let Some(id) = self.outbound.close_expired(now) {
            let failure = StreamFailure::new(FailureKind::Unanswered, "no answer", None);
            self.core.handle_stream_end(now, id, Err(failure));
        }
        self.core.handle_timeout(now);
        self.pass_on_outputs(now, io);
    }

    fn handle_packet(
        &mut self,
        now: Time,
        from: MemberIdx,
        via: Via,
        packet: &mut WirePacket,
        io: &mut Io<WirePacket>,
    ) {
        let now = self.instant(now);
        self.connections.iter().for_each(|connections| connections.receive(from));
        match via {
            Via::Datagram => self.core.handle_datagram(now, address(from), &mut packet.bytes),
            Via::Stream => {
                let answer = self.serve(now, from, packet);
                send(io, from, Via::Answer, answer);
            }
            Via::Answer => self.handle_answer(now, packet),
        }
        self.pass_on_outputs(now, io);
    }

    fn close_streams(&mut self, io: &mut Io<WirePacket>) {
        for (watcher, stream) in std::mem::take(&mut self.watchers) {
            send(io, watcher, Via::Answer, WirePacket { bytes: BytesMut::new(), stream });
        }
    }

    fn handle_connect_error(
        &mut self,
        now: Time,
        _: MemberIdx,
        error: ConnectError,
        packet: &WirePacket,
        io: &mut Io<WirePacket>,
    ) {
        let now = self.instant(now);
        let Some(id) = packet.stream.and_then(|tag| self.outbound.id_of(tag)) else { return };
        self.outbound.close(id);
        let (kind, error) = match error {
            ConnectError::TimedOut => (FailureKind::NotAccepted, ErrorKind::TimedOut),
            ConnectError::Refused => (FailureKind::NoListener, ErrorKind::ConnectionRefused),
        };
        let failure = StreamFailure::new(kind, error.to_string(), Some(error));
        self.core.handle_stream_end(now, id, Err(failure));
        self.pass_on_outputs(now, io);
    }

    fn preload(&mut self, now: Time, members: &[(MemberIdx, u32)], _: &mut Io<WirePacket>) {
        let now = self.instant(now);
        // The members come from the first other one, as from a seed.
        let seed = members.iter().map(|(member, _)| *member).find(|member| *member != self.me);
        if let (Some(connections), Some(seed)) = (&self.connections, seed) {
            connections.receive(seed);
        }
        preload::add_members(&mut self.core, now, self.me, members);
    }

    fn join(&mut self, now: Time, seeds: &[MemberIdx], io: &mut Io<WirePacket>) {
        let now = self.instant(now);
        self.core.join(now, seeds.iter().copied().map(lookup).collect());
        self.pass_on_outputs(now, io);
    }

    fn leave(&mut self, now: Time, io: &mut Io<WirePacket>) {
        let now = self.instant(now);
        self.core.leave(now);
        self.pass_on_outputs(now, io);
    }

    fn send_event(&mut self, now: Time, bytes: u32, io: &mut Io<WirePacket>) -> Option<Stamp> {
        let now = self.instant(now);
        self.sent_events += 1;
        let id = u64::from(self.me.0) << 32 | u64::from(self.sent_events);
        let sent = self.core.send_event(now, events::NAME.to_owned(), events::payload(id, bytes));
        let stamp = Stamp { ltime: self.core.protocol().event_clock(), id };
        self.pass_on_outputs(now, io);
        sent.ok().map(|()| stamp)
    }

    fn is_leader(&self, now: Time, stable_for: Duration, expected: usize) -> bool {
        HOST_CLOCK.set(self.origin + now.since(self.started.unwrap_or(now)));
        self.core.members().is_leader(stable_for, expected)
    }

    fn state(&self, member: MemberIdx) -> Option<MemberState> {
        self.member(member).map(|member| member.state)
    }

    fn live_count(&self) -> usize {
        self.core.members().live_count()
    }

    fn handshakes(&self) -> u64 {
        self.connections.as_ref().map_or(0, |connections| connections.handshakes())
    }

    fn queue_len(&self) -> usize {
        self.core.protocol().queue_len()
    }

    fn view_hash(&self) -> u64 {
        self.core.protocol().view_hash()
    }

    fn is_degraded(&self, member: MemberIdx) -> bool {
        self.member(member).is_some_and(Member::is_degraded)
    }
}
