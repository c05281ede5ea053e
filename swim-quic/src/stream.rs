//! A bidirectional QUIC stream as one value.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use quinn::{Connection, ConnectionError, RecvStream, SendStream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::error::Failure;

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
    },
}

impl<S> QuicStream<S> {
    pub(crate) fn plain(stream: S) -> Self {
        Self(Kind::Plain { stream, unread: None })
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
            Kind::Plain { stream, unread } => match unread.take_if(|_| buf.remaining() > 0) {
                Some(byte) => {
                    buf.put_slice(&[byte]);
                    Poll::Ready(Ok(()))
                }
                None => Pin::new(stream).poll_read(cx, buf),
            },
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
