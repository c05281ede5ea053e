//! The contract between a node and the code that moves its bytes.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;

use crate::api::error::NoAnswer;
use crate::api::links::LinkId;

/// A transport's information about peers. The defaults are right for UDP and TCP. The methods are
/// those of `swim_transport::Transport`, which has their full contracts.
// The node asks, instead of getting the sender's identity with each packet. It must also know which
// peers are at the addresses that an update only mentions.
pub trait TransportInfo: Send + Sync + 'static {
    /// Returns the size limit of a datagram, in bytes.
    fn max_datagram(&self) -> usize {
        usize::MAX
    }

    /// Returns true if the first packet to each peer costs a handshake.
    fn needs_handshakes(&self) -> bool {
        false
    }

    /// Returns false if a datagram to this address needs a connection, and too many are opened.
    fn may_connect(&self, _to: SocketAddr) -> bool {
        true
    }

    /// Returns true if the peer has shown that it receives packets at this address.
    fn has_validated(&self, _peer: SocketAddr) -> bool {
        false
    }

    /// Returns true if the host of a process that has ended closes its streams and refuses new
    /// ones.
    fn reports_crashes(&self) -> bool {
        true
    }

    /// Returns true if the inbound stream from this address has passed a proxy that keeps its IP.
    fn is_proxied(&self, _peer: SocketAddr) -> bool {
        false
    }

    /// Returns true if members have a port for watches beside their streams. The node then asks for
    /// streams [to that port](OutboundStream::is_to_watch_port).
    fn has_watch_port(&self) -> bool {
        false
    }

    /// Returns the names that the peer has proved. For the bound address, those of this node.
    fn authenticated_names(&self, _peer: SocketAddr) -> Option<Arc<[String]>> {
        None
    }

    /// Returns true if a peer that has proved the name `proved` may be the member `name`.
    fn matches_name(&self, proved: &str, name: &str) -> bool {
        proved == name
    }

    /// Signs a text under the names of this node.
    fn sign(&self, _text: &[u8]) -> Option<Vec<u8>> {
        None
    }

    /// Returns the names of the signer, if the signature is valid.
    fn verify(&self, _text: &[u8], _signature: &[u8]) -> Option<Arc<[String]>> {
        None
    }
}

/// A transport that knows nothing about peers.
pub(crate) struct Plain;

impl TransportInfo for Plain {}

/// A packet to send; from [`NodeCore::poll_transmit`](crate::NodeCore::poll_transmit).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transmit {
    /// The receiver.
    pub to: SocketAddr,
    /// The stream to open for the packet, or `None` for a datagram.
    pub stream: Option<OutboundStream>,
}

/// Identifies a stream that a node has asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub(crate) u64);

/// A stream to open. Write the packet after its [header](swim_wire::encode_frame_header), and close
/// the write half. Pass each answer to [`handle_answer`](crate::NodeCore::handle_answer), and then
/// always call [`handle_stream_end`](crate::NodeCore::handle_stream_end).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct OutboundStream {
    /// Identifies the stream in these calls.
    pub id: StreamId,
    /// Timeout for the first byte of an answer.
    pub first_byte_timeout: Duration,
    /// Timeout of the whole exchange.
    pub timeout: Duration,
    /// Whether the receiver may be an unknown peer, whose answers must not delay those of members.
    pub is_unvalidated: bool,
    /// Whether the stream stays open, so that its end shows a crash of the receiver. Leave its
    /// write half open. If `handle_answer` returns true, wait for the end of the stream until
    /// `timeout`. Report the end as `Ok` only if the peer has closed the stream in order, and has
    /// written nothing more. Close the stream at [`Event::CloseWatch`](crate::Event::CloseWatch).
    /// A caller that closes each watch when the next one opens works too, but misses some crashes.
    pub is_watch: bool,
    /// Whether the stream goes to the receiver's [port for watches](TransportInfo::has_watch_port).
    /// It carries no packet. Once it is open, call
    /// [`handle_watch_port`](crate::NodeCore::handle_watch_port) in place of `handle_answer`.
    pub is_to_watch_port: bool,
}

/// The answer on a stream that a peer has opened; from
/// [`NodeCore::handle_request`](crate::NodeCore::handle_request).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Answer {
    /// The packet to write. It is one zero byte if the request could not be read.
    pub packet: BytesMut,
    /// Set if the peer watches this node. Leave both halves of the stream open until the peer
    /// closes it, at most for this time, and pass it to
    /// [`keep_watch`](crate::StreamQueue::keep_watch). If the queue drops it earlier, write one byte
    /// before the close, because a close without one is a sign of a crash.
    pub watch: Option<Duration>,
    /// Set if the stream is a [link](crate::Config::links) from now on, and `packet` is empty. It
    /// takes no slot of the queue. Write the byte 1, and pass each further packet to
    /// [`handle_link_packet`](crate::NodeCore::handle_link_packet). Acknowledge packets by writing
    /// their number as one byte, from 1 to 255.
    pub link: Option<LinkId>,
}

/// The point at which a stream has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum FailureKind {
    /// Nobody accepts connections at the address. With the error `ConnectionRefused`, this can
    /// confirm a crash.
    NoListener,
    /// The connection was not accepted: the peer is silent or overloaded.
    NotAccepted,
    /// The peer accepted the connection and did not answer. It is overloaded or a proxy.
    Unanswered,
    /// The peer is an agent that cannot read the packet.
    Unreadable,
    /// The answer shows that the peer rejects this node, or that it is no member.
    Rejected,
    /// This process lacks the descriptor, the port or the memory for a connection. That is no
    /// evidence about the peer.
    Shortage,
}

impl FailureKind {
    /// Returns whether the peer had accepted the connection.
    pub(crate) fn was_connected(self) -> bool {
        matches!(self, Self::Unanswered | Self::Unreadable | Self::Rejected)
    }

    /// Returns whether an agent runs at the address, and does not accept this node.
    pub(crate) fn is_rejection(self) -> bool {
        matches!(self, Self::Unreadable | Self::Rejected)
    }

    /// Returns whether another request can succeed soon.
    pub(crate) fn is_temporary(self) -> bool {
        matches!(self, Self::NotAccepted | Self::Unanswered | Self::Unreadable | Self::Shortage)
    }
}

/// Reason why a stream has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamFailure {
    pub(crate) kind: FailureKind,
    pub(crate) reason: NoAnswer,
}

impl StreamFailure {
    /// Creates a failure. Users see `why` and `error` in [`Unanswered`](crate::Unanswered).
    pub fn new(kind: FailureKind, why: impl Into<String>, error: Option<ErrorKind>) -> Self {
        Self { kind, reason: NoAnswer { why: why.into(), kind: error } }
    }

    /// Returns true if no host has answered the attempt to connect.
    pub(crate) fn is_silence(&self) -> bool {
        !self.kind.was_connected()
            && matches!(self.reason.kind, Some(ErrorKind::TimedOut | ErrorKind::HostUnreachable))
    }

    pub(crate) fn is_shortage(&self) -> bool {
        self.kind == FailureKind::Shortage
    }

    /// Returns true if a host has answered that nothing listens at the address.
    pub(crate) fn is_refusal(&self) -> bool {
        self.kind == FailureKind::NoListener
            && self.reason.kind == Some(ErrorKind::ConnectionRefused)
    }
}

/// Returns true if a peer that has proved these names may be this member.
pub(crate) fn has_name(transport: &dyn TransportInfo, names: &[String], name: &str) -> bool {
    names.iter().any(|proved| transport.matches_name(proved, name))
}
