//! `swim` as a [`Node`]: decode, `GossipProtocol`, engine, encode. It works like the agent, but
//! without sockets, counters and snapshots.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use swim_core::{ActionRef, GossipAction, GossipMessage, GossipProtocol, MemberId, MessageRef};
use swim_wire::{Codec as _, EncodedGossip, Messages, ProtobufCodec};

use crate::protocol::{self, BenchClock};
use crate::{MemberVersion, Node, Wire, address, name, node_at};

/// Maximum size of a datagram in bytes.
const BUDGET: usize = 1_232;
/// Round-trip time in a data centre.
const ROUND_TRIP: Duration = Duration::from_micros(300);
/// Time from a request until its relays send a nack: 80 % of half the default timeout.
const NACK: Duration = Duration::from_millis(200);

/// Typical sequence number: numbers of probes start at a random number below 2^20.
const SEQ: u64 = 1_000_000;

fn codec() -> ProtobufCodec {
    ProtobufCodec::new("swim").expect("a valid cluster name")
}

/// Returns the size of a datagram without messages.
pub(crate) fn envelope() -> usize {
    let mut packet = BytesMut::new();
    codec().start(&mut packet);
    packet.len()
}

/// Latest requests to other members.
#[derive(Debug, Default)]
struct Requests {
    /// Member that was pinged, with the sequence number.
    pinged: Option<(SocketAddr, u64)>,
    /// Relays that were asked, with the sequence numbers.
    relays: Vec<(SocketAddr, u64)>,
}

/// Output: consecutive messages to one address share a datagram.
#[derive(Debug)]
struct Outbox {
    codec: ProtobufCodec,
    to: Option<SocketAddr>,
    packet: BytesMut,
    encoded: EncodedGossip,
    wire: Wire,
    requests: Requests,
}

impl Outbox {
    fn act(&mut self, action: &ActionRef<'_>) {
        match *action {
            ActionRef::Send { ref to, ref message, by_stream, again, .. } => {
                if by_stream {
                    self.flush();
                }
                self.pack(to, message, again);
                if by_stream {
                    self.flush();
                }
            }
            _ => _ = std::hint::black_box(action),
        }
    }

    fn pack(&mut self, to: &SocketAddr, message: &MessageRef<'_>, again: bool) {
        match *message {
            MessageRef::Ping { seq, .. } => self.requests.pinged = Some((*to, seq)),
            MessageRef::PingReq { seq, .. } => self.requests.relays.push((*to, seq)),
            _ => {}
        }
        if self.to.as_ref() != Some(to) {
            self.flush();
            self.codec.start(&mut self.packet);
            self.to = Some(*to);
        }
        let before = self.packet.len();
        self.encoded.append(&self.codec, *message, again, &mut self.packet);
        if self.packet.len() > BUDGET {
            // The message goes into the next datagram.
            let message = self.packet.split_off(before);
            self.flush();
            self.codec.start(&mut self.packet);
            self.packet.extend_from_slice(&message);
            self.to = Some(*to);
        }
    }

    fn flush(&mut self) {
        if self.to.take().is_some() {
            self.wire.send(&self.packet);
        }
    }
}

/// One node of `swim`.
#[derive(Debug)]
pub struct Swim {
    protocol: GossipProtocol,
    clock: BenchClock,
    messages: Messages<'static>,
    outbox: Outbox,
    wake_ups: u64,
    /// Time at which relays were last asked.
    relays_asked: Instant,
}

impl Swim {
    /// Creates node `me` without members.
    pub fn without_members(me: usize) -> Self {
        let clock = BenchClock::default();
        let relays_asked = clock.time();
        let (packet, encoded, wire, requests) = Default::default();
        Self {
            protocol: protocol::newcomer(me, clock.clone()),
            clock,
            messages: Messages::default(),
            outbox: Outbox { codec: codec(), to: None, packet, encoded, wire, requests },
            wake_ups: 0,
            relays_asked,
        }
    }

    /// Creates two nodes with equal views of a cluster of `n`: node 0 and a member of its view.
    pub fn with_equal_views(n: usize) -> (Self, Self) {
        let (mut first, mut second) = (Self::without_members(0), Self::without_members(n));
        protocol::join(&mut first.protocol, 1, protocol::view(1..=n));
        protocol::join(&mut second.protocol, 0, protocol::view(0..n));
        assert_eq!(first.protocol.view_hash(), second.protocol.view_hash());
        (first, second)
    }

    /// Starts a protocol period at once, whenever the next one is due.
    pub fn tick(&mut self) {
        let actions = self.protocol.tick();
        self.act(&actions);
    }

    /// Compares views with a random member.
    pub fn start_sync(&mut self) {
        let actions = self.protocol.anti_entropy_sync();
        self.act(&actions);
    }

    /// Returns the protocol.
    pub fn protocol(&self) -> &GossipProtocol {
        &self.protocol
    }

    /// Returns the number of wake-ups for anything but a probe or a comparison of views.
    pub fn other_wake_ups(&self) -> u64 {
        let stats = self.protocol.stats();
        self.wake_ups - stats.probes - stats.syncs_started
    }

    /// Sends what a rare call returned.
    fn act(&mut self, actions: &[GossipAction]) {
        for action in actions {
            if let GossipAction::Send { to, message } = action {
                self.outbox.pack(to, &message.into(), false);
            }
        }
        self.outbox.flush();
    }

    /// Advances the clock to the next timeout and handles it.
    fn wake(&mut self) {
        self.wake_before(None);
    }

    /// Handles the next timeout if it is before `end`, and returns whether it is.
    fn wake_before(&mut self, end: Option<Instant>) -> bool {
        let due = self.protocol.next_timeout().expect("a period is always due");
        if end.is_some_and(|end| due >= end) {
            return false;
        }
        self.clock.advance_to(due);
        self.wake_ups += 1;
        let Self { protocol, outbox, .. } = self;
        protocol.handle_timeout_ref(due, &mut |action| outbox.act(&action));
        outbox.flush();
        true
    }

    fn packet(&self, messages: &[GossipMessage]) -> Vec<u8> {
        let mut packet = BytesMut::new();
        self.outbox.codec.start(&mut packet);
        messages.iter().for_each(|message| self.outbox.codec.append(message, &mut packet));
        packet.to_vec()
    }

    fn requests(&self) -> (SocketAddr, u64) {
        self.outbox.requests.pinged.expect("a member was pinged")
    }
}

impl Node for Swim {
    const NAME: &'static str = "ours";
    const VERSIONS: u32 = u32::MAX;
    type Decoded = Vec<GossipMessage>;

    fn view(n: usize) -> Vec<u8> {
        let (codec, mut packet) = (codec(), BytesMut::new());
        codec.start(&mut packet);
        codec.append(&protocol::view(1..=n), &mut packet);
        packet.to_vec()
    }

    fn newcomer(_: usize, joins: bool) -> Self {
        let mut node = Self::without_members(0);
        if joins {
            node.protocol.bootstrap(vec![address(1)]);
        }
        node
    }

    fn learn(&mut self, view: &[u8]) {
        self.receive(1, view);
    }

    fn ping(&self, from: usize, updates: &[MemberVersion]) -> Vec<u8> {
        let mut messages = vec![GossipMessage::Ping { seq: SEQ, from: MemberId(name(from)) }];
        if !updates.is_empty() {
            let updates = updates.iter().map(|&(member, version)| protocol::alive(member, version));
            messages.push(GossipMessage::Gossip { updates: updates.collect() });
        }
        self.packet(&messages)
    }

    fn receive(&mut self, from: usize, datagram: &[u8]) {
        let Self { protocol, outbox, .. } = self;
        let mut messages: Messages<'_> = std::mem::take(&mut self.messages);
        let mut copies = Vec::new();
        outbox.codec.decode_ref(datagram, &mut copies, &mut messages).expect("our own packet");
        let from = address(from);
        // The agent also checks whether the address is a member's.
        std::hint::black_box(protocol.member_at(&from));
        for message in messages.iter() {
            protocol.handle_message_ref(from, message, &mut |action| outbox.act(&action));
        }
        outbox.flush();
        self.messages = messages.recycle();
    }

    fn start_probe(&mut self) {
        let probes = self.protocol.stats().probes;
        while self.protocol.stats().probes == probes {
            self.wake();
        }
    }

    fn pinged(&self) -> usize {
        node_at(self.requests().0)
    }

    fn ack(&mut self) -> Vec<u8> {
        self.clock.advance_to(self.clock.time() + ROUND_TRIP);
        let (member, seq) = self.requests();
        self.packet(&[GossipMessage::Ack { seq, from: MemberId(name(node_at(member))) }])
    }

    fn ask_relays(&mut self) {
        self.outbox.requests.relays.clear();
        while self.outbox.requests.relays.is_empty() {
            self.wake();
        }
        self.relays_asked = self.clock.time();
        let nacks = self.relays_asked + NACK;
        while self.wake_before(Some(nacks)) {}
    }

    fn nacks(&mut self) -> Vec<(usize, Vec<u8>)> {
        self.clock.advance_to(self.relays_asked + NACK);
        let nack = |(relay, seq)| {
            let relay = node_at(relay);
            let nack = GossipMessage::Nack { seq, from: MemberId(name(relay)) };
            (relay, self.packet(&[nack]))
        };
        self.outbox.requests.relays.iter().copied().map(nack).collect()
    }

    /// Does nothing, because `start_probe` handles all other timers on its way.
    fn idle(&mut self) {}

    fn gossip(&mut self) {
        let Self { protocol, outbox, .. } = self;
        protocol.handle_timer_ref("gossip", &mut |action| outbox.act(&action));
        outbox.flush();
    }

    fn waiting(&self) -> usize {
        self.protocol.queue_len()
    }

    fn wake_ups(&self) -> u64 {
        self.wake_ups
    }

    fn wire(&self) -> &Wire {
        &self.outbox.wire
    }

    fn decode(&mut self, datagram: &[u8]) -> Vec<GossipMessage> {
        let mut messages = Vec::new();
        self.outbox.codec.decode(datagram, &mut messages).expect("our own packet");
        messages
    }

    fn encode(&mut self, messages: &Vec<GossipMessage>) -> usize {
        let Outbox { codec, packet, .. } = &mut self.outbox;
        codec.start(packet);
        messages.iter().for_each(|message| codec.append(message, packet));
        packet.len()
    }
}

#[cfg(test)]
mod tests {
    use swim_core::MemberState;

    use super::*;
    use crate::{Harness, Operation};

    #[test]
    fn empty_queue_causes_no_wake_ups() {
        let mut harness = Harness::<Swim>::new(1_000);
        harness.run(Operation::IdleSecond, 600);
        assert_eq!(harness.node.other_wake_ups(), 1, "only one, just after the join");
        assert!((600..660).contains(&harness.node.wake_ups()), "{}", harness.node.wake_ups());
    }

    #[test]
    fn failed_probe_asks_relays_and_causes_a_suspicion() {
        let mut harness = Harness::<Swim>::new(1_000);
        harness.run(Operation::Probe, 1_000);
        let mut node = harness.node;
        node.start_probe();
        let (suspect, sent) = (node.pinged(), node.wire().datagrams);
        node.ask_relays();
        assert_eq!(node.outbox.requests.relays.len(), 3);
        for (relay, nack) in node.nacks() {
            node.receive(relay, &nack);
        }
        node.start_probe();
        let record = node.protocol.member(&MemberId(name(suspect))).expect("known");
        assert_eq!((record.state, node.protocol.local_health()), (MemberState::Suspect, 0));
        assert_eq!(
            node.wire().datagrams - sent,
            6 + 3 + 1 + 1,
            "pings, requests, a stream, a ping"
        );
    }

    #[test]
    fn queued_updates_are_piggybacked_on_acks() {
        let mut harness = Harness::<Swim>::new(1_000);
        let (from, ping) = harness.fresh_ping();
        harness.node.receive(from, &ping);
        let ack_len = harness.node.wire().last.len();
        assert_eq!(harness.node.waiting(), 8);
        let second_ping = harness.node.ping(from, &[]);
        harness.node.receive(from, &second_ping);
        assert!(harness.node.wire().last.len() > ack_len + 150);
    }

    #[test]
    fn only_fresh_updates_are_learned() {
        let mut harness = Harness::<Swim>::new(1_000);
        let learned = |harness: &Harness<Swim>| harness.node.protocol().stats().updates_learned;
        let before = learned(&harness);
        harness.run(Operation::PingKnown, 10);
        assert_eq!(learned(&harness), before);
        harness.run(Operation::PingFresh, 10);
        assert_eq!(learned(&harness), before + 80);
    }
}
