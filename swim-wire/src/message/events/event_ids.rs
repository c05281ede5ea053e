//! `Stamps`: event IDs in two columns, the random IDs and the differences of the Lamport times.
//!
//! The predecessors of an event are encoded in the same way, without a message of their own.

use std::sync::Arc;

use bytes::BufMut;
use swim_core::{Notice, Stamp, UserNotice};

use crate::error::DecodeError;
use crate::field::stamps as field;
use crate::protobuf::reader::{Column, Fields, Number, Varints, fixed};
use crate::protobuf::varint::encoded_len_varint;
use crate::protobuf::writer::{Out, nonempty_len, put_header, put_number};
use crate::tally::Tally;

/// Maximum number of predecessors of an event.
const MAX_AFTER: usize = Notice::<UserNotice>::MAX_AFTER;

/// Field numbers of the columns with the IDs and with the time differences.
pub(crate) type ColumnFields = [u32; 2];

fn lags(stamps: &[Stamp], ltime: u64) -> impl Iterator<Item = u64> + '_ {
    stamps.iter().map(move |stamp| ltime.wrapping_sub(stamp.ltime))
}

/// Bytes of the predecessors of an event with Lamport time `ltime`.
pub(crate) fn after_len([ids, lag]: ColumnFields, after: &[Stamp], ltime: u64) -> usize {
    let column = lags(after, ltime).map(encoded_len_varint).sum();
    nonempty_len(ids, after.len() * size_of::<u64>()) + nonempty_len(lag, column)
}

pub(crate) fn put_after(
    [ids, lag]: ColumnFields,
    after: &[Stamp],
    ltime: u64,
    packet: &mut Out<'_>,
) {
    if after.is_empty() {
        return;
    }
    put_ids(ids, after, packet);
    put_header(lag, lags(after, ltime).map(encoded_len_varint).sum(), packet);
    lags(after, ltime).for_each(|lag| put_number(lag, packet));
}

fn put_ids(field: u32, stamps: &[Stamp], packet: &mut Out<'_>) {
    put_header(field, stamps.len() * size_of::<u64>(), packet);
    stamps.iter().for_each(|stamp| packet.put_u64_le(stamp.id));
}

/// Decodes the predecessors of an event with Lamport time `ltime`.
pub(crate) fn decode_after(
    [ids, lags]: [&[u8]; 2],
    ltime: u64,
    tally: &mut Tally<'_>,
) -> Result<Arc<[Stamp]>, DecodeError> {
    let ids: &[[u8; 8]] = fixed("after", ids)?;
    let (found, max) = (ids.len(), MAX_AFTER);
    if found > max {
        return Err(DecodeError::TooManyStamps { found, max });
    }
    tally.take_stamps(found)?;
    let lags = column("lag", lags, found)?;
    let mut after = [Stamp::default(); MAX_AFTER];
    for ((stamp, id), lag) in after.iter_mut().zip(ids).zip(lags) {
        let lag = lag?;
        let before = ltime.checked_sub(lag).filter(|_| lag > 0);
        let before = before.ok_or(DecodeError::Lag { ltime, lag })?;
        *stamp = Stamp { ltime: before, id: u64::from_le_bytes(*id) };
    }
    Ok(after[..found].into())
}

fn steps(stamps: &[Stamp]) -> impl Iterator<Item = u64> + '_ {
    let mut before = 0;
    stamps.iter().map(move |stamp| {
        let last = std::mem::replace(&mut before, stamp.ltime);
        stamp.ltime.wrapping_sub(last)
    })
}

pub(crate) fn len(stamps: &[Stamp]) -> usize {
    let column = steps(stamps).map(encoded_len_varint).sum();
    nonempty_len(field::ID, size_of::<u64>() * stamps.len()) + nonempty_len(field::LTIME, column)
}

pub(crate) fn put(stamps: &[Stamp], packet: &mut Out<'_>) {
    if stamps.is_empty() {
        return;
    }
    put_ids(field::ID, stamps, packet);
    put_header(field::LTIME, steps(stamps).map(encoded_len_varint).sum(), packet);
    steps(stamps).for_each(|step| put_number(step, packet));
}

pub(crate) fn decode(body: &[u8], tally: &mut Tally<'_>) -> Result<Vec<Stamp>, DecodeError> {
    let (mut ids, mut ltimes) = (Column::default(), Column::default());
    for field in Fields::of("stamps", body) {
        let field = field?;
        match field.number {
            field::ID => ids.add("id", Number::Fixed64, &field)?,
            field::LTIME => ltimes.add("ltime", Number::Varint, &field)?,
            _ => tally.decoded.skipped_fields += 1,
        }
    }
    let ids: &[[u8; 8]] = fixed("id", &ids)?;
    tally.take_stamps(ids.len())?;
    let mut stamps = Vec::with_capacity(ids.len());
    let mut ltime = 0_u64;
    for (id, step) in ids.iter().zip(column("ltime", &ltimes, ids.len())?) {
        let (found, max) = (step?, u64::MAX - ltime);
        let field = "ltime";
        ltime =
            ltime.checked_add(found).ok_or(DecodeError::NumberTooLarge { field, found, max })?;
        stamps.push(Stamp { ltime, id: u64::from_le_bytes(*id) });
    }
    Ok(stamps)
}

/// Returns the numbers of a column, which must have `expected` entries.
fn column<'a>(
    column: &'static str,
    bytes: &'a [u8],
    expected: usize,
) -> Result<Varints<'a>, DecodeError> {
    let numbers = Varints::of(column, bytes);
    match numbers.count_left()? {
        found if found == expected => Ok(numbers),
        found => Err(DecodeError::ColumnLength { column, found, expected }),
    }
}

/// Adds a time difference, with an error on overflow.
pub(crate) fn plus(field: &'static str, before: u64, found: u64) -> Result<u64, DecodeError> {
    let max = u64::MAX - before;
    before.checked_add(found).ok_or(DecodeError::NumberTooLarge { field, found, max })
}
