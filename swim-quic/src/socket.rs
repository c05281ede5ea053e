//! Lets `quinn` use the datagrams of another transport as its UDP socket.
//!
//! `quinn` sees IPv6 addresses only, so that one endpoint serves both IP versions. IPv4 addresses are
//! mapped, such as `::ffff:10.0.0.1`.

use std::fmt;
use std::future::Future;
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, UdpPoller};
use swim_transport::Transport;
use swim_transport::internal::canonical;
use tokio::sync::mpsc;

use crate::panics::{catch, catch_future};

/// This bit is set in the first byte of each QUIC packet (RFC 9000, section 17).
const QUIC_BIT: u8 = 0x40;
/// Pause after an error of the inner transport, which may last.
const ERROR_PAUSE: Duration = Duration::from_millis(100);

/// A datagram that is no QUIC packet, or an error of the inner transport.
pub(crate) type Plain = io::Result<(SocketAddr, Bytes)>;

/// The source of a datagram and its local IP. Peers ignore an answer from another IP.
type Addresses = (SocketAddr, Option<IpAddr>);
type Receive = Pin<Box<dyn Future<Output = (io::Result<Addresses>, BytesMut)> + Send>>;

/// The datagrams of `T` as a socket.
pub(crate) struct Socket<T> {
    /// `None` once the socket is closed.
    open: Mutex<Option<Open<T>>>,
    plain: mpsc::Sender<Plain>,
}

struct Open<T> {
    inner: Arc<T>,
    receive: Receive,
}

fn receive<T: Transport>(inner: &Arc<T>, mut buf: BytesMut, pause: Duration) -> Receive {
    let inner = Arc::clone(inner);
    Box::pin(async move {
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
        let received = catch_future(async { inner.recv_with_destination(&mut buf).await }).await;
        (received, buf)
    })
}

impl<T: Transport> Socket<T> {
    /// Datagrams that are no QUIC packets go to `plain`, or are lost if it is full.
    pub(crate) fn new(inner: Arc<T>, plain: mpsc::Sender<Plain>) -> Self {
        let receive = receive(&inner, BytesMut::new(), Duration::ZERO);
        Self { open: Mutex::new(Some(Open { inner, receive })), plain }
    }

    fn open(&self) -> MutexGuard<'_, Option<Open<T>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives up the inner transport, although `quinn` may still hold this socket.
    pub(crate) fn close(&self) {
        let open = self.open().take();
        // Dropped without the lock, because the drop may run code of the inner transport.
        drop(open);
    }
}

impl<T> fmt::Debug for Socket<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Socket").finish_non_exhaustive()
    }
}

impl<T: Transport> AsyncUdpSocket for Socket<T> {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(AlwaysWritable)
    }

    /// A datagram that cannot be sent is lost, as on any network.
    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        let inner = self.open().as_ref().map(|open| Arc::clone(&open.inner));
        let to = canonical(transmit.destination);
        if let Some(inner) = inner
            && let Err(error) = catch(|| inner.send_from(transmit.src_ip, to, transmit.contents))
        {
            tracing::debug!(%error, "cannot send a QUIC packet");
        }
        Ok(())
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        bufs: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let mut open = self.open();
        // The endpoint ends by itself when its last connection has.
        let Some(Open { inner, receive: next }) = &mut *open else { return Poll::Pending };
        let mut count = 0;
        while count < bufs.len().min(meta.len()) {
            let (from, packet) = match next.as_mut().poll(cx) {
                Poll::Ready(received) => received,
                Poll::Pending if count > 0 => break,
                Poll::Pending => return Poll::Pending,
            };
            let pause = if from.is_err() { ERROR_PAUSE } else { Duration::ZERO };
            let is_quic = packet.first().is_some_and(|first| first & QUIC_BIT != 0);
            match from {
                Ok((from, dst_ip)) if is_quic => {
                    // A packet above the limit of the endpoint is not from one of its peers.
                    if let Some(buf) = bufs[count].get_mut(..packet.len()) {
                        buf.copy_from_slice(&packet);
                        meta[count] = RecvMeta {
                            addr: mapped(from),
                            len: packet.len(),
                            stride: packet.len(),
                            dst_ip,
                            ..RecvMeta::default()
                        };
                        count += 1;
                    }
                }
                Ok((from, _)) => {
                    let _ = self.plain.try_send(Ok((from, Bytes::copy_from_slice(&packet))));
                }
                Err(error) => {
                    let _ = self.plain.try_send(Err(error));
                }
            }
            *next = receive(inner, packet, pause);
        }
        Poll::Ready(Ok(count))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        let port = self.open().as_ref().map_or(0, |open| open.inner.local_addr().port());
        Ok((Ipv6Addr::UNSPECIFIED, port).into())
    }
}

/// Sending never waits.
#[derive(Debug)]
struct AlwaysWritable;

impl UdpPoller for AlwaysWritable {
    fn poll_writable(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// Returns an address as `quinn` sees it.
pub(crate) fn mapped(address: SocketAddr) -> SocketAddr {
    match address {
        SocketAddr::V4(address) => (address.ip().to_ipv6_mapped(), address.port()).into(),
        SocketAddr::V6(_) => address,
    }
}
