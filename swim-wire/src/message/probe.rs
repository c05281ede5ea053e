//! `Probe`, the body of `Ping`, `Ack`, `PingReq` and `Nack`.

use swim_core::Coordinate;

use crate::error::DecodeError;
use crate::field::probe as field;
use crate::protobuf::reader::Fields;
use crate::protobuf::writer::{Out, nonempty_len, put_bytes, put_varint, varint_len};
use crate::tally::Tally;

/// The fields of a probe message, borrowed from a message or a packet.
pub(crate) struct Probe<'a> {
    pub(crate) seq: u64,
    pub(crate) from: &'a [u8],
    /// Empty except in a `PingReq`.
    pub(crate) target: &'a [u8],
    /// Only in some `Ack`s.
    pub(crate) coordinate: Option<&'a [u8; Coordinate::LEN]>,
}

impl<'a> Probe<'a> {
    #[inline]
    pub(crate) fn new(seq: u64, from: &'a str) -> Self {
        Self { seq, from: from.as_bytes(), target: &[], coordinate: None }
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        varint_len(field::SEQ, self.seq)
            + nonempty_len(field::FROM, self.from.len())
            + nonempty_len(field::TARGET, self.target.len())
            + nonempty_len(field::COORDINATE, self.coordinate.map_or(0, |_| Coordinate::LEN))
    }

    #[inline]
    pub(crate) fn put(&self, packet: &mut Out<'_>) {
        put_varint(field::SEQ, self.seq, packet);
        put_bytes(field::FROM, self.from, packet);
        put_bytes(field::TARGET, self.target, packet);
        if let Some(coordinate) = self.coordinate {
            put_bytes(field::COORDINATE, coordinate, packet);
        }
    }

    #[inline]
    pub(crate) fn decode(body: &'a [u8], tally: &mut Tally<'_>) -> Result<Self, DecodeError> {
        let mut probe = Self { seq: 0, from: &[], target: &[], coordinate: None };
        for field in Fields::of("probe", body) {
            let field = field?;
            match field.number {
                field::SEQ => probe.seq = field.uint64("seq")?,
                field::FROM => probe.from = field.bytes("from")?,
                field::TARGET => probe.target = field.bytes("target")?,
                field::COORDINATE => {
                    probe.coordinate = Some(coordinate(field.bytes("coordinate")?)?);
                }
                _ => tally.decoded.skipped_fields += 1,
            }
        }
        Ok(probe)
    }

    #[inline]
    pub(crate) fn from(&self, tally: &Tally<'_>) -> Result<&'a str, DecodeError> {
        tally.name_text("from", self.from)
    }

    #[inline]
    pub(crate) fn target(&self, tally: &Tally<'_>) -> Result<&'a str, DecodeError> {
        tally.name_text("target", self.target)
    }
}

/// Any bytes of the right length are a coordinate. The protocol checks whether it is plausible.
#[inline]
fn coordinate(bytes: &[u8]) -> Result<&[u8; Coordinate::LEN], DecodeError> {
    let (found, expected) = (bytes.len(), Coordinate::LEN);
    bytes.try_into().map_err(|_| DecodeError::Coordinate { found, expected })
}
