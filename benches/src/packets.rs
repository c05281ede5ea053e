//! Packets of the other members.

use std::collections::HashMap;

use bytes::BytesMut;
use swim_core::{GossipMessage, MemberUpdate};
use swim_wire::{Codec as _, ProtobufCodec};

use crate::{MemberVersion, name, protocol};

/// Typical sequence number: numbers of probes start at a random number below 2^20.
const SEQ: u64 = 1_000_000;

/// Returns the codec of the cluster.
pub fn codec() -> ProtobufCodec {
    ProtobufCodec::new("swim").expect("a valid cluster name")
}

/// Returns a packet with these messages.
pub fn encode(messages: &[GossipMessage]) -> Vec<u8> {
    let (codec, mut packet) = (codec(), BytesMut::new());
    codec.start(&mut packet);
    messages.iter().for_each(|message| codec.append(message, &mut packet));
    packet.to_vec()
}

/// Returns the messages of a packet.
pub fn decode(packet: &[u8]) -> Vec<GossipMessage> {
    let mut messages = Vec::new();
    codec().decode(packet, &mut messages).expect("our own packet");
    messages
}

/// Returns a ping by a member, with updates about members without metadata.
pub fn ping(from: usize, updates: &[MemberVersion]) -> Vec<u8> {
    ping_with_metadata(from, updates, &HashMap::new())
}

pub(crate) fn ping_with_metadata(
    from: usize,
    updates: &[MemberVersion],
    metadata: &HashMap<String, String>,
) -> Vec<u8> {
    let mut messages = vec![GossipMessage::Ping { seq: SEQ, from: name(from).into() }];
    if !updates.is_empty() {
        let update = |&(member, version): &MemberVersion| MemberUpdate {
            metadata: Some(metadata.clone()),
            ..protocol::alive(member, version)
        };
        messages.push(GossipMessage::Gossip { updates: updates.iter().map(update).collect() });
    }
    encode(&messages)
}
