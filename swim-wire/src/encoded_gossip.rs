//! The bytes of the latest gossip, which a node sends to several members.

use bytes::BytesMut;
use swim_core::MessageRef;

use crate::codec::Codec;

/// Encodes messages, and reuses the bytes of a `Gossip` that is sent again.
///
/// Call `append` for every `Gossip`, even if you then drop the packet. Otherwise `again` repeats an
/// older message.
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
        codec: &(impl Codec + ?Sized),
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
