//! Reads and writes packets on streams, for both directions.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::BytesMut;
use swim_core::GossipMessage;
use swim_transport::BacklogFull;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::diagnostics::counters::Meter;
use crate::discovery::Lookup;
use crate::driver::ingress::peer_log::PeerLog;
use crate::driver::packet::{Carrier, PacketError, Wire};
use crate::driver::streams::frame::{self, ReadError};
use crate::error::NoAnswer;
use crate::queries::open_query::Incoming;

/// Timeout for opening a connection.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of a whole exchange: all members of a large cluster over a slow link.
pub(super) const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(20);

/// Input of the driver besides datagrams and commands.
#[derive(Debug)]
pub(crate) enum Input {
    /// A packet that came by stream. Answers to an inbound stream go back through `reply`.
    StreamPacket {
        from: SocketAddr,
        messages: Vec<GossipMessage>,
        reply: Option<oneshot::Sender<BytesMut>>,
    },
    /// A stream that this node opened has ended without a failure.
    StreamDone { to: SocketAddr },
    /// A stream that this node opened has failed, or brought no answer to a request.
    StreamFailed { to: SocketAddr, why: NoAnswer, kind: FailureKind },
    /// An encrypted packet of this node has come back to it by stream.
    OwnPacket,
    /// A query whose patterns match this node's metadata.
    MatchingQuery(Incoming),
    /// Addresses of some seeds. `over` is true for the last ones.
    Resolved { found: Vec<Lookup>, over: bool },
}

/// State that all streams share.
pub(crate) struct Exchange {
    pub(super) wire: Arc<Wire>,
    pub(super) meter: Arc<Meter>,
    pub(super) inputs: mpsc::Sender<Input>,
    /// Permits to read large packets on inbound streams.
    pub(super) large_requests: Semaphore,
    /// Permits to read large answers to this node. They are separate, so that unknown peers cannot
    /// delay this node's joins.
    pub(super) large_answers: Semaphore,
    /// Hosts whose streams were refused and logged.
    refused: Mutex<PeerLog>,
}

/// Reason why a stream failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("{error}{hint}", error = .0, hint = refusal_hint(.0))]
    Connect(io::Error),
    #[error("no connection within {} s", CONNECT_TIMEOUT.as_secs())]
    ConnectTimeout,
    #[error("the connection broke: {0}")]
    Stream(#[from] io::Error),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("a packet was rejected: {0}")]
    Rejected(#[from] PacketError),
    #[error(
        "the peer closed the connection without an answer: if it is not overloaded, check that the \
         cluster name and the encryption keys are equal, and that the peer accepts this agent"
    )]
    Unanswered,
    #[error("no answer within {} s", .0.as_secs())]
    Timeout(Duration),
}

/// Returns what to check if nobody listens at an address.
fn refusal_hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::ConnectionRefused if !BacklogFull::is_reason_of(error) => {
            ": does an agent run there, and with the same transport?"
        }
        _ => "",
    }
}

/// Reason why a request brought no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FailureKind {
    /// Nobody accepts connections at the address.
    NoListener,
    /// The peer is silent or overloaded.
    NotAccepted,
    /// The peer accepted the connection and did not answer. It is overloaded or rejects this node.
    Unanswered,
    /// The answer shows that the peer rejects this node, or that it is no member.
    Rejected,
}

impl FailureKind {
    /// Returns whether the peer had accepted the connection.
    pub(crate) fn was_connected(self) -> bool {
        matches!(self, Self::Unanswered | Self::Rejected)
    }

    /// Returns whether another request can succeed soon.
    pub(crate) fn is_temporary(self) -> bool {
        matches!(self, Self::NotAccepted | Self::Unanswered)
    }
}

impl Failure {
    /// Returns the reason for users.
    pub(super) fn no_answer(&self) -> NoAnswer {
        let kind = match self {
            Self::Connect(error) | Self::Stream(error) | Self::Read(ReadError::Io(error)) => {
                Some(error.kind())
            }
            Self::ConnectTimeout | Self::Timeout(_) => Some(io::ErrorKind::TimedOut),
            _ => None,
        };
        NoAnswer { why: self.to_string(), kind }
    }

    pub(super) fn kind(&self) -> FailureKind {
        use io::ErrorKind::{ConnectionAborted, ConnectionReset, TimedOut, WouldBlock};
        match self {
            Self::Connect(error) => match error.kind() {
                ConnectionAborted | ConnectionReset | TimedOut | WouldBlock => {
                    FailureKind::NotAccepted
                }
                _ if BacklogFull::is_reason_of(error) => FailureKind::NotAccepted,
                _ => FailureKind::NoListener,
            },
            Self::ConnectTimeout => FailureKind::NotAccepted,
            // A peer that closes a connection unread resets it.
            Self::Stream(_)
            | Self::Unanswered
            | Self::Timeout(_)
            | Self::Read(ReadError::Io(_) | ReadError::HeaderTimeout(_)) => FailureKind::Unanswered,
            Self::Read(ReadError::Frame(_) | ReadError::OtherProtocol(_)) | Self::Rejected(_) => {
                FailureKind::Rejected
            }
        }
    }
}

impl Exchange {
    pub(crate) fn new(wire: Arc<Wire>, meter: Arc<Meter>, inputs: mpsc::Sender<Input>) -> Self {
        let [large_requests, large_answers] = [frame::MAX_LARGE_READS; 2].map(Semaphore::new);
        Self { wire, meter, inputs, large_requests, large_answers, refused: Mutex::default() }
    }

    /// Logs once per host why its streams are refused. They usually come from agents that try to
    /// join.
    pub(super) fn log_refused(&self, from: SocketAddr, why: impl FnOnce() -> String) {
        let mut refused = self.refused.lock().unwrap_or_else(PoisonError::into_inner);
        if refused.take_line(from.ip()) {
            tracing::warn!(%from, "join refused: {}", why());
        }
    }

    pub(crate) fn inputs(&self) -> &mpsc::Sender<Input> {
        &self.inputs
    }

    /// Decrypts and decodes a packet that came by stream. Returns its messages.
    pub(super) fn decode(
        &self,
        carrier: Carrier,
        mut packet: BytesMut,
        from: SocketAddr,
    ) -> Result<Vec<GossipMessage>, Failure> {
        self.meter.stream_bytes_received.add(packet.len());
        Ok(self.wire.read(carrier, from, &mut packet)?)
    }

    /// Encrypts and writes a packet. Returns the carrier of its answers.
    pub(super) async fn write<S: tokio::io::AsyncWrite + Unpin>(
        &self,
        carrier: Carrier,
        stream: &mut S,
        mut packet: BytesMut,
    ) -> io::Result<Carrier> {
        self.wire.encrypt(carrier, &mut packet)?;
        let (len, answer) = (packet.len(), Carrier::answer_to(&packet));
        frame::write_last(stream, packet.freeze()).await?;
        self.meter.stream_bytes_sent.add(len);
        Ok(answer)
    }
}
