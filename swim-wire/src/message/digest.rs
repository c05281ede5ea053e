//! `Digest`: the member table as one hash, as a hash per bucket, or as a hash per member.

use bytes::BufMut;
use swim_core::Digest;

use super::oneof::one_of;
use crate::error::DecodeError;
use crate::field::digest::{self as field, Summary};
use crate::field::{buckets, versions};
use crate::protobuf::reader::{Column, Fields, Number, Varints, fixed};
use crate::protobuf::varint::encoded_len_varint;
use crate::protobuf::writer::{
    Out, delimited_len, fixed32s_len, fixed64_len, nonempty_len, put_fixed32s, put_fixed64,
    put_header, put_number, put_varint, varint_len,
};
use crate::tally::Tally;

pub(crate) fn len(digest: &Digest) -> usize {
    match digest {
        Digest::View { .. } => fixed64_len(field::VIEW),
        Digest::Buckets { hashes } => delimited_len(field::BUCKETS, buckets_len(hashes)),
        Digest::Versions { of, buckets, versions } => {
            delimited_len(field::VERSIONS, versions_len(*of, buckets, versions))
        }
    }
}

pub(crate) fn put(digest: &Digest, packet: &mut Out<'_>) {
    match digest {
        Digest::View { hash } => put_fixed64(field::VIEW, *hash, packet),
        Digest::Buckets { hashes } => {
            put_header(field::BUCKETS, buckets_len(hashes), packet);
            put_buckets(hashes, packet);
        }
        Digest::Versions { of, buckets, versions } => {
            put_header(field::VERSIONS, versions_len(*of, buckets, versions), packet);
            put_versions(*of, buckets, versions, packet);
        }
    }
}

fn buckets_len(hashes: &[u64]) -> usize {
    nonempty_len(buckets::HASHES, size_of_val(hashes))
}

fn put_buckets(hashes: &[u64], packet: &mut Out<'_>) {
    if hashes.is_empty() {
        return;
    }
    put_header(buckets::HASHES, size_of_val(hashes), packet);
    for hash in hashes {
        packet.put_u64_le(*hash);
    }
}

fn bucket_numbers_len(buckets: &[u32]) -> usize {
    buckets.iter().map(|bucket| encoded_len_varint(u64::from(*bucket))).sum()
}

fn versions_len(of: u32, buckets: &[u32], hashes: &[u32]) -> usize {
    varint_len(versions::OF, u64::from(of))
        + nonempty_len(versions::BUCKETS, bucket_numbers_len(buckets))
        + fixed32s_len(versions::VERSIONS, hashes)
}

fn put_versions(of: u32, buckets: &[u32], hashes: &[u32], packet: &mut Out<'_>) {
    put_varint(versions::OF, u64::from(of), packet);
    if !buckets.is_empty() {
        put_header(versions::BUCKETS, bucket_numbers_len(buckets), packet);
        for bucket in buckets {
            put_number(u64::from(*bucket), packet);
        }
    }
    put_fixed32s(versions::VERSIONS, hashes, packet);
}

/// Returns `None` and counts the digest if its kind is unknown.
pub(crate) fn decode(body: &[u8], tally: &mut Tally<'_>) -> Result<Option<Digest>, DecodeError> {
    let Some((kind, summary)) = one_of("digest", Summary::from_number, body, tally)? else {
        return Ok(None);
    };
    Ok(Some(match kind {
        Summary::View => Digest::View { hash: summary.fixed64("view")? },
        Summary::Buckets => decode_buckets(summary.bytes("buckets")?, tally)?,
        Summary::Versions => decode_versions(summary.bytes("versions")?, tally)?,
    }))
}

fn decode_buckets(body: &[u8], tally: &mut Tally<'_>) -> Result<Digest, DecodeError> {
    let mut hashes = Column::default();
    for field in Fields::of("buckets", body) {
        let field = field?;
        match field.number {
            buckets::HASHES => hashes.add("hashes", Number::Fixed64, &field)?,
            _ => tally.decoded.skipped_fields += 1,
        }
    }
    let hashes = fixed("hashes", &hashes)?;
    if !hashes.len().is_power_of_two() {
        return Err(DecodeError::BucketCount { found: hashes.len() as u64 });
    }
    tally.take_digest_entries(hashes.len())?;
    Ok(Digest::Buckets { hashes: hashes.iter().map(|raw| u64::from_le_bytes(*raw)).collect() })
}

fn decode_versions(body: &[u8], tally: &mut Tally<'_>) -> Result<Digest, DecodeError> {
    let (mut of, mut buckets, mut hashes) = (0, Column::default(), Column::default());
    for field in Fields::of("versions", body) {
        let field = field?;
        match field.number {
            versions::OF => of = field.uint32("of")?,
            versions::BUCKETS => buckets.add("buckets", Number::Varint, &field)?,
            versions::VERSIONS => hashes.add("versions", Number::Fixed32, &field)?,
            _ => tally.decoded.skipped_fields += 1,
        }
    }
    if !of.is_power_of_two() {
        return Err(DecodeError::BucketCount { found: u64::from(of) });
    }
    Ok(Digest::Versions {
        of,
        buckets: decode_bucket_numbers(of, &buckets, tally)?,
        versions: decode_hashes("versions", &hashes, tally)?,
    })
}

fn decode_bucket_numbers(
    of: u32,
    column: &[u8],
    tally: &mut Tally<'_>,
) -> Result<Vec<u32>, DecodeError> {
    let numbers = Varints::of("buckets", column);
    let count = numbers.count_left()?;
    tally.take_digest_entries(count)?;
    let mut buckets = Vec::with_capacity(count);
    // Lower limit of the next bucket number.
    let mut least = 0;
    for bucket in numbers {
        let bucket = bucket?;
        match u32::try_from(bucket) {
            Ok(number) if number >= least && number < of => {
                buckets.push(number);
                least = number + 1;
            }
            _ => return Err(DecodeError::Bucket { bucket, of }),
        }
    }
    Ok(buckets)
}

/// A packed column of 32-bit hashes.
pub(crate) fn decode_hashes(
    name: &'static str,
    column: &[u8],
    tally: &mut Tally<'_>,
) -> Result<Vec<u32>, DecodeError> {
    let hashes = fixed(name, column)?;
    tally.take_digest_entries(hashes.len())?;
    Ok(hashes.iter().map(|raw| u32::from_le_bytes(*raw)).collect())
}
