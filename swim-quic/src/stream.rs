//! A bidirectional QUIC stream as one value.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use quinn::{Connection, ConnectionError, RecvStream, SendStream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::error::Failure;
use crate::mode::{CurrentMode, Mode};

/// A stream of a [`QuicTransport`](crate::QuicTransport): over QUIC, or over the plain transport
/// while a cluster changes to QUIC.
#[derive(Debug)]
pub struct QuicStream<S>(pub(crate) Kind<S>);

#[derive(Debug)]
pub(crate) enum Kind<S> {
    Quic {
        send: SendStream,
        receive: RecvStream,
        connection: Connection,
    },
    /// `unread` is the first byte, if it was read to find out the protocol.
    Plain {
        stream: S,
        unread: Option<u8>,
        usage: PlainUse,
    },
}

/// The use of a plain stream. Each read and write checks the mode, because a link can stay open for
/// days.
#[derive(Debug)]
pub(crate) enum PlainUse {
    /// It carries no data, and passes in every mode.
    Watch,
    Outbound(Arc<CurrentMode>),
    Inbound(Arc<CurrentMode>, SocketAddr),
}

impl PlainUse {
    fn can_write(&self) -> bool {
        match self {
            Self::Watch => true,
            Self::Outbound(mode) => mode.get() == Mode::Accept,
            Self::Inbound(mode, _) => mode.get() != Mode::Require,
        }
    }

    /// Returns true if received bytes count, and logs a peer that should not send them.
    fn accepts_bytes(&self) -> bool {
        match self {
            Self::Watch => true,
            Self::Outbound(mode) => mode.get() != Mode::Require,
            Self::Inbound(mode, from) => mode.accepts_plain_stream(*from),
        }
    }
}

fn outdated_mode() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, "the stream is from before the change to QUIC")
}

impl<S> QuicStream<S> {
    pub(crate) fn plain(stream: S, usage: PlainUse) -> Self {
        Self(Kind::Plain { stream, unread: None, usage })
    }
}

/// Replaces the error of a stream by the reason for which its connection ended.
fn with_reason(connection: &Connection, error: io::Error) -> io::Error {
    match connection.close_reason() {
        Some(reason) => Failure::from(&reason).to_io_error(),
        None => error,
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for QuicStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match &mut self.0 {
            Kind::Plain { stream, unread, usage } => {
                let before = buf.filled().len();
                match unread.take_if(|_| buf.remaining() > 0) {
                    Some(byte) => buf.put_slice(&[byte]),
                    None => ready!(Pin::new(stream).poll_read(cx, buf))?,
                }
                if buf.filled().len() > before && !usage.accepts_bytes() {
                    buf.set_filled(before);
                    return Poll::Ready(Err(outdated_mode()));
                }
                Poll::Ready(Ok(()))
            }
            Kind::Quic { receive, connection, .. } => {
                // Bytes of a peer that this node has rejected meanwhile may still be in the buffer.
                if let Some(ConnectionError::LocallyClosed) = connection.close_reason() {
                    let why = "this node has closed the connection";
                    return Poll::Ready(Err(io::Error::new(io::ErrorKind::ConnectionAborted, why)));
                }
                let read = AsyncRead::poll_read(Pin::new(receive), cx, buf);
                read.map_err(|error| with_reason(connection, error))
            }
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for QuicStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match &mut self.0 {
            Kind::Plain { usage, .. } if !usage.can_write() => Poll::Ready(Err(outdated_mode())),
            Kind::Plain { stream, .. } => Pin::new(stream).poll_write(cx, bytes),
            Kind::Quic { send, connection, .. } => {
                let written = AsyncWrite::poll_write(Pin::new(send), cx, bytes);
                written.map_err(|error| with_reason(connection, error))
            }
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.0 {
            Kind::Plain { stream, .. } => Pin::new(stream).poll_flush(cx),
            Kind::Quic { send, .. } => AsyncWrite::poll_flush(Pin::new(send), cx),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.0 {
            Kind::Plain { stream, .. } => Pin::new(stream).poll_shutdown(cx),
            Kind::Quic { send, .. } => AsyncWrite::poll_shutdown(Pin::new(send), cx),
        }
    }
}
