//! Packets of earlier versions, in `testdata/`. The `README.md` there says how to add one.

use std::collections::{HashMap, HashSet};
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs};

use prost::Message as _;
use swim_core::{
    Accusation, Coordinate, Decline, Digest, GossipMessage, Hop, Member, MemberState, MemberUpdate,
    Notice, Reachability, Recent, Said, Signature, Signed, Stamp, UnreachedReason, UserEvent,
    UserNotice, UserQuery,
};

use crate::common::{RandomMessages, alive, decode, meaning, member, packet, schema};

/// Field numbers and kinds of the schema, as the codec has them.
#[allow(dead_code, reason = "the test reads only the kinds of messages")]
#[path = "../../src/field.rs"]
mod fields;

/// The name of a packet, and the messages that it must decode to.
type Golden = (&'static str, Vec<GossipMessage>);

const EPOCH: u64 = 1_700_000_000 << 32;

fn updates() -> Vec<MemberUpdate> {
    let metadata = |pairs: &[(&str, &str)]| {
        Some(pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect())
    };
    vec![
        alive("node-1", "10.0.0.1:7946", EPOCH | 1),
        MemberUpdate {
            state: MemberState::Suspect,
            metadata: metadata(&[("role", "db"), ("zone", ""), ("", "x")]),
            ..alive("node-2", "10.0.0.2:7946", (1_700_003_600 << 32) | 300)
        },
        MemberUpdate {
            state: MemberState::Dead,
            metadata: metadata(&[]),
            ..alive("node-3", "[2001:db8::3]:7947", u64::MAX)
        },
        MemberUpdate {
            state: MemberState::Left,
            address: None,
            metadata: None,
            ..alive("n\u{f6}de-4", "[::]:0", 0)
        },
    ]
}

fn removals() -> Vec<MemberUpdate> {
    let removal = |name, incarnation, key: &str, by: &str| MemberUpdate {
        state: MemberState::Left,
        address: None,
        metadata: Some([(key.to_owned(), by.to_owned())].into()),
        ..alive(name, "[::]:0", incarnation)
    };
    vec![
        removal("node-1", EPOCH | 1, Member::REMOVED, "node-2"),
        removal("node-3", EPOCH, Member::PRUNED, ""),
    ]
}

fn coordinate() -> Coordinate {
    Coordinate::new([-1, 0, 4_000_000], Duration::from_micros(8_388_609), 0.25)
}

fn probes() -> Vec<Golden> {
    let from = || "node-1".into();
    let target = || "node-2".into();
    vec![
        ("ping", vec![GossipMessage::Ping { seq: 300, from: from() }]),
        ("ack", vec![GossipMessage::Ack { seq: 0, from: from() }]),
        (
            "ack_located",
            vec![GossipMessage::LocatedAck { seq: 300, from: from(), coordinate: coordinate() }],
        ),
        (
            "ping_req",
            vec![GossipMessage::PingReq { seq: u64::MAX, from: from(), target: target() }],
        ),
        ("nack", vec![GossipMessage::Nack { seq: 1, from: from() }]),
        ("sync_request", vec![GossipMessage::SyncRequest { from: from() }]),
        ("reachability", reachability()),
    ]
}

fn reachability() -> Vec<GossipMessage> {
    let message = |address: &str, incarnation, answer| GossipMessage::Reachability {
        node: "node-1".into(),
        address: address.parse().expect("an address"),
        incarnation,
        answer,
    };
    let mut messages = Vec::new();
    for answer in [None, Some(Reachability::Reached), Some(Reachability::Pending)] {
        messages.push(message("10.0.0.1:7946", 300, answer));
    }
    for reason in [
        UnreachedReason::NoAnswer,
        UnreachedReason::AddressNotAllowed,
        UnreachedReason::ClockAhead,
        UnreachedReason::TableFull,
    ] {
        let answer = Some(Reachability::Unreached(reason));
        messages.push(message("10.0.0.1:7946", 300, answer));
    }
    for reason in [UnreachedReason::Rejected, UnreachedReason::NameConflict] {
        messages.push(message("[2001:db8::3]:0", 0, Some(Reachability::Unreached(reason))));
    }
    messages
}

fn records() -> Vec<Golden> {
    let members = updates()[..3].iter().map(member).collect();
    let accusation =
        |update, accuser: &str, health| Accusation { update, accuser: accuser.into(), health };
    let accusations = vec![
        accusation(0, "node-2", 0),
        accusation(0, "node-5", 8),
        accusation(1, "node-5", 255),
        accusation(255, "node-1", 0),
    ];
    vec![
        ("gossip", vec![GossipMessage::Gossip { updates: updates() }]),
        ("removals", vec![GossipMessage::Gossip { updates: removals() }]),
        ("sync", vec![GossipMessage::Sync { members }]),
        ("evidence", vec![GossipMessage::Evidence { ages: vec![0, 7], accusations }]),
        ("delta", vec![GossipMessage::Delta { updates: updates(), wanted: vec![1, u32::MAX] }]),
    ]
}

/// Packets in a former encoding. Today, empty metadata has no entry.
fn former() -> Vec<Golden> {
    vec![
        ("gossip_entry_for_none", vec![GossipMessage::Gossip { updates: updates() }]),
        (
            "delta_entry_for_none",
            vec![GossipMessage::Delta { updates: updates(), wanted: vec![1, u32::MAX] }],
        ),
    ]
}

fn digests() -> Vec<Golden> {
    let one = |digest| vec![GossipMessage::Digest { digest }];
    let versions = Digest::Versions { of: 512, buckets: vec![0, 3, 511], versions: vec![7, 8] };
    vec![
        ("digest_view", one(Digest::View { hash: 0 })),
        ("digest_buckets", one(Digest::Buckets { hashes: vec![1, u64::MAX] })),
        ("digest_versions", one(versions)),
    ]
}

fn stamp(ltime: u64, id: u64) -> Stamp {
    Stamp { ltime, id }
}

fn notices() -> Vec<Golden> {
    let event = |payload: &[u8]| {
        let (origin, name) = ("node-1".into(), "deploy".to_owned());
        let event = UserEvent { origin, name, payload: payload.to_vec() };
        Said::Whole(UserNotice::Event(event.into()))
    };
    let notice = |stamp, after: &[Stamp], said| Notice {
        stamp,
        after: after.into(),
        said,
        hop: Hop::default(),
    };
    let after = [stamp(1, 7), stamp(299, u64::MAX)];
    let notices = vec![
        notice(stamp(1, 7), &[], event(&[])),
        notice(stamp(300, 1 << 40), &after, event(&[0, 255, b'v', b'2'])),
        notice(stamp(u64::MAX, 0), &[stamp(0, 1)], Said::Announced(70_000)),
    ];
    let stamps = vec![stamp(0, 5), stamp(300, 4), stamp(300, u64::MAX), stamp(u64::MAX, 0)];
    let fetch = ("fetch", vec![GossipMessage::Fetch { stamps }]);
    let notices = ("notices", vec![GossipMessage::Notices { notices }]);
    let recent = (
        "recent",
        vec![GossipMessage::Recent {
            recent: Recent { clock: 300, above: 290, upto: 299, hash: u64::MAX },
        }],
    );
    let stamps = vec![stamp(291, 3), stamp(299, 2)];
    let held = (
        "held",
        vec![GossipMessage::Held { from: "node-1".into(), above: 290, upto: 299, stamps }],
    );
    vec![notices, fetch, recent, held]
}

fn queries() -> Vec<Golden> {
    let query = UserQuery {
        origin: "node-1".into(),
        payload: vec![1],
        nodes: vec!["node-2".into(), "node-3".into()],
        metadata: vec![("role".to_owned(), "^db".to_owned()), (String::new(), String::new())],
        relays: 2,
        timeout: Duration::from_millis(1_500),
        ..UserQuery::new("uptime")
    };
    let said = Said::Whole(UserNotice::Query(query.into()));
    let notices = vec![Notice { stamp: stamp(9, 3), after: [].into(), said, hop: Hop::default() }];
    let answer = |relay, payload: Option<&[u8]>| {
        let (from, to) = ("node-2".into(), "node-1".into());
        let payload = payload.map(<[u8]>::to_vec);
        GossipMessage::QueryAnswer { query: 3, from, to, relay, payload, declined: None }
    };
    let declined = |why| {
        let (from, to) = ("node-2".into(), "node-1".into());
        let (payload, declined) = (None, Some(why));
        GossipMessage::QueryAnswer { query: 3, from, to, relay: false, payload, declined }
    };
    vec![
        ("signatures", vec![GossipMessage::Signatures { signatures: signatures() }]),
        ("relayed_acks", vec![GossipMessage::Signatures { signatures: relayed_acks() }]),
        ("query", vec![GossipMessage::Notices { notices }]),
        (
            "query_answer",
            vec![answer(false, None), answer(false, Some(&[])), answer(true, Some(&[0, 255]))],
        ),
        (
            "query_declined",
            [Decline::NoHandler, Decline::Failed, Decline::Busy].map(declined).to_vec(),
        ),
    ]
}

fn signatures() -> Vec<Signature> {
    let signature = |subject, bytes: &[u8]| Signature { subject, signature: bytes.into() };
    let leave = |member: &str, incarnation| Signed::Leave { member: member.into(), incarnation };
    vec![
        signature(Signed::Event(stamp(300, 3)), &[0, 255]),
        signature(Signed::Event(stamp(0, 0)), &[]),
        signature(Signed::Ack { query: 3, from: "node-2".into() }, &[1]),
        signature(Signed::Answer { query: 3, from: "node-2".into() }, &[2; 200]),
        signature(leave("node-2", EPOCH | 1), &[3]),
        signature(leave("node-3", 0), &[4]),
    ]
}

fn relayed_acks() -> Vec<Signature> {
    let subject =
        |seq, nonce| Signed::RelayedAck { seq, nonce, from: "node-2".into(), to: "node-1".into() };
    vec![
        Signature { subject: subject(300, 3), signature: [].into() },
        Signature { subject: subject(0, u64::MAX), signature: [1].into() },
    ]
}

fn several() -> Golden {
    let ping = GossipMessage::Ping { seq: 1, from: "node-1".into() };
    let evidence = GossipMessage::Evidence { ages: vec![], accusations: vec![] };
    let gossip = GossipMessage::Gossip { updates: vec![] };
    ("several", vec![ping, gossip, evidence])
}

fn path() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("testdata/v1.txt")
}

/// Returns the packets in the file by name, without comments.
fn stored() -> HashMap<String, Vec<u8>> {
    let text = fs::read_to_string(path()).expect("a readable file");
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let byte = |digits: &[u8]| {
        let digits = std::str::from_utf8(digits).expect("ASCII");
        u8::from_str_radix(digits, 16).expect("hexadecimal digits")
    };
    let packet = |line: &str| {
        let (name, hex) = line.split_once(' ').expect("a name and a packet");
        (name.to_owned(), hex.as_bytes().chunks(2).map(byte).collect())
    };
    lines.map(packet).collect()
}

/// Returns the bytes of a golden packet. `ADD_GOLDEN` adds a missing one, but never changes
/// another.
fn golden(name: &str, messages: &[GossipMessage]) -> Vec<u8> {
    if let Some(bytes) = stored().remove(name) {
        return bytes;
    }
    assert!(env::var_os("ADD_GOLDEN").is_some(), "no packet {name}; ADD_GOLDEN=1 adds it");
    let bytes = packet(messages).to_vec();
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    let file = fs::OpenOptions::new().append(true).open(path());
    let line = format!("\n{name} {hex}\n");
    file.and_then(|mut file| file.write_all(line.as_bytes())).expect("a writable file");
    bytes
}

/// Decodes a golden packet and compares the result with the expected messages. Returns its bytes
/// and its messages.
fn understood((name, messages): &Golden) -> (Vec<u8>, Vec<GossipMessage>) {
    let bytes = golden(name, messages);
    let (decoded, rest) = decode(&bytes).unwrap_or_else(|error| panic!("{name}: {error}"));
    let meanings = |messages: &[GossipMessage]| messages.iter().map(meaning).collect::<Vec<_>>();
    assert_eq!(meanings(&decoded), meanings(messages), "{name}");
    assert_eq!(rest, Default::default(), "{name}");
    (bytes, decoded)
}

#[test]
fn message_encoding_is_stable() {
    for file in [probes(), records(), digests(), notices(), queries(), vec![several()]].concat() {
        let (bytes, decoded) = understood(&file);
        assert_eq!(packet(&decoded), bytes, "{}", file.0);
    }
}

/// Returns the field number of each message's kind.
fn kinds(messages: &[GossipMessage]) -> HashSet<u32> {
    let encoded = schema::packet(messages).messages.into_iter().map(|it| it.encode_to_vec());
    // The key of a field is its number and three bits for its type.
    let key = |bytes: Vec<u8>| prost::decode_length_delimiter(&bytes[..]).expect("a key") as u64;
    encoded.map(|bytes| (key(bytes) >> 3) as u32).collect()
}

#[test]
fn every_kind_in_the_schema_is_tested() {
    let golden = [probes(), records(), digests(), notices(), queries()].concat();
    let golden: Vec<_> = golden.into_iter().flat_map(|(_, messages)| messages).collect();
    let (golden, random) = (kinds(&golden), kinds(&RandomMessages::new(0).one_of_each_kind()));
    for number in 1..1_000 {
        if let Some(kind) = fields::message::Kind::from_number(number) {
            assert!(golden.contains(&number), "no golden packet has a message of kind {kind:?}");
            assert!(random.contains(&number), "`RandomMessages` has no message of kind {kind:?}");
        }
    }
}

#[test]
fn former_encodings_are_decoded() {
    for file in former() {
        let (bytes, decoded) = understood(&file);
        assert!(packet(&decoded).len() < bytes.len(), "{} has the current encoding", file.0);
    }
}

#[test]
fn every_golden_packet_is_tested() {
    let lists = [probes(), records(), former(), digests(), notices(), queries(), vec![several()]];
    let tested: Vec<_> = lists.concat().iter().map(|(name, _)| *name).collect();
    for name in stored().keys() {
        assert!(tested.contains(&name.as_str()), "{name} is not in the list");
    }
}
