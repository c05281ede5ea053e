//! Writes protobuf fields directly into the packet. Zeros and empty fields are omitted.
//!
//! Each `put_*` function has a `*_len` function that returns the bytes it writes.

use bytes::BufMut;

use super::varint::{encode_varint, encoded_len_varint};
use super::wire_type;

/// The part of the packet that is still to be written. It is never too short, because messages are
/// measured first.
pub(crate) type Out<'a> = &'a mut [u8];

/// Bytes of a string, column or message of `len` bytes, with its header.
#[inline]
pub(crate) fn delimited_len(field: u32, len: usize) -> usize {
    number_len(u64::from(field << 3)) + number_len(len as u64) + len
}

/// As [`delimited_len`], for a field that is omitted if it is empty.
#[inline]
pub(crate) fn nonempty_len(field: u32, len: usize) -> usize {
    if len == 0 { 0 } else { delimited_len(field, len) }
}

/// Writes the header of a string, column or message of `len` bytes. The caller writes the content.
#[inline]
pub(crate) fn put_header(field: u32, len: usize, packet: &mut Out<'_>) {
    put_key(field, wire_type::DELIMITED, packet);
    put_number(len as u64, packet);
}

#[inline]
fn put_key(field: u32, kind: u8, packet: &mut Out<'_>) {
    put_number(u64::from(field << 3 | u32::from(kind)), packet);
}

#[inline]
fn key_len(field: u32) -> usize {
    encoded_len_varint(u64::from(field << 3))
}

/// Writes a varint without a key.
#[inline]
pub(crate) fn put_number(value: u64, out: &mut Out<'_>) {
    encode_varint(value, out);
}

/// Bytes of a varint without a key.
#[inline]
fn number_len(value: u64) -> usize {
    if value < 0x80 { 1 } else { encoded_len_varint(value) }
}

/// Writes a string or bytes, unless it is empty.
#[inline]
pub(crate) fn put_bytes(field: u32, bytes: &[u8], packet: &mut Out<'_>) {
    if !bytes.is_empty() {
        put_header(field, bytes.len(), packet);
        packet.put_slice(bytes);
    }
}

/// Bytes of a varint field; 0 for the value zero.
#[inline]
pub(crate) fn varint_len(field: u32, value: u64) -> usize {
    if value == 0 { 0 } else { key_len(field) + encoded_len_varint(value) }
}

/// Writes a varint field, unless the value is zero.
#[inline]
pub(crate) fn put_varint(field: u32, value: u64, packet: &mut Out<'_>) {
    if value != 0 {
        put_key(field, wire_type::VARINT, packet);
        put_number(value, packet);
    }
}

/// Bytes of a varint field in a `oneof`, which is written for the value zero too.
#[inline]
pub(crate) fn varint_field_len(field: u32, value: u64) -> usize {
    key_len(field) + encoded_len_varint(value)
}

/// Writes a varint field, for the value zero too.
#[inline]
pub(crate) fn put_key_and_number(field: u32, value: u64, packet: &mut Out<'_>) {
    put_key(field, wire_type::VARINT, packet);
    put_number(value, packet);
}

/// Bytes of a 64-bit field.
#[inline]
pub(crate) fn fixed64_len(field: u32) -> usize {
    key_len(field) + size_of::<u64>()
}

/// Writes a 64-bit field, for the value zero too.
#[inline]
pub(crate) fn put_fixed64(field: u32, value: u64, packet: &mut Out<'_>) {
    put_key(field, wire_type::FIXED64, packet);
    packet.put_u64_le(value);
}

/// Bytes of a packed column of 32-bit numbers.
#[inline]
pub(crate) fn fixed32s_len(field: u32, values: &[u32]) -> usize {
    nonempty_len(field, size_of_val(values))
}

/// Writes a packed column of 32-bit numbers, unless it is empty.
#[inline]
pub(crate) fn put_fixed32s(field: u32, values: &[u32], packet: &mut Out<'_>) {
    if values.is_empty() {
        return;
    }
    put_header(field, size_of_val(values), packet);
    for value in values {
        packet.put_u32_le(*value);
    }
}
