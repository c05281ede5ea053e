//! The bytes of the latest gossip, which a node sends to several members.

use bytes::BytesMut;
use swim_core::MessageRef;

use crate::codec::Codec;

/// Encodes messages, and reuses the bytes of a `Gossip` that is sent again.
///
/// Pass it every `Gossip` in order, also one that you drop afterwards. Otherwise it repeats an
/// older one.
#[derive(Debug, Default)]
pub struct EncodedGossip {
    last: Vec<u8>,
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
        if !matches!(message, MessageRef::Gossip { .. }) {
            return codec.append_ref(message, packet);
        }
        if again {
            packet.extend_from_slice(&self.last);
            return;
        }
        let start = packet.len();
        codec.append_ref(message, packet);
        self.last.clear();
        self.last.extend_from_slice(&packet[start..]);
    }
}
