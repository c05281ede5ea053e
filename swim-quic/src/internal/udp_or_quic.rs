//! One type for both transports, so that the program `swim` has the code of a node once. It is not
//! part of the public API.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::SystemTime;

use bytes::BytesMut;
use swim_transport::{CertificateProblem, MembersAt, NetStats, NetTransport, Transport, WatchPort};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::transport::QuicTransport;

#[derive(Debug)]
pub enum UdpOrQuic {
    Udp(Box<NetTransport>),
    Quic(Arc<QuicTransport>),
}

/// Bytes in both directions.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// Calls a method of the transport that is used.
macro_rules! forward {
    ($self:ident, $transport:ident => $call:expr) => {
        match $self {
            UdpOrQuic::Udp($transport) => $call,
            UdpOrQuic::Quic($transport) => $call,
        }
    };
}

#[deny(clippy::missing_trait_methods, reason = "a wrapper must forward every method")]
impl Transport for UdpOrQuic {
    type Stream = Box<dyn Duplex>;

    fn local_addr(&self) -> SocketAddr {
        forward!(self, transport => transport.local_addr())
    }

    fn max_datagram(&self) -> usize {
        forward!(self, transport => transport.max_datagram())
    }

    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        forward!(self, transport => transport.send_to(to, datagram))
    }

    fn send_from(&self, from: Option<IpAddr>, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        forward!(self, transport => transport.send_from(from, to, datagram))
    }

    async fn recv_with_destination(
        &self,
        buf: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        forward!(self, transport => transport.recv_with_destination(buf).await)
    }

    async fn recv_from(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        forward!(self, transport => transport.recv_from(buf).await)
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Self::Stream> {
        forward!(self, transport => Ok(Box::new(transport.connect(to).await?)))
    }

    async fn accept(&self) -> io::Result<(Self::Stream, SocketAddr)> {
        forward!(self, transport => {
            let (stream, from) = transport.accept().await?;
            Ok((Box::new(stream), from))
        })
    }

    fn may_connect(&self, to: SocketAddr) -> bool {
        forward!(self, transport => transport.may_connect(to))
    }

    fn disconnect(&self, peer: SocketAddr) {
        forward!(self, transport => transport.disconnect(peer));
    }

    fn reset_connections(&self) {
        forward!(self, transport => transport.reset_connections());
    }

    fn has_validated(&self, peer: SocketAddr) -> bool {
        forward!(self, transport => transport.has_validated(peer))
    }

    fn authenticated_names(&self, peer: SocketAddr) -> Option<Arc<[String]>> {
        forward!(self, transport => transport.authenticated_names(peer))
    }

    fn needs_handshakes(&self) -> bool {
        forward!(self, transport => transport.needs_handshakes())
    }

    fn matches_name(&self, proved: &str, name: &str) -> bool {
        forward!(self, transport => transport.matches_name(proved, name))
    }

    fn reports_crashes(&self) -> bool {
        forward!(self, transport => transport.reports_crashes())
    }

    fn restrict_watches(&self, members_at: MembersAt) {
        forward!(self, transport => transport.restrict_watches(members_at));
    }

    async fn release_watches(&self) {
        forward!(self, transport => transport.release_watches().await);
    }

    async fn shut_down(&self) {
        forward!(self, transport => transport.shut_down().await);
    }

    fn watch_port(&self) -> Option<WatchPort> {
        forward!(self, transport => transport.watch_port())
    }

    async fn open_watch(&self, to: SocketAddr) -> io::Result<(Self::Stream, Arc<[String]>)> {
        forward!(self, transport => {
            let (stream, names) = transport.open_watch(to).await?;
            Ok((Box::new(stream), names))
        })
    }

    fn net_stats(&self) -> Option<NetStats> {
        forward!(self, transport => transport.net_stats())
    }

    fn certificate_expiry(&self) -> Option<SystemTime> {
        forward!(self, transport => transport.certificate_expiry())
    }

    fn certificate_problem(&self) -> Option<CertificateProblem> {
        forward!(self, transport => transport.certificate_problem())
    }

    fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        forward!(self, transport => transport.sign(text))
    }

    fn verify(&self, text: &[u8], signature: &[u8]) -> Option<Arc<[String]>> {
        forward!(self, transport => transport.verify(text, signature))
    }
}
