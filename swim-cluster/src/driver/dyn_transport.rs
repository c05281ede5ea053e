//! A [`Transport`] as a trait object, so that the driver is compiled once and not again in each
//! program and for each transport.
//!
//! Datagrams are received through the transport's own type, because a boxed future would allocate
//! for each of them.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::SystemTime;

use swim_transport::{NetStats, Transport};
use tokio::io::{AsyncRead, AsyncWrite};

pub(crate) type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Bytes in both directions.
pub(crate) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A stream of any transport.
pub(crate) type BoxStream = Box<dyn Duplex>;

/// The methods of [`Transport`], without `recv_from`.
pub(crate) trait DynTransport: Send + Sync {
    fn local_addr(&self) -> SocketAddr;
    fn max_datagram(&self) -> usize;
    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()>;
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<BoxStream>>;
    fn accept(&self) -> BoxFuture<'_, io::Result<(BoxStream, SocketAddr)>>;
    fn may_connect(&self, to: SocketAddr) -> bool;
    fn has_validated(&self, peer: SocketAddr) -> bool;
    fn authenticated_names(&self, peer: SocketAddr) -> Option<Arc<[String]>>;
    fn net_stats(&self) -> Option<NetStats>;
    fn certificate_expiry(&self) -> Option<SystemTime>;
    fn sign(&self, text: &[u8]) -> Option<Vec<u8>>;
    fn verify(&self, text: &[u8], signature: &[u8]) -> Option<Arc<[String]>>;
}

impl<T: Transport> DynTransport for T {
    fn local_addr(&self) -> SocketAddr {
        Transport::local_addr(self)
    }

    fn max_datagram(&self) -> usize {
        Transport::max_datagram(self)
    }

    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        Transport::send_to(self, to, datagram)
    }

    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<BoxStream>> {
        Box::pin(async move {
            let stream: BoxStream = Box::new(Transport::connect(self, to).await?);
            Ok(stream)
        })
    }

    fn accept(&self) -> BoxFuture<'_, io::Result<(BoxStream, SocketAddr)>> {
        Box::pin(async move {
            let (stream, from) = Transport::accept(self).await?;
            let stream: BoxStream = Box::new(stream);
            Ok((stream, from))
        })
    }

    fn may_connect(&self, to: SocketAddr) -> bool {
        Transport::may_connect(self, to)
    }

    fn has_validated(&self, peer: SocketAddr) -> bool {
        Transport::has_validated(self, peer)
    }

    fn authenticated_names(&self, peer: SocketAddr) -> Option<Arc<[String]>> {
        Transport::authenticated_names(self, peer)
    }

    fn net_stats(&self) -> Option<NetStats> {
        Transport::net_stats(self)
    }

    fn certificate_expiry(&self) -> Option<SystemTime> {
        Transport::certificate_expiry(self)
    }

    fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        Transport::sign(self, text)
    }

    fn verify(&self, text: &[u8], signature: &[u8]) -> Option<Arc<[String]>> {
        Transport::verify(self, text, signature)
    }
}
