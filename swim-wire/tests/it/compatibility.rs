//! Packets of newer versions and of other clusters.

use prost::Message;
use swim_core::{Decline, GossipMessage, Reachability, UnreachedReason};
use swim_wire::{CodecError, DecodeError, Limits, ProtobufCodec};

use crate::common::{self, decode, packet, schema};

#[derive(Clone, Copy)]
enum WireType {
    Varint = 0,
    SixtyFourBit = 1,
    LengthDelimited = 2,
    StartGroup = 3,
    EndGroup = 4,
    ThirtyTwoBit = 5,
}

fn encode_key(field: u32, wire_type: WireType, bytes: &mut Vec<u8>) {
    // A length is a varint, like a key.
    prost::encode_length_delimiter((field << 3 | wire_type as u32) as usize, bytes).unwrap();
}

fn ping() -> GossipMessage {
    GossipMessage::Ping { seq: 1, from: "a".into() }
}

fn delimited(field: u32, body: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_key(field, WireType::LengthDelimited, &mut bytes);
    prost::encode_length_delimiter(body.len(), &mut bytes).unwrap();
    bytes.extend_from_slice(body);
    bytes
}

/// Field 100 with each wire type, including a group.
fn unknown_fields() -> Vec<u8> {
    let mut bytes = delimited(100, b"more");
    encode_key(100, WireType::Varint, &mut bytes);
    prost::encode_length_delimiter(usize::MAX, &mut bytes).unwrap();
    encode_key(100, WireType::SixtyFourBit, &mut bytes);
    bytes.extend([0; 8]);
    encode_key(100, WireType::ThirtyTwoBit, &mut bytes);
    bytes.extend([0; 4]);
    encode_key(100, WireType::StartGroup, &mut bytes);
    bytes.extend(delimited(1, b"inside"));
    encode_key(100, WireType::EndGroup, &mut bytes);
    bytes
}

#[test]
fn unknown_message_kinds_are_skipped_and_counted() {
    let mut bytes = packet(&[ping()]).to_vec();
    bytes.extend(delimited(4, &delimited(77, b"a kind of tomorrow")));
    bytes.extend(delimited(4, &[]));
    // A digest with an unknown kind of summary.
    bytes.extend(delimited(4, &delimited(9, &delimited(8, b"finer"))));
    bytes.extend(&packet(&[ping()])[packet(&[]).len()..]);
    // A notice with an unknown kind of content.
    bytes.extend(delimited(4, &delimited(11, &delimited(1, &delimited(77, b"more")))));
    let (messages, decoded) = decode(&bytes).unwrap();
    assert_eq!(messages.len(), 3);
    assert_eq!((decoded.skipped_kinds, decoded.skipped_fields), (4, 0));
}

#[test]
fn unknown_fields_are_skipped_at_every_level() {
    let news = unknown_fields();
    let with_news = |body: &[u8]| [body, &news].concat();
    let named = with_news(&delimited(2, b"a"));
    let accused = with_news(&delimited(2, b"a"));
    let entry = with_news(&delimited(1, b"key"));
    let metadata = with_news(&delimited(1, &entry));
    let columns = [delimited(1, b"a"), delimited(2, &[32]), delimited(4, &[0])].concat();
    let updates = with_news(&[columns, delimited(5, &metadata)].concat());
    let versions = [vec![0x08, 4], news.clone()].concat();
    let event = with_news(&[delimited(1, b"a"), delimited(2, b"b")].concat());
    let query = [delimited(1, b"a"), delimited(2, b"b"), delimited(5, &news)].concat();
    let query = with_news(&query);
    let kinds = [
        (1, named),
        (6, with_news(&delimited(1, b"a"))),
        (4, updates.clone()),
        (8, with_news(&delimited(2, &accused))),
        (9, with_news(&delimited(2, &with_news(&delimited(1, &[0; 8]))))),
        (9, delimited(3, &versions)),
        (10, with_news(&delimited(1, &updates))),
        (11, with_news(&delimited(1, &with_news(&delimited(6, &event))))),
        (11, delimited(1, &delimited(7, &query))),
        (12, with_news(&[])),
        (13, with_news(&[])),
        (14, with_news(&[delimited(1, b"a"), delimited(4, &news)].concat())),
        (15, with_news(&[delimited(2, b"a"), delimited(3, b"b")].concat())),
    ];
    // Levels with unknown fields: in the messages, in each of these, in the packet.
    let levels = [1, 1, 3, 2, 2, 1, 4, 3, 2, 1, 1, 2, 1].iter().sum::<u32>();
    let levels = levels + kinds.len() as u32 + 1;
    let mut bytes = packet(&[]).to_vec();
    for (kind, body) in &kinds {
        bytes.extend(delimited(4, &with_news(&delimited(*kind, body))));
    }
    let (messages, decoded) = decode(&with_news(&bytes)).unwrap();
    assert_eq!(messages.len(), kinds.len());
    assert_eq!((decoded.skipped_kinds, decoded.skipped_fields), (0, 5 * levels));
}

#[test]
fn unknown_decline_reason_counts_as_failed() {
    for (number, why) in [
        (0, None),
        (1, Some(Decline::NoHandler)),
        (2, Some(Decline::Failed)),
        (3, Some(Decline::Busy)),
        (4, Some(Decline::Deploying)),
        (5, Some(Decline::LastInstance)),
        (6, Some(Decline::Failed)),
        (u32::MAX, Some(Decline::Failed)),
    ] {
        let answer = schema::v1::QueryAnswer {
            from: "a".to_owned(),
            to: "b".to_owned(),
            declined: number,
            ..Default::default()
        };
        let mut bytes = packet(&[]).to_vec();
        bytes.extend(delimited(4, &delimited(15, &answer.encode_to_vec())));
        let (messages, _) = decode(&bytes).unwrap();
        let GossipMessage::QueryAnswer { declined, payload: None, .. } = &messages[0] else {
            panic!("{messages:?}");
        };
        assert_eq!(*declined, why);
    }
}

#[test]
fn unknown_reachability_answer_counts_as_rejected() {
    for number in [9, u32::MAX] {
        let answer = schema::v1::Reachability {
            node: "a".to_owned(),
            address: vec![1; 6],
            answer: number,
            ..Default::default()
        };
        let mut bytes = packet(&[]).to_vec();
        bytes.extend(delimited(4, &delimited(16, &answer.encode_to_vec())));
        let (messages, _) = decode(&bytes).unwrap();
        let GossipMessage::Reachability { answer, .. } = &messages[0] else {
            panic!("{messages:?}");
        };
        assert_eq!(*answer, Some(Reachability::Unreached(UnreachedReason::Rejected)));
    }
}

#[test]
fn signature_of_an_unknown_subject_is_skipped() {
    let of = |subject| schema::v1::Signature { subject, ..Default::default() };
    let signatures = schema::v1::Signatures { signatures: vec![of(5), of(0), of(u32::MAX)] };
    let mut bytes = packet(&[]).to_vec();
    bytes.extend(delimited(4, &delimited(17, &signatures.encode_to_vec())));
    let (messages, decoded) = decode(&bytes).unwrap();
    let [GossipMessage::Signatures { signatures }] = &messages[..] else { panic!("{messages:?}") };
    assert_eq!((signatures.len(), decoded.skipped_kinds), (1, 2));
}

#[test]
fn newer_minor_version_is_accepted() {
    let newer = schema::v1::Packet { minor: 7, ..schema::packet(&[ping()]) };
    let (messages, decoded) = decode(&newer.encode_to_vec()).unwrap();
    assert_eq!((messages.len(), decoded.minor), (1, 7));
}

#[test]
fn other_major_versions_are_rejected() {
    for found in [0, 2, u32::MAX] {
        let packet = schema::v1::Packet { major: found, ..schema::packet(&[ping()]) };
        let refused = decode(&packet.encode_to_vec()).unwrap_err();
        assert_eq!(refused, DecodeError::OtherMajor { found });
    }
    assert_eq!(decode(&[]).unwrap_err(), DecodeError::OtherMajor { found: 0 });
    // The bytes after the version are not protobuf, as a future layout may have it.
    let tomorrow = [0x08, 2, 0xff, 0xff];
    assert_eq!(decode(&tomorrow).unwrap_err(), DecodeError::OtherMajor { found: 2 });
}

#[test]
fn other_clusters_are_rejected_by_name() {
    let refused = |cluster: &str| {
        let packet = schema::v1::Packet { cluster: cluster.into(), ..schema::packet(&[ping()]) };
        decode(&packet.encode_to_vec()).unwrap_err()
    };
    for found in ["staging", "", &"c".repeat(64)] {
        let (found, expected) = (found.to_owned(), "swim".to_owned());
        assert_eq!(refused(&found.clone()), DecodeError::OtherCluster { found, expected });
    }
    let long = DecodeError::NameTooLong { field: "cluster", len: 65, max: 64 };
    assert_eq!(refused(&"c".repeat(65)), long);
    assert_eq!(
        refused("staging").to_string(),
        r#"packet of cluster "staging", this node is in "swim""#
    );
}

#[test]
fn fields_are_read_in_any_order() {
    // Other protobuf writers may write the envelope last, names last and metadata first.
    let gossip = [
        delimited(5, &[]),
        delimited(4, &[0, 0]),
        delimited(2, &[0, 32]),
        delimited(1, b"a"),
        delimited(1, b"b"),
    ];
    let mut bytes = delimited(4, &delimited(4, &gossip.concat()));
    bytes.extend(packet(&[]));
    let (messages, _) = decode(&bytes).unwrap();
    let GossipMessage::Gossip { updates } = &messages[0] else { panic!("not a gossip") };
    assert_eq!((updates[0].id.as_str(), updates[1].id.as_str()), ("a", "b"));
    assert!(updates[0].metadata.is_none() && updates[1].metadata.is_some());
}

/// Encodes a column of numbers in a packed run, without runs, or in two runs.
fn column(field: u32, wire_type: WireType, numbers: &[&[u8]], parts: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    match parts {
        0 => numbers.iter().for_each(|number| {
            encode_key(field, wire_type, &mut bytes);
            bytes.extend_from_slice(number);
        }),
        _ => numbers
            .chunks(numbers.len().div_ceil(parts))
            .for_each(|run| bytes.extend(delimited(field, &run.concat()))),
    }
    bytes
}

#[test]
fn columns_are_read_in_any_encoding() {
    use WireType::{SixtyFourBit, ThirtyTwoBit, Varint};
    let decoded = |parts| {
        let varints = |field, numbers| column(field, Varint, numbers, parts);
        let fixed64 =
            |field| column(field, SixtyFourBit, &[&[1; 8], &[2; 8], &[3; 8], &[4; 8]], parts);
        let fixed32 = |field| column(field, ThirtyTwoBit, &[&[1; 4], &[2; 4], &[3; 4]], parts);
        let four: &[&[u8]] = &[&[1], &[0x80, 1], &[2], &[3]];
        let names = [delimited(1, b"a"), delimited(1, b"b"), delimited(1, b"c")].concat();
        // States and counters without addresses, and epochs that grow.
        let status = varints(2, &[&[0x40], &[0xc1, 1], &[0x02]]);
        let updates = [names, status, varints(4, &[&[2], &[0x80, 2], &[0]])].concat();
        let versions = [vec![0x08, 0x80, 2], varints(2, four[..2].as_ref()), fixed32(3)].concat();
        let event = [vec![0x10, 0x80, 2], fixed64(3), varints(4, four), vec![0x28, 9]].concat();
        let kinds = [
            (4, updates.clone()),
            (9, delimited(2, &fixed64(1))),
            (9, delimited(3, &versions)),
            (10, [delimited(1, &updates), fixed32(2)].concat()),
            (11, delimited(1, &event)),
            (12, [fixed64(1), varints(2, four)].concat()),
        ];
        let mut bytes = packet(&[]).to_vec();
        for (kind, body) in &kinds {
            bytes.extend(delimited(4, &delimited(*kind, body)));
        }
        let (messages, _) = decode(&bytes).unwrap();
        assert_eq!(messages.len(), kinds.len());
        messages.iter().map(common::meaning).collect::<Vec<_>>()
    };
    let packed = decoded(1);
    assert_eq!([decoded(0), decoded(2), decoded(3)], [packed.clone(), packed.clone(), packed]);
}

#[test]
fn invalid_settings_are_rejected() {
    let cluster = |len| CodecError::ClusterName { len, max: 64 };
    assert_eq!(ProtobufCodec::new("").unwrap_err(), cluster(0));
    assert_eq!(ProtobufCodec::new("c".repeat(65)).unwrap_err(), cluster(65));
    assert_eq!(ProtobufCodec::new("prod").unwrap().cluster(), "prod");
    let limited = |limits| ProtobufCodec::with_limits("swim", limits).unwrap_err();
    let names = limited(Limits { name_bytes: 256, ..Limits::default() });
    assert_eq!(names, CodecError::Limit { limit: "name_bytes", value: 256, max: 255 });
    let metadata = limited(Limits { metadata_bytes: 65_537, ..Limits::default() });
    assert_eq!(metadata.to_string(), "limit metadata_bytes is 65537, the maximum is 65536");
}

#[test]
fn explicit_zero_means_no_decline_reason() {
    let answer = |declined| GossipMessage::QueryAnswer {
        query: 1,
        from: "a".into(),
        to: "b".into(),
        relay: false,
        payload: None,
        declined,
    };
    let mut bytes = packet(&[answer(Some(Decline::Busy))]);
    assert_eq!(std::mem::take(bytes.last_mut().unwrap()), 3);
    let (messages, _) = decode(&bytes).unwrap();
    assert_eq!(common::meaning(&messages[0]), common::meaning(&answer(None)));
}
