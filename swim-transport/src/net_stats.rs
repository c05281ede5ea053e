//! Counters of a [`NetTransport`](crate::NetTransport): traffic, and losses by reason.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::socket_errors::Loss;

/// Counts of one [`NetTransport`](crate::NetTransport) since it was bound.
///
/// The counters never decrease. They are read one after another, so they may differ by a few
/// datagrams under load. Datagrams that the kernel drops from a full receive buffer are not
/// counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct NetStats {
    /// Datagrams sent.
    pub datagrams_sent: u64,
    /// Payload bytes in the sent datagrams, without UDP and IP headers.
    pub bytes_sent: u64,
    /// Datagrams received.
    pub datagrams_received: u64,
    /// Payload bytes in the received datagrams.
    pub bytes_received: u64,
    /// Lost: the send buffer or the interface's queue was full.
    pub lost_buffer_full: u64,
    /// Lost: a firewall or a prohibited route of this host rejected the datagram, or no socket is
    /// bound to the destination. Some systems report the latter in a later call, others never.
    pub lost_refused: u64,
    /// Lost: no route, no interface, or an IP version that this transport does not use.
    pub lost_unreachable: u64,
    /// Lost: above the MTU of the interface, though within
    /// [`max_datagram`](crate::Transport::max_datagram). Send smaller datagrams.
    pub lost_too_large: u64,
    /// Lost: any other reason, such as destination port 0.
    pub lost_other: u64,
    /// Streams opened by `connect`.
    pub streams_connected: u64,
    /// Streams returned by `accept`.
    pub streams_accepted: u64,
    /// Temporary errors of `accept`, after which it tried again.
    pub accept_retries: u64,
}

impl NetStats {
    /// Returns the number of lost datagrams, for all reasons together.
    pub fn lost(&self) -> u64 {
        self.lost_buffer_full
            + self.lost_refused
            + self.lost_unreachable
            + self.lost_too_large
            + self.lost_other
    }
}

/// The counters behind [`NetStats`]. They do not synchronise other data, so `Relaxed` is enough.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    datagrams_sent: AtomicU64,
    bytes_sent: AtomicU64,
    datagrams_received: AtomicU64,
    bytes_received: AtomicU64,
    lost_buffer_full: AtomicU64,
    lost_refused: AtomicU64,
    lost_unreachable: AtomicU64,
    lost_too_large: AtomicU64,
    lost_other: AtomicU64,
    streams_connected: AtomicU64,
    streams_accepted: AtomicU64,
    accept_retries: AtomicU64,
}

impl Counters {
    pub(crate) fn sent(&self, bytes: usize) {
        self.datagrams_sent.fetch_add(1, Relaxed);
        self.bytes_sent.fetch_add(bytes as u64, Relaxed);
    }

    pub(crate) fn received(&self, bytes: usize) {
        self.datagrams_received.fetch_add(1, Relaxed);
        self.bytes_received.fetch_add(bytes as u64, Relaxed);
    }

    /// Counts a lost datagram. Returns how many were lost before for this reason.
    pub(crate) fn lost(&self, loss: Loss) -> u64 {
        let counter = match loss {
            Loss::BufferFull => &self.lost_buffer_full,
            Loss::Refused => &self.lost_refused,
            Loss::Unreachable => &self.lost_unreachable,
            Loss::TooLarge => &self.lost_too_large,
            Loss::Other => &self.lost_other,
        };
        counter.fetch_add(1, Relaxed)
    }

    pub(crate) fn connected(&self) {
        self.streams_connected.fetch_add(1, Relaxed);
    }

    pub(crate) fn accepted(&self) {
        self.streams_accepted.fetch_add(1, Relaxed);
    }

    pub(crate) fn accept_retried(&self) {
        self.accept_retries.fetch_add(1, Relaxed);
    }

    pub(crate) fn snapshot(&self) -> NetStats {
        NetStats {
            datagrams_sent: self.datagrams_sent.load(Relaxed),
            bytes_sent: self.bytes_sent.load(Relaxed),
            datagrams_received: self.datagrams_received.load(Relaxed),
            bytes_received: self.bytes_received.load(Relaxed),
            lost_buffer_full: self.lost_buffer_full.load(Relaxed),
            lost_refused: self.lost_refused.load(Relaxed),
            lost_unreachable: self.lost_unreachable.load(Relaxed),
            lost_too_large: self.lost_too_large.load(Relaxed),
            lost_other: self.lost_other.load(Relaxed),
            streams_connected: self.streams_connected.load(Relaxed),
            streams_accepted: self.streams_accepted.load(Relaxed),
            accept_retries: self.accept_retries.load(Relaxed),
        }
    }
}
