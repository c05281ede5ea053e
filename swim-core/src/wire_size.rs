//! Upper bounds for the sizes of messages on the wire.
//!
//! The engine fills datagrams up to a limit and has no codec to ask. These functions follow
//! `proto/swim/v1/swim.proto`. They are exact except for headers and for values that depend on
//! their neighbours, such as a port that equals the one before.
//!
//! A property test in `swim-wire` checks that its encoding never exceeds these bounds. A codec that
//! needs more costs additional datagrams.

use std::collections::HashMap;
use std::net::SocketAddr;

use crate::coordinate::Coordinate;
use crate::event_envelope::{Body, Notice, Said};
use crate::member::{Incarnation, Member};

/// Maximum bytes of a datagram's envelope: the version, and a cluster name of 64 bytes.
pub const ENVELOPE: usize = uint(1) + uint(1) + text(64);
/// Maximum bytes of a `Ping`, `Ack` or `Nack` without its name: its headers, and the longest `seq`.
pub const PROBE: usize = message_headers(NACK_FIELD, 2) + uint(u64::MAX);
/// Bytes of a network coordinate, which only some `Ack`s have.
pub const COORDINATE: usize = text(Coordinate::LEN);
/// Maximum bytes of a `Gossip` and its `Evidence` in a datagram, without updates and accusations.
/// These are the headers of both messages, of three columns and of the ages, for at most 255
/// updates.
pub const GOSSIP: usize =
    message_headers(GOSSIP_FIELD, 3) + message_headers(EVIDENCE_FIELD, 3) + 4 * HEADER;

/// Maximum bytes of the headers around user events in a datagram.
pub const NOTICES: usize = message_headers(NOTICES_FIELD, 3);

/// Field number of the messages in a `Packet`.
const MESSAGES_FIELD: u32 = 4;
/// Field numbers of the kinds in a `Message`. `Nack` has the highest one of the probe messages.
const GOSSIP_FIELD: u32 = 4;
const NACK_FIELD: u32 = 7;
const EVIDENCE_FIELD: u32 = 8;
const NOTICES_FIELD: u32 = 11;
/// Bytes of the key of any other field, because their numbers are below 16.
const KEY: usize = key(15);
/// Bytes of the key and the length of a column. It has at most 255 entries and is below 16 KiB.
const HEADER: usize = KEY + 2;
const FIXED64: usize = 8;
/// Bytes of an age in a column.
const AGE: usize = 1;
/// Bytes of the difference of two epochs of 32 bits, which is signed.
const EPOCH: usize = varint(1 << 32);
/// Number of flag bits below the counter in a status.
const FLAGS: u64 = 6;

/// Returns the maximum bytes of one update in a `Gossip` without name, address and metadata. These
/// are the state, the incarnation, and the age in the `Evidence`.
pub fn record(incarnation: Incarnation) -> usize {
    let counter = u64::from(incarnation as u32);
    // Flags do not add a byte: a status without a counter takes one byte too.
    varint(counter << FLAGS) + EPOCH + AGE
}

/// Returns the maximum bytes of an address: the IP address and the port.
pub fn address(address: &SocketAddr) -> usize {
    if address.is_ipv4() { 6 } else { 18 }
}

/// Returns the maximum bytes of a member's metadata with its header, in an update with an address.
/// Empty metadata takes no bytes there.
pub fn metadata(metadata: &HashMap<String, String>) -> usize {
    if metadata.is_empty() { 0 } else { text(metadata_len(metadata)) }
}

/// Returns the maximum bytes of one accusation. `name` is the size of the accuser's name with its
/// header.
pub fn accusation(name: usize, health: u8) -> usize {
    text(uint(u8::MAX as u64) + name + uint(health.into()))
}

/// Returns the maximum bytes that mark a forced leave: an entry of metadata, in an update without
/// an address. `name` is the size of the name of the member that ordered it, with its header.
pub fn removal(name: usize) -> usize {
    text(text(text(Member::REMOVED.len()) + name.max(text(0))))
}

/// Returns the bytes of a text of `len` bytes, such as a name, with its header.
pub const fn text(len: usize) -> usize {
    KEY + varint(len as u64) + len
}

/// Returns the maximum bytes that `metadata` takes on the wire. `metadata_limit` limits this
/// number.
///
/// ```
/// use std::collections::HashMap;
/// let metadata = HashMap::from([("role".to_string(), "db".to_string())]);
/// assert_eq!(swim_core::metadata_len(&metadata), 2 + (2 + 4) + (2 + 2));
/// ```
pub fn metadata_len(metadata: &HashMap<String, String>) -> usize {
    metadata.iter().map(|(key, value)| pair(key, value)).sum()
}

/// Returns the maximum bytes of one entry of metadata, with its header.
pub(crate) fn pair(key: &str, value: &str) -> usize {
    text(text(key.len()) + text(value.len()))
}

/// Returns the maximum bytes of a user event in a datagram: its header, its ID, the IDs of its
/// predecessors, and its body or the body's length.
pub fn notice<B: Body>(notice: &Notice<B>) -> usize {
    let stamp = notice.stamp;
    let lags = notice.after.iter().map(|before| varint(stamp.ltime.saturating_sub(before.ltime)));
    let after = match notice.after.len() {
        0 => 0,
        count => text(FIXED64 * count) + text(lags.sum()),
    };
    let said = match &notice.said {
        Said::Whole(body) => body.wire_len(),
        Said::Announced(len) => KEY + varint(*len as u64),
    };
    let age = notice.hop.age_ms.map_or(0, |age| KEY + varint(age.into()));
    let label = notice
        .hop
        .label
        .map_or(0, |it| KEY + varint(it.token.into()) + uint(it.sent.into()) + uint(it.leg as u64));
    text(KEY + FIXED64 + uint(stamp.ltime) + after + said + age + label)
}

/// Returns the bytes of a message's two headers: one in the packet, and one for its kind, which has
/// the field number `kind_field`. The length in each header takes `length` bytes: 2 below 16 KiB,
/// and 3 below 2 MiB, which is enough for every datagram.
const fn message_headers(kind_field: u32, length: usize) -> usize {
    key(MESSAGES_FIELD) + length + key(kind_field) + length
}

/// Returns the bytes of a field's key: the field number, and three bits for the wire type.
const fn key(field: u32) -> usize {
    varint((field as u64) << 3)
}

/// Returns the bytes of a number with its key. Zero is left out.
const fn uint(value: u64) -> usize {
    if value == 0 { 0 } else { KEY + varint(value) }
}

/// Returns the bytes of a varint: one for every seven bits, and one for zero.
const fn varint(value: u64) -> usize {
    let bits = u64::BITS - (value | 1).leading_zeros();
    bits.div_ceil(7) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_numbers_from_16_take_longer_keys() {
        let keys = [1, 15, 16, 2_047, 2_048].map(key);
        assert_eq!(keys, [1, 1, 2, 2, 3]);
        assert_eq!(message_headers(15, 3), 8);
        assert_eq!(message_headers(16, 3), 9);
    }
}
