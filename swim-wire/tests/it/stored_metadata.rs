//! Stored metadata is sent in the codec's own encoding, whichever bytes a peer has chosen.

use bytes::BytesMut;
use swim_core::{GossipMessage, MessageRef, Metadata, UpdateRef};
use swim_wire::{Codec as _, Messages};

use crate::common::{alive, codec, decode, packet};

/// Returns a packet with one update whose metadata is `body`, of 8 to 127 bytes.
fn packet_with(body: &[u8]) -> BytesMut {
    let mut update = alive("n1", "10.0.0.1:7946", 1);
    update.metadata = Some([("~".to_owned(), "x".repeat(body.len() - 7))].into());
    let mut packet = packet(&[GossipMessage::Gossip { updates: vec![update] }]);
    let start = packet.windows(3).position(|bytes| bytes == b"\x01~\x12");
    let start = start.unwrap() - 3;
    packet[start..start + body.len()].copy_from_slice(body);
    packet
}

/// Stores the metadata of the update in a packet, and encodes the update again.
fn forwarded(received: &[u8]) -> BytesMut {
    let (mut copies, mut messages) = (Vec::new(), Messages::default());
    codec().decode_ref(received, &mut copies, &mut messages).unwrap();
    let Some(MessageRef::Gossip { updates }) = messages.iter().next() else { panic!("no gossip") };
    let update = updates.iter().next().unwrap();
    let stored = Metadata::from(update.metadata.unwrap());
    let updates = [UpdateRef { metadata: Some((&stored).into()), ..update }];
    let mut sent = packet(&[]);
    codec().append_ref(MessageRef::Gossip { updates: updates[..].into() }, &mut sent);
    sent
}

#[test]
fn forwarded_metadata_is_canonical() {
    // An omitted empty value leaves two bytes below `metadata_len`, which a peer can fill.
    let bodies: [(&str, &[u8]); 9] = [
        ("canonical", b"\n\x06\n\x01a\x12\x01x\n\x06\n\x01b\x12\x01y"),
        ("not ASCII", b"\n\x07\n\x01a\x12\x02\xc3\xa4"),
        ("unsorted", b"\n\x06\n\x01b\x12\x01x\n\x06\n\x01a\x12\x01y"),
        ("repeated key", b"\n\x06\n\x01a\x12\x01x\n\x06\n\x01a\x12\x01y"),
        ("replaced key that is not UTF-8", b"\n\x06\n\x01\xff\n\x01a\n\x03\n\x01b"),
        ("unknown field", b"\n\x03\n\x01a\n\x03\n\x01b\x10\x01"),
        ("value before key", b"\n\x06\x12\x01x\n\x01a"),
        ("written empty value", b"\n\x06\n\x01a\x12\x01x\n\x05\n\x01b\x12\x00"),
        ("padded length", b"\n\x83\x00\n\x01a\n\x03\n\x01b"),
    ];
    for (case, body) in bodies {
        let received = packet_with(body);
        assert_eq!(forwarded(&received), packet(&decode(&received).unwrap().0), "{case}");
    }
}
