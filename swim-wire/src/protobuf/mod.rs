//! Reads and writes protobuf fields.
//!
//! The crate documentation says why the codec does not use prost's derived types.

pub(crate) mod reader;
pub(crate) mod varint;
pub(crate) mod writer;

/// The encodings of a value: the lowest three bits of a field's key.
mod wire_type {
    pub(super) const VARINT: u8 = 0;
    pub(super) const FIXED64: u8 = 1;
    pub(super) const DELIMITED: u8 = 2;
    pub(super) const START_GROUP: u8 = 3;
    pub(super) const END_GROUP: u8 = 4;
    pub(super) const FIXED32: u8 = 5;
}

#[cfg(test)]
mod tests;
