//! The carrier of a packet: a datagram, a frame of a stream, or the answer to one frame.

use super::header::{HEADER_LEN, is_sealed};

/// Identifies the request that a frame answers, by the header of the request, which is unique.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Question([u8; HEADER_LEN]);

/// The carrier of a packet. A packet for one carrier is rejected on another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Carrier {
    /// A datagram.
    Datagram,
    /// A frame of a stream.
    Stream,
    /// A frame that answers another frame of its stream. It is accepted only as the answer to that
    /// frame, so a recorded answer cannot be replayed to a new request.
    Answer(Question),
}

impl Carrier {
    /// Returns the carrier of the answer to `packet`.
    ///
    /// Pass the request as it is on the wire. The receiver calls this before it decrypts the
    /// request, the sender after it has encrypted the request. The answer to a plaintext request is
    /// an ordinary frame.
    pub fn answer_to(packet: &[u8]) -> Self {
        match packet.first_chunk() {
            Some(header) if is_sealed(packet) => Self::Answer(Question(*header)),
            _ => Self::Stream,
        }
    }

    /// Additional authenticated data: the header of the request, if any.
    pub(super) fn question(&self) -> &[u8] {
        match self {
            Self::Answer(question) => &question.0,
            Self::Datagram | Self::Stream => &[],
        }
    }

    pub(super) fn series(self) -> Series {
        match self {
            Self::Datagram => Series::Datagrams,
            Self::Stream | Self::Answer(_) => Series::Streams,
        }
    }
}

/// Packets that share a derived key and their sequence numbers. The value is a part of that key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Series {
    Datagrams = 1,
    Streams = 2,
    Chains = 3,
}
