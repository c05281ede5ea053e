//! Decodes columns to records. A first pass reads the names and finds the other columns, a second
//! one reads these.

use std::net::SocketAddr;
use std::ops::Range;

use swim_core::{MemberState, MetadataRef, UpdateRef};

use super::metadata;
use super::status::{Family, Metadata, Status, join, unzigzag};
use crate::error::DecodeError;
use crate::field::updates as field;
use crate::protobuf::reader::{Column, Fields, Number, Varints, leading_texts};
use crate::tally::Tally;

/// Appends the records of one message to `list`, and returns their place in it.
pub(crate) fn decode<'p>(
    body: &'p [u8],
    tally: &mut Tally<'_>,
    list: &mut Vec<UpdateRef<'p>>,
) -> Result<Range<usize>, DecodeError> {
    let first = list.len();
    let columns = Columns::read(body, tally, list)?;
    let mut rows = columns.rows();
    for (entry, update) in list[first..].iter_mut().enumerate() {
        rows.fill(entry, update, tally)?;
    }
    rows.finish()?;
    Ok(first..list.len())
}

/// Like [`decode`], for the members of a `Sync`, which have an address and metadata.
pub(crate) fn decode_members<'p>(
    body: &'p [u8],
    tally: &mut Tally<'_>,
    list: &mut Vec<UpdateRef<'p>>,
) -> Result<Range<usize>, DecodeError> {
    let members = decode(body, tally, list)?;
    for (entry, member) in list[members.clone()].iter_mut().enumerate() {
        if member.address.is_none() {
            return Err(DecodeError::MissingAddress { entry });
        }
        member.metadata.get_or_insert(metadata::EMPTY);
    }
    Ok(members)
}

/// The columns of one message, without the names.
struct Columns<'p> {
    status: Column<'p>,
    addresses: &'p [u8],
    epoch: Column<'p>,
    /// The fields from the first entry with metadata on.
    metadata: Fields<'p>,
    metadata_entries: usize,
}

impl<'p> Columns<'p> {
    /// Appends a record for each name, and checks the lengths of the other columns.
    fn read(
        body: &'p [u8],
        tally: &mut Tally<'_>,
        list: &mut Vec<UpdateRef<'p>>,
    ) -> Result<Self, DecodeError> {
        let first = list.len();
        let (names, rest) = leading_texts(field::NAME, body);
        tally.take_updates(names.len())?;
        list.reserve(names.len());
        for name in names {
            tally.check_name("name", name.len())?;
            list.push(named(name));
        }
        let (mut status, mut epoch) = (Column::default(), Column::default());
        let mut addresses: &[u8] = &[];
        let (mut metadata, mut metadata_entries) = (Fields::of("updates", &[]), 0);
        let mut fields = Fields::of("updates", rest);
        loop {
            let here = fields.clone();
            let Some(field) = fields.next().transpose()? else { break };
            match field.number {
                field::NAME => {
                    tally.take_updates(1)?;
                    list.push(named(tally.name_text("name", field.bytes("name")?)?));
                }
                field::STATUS => status.add("status", Number::Varint, &field)?,
                field::ADDRESSES => addresses = field.bytes("addresses")?,
                field::EPOCH => epoch.add("epoch", Number::Varint, &field)?,
                field::METADATA => {
                    tally.check_metadata(field.bytes("metadata")?.len())?;
                    if metadata_entries == 0 {
                        metadata = here;
                    }
                    metadata_entries += 1;
                }
                _ => tally.decoded.skipped_fields += 1,
            }
        }
        let names = list.len() - first;
        same_length("status", Varints::of("status", &status).count_left()?, names)?;
        same_length("epoch", Varints::of("epoch", &epoch).count_left()?, names)?;
        Ok(Self { status, addresses, epoch, metadata, metadata_entries })
    }

    fn rows(&self) -> Rows<'_, 'p> {
        Rows {
            status: Varints::of("status", &self.status),
            addresses: Addresses { rest: self.addresses, port_before: None },
            epoch: Varints::of("epoch", &self.epoch),
            epoch_before: 0,
            metadata: self.metadata.clone(),
            metadata_entries: self.metadata_entries,
            metadata_taken: 0,
        }
    }
}

/// Returns a record whose other columns are still to be read.
fn named(id: &str) -> UpdateRef<'_> {
    UpdateRef { id, state: MemberState::Alive, incarnation: 0, address: None, metadata: None }
}

/// A cursor in each column.
struct Rows<'c, 'p> {
    status: Varints<'c>,
    addresses: Addresses<'p>,
    epoch: Varints<'c>,
    epoch_before: u32,
    metadata: Fields<'p>,
    metadata_entries: usize,
    metadata_taken: usize,
}

impl<'p> Rows<'_, 'p> {
    /// Reads the next entry of each column into `update`.
    fn fill(
        &mut self,
        entry: usize,
        update: &mut UpdateRef<'p>,
        tally: &mut Tally<'_>,
    ) -> Result<(), DecodeError> {
        // `Columns::read` has checked that no column is shorter than the names.
        let bits = self.status.next_or_zero()?;
        let difference = unzigzag(self.epoch.next_or_zero()?);
        let invalid = || DecodeError::Status { status: bits, entry };
        let status = Status::from_bits(bits).ok_or_else(invalid)?;
        update.state = status.state;
        self.addresses.read_next(&status, invalid, &mut update.address)?;
        let epoch = i64::from(self.epoch_before).checked_add(difference);
        let Some(epoch) = epoch.and_then(|epoch| u32::try_from(epoch).ok()) else {
            return Err(DecodeError::Epoch { difference, entry });
        };
        self.epoch_before = epoch;
        update.incarnation = join(self.epoch_before, status.counter);
        update.metadata = match status.metadata {
            Metadata::Unsaid => None,
            Metadata::Empty => Some(metadata::EMPTY),
            Metadata::Entry => Some(self.next_metadata(tally)?),
        };
        Ok(())
    }

    fn next_metadata(&mut self, tally: &mut Tally<'_>) -> Result<MetadataRef<'p>, DecodeError> {
        self.metadata_taken += 1;
        match self.metadata.next_bytes(field::METADATA, "metadata")? {
            Some(body) => metadata::decode(body, tally),
            None => {
                same_length("metadata", self.metadata_entries, self.metadata_taken)?;
                Ok(metadata::EMPTY)
            }
        }
    }

    /// Checks that nothing is left after the last record.
    fn finish(&self) -> Result<(), DecodeError> {
        same_length("metadata", self.metadata_entries, self.metadata_taken)?;
        match self.addresses.rest.len() {
            0 => Ok(()),
            left => Err(DecodeError::AddressesTooLong { left }),
        }
    }
}

fn same_length(column: &'static str, found: usize, expected: usize) -> Result<(), DecodeError> {
    match found == expected {
        true => Ok(()),
        false => Err(DecodeError::ColumnLength { column, found, expected }),
    }
}

/// A cursor in the addresses.
struct Addresses<'p> {
    rest: &'p [u8],
    port_before: Option<u16>,
}

impl Addresses<'_> {
    /// Reads the address that `status` announces, if any. Writing it in place is much faster than
    /// returning it.
    fn read_next(
        &mut self,
        status: &Status,
        invalid: impl Fn() -> DecodeError,
        address: &mut Option<SocketAddr>,
    ) -> Result<(), DecodeError> {
        match status.family {
            Family::None => {}
            Family::V4 => *address = Some((self.take::<4>()?, self.port(status, invalid)?).into()),
            Family::V6 => *address = Some((self.take::<16>()?, self.port(status, invalid)?).into()),
        }
        Ok(())
    }

    /// Reads a port. Returns the error `invalid` if `status` repeats the previous port, but no
    /// address precedes it.
    #[inline]
    fn port(
        &mut self,
        status: &Status,
        invalid: impl Fn() -> DecodeError,
    ) -> Result<u16, DecodeError> {
        let port = match self.port_before {
            Some(port) if status.same_port => port,
            None if status.same_port => return Err(invalid()),
            _ => u16::from_be_bytes(self.take()?),
        };
        self.port_before = Some(port);
        Ok(port)
    }

    fn take<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let Some((taken, rest)) = self.rest.split_first_chunk() else {
            return Err(DecodeError::AddressesTooShort { missing: N - self.rest.len() });
        };
        self.rest = rest;
        Ok(*taken)
    }
}
