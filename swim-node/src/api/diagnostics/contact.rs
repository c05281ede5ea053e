//! How a node reaches another member: round trip, last datagram, last stream.

use std::time::{Duration, SystemTime};

/// How this node reaches another member; from [`NodeCore::contact`](crate::NodeCore::contact).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Contact {
    /// Smoothed round-trip time of direct probes, if one was measured.
    pub round_trip: Option<Duration>,
    /// Time since the last datagram from the member's address; `None` before the first one.
    pub heard: Option<Duration>,
    /// Result of this node's last stream to the member's address; `None` before the first one.
    /// Streams are rare, because they carry only what datagrams cannot. A failure during an outage
    /// of the member or of this node is dropped when that outage ends.
    pub stream: Option<StreamContact>,
    /// Set while this node is [isolated](crate::diagnostics::Status::isolation), for members that
    /// were live when it began: the beginning, by this node's system clock.
    pub unreachable_since: Option<SystemTime>,
}

/// Result of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamContact {
    /// Time since the stream ended.
    pub ago: Duration,
    /// Reason if it failed.
    pub failure: Option<String>,
}
