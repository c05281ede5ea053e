//! Streams that do the least that `Transport` allows: they send only on a flush, as those of
//! WebSocket do, and come from an ephemeral port, as those of TCP do.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use swim_transport::{Hooked, Hooks, MemoryTransport, Transport};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The first of the ephemeral ports, which no test binds.
const FIRST_PORT: u16 = 32_768;
const PORTS: usize = 16_384;

pub(crate) type Buffered<T = MemoryTransport> =
    Hooked<T, EphemeralPorts, BufferedStream<<T as Transport>::Stream>>;

pub(crate) fn buffered<T: Transport>(transport: T) -> Buffered<T> {
    Hooked::new(transport, EphemeralPorts::default())
        .map_streams(|inner, _| BufferedStream { inner, unsent: BytesMut::new() })
}

/// The peer behind the source of each accepted stream.
#[derive(Default)]
pub(crate) struct EphemeralPorts(Mutex<HashMap<SocketAddr, SocketAddr>>);

impl EphemeralPorts {
    fn peer(&self, source: SocketAddr) -> SocketAddr {
        *self.0.lock().expect("no panic").get(&source).unwrap_or(&source)
    }
}

impl<T: Transport> Hooks<T> for EphemeralPorts {
    async fn accept(&self, inner: &T) -> io::Result<(T::Stream, SocketAddr)> {
        let (stream, peer) = inner.accept().await?;
        let (mut peers, mut source) = (self.0.lock().expect("no panic"), peer);
        source.set_port(FIRST_PORT + (peers.len() % PORTS) as u16);
        peers.insert(source, peer);
        Ok((stream, source))
    }

    fn has_validated(&self, inner: &T, source: SocketAddr) -> bool {
        inner.has_validated(self.peer(source))
    }

    fn authenticated_names(&self, inner: &T, source: SocketAddr) -> Option<Arc<[String]>> {
        inner.authenticated_names(self.peer(source))
    }
}

pub(crate) struct BufferedStream<S> {
    inner: S,
    unsent: BytesMut,
}

impl<S: AsyncRead + Unpin> AsyncRead for BufferedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for BufferedStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.unsent.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { inner, unsent } = self.get_mut();
        while !unsent.is_empty() {
            let written = ready!(Pin::new(&mut *inner).poll_write(cx, unsent))?;
            unsent.advance(written);
        }
        Pin::new(inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(cx))?;
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
