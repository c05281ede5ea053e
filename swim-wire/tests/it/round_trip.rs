//! Messages arrive as they were sent, here and in another implementation of the schema. So do the
//! lengths of stream frames.

use std::collections::HashMap;

use proptest::collection::vec;
use proptest::prelude::*;
use prost::Message;
use swim_core::internal::{Label, Leg};
use swim_core::{GossipMessage, Hop, Notice, Said, Stamp, UserEvent, UserNotice};
use swim_wire::{Codec, FrameError, decode_frame_header, encode_frame_header};

use crate::common::{self, codec, decode, meaning, message, packet, schema};

fn meanings(messages: &[GossipMessage]) -> Vec<String> {
    messages.iter().map(meaning).collect()
}

proptest! {
    #![proptest_config(common::config())]

    #[test]
    fn messages_arrive_unchanged_and_in_order(messages in vec(message(), 0..6)) {
        let (decoded, rest) = decode(&packet(&messages)).unwrap();
        prop_assert_eq!(meanings(&decoded), meanings(&messages));
        prop_assert_eq!(rest, Default::default());
    }

    #[test]
    fn encoded_len_matches_append(message in message()) {
        let mut packet = packet(&[]);
        let before = packet.len();
        codec().append(&message, &mut packet);
        prop_assert_eq!(packet.len() - before, codec().encoded_len(&message));
    }

    #[test]
    fn bytes_match_the_derived_types(messages in vec(message(), 0..6)) {
        let derived = schema::packet(&messages);
        let packet = packet(&messages);
        prop_assert_eq!(&derived.encode_to_vec(), &packet);
        prop_assert_eq!(schema::v1::Packet::decode(&packet[..]).unwrap(), derived);
    }

    #[test]
    fn equal_messages_have_equal_bytes(message in message()) {
        // A decoded map may have another iteration order.
        let (decoded, _) = decode(&packet(std::slice::from_ref(&message))).unwrap();
        prop_assert_eq!(packet(&decoded), packet(&[message]));
    }
}

#[test]
fn decode_clears_the_buffer() {
    let ping = || GossipMessage::Ping { seq: 1, from: "a".into() };
    let mut messages = vec![ping(), ping(), ping()];
    codec().decode(&packet(&[ping()]), &mut messages).unwrap();
    assert_eq!(messages.len(), 1);
    codec().decode(b"junk", &mut messages).unwrap_err();
    assert!(messages.is_empty());
}

#[test]
fn start_clears_the_packet() {
    let mut reused = packet(&[GossipMessage::Ping { seq: 1, from: "a".into() }]);
    codec().start(&mut reused);
    assert_eq!(reused, packet(&[]));
}

#[test]
fn empty_metadata_differs_from_unknown_metadata() {
    let update = |metadata| swim_core::MemberUpdate {
        metadata,
        ..common::alive("a", "10.0.0.1:7946", u64::MAX)
    };
    let some = HashMap::from([("k".to_owned(), "v".to_owned())]);
    for told in [
        vec![None, Some(HashMap::new())],
        vec![Some(HashMap::new()), None, Some(some), None, Some(HashMap::new())],
    ] {
        let updates = told.iter().cloned().map(update).collect();
        let (decoded, _) = decode(&packet(&[GossipMessage::Gossip { updates }])).unwrap();
        let GossipMessage::Gossip { updates } = &decoded[0] else { panic!("not a gossip") };
        assert!(updates.iter().map(|update| &update.metadata).eq(&told));
    }
}

#[test]
fn event_with_the_longest_name_arrives() {
    let name = "n".repeat(UserEvent::MAX_NAME);
    let event = UserEvent { origin: "a".into(), name, payload: vec![] };
    let said = Said::Whole(UserNotice::Event(event.into()));
    let notice =
        Notice { stamp: Stamp { ltime: 1, id: 1 }, after: [].into(), said, hop: Hop::default() };
    let sent = GossipMessage::Notices { notices: vec![notice] };
    let (decoded, _) = decode(&packet(std::slice::from_ref(&sent))).unwrap();
    assert_eq!(meanings(&decoded), meanings(&[sent]));
}

#[test]
fn header_round_trips_for_all_lengths() {
    for len in [1, 255, 256, 16 * 1024 * 1024, u32::MAX as usize] {
        let header = encode_frame_header(len).unwrap();
        assert_eq!(decode_frame_header(header, len), Ok(len));
        let refused = decode_frame_header(header, len - 1);
        assert_eq!(refused, Err(FrameError::TooLong { len, max: len - 1 }));
    }
}

#[test]
fn empty_frames_are_rejected_on_both_sides() {
    assert_eq!(encode_frame_header(0), Err(FrameError::Empty));
    assert_eq!(decode_frame_header([0; 4], 1_024), Err(FrameError::Empty));
}

#[test]
#[cfg(target_pointer_width = "64")]
fn frame_of_4_gib_is_rejected() {
    let (len, max) = (u32::MAX as usize + 1, u32::MAX as usize);
    assert_eq!(encode_frame_header(len), Err(FrameError::TooLong { len, max }));
}

#[test]
fn age_and_label_arrive_or_stay_unknown() {
    let label = |token, sent, leg| Some(Label { token, sent, leg });
    for (age_ms, label) in [
        (None, None),
        (Some(0), label(0, 0, Leg::Down)),
        (Some(128), label(u32::MAX, u16::MAX, Leg::Up)),
        (Some(u32::MAX), label(7, 128, Leg::Confirmation)),
    ] {
        let (stamp, mut hop) = (Stamp { ltime: 1, id: 1 }, Hop::default());
        (hop.age_ms, hop.label) = (age_ms, label);
        let notices = vec![Notice { stamp, after: [].into(), said: Said::Announced(9), hop }];
        let sent = [GossipMessage::Notices { notices }];
        assert_eq!(decode(&packet(&sent)).unwrap().0, sent);
    }
}
