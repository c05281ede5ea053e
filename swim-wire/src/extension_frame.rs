//! The frames of extensions: bytes that travel beside the messages of a packet.

use bytes::{BufMut as _, BytesMut};

use crate::error::DecodeError;
use crate::field::{extension_frame as field, packet};
use crate::protobuf::reader::{Fields, text};
use crate::protobuf::writer::{
    delimited_len, nonempty_len, put_bytes, put_header, put_varint, varint_len,
};

/// Bytes of one extension, which no codec reads. `swim_node::extension` describes extensions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ExtensionFrame<'a> {
    /// The ID of the extension.
    pub extension: u32,
    /// The name of the sender on a stream, which does not show its port. Empty in a datagram.
    pub from: &'a str,
    /// Any bytes.
    pub payload: &'a [u8],
}

impl<'a> ExtensionFrame<'a> {
    /// Most bytes that a codec may add to a frame in a datagram besides its payload, compared with
    /// an empty frame. They are for length fields.
    pub const MAX_GROWTH: usize = 8;

    /// Creates a frame.
    pub fn new(extension: u32, from: &'a str, payload: &'a [u8]) -> Self {
        Self { extension, from, payload }
    }

    fn body_len(self) -> usize {
        varint_len(field::EXTENSION, self.extension.into())
            + nonempty_len(field::FROM, self.from.len())
            + nonempty_len(field::PAYLOAD, self.payload.len())
    }

    /// Returns its bytes in a protobuf packet.
    pub(crate) fn len(self) -> usize {
        delimited_len(packet::FRAMES, self.body_len())
    }

    pub(crate) fn append(self, to: &mut BytesMut) {
        let start = to.len();
        to.reserve(self.len());
        // The payload can be large, so it is not zeroed first.
        to.put_bytes(0, self.len() - self.payload.len());
        let out = &mut &mut to[start..];
        put_header(packet::FRAMES, self.body_len(), out);
        put_varint(field::EXTENSION, self.extension.into(), out);
        put_bytes(field::FROM, self.from.as_bytes(), out);
        if !self.payload.is_empty() {
            put_header(field::PAYLOAD, self.payload.len(), out);
            to.extend_from_slice(self.payload);
        }
    }

    fn decode(body: &'a [u8]) -> Result<Self, DecodeError> {
        let mut frame = Self::new(0, "", &[]);
        for field in Fields::of("frame", body) {
            let field = field?;
            match field.number {
                field::EXTENSION => frame.extension = field.uint32("extension")?,
                field::FROM => frame.from = text("from", field.bytes("from")?)?,
                field::PAYLOAD => frame.payload = field.bytes("payload")?,
                _ => {}
            }
        }
        Ok(frame)
    }

    /// Returns the frames of a protobuf packet. Malformed ones are skipped.
    pub(crate) fn all_in(packet: &'a [u8]) -> impl Iterator<Item = Self> {
        let fields = Fields::of("packet", packet).map_while(Result::ok);
        let frames = fields.filter(|field| field.number == packet::FRAMES);
        frames.filter_map(|field| Self::decode(field.bytes("frames").ok()?).ok())
    }
}
