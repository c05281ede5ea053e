//! The tests that any [`Codec`] must pass: one function for each rule of the trait.
//!
//! A codec passes when [`run_all`] returns. A function panics when its rule is broken, and the
//! message names the rule. `make` creates the codec for the members of a cluster, whose name has 1
//! to 64 bytes.
//!
//! A codec without frames passes too, but its nodes have no keys, requests or other extensions. So
//! also run `conformance::run_with` of the crate `swim-cluster`. This codec passes both:
//!
//! ```
#![doc = include_str!("../../examples/postcard_codec.rs")]
//! ```
//!
//! The messages come from [`RandomMessages`], always with the same seeds.

mod frames;
mod messages;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

use bytes::BytesMut;
use swim_core::{GossipMessage, Member, MemberId, MemberState, MemberUpdate};

use crate::codec::Codec;
use crate::error::DecodeError;
use crate::limits::CLUSTER_BYTES;
use crate::messages::Messages;

pub use frames::frames_arrive_beside_messages;
pub use messages::RandomMessages;

/// Maximum bytes of an envelope. Encryption adds 37 bytes, and the protocol allows 128.
pub const MAX_ENVELOPE: usize = 91;

/// Maximum bytes of a `Gossip` with ten updates. The name, the IPv6 address and the metadata of
/// each update have 48 bytes together.
pub const MAX_GOSSIP: usize = 1_000;

/// Number of seeds in each test.
const SEEDS: u64 = 100;

/// The cluster of most tests.
const CLUSTER: &str = "swim";

/// Runs all conformance tests.
///
/// # Panics
///
/// If a test fails.
pub fn run_all<C: Codec>(make: impl Fn(&str) -> C) {
    start_clears_the_packet(&make);
    envelope_is_short(&make);
    packets_do_not_look_encrypted(&make);
    every_kind_arrives_unchanged(&make);
    append_adds_encoded_len_bytes(&make);
    messages_share_a_packet_in_order(&make);
    messages_can_move_to_another_packet(&make);
    gossip_fits_into_a_datagram(&make);
    packets_of_other_clusters_are_rejected(&make);
    invalid_members_are_rejected(&make);
    damaged_packets_are_rejected_or_decoded(&make);
    borrowed_messages_arrive_unchanged(&make);
    frames_arrive_beside_messages(&make);
}

/// The methods for borrowed messages, which nodes use, agree with those for owned ones.
pub fn borrowed_messages_arrive_unchanged<C: Codec>(make: impl Fn(&str) -> C) {
    let rule = "borrowed_messages_arrive_unchanged";
    let codec = make(CLUSTER);
    let earlier = [ping(1)];
    for message in (0..SEEDS).flat_map(|seed| RandomMessages::new(seed).one_of_each_kind()) {
        let mut packet = packet(&codec, &[]);
        let expected = packet.len() + codec.encoded_len_ref((&message).into());
        codec.append_ref((&message).into(), &mut packet);
        assert_eq!(packet.len(), expected, "{rule}: encoded_len_ref of {message:?}");
        let sent = [message];
        assert_same(rule, &decode(rule, &codec, &packet), &sent);
        let (mut copies, mut messages) = (Vec::new(), Messages::from(&earlier[..]));
        if let Err(error) = codec.decode_ref(&packet, &mut copies, &mut messages) {
            panic!("{rule}: an intact packet was rejected: {error}");
        }
        assert_same(rule, &messages.into_messages(), &sent);
    }
}

/// [`start`](Codec::start) removes the previous content of the buffer.
pub fn start_clears_the_packet<C: Codec>(make: impl Fn(&str) -> C) {
    let rule = "start_clears_the_packet";
    let codec = make(CLUSTER);
    let mut reused = packet(&codec, &RandomMessages::new(0).one_of_each_kind());
    codec.start(&mut reused);
    let (found, expected) = (reused.len(), packet(&codec, &[]).len());
    assert_eq!(found, expected, "{rule}: bytes in a reused buffer, and in a new one");
}

/// The envelope takes at most [`MAX_ENVELOPE`] bytes. If it is longer, nodes may not start.
pub fn envelope_is_short<C: Codec>(make: impl Fn(&str) -> C) {
    let rule = "envelope_is_short";
    let len = packet(&make(&"c".repeat(CLUSTER_BYTES)), &[]).len();
    assert!(len <= MAX_ENVELOPE, "{rule}: {len} bytes, the maximum is {MAX_ENVELOPE}");
}

/// The three lowest bits of a packet's first byte are not all set, because encrypted packets begin
/// so. A name that follows its length breaks this rule if it has 7, 15 or 23 bytes.
pub fn packets_do_not_look_encrypted<C: Codec>(make: impl Fn(&str) -> C) {
    let rule = "packets_do_not_look_encrypted";
    for letter in ["a", "g"] {
        for len in 1..=CLUSTER_BYTES {
            let packet = packet(&make(&letter.repeat(len)), &[ping(1)]);
            let first = packet.first().copied().unwrap_or_default();
            assert!(first & 7 != 7, "{rule}: {first:#04x} begins a packet of a {len}-byte cluster");
        }
    }
}

/// A message of every kind arrives with all its fields. Only the `last_update` of members is the
/// time of decoding.
pub fn every_kind_arrives_unchanged<C: Codec>(make: impl Fn(&str) -> C) {
    let rule = "every_kind_arrives_unchanged";
    let codec = make(CLUSTER);
    for seed in 0..SEEDS {
        for message in RandomMessages::new(seed).one_of_each_kind() {
            let before = Instant::now();
            let decoded = decode(rule, &codec, &packet(&codec, std::slice::from_ref(&message)));
            for member in decoded.iter().flat_map(members) {
                assert!(member.last_update >= before, "{rule}: last_update is a former time");
            }
            assert_same(rule, &decoded, &[message]);
        }
    }
}

/// [`append`](Codec::append) adds as many bytes as [`encoded_len`](Codec::encoded_len) returns, and
/// does not change the bytes before them.
pub fn append_adds_encoded_len_bytes<C: Codec>(make: impl Fn(&str) -> C) {
    let rule = "append_adds_encoded_len_bytes";
    let codec = make(CLUSTER);
    for seed in 0..SEEDS {
        let mut packet = packet(&codec, &[]);
        for message in RandomMessages::new(seed).one_of_each_kind() {
            let before = packet.clone();
            codec.append(&message, &mut packet);
            assert!(packet.starts_with(&before), "{rule}: earlier bytes changed");
            let (added, expected) = (packet.len() - before.len(), codec.encoded_len(&message));
            assert_eq!(added, expected, "{rule}: bytes added, and encoded_len of {message:?}");
        }
    }
}

/// Several messages in one packet arrive in their order. They replace the previous content of the
/// list.
pub fn messages_share_a_packet_in_order<C: Codec>(make: impl Fn(&str) -> C) {
    let rule = "messages_share_a_packet_in_order";
    let codec = make(CLUSTER);
    for seed in 0..SEEDS {
        let mut random = RandomMessages::new(seed);
        let sent: Vec<_> = (0..1 + random.below(6)).map(|_| random.message()).collect();
        assert_same(rule, &decode(rule, &codec, &packet(&codec, &sent)), &sent);
    }
}

/// The bytes of a message mean the same behind another envelope, without the messages that preceded
/// it. A node moves the last message of a full packet to the next packet.
pub fn messages_can_move_to_another_packet<C: Codec>(make: impl Fn(&str) -> C) {
    let rule = "messages_can_move_to_another_packet";
    let codec = make(CLUSTER);
    for message in RandomMessages::new(0).one_of_each_kind() {
        // The same message precedes it, so that a codec that refers to earlier values fails.
        let first = [ping(1), message.clone()];
        let mut full = packet(&codec, &first);
        let start = full.len();
        codec.append(&message, &mut full);
        let mut next = packet(&codec, &[]);
        next.extend_from_slice(&full.split_off(start));
        assert_same(rule, &decode(rule, &codec, &next), &[message]);
        assert_same(rule, &decode(rule, &codec, &full), &first);
    }
}

/// A `Gossip` with ten updates takes at most [`MAX_GOSSIP`] bytes.
pub fn gossip_fits_into_a_datagram<C: Codec>(make: impl Fn(&str) -> C) {
    let rule = "gossip_fits_into_a_datagram";
    let update = |number: u16| MemberUpdate {
        id: MemberId(format!("member-{number:09}")),
        state: MemberState::Alive,
        incarnation: (1_800_000_000 + u64::from(number)) << 32 | 1,
        address: Some(([0xfd; 16], 50_000 + number).into()),
        metadata: Some([("datacenter".to_owned(), "eu-1-b".to_owned())].into()),
    };
    let gossip = GossipMessage::Gossip { updates: (0..10).map(update).collect() };
    let len = make(CLUSTER).encoded_len(&gossip);
    assert!(
        len <= MAX_GOSSIP,
        "{rule}: ten updates have {len} bytes, the maximum is {MAX_GOSSIP}. Are field names written?"
    );
}

/// A packet with another cluster's name fails with [`DecodeError::OtherCluster`]. Nodes count this
/// error, and name it as the reason of a failed join.
pub fn packets_of_other_clusters_are_rejected<C: Codec>(make: impl Fn(&str) -> C) {
    let rule = "packets_of_other_clusters_are_rejected";
    let longest = "s".repeat(CLUSTER_BYTES);
    let names = [CLUSTER, "s", "swim2", "Swim", &longest];
    for (sender, receiver) in names.iter().flat_map(|a| names.iter().map(move |b| (a, b))) {
        let packet = packet(&make(sender), &[ping(1)]);
        let mut messages = vec![ping(2)];
        let result = make(receiver).decode(&packet, &mut messages);
        let is_rejected = matches!(result, Err(DecodeError::OtherCluster { .. }));
        let expected = if sender == receiver { "accepted" } else { "rejected with OtherCluster" };
        assert_eq!(
            is_rejected,
            sender != receiver,
            "{rule}: a packet of {sender:?} must be {expected} in {receiver:?}, which got {result:?}"
        );
        assert_eq!(messages.len(), usize::from(!is_rejected), "{rule}: messages after an error");
    }
}

/// A packet fails if it has a name without 1 to 255 bytes, or more than 64 KiB of metadata for one
/// member.
pub fn invalid_members_are_rejected<C: Codec>(make: impl Fn(&str) -> C) {
    let rule = "invalid_members_are_rejected";
    let codec = make(CLUSTER);
    let update = MemberUpdate {
        id: MemberId::from("node-1"),
        state: MemberState::Alive,
        incarnation: 1,
        address: None,
        metadata: Some([("k".to_owned(), "v".repeat(64 * 1024))].into()),
    };
    let member = Member {
        id: update.id.clone(),
        address: ([10, 0, 0, 1], 7946).into(),
        state: update.state,
        incarnation: update.incarnation,
        metadata: update.metadata.clone().unwrap_or_default(),
        last_update: Instant::now(),
    };
    for (message, fault) in [
        (GossipMessage::Ping { seq: 1, from: MemberId::from("") }, "an empty name"),
        (GossipMessage::Ping { seq: 1, from: "n".repeat(256).into() }, "a name of 256 bytes"),
        (GossipMessage::Gossip { updates: vec![update] }, "more than 64 KiB of metadata"),
        (GossipMessage::Sync { members: vec![member] }, "more than 64 KiB of metadata"),
    ] {
        let mut messages = Vec::new();
        let result = codec.decode(&packet(&codec, &[message]), &mut messages);
        assert!(result.is_err(), "{rule}: a packet with {fault} was accepted");
    }
}

/// Truncated, changed and random packets do not panic. If one is rejected, the list of messages is
/// empty.
///
/// Some of them claim huge lengths. The test finds an allocation for them only if it fails or takes
/// long. Check in your code that lengths are compared with the remaining bytes first.
pub fn damaged_packets_are_rejected_or_decoded<C: Codec>(make: impl Fn(&str) -> C) {
    let rule = "damaged_packets_are_rejected_or_decoded";
    let codec = make(CLUSTER);
    let check = |bytes: &[u8]| {
        let mut messages = vec![ping(1)];
        let result = catch_unwind(AssertUnwindSafe(|| codec.decode(bytes, &mut messages)));
        let Ok(result) = result else { panic!("{rule}: decode panicked on {bytes:02x?}") };
        assert!(result.is_ok() || messages.is_empty(), "{rule}: messages after {result:?}");
    };
    for end in 0..=packet(&codec, &[ping(1)]).len() {
        check(&packet(&codec, &[ping(1)])[..end]);
    }
    for seed in 0..SEEDS {
        let mut random = RandomMessages::new(seed);
        check(&random.bytes(600));
        let mut junk = packet(&codec, &[]);
        junk.extend_from_slice(&random.bytes(600));
        check(&junk);
        for message in random.one_of_each_kind() {
            let intact = packet(&codec, &[message]);
            check(&intact[..random.below(intact.len())]);
            // Most numbers and lengths are near the beginning.
            let start = random.below(intact.len().min(200));
            let mut changed = intact.clone();
            changed[start] ^= 1 << random.below(8);
            check(&changed);
            // A huge number, whether its bytes are fixed or continue while the highest bit is set.
            let end = intact.len().min(start + 1 + random.below(9));
            changed[start..end].fill(0xff);
            check(&changed);
            changed[end - 1] = 0x7f;
            check(&changed);
        }
    }
}

fn ping(seq: u64) -> GossipMessage {
    GossipMessage::Ping { seq, from: MemberId::from("node-1") }
}

/// Encodes `messages` as one packet.
fn packet(codec: &impl Codec, messages: &[GossipMessage]) -> BytesMut {
    let mut packet = BytesMut::new();
    codec.start(&mut packet);
    for message in messages {
        codec.append(message, &mut packet);
    }
    packet
}

/// Decodes a packet into a list that is not empty.
fn decode(rule: &str, codec: &impl Codec, packet: &[u8]) -> Vec<GossipMessage> {
    let old = MemberId::from("of an earlier packet");
    let mut messages = vec![GossipMessage::Ping { seq: 1, from: old.clone() }];
    if let Err(error) = codec.decode(packet, &mut messages) {
        panic!("{rule}: an intact packet was rejected: {error}");
    }
    let is_old =
        |it: &GossipMessage| matches!(it, GossipMessage::Ping { from, .. } if *from == old);
    assert!(!messages.iter().any(is_old), "{rule}: `decode` did not clear `messages` first");
    messages
}

fn members(message: &GossipMessage) -> &[Member] {
    if let GossipMessage::Sync { members } = message { members } else { &[] }
}

fn assert_same(rule: &str, decoded: &[GossipMessage], sent: &[GossipMessage]) {
    assert_eq!(decoded, sent, "{rule}: decoded and sent messages differ");
}
