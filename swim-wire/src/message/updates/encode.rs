//! Encodes records to columns. A first pass measures the columns, a second one writes them.

use std::net::SocketAddr;

use bytes::BufMut;
use swim_core::{UpdateRef, Updates};

use super::metadata;
use super::status::{Family, Metadata, Status, split, zigzag};
use crate::field::updates as field;
use crate::protobuf::varint::encoded_len_varint;
use crate::protobuf::writer::{Out, delimited_len, nonempty_len, put_header, put_number};

/// The numbers of one record, relative to the previous records.
struct Row {
    status: u64,
    epoch_difference: u64,
    /// Whether the port is in the column `addresses`.
    has_port: bool,
    /// Whether the metadata is in the column `metadata`.
    has_metadata: bool,
}

/// Computes the rows of consecutive records.
#[derive(Default)]
struct Rows {
    epoch_before: u32,
    port_before: Option<u16>,
}

impl Rows {
    #[inline(always)]
    fn next(&mut self, update: &UpdateRef<'_>) -> Row {
        let (epoch, counter) = split(update.incarnation);
        let (family, port) = match &update.address {
            None => (Family::None, None),
            Some(SocketAddr::V4(address)) => (Family::V4, Some(address.port())),
            Some(SocketAddr::V6(address)) => (Family::V6, Some(address.port())),
        };
        let metadata = match update.metadata {
            None => Metadata::Unsaid,
            Some(metadata) if port.is_some() && metadata.is_empty() => Metadata::Empty,
            Some(_) => Metadata::Entry,
        };
        let same_port = port.is_some() && port == self.port_before;
        let status = Status { state: update.state, family, same_port, metadata, counter };
        let difference = i64::from(epoch) - i64::from(self.epoch_before);
        self.epoch_before = epoch;
        self.port_before = port.or(self.port_before);
        Row {
            status: status.to_bits(),
            epoch_difference: zigzag(difference),
            has_port: port.is_some() && !same_port,
            has_metadata: metadata == Metadata::Entry,
        }
    }
}

#[inline]
fn address_len(address: Option<&SocketAddr>, has_port: bool) -> usize {
    let ip = match address {
        None => 0,
        Some(SocketAddr::V4(_)) => 4,
        Some(SocketAddr::V6(_)) => 16,
    };
    ip + if has_port { 2 } else { 0 }
}

#[inline]
fn put_address(address: Option<&SocketAddr>, has_port: bool, packet: &mut Out<'_>) {
    let Some(address) = address else { return };
    match address {
        SocketAddr::V4(address) => packet.put_slice(&address.ip().octets()),
        SocketAddr::V6(address) => packet.put_slice(&address.ip().octets()),
    }
    if has_port {
        packet.put_u16(address.port());
    }
}

/// Records and the lengths of their columns in bytes; names and metadata with their headers.
pub(crate) struct UpdatesEncoder<'a> {
    updates: Updates<'a>,
    names: usize,
    status: usize,
    addresses: usize,
    epoch: usize,
    metadata: usize,
}

impl<'a> UpdatesEncoder<'a> {
    /// Measures: linear in the records, allocates nothing.
    pub(crate) fn new(updates: Updates<'a>) -> Self {
        let mut lens = Self { updates, names: 0, status: 0, addresses: 0, epoch: 0, metadata: 0 };
        let mut rows = Rows::default();
        updates.for_each(|update| {
            let row = rows.next(update);
            lens.names += delimited_len(field::NAME, update.id.len());
            lens.status += encoded_len_varint(row.status);
            lens.addresses += address_len(update.address.as_ref(), row.has_port);
            lens.epoch += encoded_len_varint(row.epoch_difference);
            if let Some(metadata) = update.metadata.filter(|_| row.has_metadata) {
                lens.metadata += delimited_len(field::METADATA, metadata::len(metadata));
            }
        });
        lens
    }

    /// Bytes that `put` adds.
    pub(crate) fn len(&self) -> usize {
        self.names
            + nonempty_len(field::STATUS, self.status)
            + nonempty_len(field::ADDRESSES, self.addresses)
            + nonempty_len(field::EPOCH, self.epoch)
            + self.metadata
    }

    /// Writes all columns in one pass over the records, because their lengths are known.
    pub(crate) fn put(&self, packet: &mut Out<'_>) {
        let mut names = take(self.names, packet);
        let mut status = take_column(field::STATUS, self.status, packet);
        let mut addresses = take_column(field::ADDRESSES, self.addresses, packet);
        let mut epoch = take_column(field::EPOCH, self.epoch, packet);
        let mut rows = Rows::default();
        self.updates.for_each(|update| {
            let row = rows.next(update);
            put_header(field::NAME, update.id.len(), &mut names);
            names.put_slice(update.id.as_bytes());
            put_number(row.status, &mut status);
            put_address(update.address.as_ref(), row.has_port, &mut addresses);
            put_number(row.epoch_difference, &mut epoch);
            if let Some(metadata) = update.metadata.filter(|_| row.has_metadata) {
                put_header(field::METADATA, metadata::len(metadata), packet);
                metadata::put(metadata, packet);
            }
        });
    }
}

/// Writes the header of a column, unless it is empty. Returns the part of the packet for its
/// content.
#[inline]
fn take_column<'a>(number: u32, len: usize, packet: &mut Out<'a>) -> Out<'a> {
    if len > 0 {
        put_header(number, len, packet);
    }
    take(len, packet)
}

#[inline]
fn take<'a>(len: usize, packet: &mut Out<'a>) -> Out<'a> {
    packet.split_off_mut(..len).expect("the columns were measured")
}
