//! One direction between two addresses: whether it is cut, and its traffic counters.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use super::uplink::Uplink;

/// Traffic from one address to another on a [`Network`](super::Network). The counters never
/// decrease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Traffic {
    /// Datagrams that reached the receiver's queue.
    pub datagrams: u64,
    /// Bytes in these datagrams.
    pub bytes: u64,
    /// Datagrams lost because the link was cut.
    pub lost_cut: u64,
    /// Datagrams lost because the receiver's queue was full.
    pub lost_full: u64,
    /// Datagrams lost because no transport was bound to the address.
    pub lost_nobody: u64,
    /// Datagrams lost because the sender exceeded its [rate](super::Network::set_rate).
    pub lost_congested: u64,
    /// Datagrams lost because the sender was [frozen](super::Network::freeze).
    pub lost_frozen: u64,
    /// Streams opened by the sender.
    pub streams: u64,
    /// Bytes that the sender wrote to streams, also to those that the receiver opened.
    pub stream_bytes: u64,
    /// All bytes of the sender: on streams and in datagrams, including the lost datagrams.
    pub sent_bytes: u64,
}

impl Traffic {
    /// Returns the number of lost datagrams, for all reasons together.
    pub fn lost(&self) -> u64 {
        self.lost_cut + self.lost_full + self.lost_nobody + self.lost_congested + self.lost_frozen
    }

    pub(super) fn add(&mut self, other: Self) {
        self.datagrams += other.datagrams;
        self.bytes += other.bytes;
        self.lost_cut += other.lost_cut;
        self.lost_full += other.lost_full;
        self.lost_nobody += other.lost_nobody;
        self.lost_congested += other.lost_congested;
        self.lost_frozen += other.lost_frozen;
        self.streams += other.streams;
        self.stream_bytes += other.stream_bytes;
        self.sent_bytes += other.sent_bytes;
    }
}

/// The network and the open streams share this. Streams read it without the lock of the network.
/// The values do not synchronise other data, so `Relaxed` is enough.
#[derive(Debug, Default)]
pub(super) struct Link {
    /// All links of one sender share it.
    pub(super) uplink: Arc<Uplink>,
    cut: AtomicBool,
    datagrams: AtomicU64,
    bytes: AtomicU64,
    lost_cut: AtomicU64,
    lost_full: AtomicU64,
    lost_nobody: AtomicU64,
    lost_congested: AtomicU64,
    lost_frozen: AtomicU64,
    streams: AtomicU64,
    stream_bytes: AtomicU64,
    sent_bytes: AtomicU64,
}

impl Link {
    pub(super) fn new(uplink: Arc<Uplink>) -> Self {
        Self { uplink, ..Self::default() }
    }

    pub(super) fn is_cut(&self) -> bool {
        self.cut.load(Relaxed)
    }

    pub(super) fn set_cut(&self, cut: bool) {
        self.cut.store(cut, Relaxed);
    }

    pub(super) fn sent(&self, bytes: usize) {
        self.sent_bytes.fetch_add(bytes as u64, Relaxed);
    }

    pub(super) fn delivered(&self, bytes: usize) {
        self.datagrams.fetch_add(1, Relaxed);
        self.bytes.fetch_add(bytes as u64, Relaxed);
    }

    pub(super) fn lost_cut(&self) {
        self.lost_cut.fetch_add(1, Relaxed);
    }

    pub(super) fn lost_full(&self) {
        self.lost_full.fetch_add(1, Relaxed);
    }

    pub(super) fn lost_nobody(&self) {
        self.lost_nobody.fetch_add(1, Relaxed);
    }

    pub(super) fn lost_congested(&self) {
        self.lost_congested.fetch_add(1, Relaxed);
    }

    pub(super) fn lost_frozen(&self) {
        self.lost_frozen.fetch_add(1, Relaxed);
    }

    pub(super) fn opened(&self) {
        self.streams.fetch_add(1, Relaxed);
    }

    pub(super) fn written(&self, bytes: usize) {
        self.sent(bytes);
        self.stream_bytes.fetch_add(bytes as u64, Relaxed);
    }

    pub(super) fn traffic(&self) -> Traffic {
        Traffic {
            datagrams: self.datagrams.load(Relaxed),
            bytes: self.bytes.load(Relaxed),
            lost_cut: self.lost_cut.load(Relaxed),
            lost_full: self.lost_full.load(Relaxed),
            lost_nobody: self.lost_nobody.load(Relaxed),
            lost_congested: self.lost_congested.load(Relaxed),
            lost_frozen: self.lost_frozen.load(Relaxed),
            streams: self.streams.load(Relaxed),
            stream_bytes: self.stream_bytes.load(Relaxed),
            sent_bytes: self.sent_bytes.load(Relaxed),
        }
    }
}
