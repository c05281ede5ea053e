//! Shared helpers: arbitrary messages, a form in which messages compare, and prost's derived types.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Debug;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::Instant;

use bytes::BytesMut;
use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;
use swim_core::{
    Accusation, Coordinate, GossipMessage, Member, MemberId, MemberState, MemberUpdate, Notice,
    UserNotice,
};
use swim_wire::{Codec, DecodeError, Decoded, ProtobufCodec};

pub(crate) mod memory;
/// The file itself, because the published package is tested without the feature `conformance`.
#[allow(dead_code, unreachable_pub)]
#[path = "../../../src/conformance/messages.rs"]
mod messages;
pub(crate) mod schema;

pub(crate) use messages::RandomMessages;

/// The codec of most tests.
pub(crate) fn codec() -> ProtobufCodec {
    ProtobufCodec::new("swim").expect("a valid name")
}

/// Encodes `messages` as one packet.
pub(crate) fn packet(messages: &[GossipMessage]) -> BytesMut {
    let mut packet = BytesMut::new();
    codec().start(&mut packet);
    for message in messages {
        codec().append(message, &mut packet);
    }
    packet
}

/// Decodes `packet`.
pub(crate) fn decode(packet: &[u8]) -> Result<(Vec<GossipMessage>, Decoded), DecodeError> {
    let mut messages = Vec::new();
    codec().decode(packet, &mut messages).map(|decoded| (messages, decoded))
}

type Record<'a> =
    (&'a MemberId, MemberState, u64, Option<SocketAddr>, Option<BTreeMap<&'a String, &'a String>>);

fn record(update: &MemberUpdate) -> Record<'_> {
    let metadata = update.metadata.as_ref().map(|metadata| metadata.iter().collect());
    (&update.id, update.state, update.incarnation, update.address, metadata)
}

/// Formats a message for comparisons: metadata is sorted, and times are omitted.
pub(crate) fn meaning(message: &GossipMessage) -> String {
    match message {
        GossipMessage::Gossip { updates } => {
            format!("Gossip {:?}", updates.iter().map(record).collect::<Vec<_>>())
        }
        GossipMessage::Delta { updates, wanted } => {
            format!("Delta {:?} {wanted:?}", updates.iter().map(record).collect::<Vec<_>>())
        }
        GossipMessage::Sync { members } => {
            let updates: Vec<_> = members.iter().map(as_update).collect();
            format!("Sync {:?}", updates.iter().map(record).collect::<Vec<_>>())
        }
        other => format!("{other:?}"),
    }
}

fn as_update(member: &Member) -> MemberUpdate {
    MemberUpdate {
        id: member.id.clone(),
        state: member.state,
        incarnation: member.incarnation,
        address: Some(member.address),
        metadata: Some(member.metadata.clone()),
    }
}

/// An Alive update with an address and empty metadata.
pub(crate) fn alive(name: &str, address: &str, incarnation: u64) -> MemberUpdate {
    MemberUpdate {
        id: MemberId::from(name),
        state: MemberState::Alive,
        incarnation,
        address: Some(address.parse().expect("an address")),
        metadata: Some(HashMap::new()),
    }
}

/// Converts an update with an address to a member.
pub(crate) fn member(update: &MemberUpdate) -> Member {
    Member {
        id: update.id.clone(),
        address: update.address.expect("an address"),
        state: update.state,
        incarnation: update.incarnation,
        metadata: update.metadata.clone().unwrap_or_default(),
        last_update: Instant::now(),
    }
}

/// Arbitrary bytes from one seed. A strategy for each byte would take most of the tests' time.
pub(crate) fn bytes(len: Range<usize>) -> impl Strategy<Value = Vec<u8>> {
    (any::<u64>(), len).prop_map(|(seed, len)| random(seed).take(len).map(|it| it as u8).collect())
}

/// Arbitrary characters of 1 to 4 bytes in UTF-8, from one seed too.
#[cfg(feature = "seal")]
pub(crate) fn text(chars: Range<usize>) -> impl Strategy<Value = String> {
    let char = |it: u64| {
        let bits = [7, 11, 16, 21][(it >> 32) as usize % 4];
        char::from_u32(it as u32 % (1 << bits))
    };
    (any::<u64>(), chars)
        .prop_map(move |(seed, len)| random(seed).filter_map(char).take(len).collect())
}

/// SplitMix64.
fn random(mut state: u64) -> impl Iterator<Item = u64> {
    std::iter::repeat_with(move || {
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (state ^ state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    })
}

/// A message or a part of one, from the generator of the conformance tests.
fn generated<T: Debug>(part: fn(&mut RandomMessages) -> T) -> impl Strategy<Value = T> {
    any::<u64>().prop_map(move |seed| part(&mut RandomMessages::new(seed)))
}

pub(crate) fn name() -> impl Strategy<Value = MemberId> {
    generated(RandomMessages::name)
}

pub(crate) fn metadata() -> impl Strategy<Value = HashMap<String, String>> {
    generated(RandomMessages::metadata)
}

pub(crate) fn update() -> impl Strategy<Value = MemberUpdate> {
    generated(RandomMessages::update)
}

pub(crate) fn accusation() -> impl Strategy<Value = Accusation> {
    generated(RandomMessages::accusation)
}

pub(crate) fn notice() -> impl Strategy<Value = Notice<UserNotice>> {
    generated(RandomMessages::notice)
}

pub(crate) fn coordinate() -> impl Strategy<Value = Coordinate> {
    generated(RandomMessages::coordinate)
}

pub(crate) fn message() -> impl Strategy<Value = GossipMessage> {
    generated(RandomMessages::message)
}

/// The usual number of cases. A failed case is saved beside the test, and runs first the next time.
pub(crate) fn config() -> ProptestConfig {
    let beside = FileFailurePersistence::WithSource("regressions");
    ProptestConfig { failure_persistence: Some(Box::new(beside)), ..ProptestConfig::default() }
}

/// Returns true if a slow test must return at once, and reports it as skipped. The machine lacks
/// nothing, so `SWIM_REQUIRE=1` does not apply. The harness would hide the output of `eprintln!`.
pub(crate) fn skip_unless_sweep() -> bool {
    if std::env::var_os("SWIM_SWEEP").is_some_and(|it| it == "1") {
        return false;
    }
    let thread = std::thread::current();
    let line = format!("SKIPPED: {}: it needs SWIM_SWEEP=1\n", thread.name().unwrap_or("a test"));
    let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
    true
}
