//! Hot operations, each ready to run repeatedly. `.ci/budgets/instructions` counts their
//! instructions, and the tests their allocations; the preparation does not count.

use std::hint::black_box;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::engine::{Counting, alive_update, drain, engine_with_members, source};
use crate::member::Swim;
use crate::{Harness, Node as _, RandomMembers, packets};
use swim_core::engine::{
    Config, Dest, DigestRef, Engine, MemberIdx, Message, Outgoing, Output, Timer, Update,
};
use swim_core::{AdvancedGossipConfig, Coordinate, Options, Time, Timers};
use swim_wire::{Codec as _, Messages};

/// One operation with its state. [`Harness`] times only parts of an operation; here a whole call
/// counts.
pub type HotOperation = Box<dyn FnMut()>;

/// Number of updates next to a ping.
const UPDATES: usize = 8;

/// Output that stores the latest requests of the engine.
#[derive(Default)]
pub struct Sent {
    /// Member that was pinged, with the sequence number.
    pub ping: Option<(MemberIdx, u64)>,
    /// Relays that were asked, with the sequence numbers.
    pub relays: [Option<(MemberIdx, u64)>; 3],
    /// Number of messages.
    pub messages: u64,
}

impl Output<()> for Sent {
    fn send(&mut self, _: &[()], to: Dest<MemberIdx>, message: Outgoing<'_>) {
        self.messages += 1;
        let Dest::Member(member) = to else { return };
        match message {
            Message::Ping { seq } => self.ping = Some((member, seq)),
            Message::PingReq { seq, .. } => {
                self.relays.rotate_left(1);
                self.relays[2] = Some((member, seq));
            }
            _ => _ = black_box(&message),
        }
    }

    fn changed(&mut self, _: &mut [()], _: swim_core::engine::Change, _: Option<()>) {}
}

/// Creates an engine that learned `members` from the answer to its join and has an empty queue.
pub fn joined(members: RangeInclusive<usize>, options: Options) -> Engine<()> {
    let mut engine = Engine::new(Config::from(options), MemberIdx(0), (), 7);
    let (mut view, mut out) = (view(members), Counting::default());
    engine.join(Time::ZERO, &[MemberIdx(1)], &mut out);
    engine.handle_message(Time::ZERO, source(1), Message::Sync(&mut view[..]), &mut out);
    drain(&mut engine);
    engine
}

/// Returns a full view as updates for an engine.
pub fn view(members: RangeInclusive<usize>) -> Vec<Update<()>> {
    members.map(|member| alive_update(member, 0)).collect()
}

/// Sends the engine a ping with updates.
fn ping_with(engine: &mut Engine<()>, updates: &mut [Update<()>], out: &mut Sent) {
    answered_ping(engine, out);
    engine.handle_message(Time::ZERO, source(2), Message::Gossip(updates), out);
}

fn answered_ping(engine: &mut Engine<()>, out: &mut Sent) {
    let sent = out.messages;
    engine.handle_message(Time::ZERO, source(2), Message::Ping { seq: 1 }, out);
    assert!(out.messages > sent);
}

/// Answers a ping.
pub fn ping(n: usize) -> HotOperation {
    let (mut engine, mut out) = (engine_with_members(n), Sent::default());
    Box::new(move || answered_ping(&mut engine, &mut out))
}

/// Answers a ping with eight known updates.
pub fn ping_known(n: usize) -> HotOperation {
    let (mut engine, mut out, mut random) =
        (engine_with_members(n), Sent::default(), RandomMembers::default());
    Box::new(move || {
        let mut updates: [_; UPDATES] = std::array::from_fn(|_| alive_update(random.member(n), 0));
        ping_with(&mut engine, &mut updates, &mut out);
    })
}

/// Answers a ping with eight new updates about the same few members. The queue has one update for
/// each of them, and each ack carries some.
pub fn ping_fresh(n: usize) -> HotOperation {
    let (mut engine, mut out, mut version) = (engine_with_members(n), Sent::default(), 0);
    Box::new(move || {
        let mut updates: [_; UPDATES] = std::array::from_fn(|_| {
            version += 1;
            alive_update(subject(version as usize, n), version)
        });
        ping_with(&mut engine, &mut updates, &mut out);
    })
}

/// Returns one of a few members of `n`, far from each other.
fn subject(number: usize, n: usize) -> usize {
    const FEW: usize = 64;
    1 + number % FEW * (n / FEW)
}

/// Runs a protocol period: a ping and its ack.
pub fn probe_acked(n: usize) -> HotOperation {
    probe(n, None)
}

/// Runs a protocol period whose ack has a network coordinate. In practice one ack in eight has one,
/// and the others use the last one.
pub fn probe_located(n: usize) -> HotOperation {
    let mut probe = probe(n, Some(a_coordinate()));
    // The first coordinate allocates room for all.
    probe();
    probe
}

/// Returns the network coordinate of a member at another site.
pub fn a_coordinate() -> Coordinate {
    Coordinate::new([12_000, -7_000, 3_000], Duration::from_micros(400), 0.2)
}

fn probe(n: usize, coordinate: Option<Coordinate>) -> HotOperation {
    let (mut engine, mut out) = (engine_with_members(n), Sent::default());
    Box::new(move || {
        engine.start_period(Time::ZERO, &mut out);
        let (member, seq) = out.ping.take().expect("a member is pinged");
        let ack = Message::Ack { seq, member: Some(member), coordinate };
        engine.handle_message(Time::ZERO, source(member.0 as usize), ack, &mut out);
    })
}

/// Runs a protocol period whose ping fails: relays send nacks, and the member is suspected. It can
/// run fewer times than there are members.
pub fn probe_failed(n: usize) -> HotOperation {
    let (mut engine, mut out) = (joined(1..=n, Options::default()), Sent::default());
    let (mut start, mut times) = (Time::ZERO, 0);
    Box::new(move || {
        let after = |millis| start + Duration::from_millis(millis);
        engine.start_period(start, &mut out);
        let (member, _) = out.ping.expect("a member is pinged");
        engine.handle_timer(after(300), Timer::Probe(member), &mut out);
        for (relay, seq) in out.relays.into_iter().flatten() {
            let nack = Message::Nack { seq, relay: Some(relay) };
            engine.handle_message(after(700), source(relay.0 as usize), nack, &mut out);
        }
        engine.handle_timer(after(900), Timer::Probe(member), &mut out);
        start = after(1_000);
        times += 1;
        assert_eq!(engine.stats().suspicions, times);
    })
}

/// Runs a gossip round with eight updates, which stay in the queue. It can run at most 1,300 times.
pub fn gossip_round(n: usize) -> HotOperation {
    let gossip = AdvancedGossipConfig { retransmit_mult: 1_000, ..Default::default() };
    let mut engine = joined(1..=n, Options { gossip, timers: Timers::Named, ..Options::default() });
    let mut out = Sent::default();
    let mut updates: [_; UPDATES] = std::array::from_fn(|i| alive_update(subject(i, n), 1));
    let gossip = Message::Gossip(&mut updates[..]);
    engine.handle_message(Time::ZERO, source(2), gossip, &mut out);
    Box::new(move || {
        engine.handle_timer(Time::ZERO, Timer::Gossip, &mut out);
        assert_eq!(engine.queue_len(), UPDATES);
    })
}

/// Handles a digest of an equal view.
pub fn equal_digest(n: usize) -> HotOperation {
    let (mut engine, mut out) = (engine_with_members(n), Sent::default());
    let hash = engine.view_hash();
    Box::new(move || {
        let digest = Message::Digest(DigestRef::View(hash));
        engine.handle_message(Time::ZERO, source(2), digest, &mut out);
        assert_eq!(out.messages, 0);
    })
}

/// Returns a ping with `updates` known updates, about members far from each other.
fn packet(updates: usize, n: usize) -> Vec<u8> {
    let known: Vec<_> = (0..updates).map(|i| (1 + (i * 7_919) % n, 0)).collect();
    packets::ping(2, &known)
}

/// Encodes a ping with `updates` updates.
pub fn encode(updates: usize) -> HotOperation {
    let mut node = Swim::newcomer(1, true);
    let packet = packet(updates, 1_000);
    let decoded = node.decode(&packet);
    Box::new(move || assert_eq!(node.encode(&decoded), packet.len()))
}

/// Decodes a ping with `updates` updates into a reused list.
pub fn decode(updates: usize) -> HotOperation {
    let codec = packets::codec();
    let packet = packet(updates, 1_000);
    let mut kept = Messages::<'static>::default();
    Box::new(move || {
        let (mut copies, mut messages) = (Vec::new(), std::mem::take(&mut kept));
        codec.decode_ref(&packet, &mut copies, &mut messages).expect("our own packet");
        kept = messages.recycle();
    })
}

/// Handles a ping with known updates, from its bytes to the bytes of the answer.
pub fn datagram_known(updates: usize, n: usize) -> HotOperation {
    let mut node = Harness::<Swim>::new(n).node;
    let packet = packet(updates, n);
    Box::new(move || receive(&mut node, &packet, 0))
}

/// Handles a ping with eight new updates, as in [`ping_fresh`], from its bytes to the bytes of the
/// answer. It can run at most [`FRESH_PACKETS`] times.
pub fn datagram_fresh(n: usize) -> HotOperation {
    let mut node = Harness::<Swim>::new(n).node;
    let fresh = |number| (subject(number, n), number as u32);
    let packet =
        |i| node.ping(2, &(1..=UPDATES).map(|j| fresh(i * UPDATES + j)).collect::<Vec<_>>());
    let packets: Vec<_> = (0..FRESH_PACKETS).map(packet).collect();
    let mut packets = packets.into_iter();
    Box::new(move || receive(&mut node, &packets.next().expect("more packets"), UPDATES as u64))
}

/// Number of packets with new updates.
pub const FRESH_PACKETS: usize = 1_200;

/// Handles a ping of member 2 with this number of new updates, and checks the answer.
fn receive(node: &mut Swim, ping: &[u8], updates: u64) {
    let (answered, learned) =
        (node.wire().datagrams, node.core().protocol().stats().updates_learned);
    node.receive(2, ping);
    assert_eq!(node.wire().datagrams, answered + 1);
    assert_eq!(node.core().protocol().stats().updates_learned, learned + updates);
}
