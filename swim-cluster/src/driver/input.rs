//! Reports of a node's tasks to its driver.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::BytesMut;
use swim_core::Decline;
use swim_node::{Answer, IncomingQuery, LinkId, Lookup, StreamFailure, StreamId};
use tokio::sync::oneshot;

use crate::discovery::Announcement;
use crate::driver::BoundTransport;
use crate::driver::address::status::Status;
use crate::driver::dyn_transport::BoxStream;

/// Input of the driver besides datagrams and commands. The queue and each task have room for
/// several of these, so the large and rare ones are boxed.
pub(crate) enum Input {
    /// The packet of an inbound stream. The reply is the packet that answers it.
    Request {
        from: SocketAddr,
        packet: BytesMut,
        reply: oneshot::Sender<Option<Answer>>,
    },
    /// A packet on a stream that this node opened. The reply says whether to read another one.
    Answer {
        id: StreamId,
        packet: BytesMut,
        reply: oneshot::Sender<bool>,
    },
    /// The names that a peer has proved at its port for watches. The reply says whether the stream
    /// stays open.
    WatchPort {
        id: StreamId,
        names: Arc<[String]>,
        reply: oneshot::Sender<bool>,
    },
    /// A stream that this node opened has ended.
    StreamEnd(StreamId, Result<(), StreamFailure>),
    Link(LinkId, LinkInput),
    /// Whether the patterns of a query match this node's metadata, or why it is declined.
    Matched(Box<IncomingQuery>, Result<bool, Decline>),
    /// Addresses of some seeds.
    Resolved {
        found: Vec<Lookup>,
        is_last: bool,
    },
    Address(Box<AddressChange>),
    /// The primary key is now that of this peer, which could not read the former one.
    #[cfg(feature = "seal")]
    CaughtUp(SocketAddr),
    /// Asks for a member that has reached the advertised address since the last such question.
    ReachedBy(oneshot::Sender<Option<SocketAddr>>),
    /// A task without which the node cannot work has panicked.
    Panicked,
}

/// A report about a link.
pub(crate) enum LinkInput {
    /// The stream of an inbound link, after its first packet.
    Accepted(BoxStream),
    /// Whole packets with their headers. If the core accepts them all, the reply says whether a
    /// frame is incomplete.
    Packets(BytesMut, oneshot::Sender<bool>),
    /// The bytes that have come back on a link of this node.
    Acks(Vec<u8>),
    End(Result<(), StreamFailure>),
}

/// A change of the addresses of the host that concerns the node.
pub(crate) enum AddressChange {
    /// The host has lost this address, or has it again.
    Lost(Option<SocketAddr>),
    /// The node has its address for another reason, or waits for another one.
    Status(Status),
    /// The node has a new address. The transport is `None` if the old one receives there too.
    Moved {
        advertised: SocketAddr,
        transport: Option<BoundTransport>,
        announcement: Option<Announcement>,
    },
}
