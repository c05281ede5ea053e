//! A complete codec in the format of the crate `postcard` 2. It needs the feature `serde` of
//! `swim-core`, which also checks names and metadata.

use serde::{Deserialize, Serialize};
use swim_core::GossipMessage;
use swim_wire::{BytesMut, Codec, DecodeError, Decoded, ExtensionFrame};

const VERSION: u8 = 1;
/// One packet has the list of all members, here 65,536 of up to 128 bytes. The shortest update
/// has 6 bytes, and 120 in memory. So a packet can take more than 20 times its length.
const MAX_PACKET: usize = 8 << 20;
const MAX_ITEMS: usize = 1024;
// Each item after the envelope begins with one of these tags.
const MESSAGE: u8 = 0;
const FRAME: u8 = 1;

pub(crate) struct Postcard {
    cluster: String,
}

fn len(value: &impl Serialize) -> usize {
    postcard::serialized_size(value).expect("messages can be serialized")
}

fn put(value: &impl Serialize, packet: &mut BytesMut) {
    postcard::to_extend(value, packet).expect("messages can be serialized");
}

/// Returns a value and the bytes after it.
fn take<'a, T: Deserialize<'a>>(packet: &'a [u8]) -> Result<(T, &'a [u8]), DecodeError> {
    postcard::take_from_bytes(packet)
        .map_err(|error| DecodeError::Invalid { reason: error.to_string() })
}

impl Postcard {
    pub(crate) fn new(cluster: &str) -> Self {
        Self { cluster: cluster.to_owned() }
    }

    /// Checks a packet, and returns its messages and its frames.
    fn read<'p>(
        &self,
        packet: &'p [u8],
    ) -> Result<(Vec<GossipMessage>, Vec<ExtensionFrame<'p>>), DecodeError> {
        if packet.len() > MAX_PACKET {
            let reason = format!("{} bytes, the maximum is {MAX_PACKET}", packet.len());
            return Err(DecodeError::AboveLimit { reason });
        }
        let (version, rest) = take::<u8>(packet)?;
        if version != VERSION {
            return Err(DecodeError::OtherMajor { found: version.into() });
        }
        let (cluster, mut rest) = take::<&str>(rest)?;
        if cluster != self.cluster {
            let found = cluster.chars().take(64).collect();
            return Err(DecodeError::OtherCluster { found, expected: self.cluster.clone() });
        }
        let (mut messages, mut frames) = (Vec::new(), Vec::new());
        while let Some((&tag, item)) = rest.split_first() {
            if messages.len() + frames.len() == MAX_ITEMS {
                let reason = format!("more than {MAX_ITEMS} messages and frames");
                return Err(DecodeError::AboveLimit { reason });
            }
            rest = match tag {
                MESSAGE => {
                    let (message, after) = take(item)?;
                    messages.push(message);
                    after
                }
                FRAME => {
                    let ((extension, from, payload), after) = take(item)?;
                    frames.push(ExtensionFrame::new(extension, from, payload));
                    after
                }
                _ => return Err(DecodeError::Invalid { reason: format!("unknown tag {tag}") }),
            };
        }
        Ok((messages, frames))
    }
}

impl Codec for Postcard {
    fn start(&self, packet: &mut BytesMut) {
        packet.clear();
        put(&(VERSION, &self.cluster), packet);
    }

    fn encoded_len(&self, message: &GossipMessage) -> usize {
        len(&(MESSAGE, message))
    }

    fn append(&self, message: &GossipMessage, packet: &mut BytesMut) {
        put(&(MESSAGE, message), packet);
    }

    fn decode(
        &self,
        packet: &[u8],
        messages: &mut Vec<GossipMessage>,
    ) -> Result<Decoded, DecodeError> {
        messages.clear();
        (*messages, _) = self.read(packet)?;
        Ok(Decoded::default())
    }

    fn frame_len(&self, frame: ExtensionFrame<'_>) -> Option<usize> {
        Some(len(&(FRAME, frame.extension, frame.from, frame.payload)))
    }

    fn append_frame(&self, frame: ExtensionFrame<'_>, packet: &mut BytesMut) {
        put(&(FRAME, frame.extension, frame.from, frame.payload), packet);
    }

    fn decode_frames(&self, packet: &[u8], each: &mut dyn FnMut(ExtensionFrame<'_>)) {
        let (_, frames) = self.read(packet).unwrap_or_default();
        frames.into_iter().for_each(each);
    }
}

fn main() {
    // In your test:
    swim_wire::conformance::run_all(Postcard::new);
}
