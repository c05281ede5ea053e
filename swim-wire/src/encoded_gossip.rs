//! The bytes of the latest gossip, which a node sends to several members.

use bytes::BytesMut;
use swim_core::MessageRef;

use crate::codec::Codec;

/// Encodes messages, and reuses the bytes of a `Gossip` and its `Evidence` that are sent again. It
/// must encode each of them, or it would send older ones again.
#[derive(Debug, Default)]
pub struct EncodedGossip {
    gossip: Vec<u8>,
    evidence: Vec<u8>,
}

impl EncodedGossip {
    /// Appends a message to a packet. `again` is true if the last message of this kind was the same
    /// ([`ActionRef::Send`](swim_core::ActionRef::Send)).
    #[inline]
    pub fn append(
        &mut self,
        codec: &impl Codec,
        message: MessageRef<'_>,
        again: bool,
        packet: &mut BytesMut,
    ) {
        let last = match message {
            MessageRef::Gossip { .. } => &mut self.gossip,
            MessageRef::Evidence { .. } => &mut self.evidence,
            _ => return codec.append_ref(message, packet),
        };
        if again {
            packet.extend_from_slice(last);
            return;
        }
        let start = packet.len();
        codec.append_ref(message, packet);
        last.clear();
        last.extend_from_slice(&packet[start..]);
    }
}
