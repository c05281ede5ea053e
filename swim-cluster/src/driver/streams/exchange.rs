//! Writes packets to streams and describes their failures, for both directions.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use swim_node::{FailureKind, StreamFailure};
use swim_transport::{BacklogFull, Shortage};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::{Notify, Semaphore, mpsc, oneshot};
use tokio::time::timeout;

use crate::diagnostics::meter::Meter;
use crate::diagnostics::shortage::ShortageLog;
use crate::driver::dyn_transport::{BoxStream, DynTransport};
use crate::driver::input::Input;
use crate::driver::streams::frame::{self, ReadError, Received};

/// Timeout for opening a connection.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// State that all streams share.
pub(crate) struct Exchange {
    pub(super) meter: Arc<Meter>,
    shortages: ShortageLog,
    pub(super) inputs: mpsc::Sender<Input>,
    /// Permits to read large packets on inbound streams.
    pub(super) large_requests: Semaphore,
    /// Permits to read large answers to this node. They are separate, so that unknown peers cannot
    /// delay this node's joins.
    pub(super) large_answers: Semaphore,
    /// Makes the task that accepts streams evict all watches, and end.
    pub(crate) release_watches: Notify,
}

impl Exchange {
    pub(crate) fn new(
        meter: Arc<Meter>,
        shortages: ShortageLog,
        inputs: mpsc::Sender<Input>,
    ) -> Self {
        let [large_requests, large_answers] = [frame::MAX_LARGE_READS; 2].map(Semaphore::new);
        Self {
            meter,
            shortages,
            inputs,
            large_requests,
            large_answers,
            release_watches: Notify::new(),
        }
    }

    /// Opens a stream. It drops `transport`, whose address must be free as soon as the driver ends.
    pub(super) async fn connect(
        &self,
        transport: Arc<dyn DynTransport>,
        to: SocketAddr,
    ) -> Result<BoxStream, Failure> {
        let connected = timeout(CONNECT_TIMEOUT, transport.connect(to)).await;
        let connected = connected.map_err(|_| Failure::ConnectTimeout)?;
        let stream = connected.map_err(|error| self.connect_failure(error))?;
        self.meter.streams_opened.one();
        Ok(stream)
    }

    /// Returns the failure for an error of `connect`, and notes a shortage.
    pub(super) fn connect_failure(&self, error: io::Error) -> Failure {
        match Shortage::of(&error) {
            // `EAGAIN` is a full backlog here.
            Some(shortage) if error.kind() != io::ErrorKind::WouldBlock => {
                self.shortages.note(shortage);
                Failure::Shortage(shortage)
            }
            _ => Failure::Connect(error),
        }
    }

    /// Passes a received packet to the driver. Returns its reply, or `None` if it has ended.
    pub(super) async fn pass_on<R>(
        &self,
        Received { packet, permit: _permit }: Received<'_>,
        input: impl FnOnce(BytesMut, oneshot::Sender<R>) -> Input,
    ) -> Option<R> {
        self.meter.stream_bytes_received.add(packet.len());
        let (reply, replied) = oneshot::channel();
        self.inputs.send(input(packet, reply)).await.ok()?;
        replied.await.ok()
    }

    /// Writes the only packet of this side, and closes the write half unless the stream `is_watch`.
    pub(super) async fn write(
        &self,
        stream: &mut BoxStream,
        packet: BytesMut,
        is_watch: bool,
    ) -> io::Result<()> {
        let len = packet.len();
        frame::write(stream, packet.freeze()).await?;
        if !is_watch {
            stream.shutdown().await?;
        }
        self.meter.stream_bytes_sent.add(len);
        Ok(())
    }
}

/// Reason why a stream failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("{error}{hint}", error = .0, hint = refusal_hint(.0))]
    Connect(io::Error),
    #[error("not tried: {0}")]
    Shortage(Shortage),
    #[error("no connection within {} s", CONNECT_TIMEOUT.as_secs())]
    ConnectTimeout,
    #[error("the connection broke: {0}")]
    Stream(#[from] io::Error),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("no answer within {} s", .0.as_secs())]
    Timeout(Duration),
}

/// Returns what to check if nobody listens at an address, or if the transport has no streams.
fn refusal_hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::ConnectionRefused if !BacklogFull::is_reason_of(error) => {
            ": does an agent run there, and with the same transport?"
        }
        io::ErrorKind::Unsupported => {
            ": a node needs streams, which `QuicTransport::over` adds to a transport of datagrams"
        }
        _ => "",
    }
}

impl Failure {
    pub(super) fn panic() -> Self {
        io::Error::other("the transport panicked").into()
    }

    /// The failure of a stream that is not opened, because the host has lost the node's address.
    pub(super) fn lost_address() -> Self {
        Self::Connect(io::ErrorKind::AddrNotAvailable.into())
    }

    pub(super) fn for_core(&self) -> StreamFailure {
        let kind = match self {
            Self::Connect(error) | Self::Stream(error) | Self::Read(ReadError::Io(error)) => {
                Some(error.kind())
            }
            Self::ConnectTimeout | Self::Timeout(_) | Self::Read(ReadError::HeaderTimeout(_)) => {
                Some(io::ErrorKind::TimedOut)
            }
            _ => None,
        };
        StreamFailure::new(self.kind(), self.to_string(), kind)
    }

    fn kind(&self) -> FailureKind {
        use io::ErrorKind::{ConnectionAborted, ConnectionReset, TimedOut, WouldBlock};
        match self {
            Self::Connect(error) => match error.kind() {
                ConnectionAborted | ConnectionReset | TimedOut | WouldBlock => {
                    FailureKind::NotAccepted
                }
                _ if BacklogFull::is_reason_of(error) => FailureKind::NotAccepted,
                _ => FailureKind::NoListener,
            },
            Self::Shortage(_) => FailureKind::Shortage,
            Self::ConnectTimeout => FailureKind::NotAccepted,
            // A peer that closes a connection unread resets it.
            Self::Stream(_)
            | Self::Timeout(_)
            | Self::Read(ReadError::Io(_) | ReadError::HeaderTimeout(_)) => FailureKind::Unanswered,
            Self::Read(ReadError::Frame(_) | ReadError::OtherProtocol(_)) => FailureKind::Rejected,
        }
    }
}
