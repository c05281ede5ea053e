//! Frames of extensions have the bytes of the schema, and do not disturb the messages beside them.

use prost::Message as _;
use swim_core::GossipMessage;
use swim_wire::{Codec as _, ExtensionFrame};

use crate::common::schema::v1;
use crate::common::{codec, decode, packet};

fn ping() -> GossipMessage {
    GossipMessage::Ping { seq: 7, from: "a".into() }
}

fn frames(packet: &[u8]) -> Vec<v1::ExtensionFrame> {
    let mut frames = Vec::new();
    codec().decode_frames(packet, &mut |ExtensionFrame { extension, from, payload, .. }| {
        frames.push(v1::ExtensionFrame { extension, from: from.into(), payload: payload.into() });
    });
    frames
}

#[test]
fn frame_has_the_same_bytes_in_every_release() {
    let mut bytes = packet(&[]);
    bytes.clear();
    codec().append_frame(ExtensionFrame::new(300, "n1", b"\xff"), &mut bytes);
    assert_eq!(&bytes[..], b"\x2a\x0a\x08\xac\x02\x12\x02n1\x1a\x01\xff");
}

#[test]
fn frames_agree_with_prost() {
    let mut bytes = packet(&[ping()]);
    codec().append_frame(ExtensionFrame::new(u32::MAX, "n\u{f6}de", &[1; 200]), &mut bytes);
    codec().append_frame(ExtensionFrame::new(0, "", &[]), &mut bytes);
    let by_prost = v1::Packet::decode(&bytes[..]).unwrap();
    assert_eq!((by_prost.frames.len(), &by_prost.frames), (2, &frames(&bytes)));
    assert_eq!(by_prost.encode_to_vec(), bytes);
}

#[test]
fn malformed_frame_is_skipped() {
    let mut bytes = packet(&[ping()]);
    // The name of the sender is no UTF-8.
    bytes.extend_from_slice(b"\x2a\x03\x12\x01\xff");
    codec().append_frame(ExtensionFrame::new(1, "", b"next"), &mut bytes);
    assert_eq!(decode(&bytes).unwrap().0.len(), 1);
    assert_eq!(frames(&bytes).iter().map(|it| &it.payload[..]).collect::<Vec<_>>(), [b"next"]);
}
