//! Protobuf's integers of variable length: seven bits in each byte, the lowest first.

use bytes::BufMut;

/// Bytes of the largest number.
const MAX_LEN: usize = 10;

/// Writes a number.
#[inline]
pub fn encode_varint(mut value: u64, out: &mut impl BufMut) {
    while value >= 0x80 {
        out.put_u8(value as u8 | 0x80);
        value >>= 7;
    }
    out.put_u8(value as u8);
}

/// Returns the bytes that [`encode_varint`] writes.
#[inline]
pub(crate) fn encoded_len_varint(value: u64) -> usize {
    // Equal to `log2 / 7 + 1` for all 64 values, without a division.
    (((value | 1).ilog2() * 9 + 73) / 64) as usize
}

/// Takes a number from the start of `rest`. Returns `None` if it is truncated or above 64 bits.
#[inline]
pub fn decode_varint(rest: &mut &[u8]) -> Option<u64> {
    match rest.split_first()? {
        (&byte @ 0..0x80, tail) => {
            *rest = tail;
            Some(u64::from(byte))
        }
        _ => decode_long(rest),
    }
}

/// Most numbers have one byte, so this unrolled loop stays out of the callers.
#[inline(never)]
fn decode_long(rest: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for at in 0..MAX_LEN {
        let byte = *rest.get(at)?;
        value |= u64::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            *rest = &rest[at + 1..];
            // The last byte has room for one bit only.
            return (at < MAX_LEN - 1 || byte <= 1).then_some(value);
        }
    }
    None
}
