//! A [`Transport`] as a trait object, so that the driver is compiled once and not again in each
//! program and for each transport.
//!
//! Datagrams are received through the transport's own type, because a boxed future would allocate
//! for each of them.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::SystemTime;

use swim_node::TransportInfo;
use swim_transport::internal::BoxFuture;
use swim_transport::{CertificateProblem, MembersAt, NetStats, Transport, WatchPort};
use tokio::io::{AsyncRead, AsyncWrite};

/// Bytes in both directions.
pub(crate) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A stream of any transport.
pub(crate) type BoxStream = Box<dyn Duplex>;

/// The methods of [`Transport`] that the core does not need, without `recv_from`.
pub(crate) trait DynTransport: TransportInfo {
    fn local_addr(&self) -> SocketAddr;
    fn is_plaintext(&self) -> bool;
    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()>;
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<BoxStream>>;
    fn accept(&self) -> BoxFuture<'_, io::Result<(BoxStream, SocketAddr)>>;
    fn open_watch(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<(BoxStream, Arc<[String]>)>>;
    fn restrict_watches(&self, members_at: MembersAt);
    fn release_watches(&self) -> BoxFuture<'_, ()>;
    fn shut_down(&self) -> BoxFuture<'_, ()>;
    fn disconnect(&self, peer: SocketAddr);
    fn reset_connections(&self);
    fn watch_port(&self) -> Option<WatchPort>;
    fn net_stats(&self) -> Option<NetStats>;
    fn certificate_expiry(&self) -> Option<SystemTime>;
    fn certificate_problem(&self) -> Option<CertificateProblem>;
}

/// Implements both traits for any transport.
pub(crate) struct Erased<T>(pub(crate) T);

impl<T: Transport> DynTransport for Erased<T> {
    fn local_addr(&self) -> SocketAddr {
        self.0.local_addr()
    }

    fn is_plaintext(&self) -> bool {
        self.0.is_plaintext()
    }

    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        self.0.send_to(to, datagram)
    }

    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<BoxStream>> {
        Box::pin(async move { Ok(Box::new(self.0.connect(to).await?) as BoxStream) })
    }

    fn accept(&self) -> BoxFuture<'_, io::Result<(BoxStream, SocketAddr)>> {
        Box::pin(async move {
            let (stream, from) = self.0.accept().await?;
            Ok((Box::new(stream) as BoxStream, from))
        })
    }

    fn open_watch(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<(BoxStream, Arc<[String]>)>> {
        Box::pin(async move {
            let (stream, names) = self.0.open_watch(to).await?;
            Ok((Box::new(stream) as BoxStream, names))
        })
    }

    fn restrict_watches(&self, members_at: MembersAt) {
        self.0.restrict_watches(members_at);
    }

    fn release_watches(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.0.release_watches())
    }

    fn shut_down(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.0.shut_down())
    }

    fn disconnect(&self, peer: SocketAddr) {
        self.0.disconnect(peer);
    }

    fn reset_connections(&self) {
        self.0.reset_connections();
    }

    fn watch_port(&self) -> Option<WatchPort> {
        self.0.watch_port()
    }

    fn net_stats(&self) -> Option<NetStats> {
        self.0.net_stats()
    }

    fn certificate_expiry(&self) -> Option<SystemTime> {
        self.0.certificate_expiry()
    }

    fn certificate_problem(&self) -> Option<CertificateProblem> {
        self.0.certificate_problem()
    }
}

#[deny(clippy::missing_trait_methods, reason = "a wrapper must forward every method")]
impl<T: Transport> TransportInfo for Erased<T> {
    fn max_datagram(&self) -> usize {
        self.0.max_datagram()
    }

    fn may_connect(&self, to: SocketAddr) -> bool {
        self.0.may_connect(to)
    }

    fn has_validated(&self, peer: SocketAddr) -> bool {
        self.0.has_validated(peer)
    }

    fn needs_handshakes(&self) -> bool {
        self.0.needs_handshakes()
    }

    fn matches_name(&self, proved: &str, name: &str) -> bool {
        self.0.matches_name(proved, name)
    }

    fn is_proxied(&self, peer: SocketAddr) -> bool {
        self.0.is_proxied(peer)
    }

    fn reports_crashes(&self) -> bool {
        self.0.reports_crashes()
    }

    fn has_watch_port(&self) -> bool {
        !matches!(self.0.watch_port(), None | Some(WatchPort::Closed(_)))
    }

    fn authenticated_names(&self, peer: SocketAddr) -> Option<Arc<[String]>> {
        self.0.authenticated_names(peer)
    }

    fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        self.0.sign(text)
    }

    fn verify(&self, text: &[u8], signature: &[u8]) -> Option<Arc<[String]>> {
        self.0.verify(text, signature)
    }
}
