//! `Metadata`: the metadata of one member.
//!
//! Received bytes are sent on as they are only if [`put`] would write the same. Otherwise a peer
//! could make this node send unknown fields, or bytes that a stricter decoder rejects.

use bytes::BufMut as _;
use swim_core::MetadataRef;

use crate::error::DecodeError;
use crate::field::metadata::{ENTRIES, entries_entry as field};
use crate::protobuf::reader::{Fields, text};
use crate::protobuf::writer::{Out, delimited_len, nonempty_len, put_bytes, put_header};
use crate::tally::Tally;

/// Metadata without entries.
pub(crate) const EMPTY: MetadataRef<'static> = MetadataRef::encoded(&[], next_checked);

/// The result is never above [`swim_core::metadata_len`].
#[inline]
pub(crate) fn len(metadata: MetadataRef<'_>) -> usize {
    metadata.as_received(next_short).map_or_else(|| entries_len(metadata), <[u8]>::len)
}

fn entries_len(metadata: MetadataRef<'_>) -> usize {
    metadata.iter().map(|(key, value)| delimited_len(ENTRIES, entry_len(key, value))).sum()
}

fn entry_len(key: &str, value: &str) -> usize {
    nonempty_len(field::KEY, key.len()) + nonempty_len(field::VALUE, value.len())
}

/// Writes the entries sorted by key, so that equal metadata has equal bytes. Repeated keys keep
/// their order, because the last value counts.
#[inline]
pub(crate) fn put(metadata: MetadataRef<'_>, packet: &mut Out<'_>) {
    match metadata.as_received(next_short) {
        Some(bytes) => packet.put_slice(bytes),
        None => put_entries(metadata, packet),
    }
}

fn put_entries(metadata: MetadataRef<'_>, packet: &mut Out<'_>) {
    let put_entry = |(key, value): (&str, &str)| {
        put_header(ENTRIES, entry_len(key, value), packet);
        put_bytes(field::KEY, key.as_bytes(), packet);
        put_bytes(field::VALUE, value.as_bytes(), packet);
    };
    if metadata.iter().is_sorted_by_key(|(key, _)| key) {
        return metadata.iter().for_each(put_entry);
    }
    let mut entries: Vec<_> = metadata.iter().collect();
    entries.sort_by_key(|(key, _)| *key);
    entries.into_iter().for_each(put_entry);
}

/// Checks the entries in `body`, which are decoded when they are read. If a key is repeated, the
/// last value is used, as in any protobuf map.
pub(crate) fn decode<'p>(
    body: &'p [u8],
    tally: &mut Tally<'_>,
) -> Result<MetadataRef<'p>, DecodeError> {
    let mut rest = body;
    // The headers of short entries are ASCII too, so one check covers all their keys and values.
    if body.is_ascii() {
        while let Some((_, _, after)) = short_entry(rest) {
            rest = after;
        }
        if rest.is_empty() {
            return Ok(MetadataRef::encoded(body, next_short));
        }
    }
    let mut fields = Fields::of("metadata", rest);
    while next(&mut fields, &mut tally.decoded.skipped_fields)?.is_some() {}
    Ok(MetadataRef::encoded(body, next_checked))
}

/// Reads metadata that has only short entries.
fn next_short<'p>(rest: &mut &'p [u8]) -> Option<(&'p str, &'p str)> {
    let (key, value, after) = short_entry(rest)?;
    *rest = after;
    str::from_utf8(key).ok().zip(str::from_utf8(value).ok())
}

/// Reads any metadata that [`decode`] has accepted.
fn next_checked<'p>(rest: &mut &'p [u8]) -> Option<(&'p str, &'p str)> {
    if let Some(entry) = next_short(rest) {
        return Some(entry);
    }
    let mut fields = Fields::of("metadata", rest);
    let entry = next(&mut fields, &mut 0).ok().flatten();
    *rest = fields.rest();
    entry
}

/// Returns the key, the value and the bytes after the first entry, if that is below 128 bytes and
/// written as [`put`] does. Each update of an agent has such an entry.
#[inline]
fn short_entry(bytes: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    fn short_field(number: u32, bytes: &[u8]) -> Option<(&[u8], &[u8])> {
        let [tag, len @ 1..0x80, rest @ ..] = bytes else { return None };
        let is_delimited_field = u32::from(*tag) == number << 3 | 2;
        rest.split_at_checked(usize::from(*len)).filter(|_| is_delimited_field)
    }
    let (entry, after) = short_field(ENTRIES, bytes)?;
    let (key, rest) = short_field(field::KEY, entry)?;
    let (value, rest) = short_field(field::VALUE, rest)?;
    rest.is_empty().then_some((key, value, after))
}

/// Decodes the next entry, and counts unknown fields.
fn next<'p>(
    fields: &mut Fields<'p>,
    skipped: &mut u32,
) -> Result<Option<(&'p str, &'p str)>, DecodeError> {
    for outer in fields {
        let outer = outer?;
        if outer.number != ENTRIES {
            *skipped += 1;
            continue;
        }
        let (mut key, mut value): (&[u8], &[u8]) = (&[], &[]);
        for field in Fields::of("metadata entry", outer.bytes("entries")?) {
            let field = field?;
            match field.number {
                field::KEY => key = field.bytes("metadata key")?,
                field::VALUE => value = field.bytes("metadata value")?,
                _ => *skipped += 1,
            }
        }
        return Ok(Some((text("metadata key", key)?, text("metadata value", value)?)));
    }
    Ok(None)
}
