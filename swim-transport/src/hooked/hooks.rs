//! The trait [`Hooks`]. Each default must forward to the inner transport.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::SystemTime;

use bytes::BytesMut;

use super::connector::Connector;
use crate::error::CertificateProblem;
use crate::net_stats::NetStats;
use crate::transport::{Transport, WatchPort};

/// The changes that a [`Hooked`](crate::Hooked) transport makes to the transport `T`.
///
/// Each hook gets the inner transport, and forwards the call by default. A hook must keep the rules
/// of the methods that it replaces. All traffic passes these four:
///
/// | hook | methods of [`Transport`] |
/// |---|---|
/// | [`send`](Self::send) | `send_to`, `send_from` |
/// | [`receive`](Self::receive) | `recv_from`, `recv_with_destination` |
/// | [`connect`](Self::connect) | `connect`, `open_watch` |
/// | [`accept`](Self::accept) | `accept` |
///
/// `()` has no hooks.
pub trait Hooks<T: Transport>: Send + Sync + 'static {
    /// Sends a datagram of at most [`max_datagram`](Self::max_datagram) bytes. To drop the
    /// datagram, return `Ok`.
    ///
    /// # Errors
    ///
    /// As [`Transport::send_from`].
    fn send(
        &self,
        inner: &T,
        from: Option<IpAddr>,
        to: SocketAddr,
        datagram: &[u8],
    ) -> io::Result<()> {
        inner.send_from(from, to, datagram)
    }

    /// Receives a datagram. To drop the datagram, receive the next one. The hook must be cancel
    /// safe, so it must not wait while it has a datagram.
    ///
    /// # Errors
    ///
    /// As [`Transport::recv_with_destination`].
    fn receive(
        &self,
        inner: &T,
        buf: &mut BytesMut,
    ) -> impl Future<Output = io::Result<(SocketAddr, Option<IpAddr>)>> + Send {
        inner.recv_with_destination(buf)
    }

    /// Opens a stream, which may go to the peer's [port for watches](Transport::open_watch).
    ///
    /// # Errors
    ///
    /// As [`Transport::connect`].
    fn connect(
        &self,
        inner: &mut Connector<'_, T>,
        to: SocketAddr,
    ) -> impl Future<Output = io::Result<T::Stream>> + Send {
        inner.connect(to)
    }

    /// Accepts a stream. To close the stream, accept the next one. The hook must be cancel safe, so
    /// it must not wait while it has a stream. The inner transport serves its own
    /// [port for watches](Transport::watch_port).
    ///
    /// # Errors
    ///
    /// As [`Transport::accept`].
    fn accept(
        &self,
        inner: &T,
    ) -> impl Future<Output = io::Result<(T::Stream, SocketAddr)>> + Send {
        inner.accept()
    }

    /// Replaces [`Transport::local_addr`].
    fn local_addr(&self, inner: &T) -> SocketAddr {
        inner.local_addr()
    }

    /// Replaces [`Transport::max_datagram`].
    fn max_datagram(&self, inner: &T) -> usize {
        inner.max_datagram()
    }

    /// Replaces [`Transport::may_connect`].
    fn may_connect(&self, inner: &T, to: SocketAddr) -> bool {
        inner.may_connect(to)
    }

    /// Replaces [`Transport::disconnect`].
    fn disconnect(&self, inner: &T, peer: SocketAddr) {
        inner.disconnect(peer);
    }

    /// Replaces [`Transport::reset_connections`].
    fn reset_connections(&self, inner: &T) {
        inner.reset_connections();
    }

    /// Replaces [`Transport::has_validated`].
    fn has_validated(&self, inner: &T, peer: SocketAddr) -> bool {
        inner.has_validated(peer)
    }

    /// Replaces [`Transport::authenticated_names`].
    fn authenticated_names(&self, inner: &T, peer: SocketAddr) -> Option<Arc<[String]>> {
        inner.authenticated_names(peer)
    }

    /// Replaces [`Transport::is_plaintext`]. Return false if these hooks encrypt. The default does
    /// so if they [authenticate](Self::authenticated_names) peers.
    fn is_plaintext(&self, inner: &T) -> bool {
        inner.is_plaintext() && self.authenticated_names(inner, self.local_addr(inner)).is_none()
    }

    /// Replaces [`Transport::needs_handshakes`].
    fn needs_handshakes(&self, inner: &T) -> bool {
        inner.needs_handshakes()
    }

    /// Replaces [`Transport::matches_name`].
    fn matches_name(&self, inner: &T, proved: &str, name: &str) -> bool {
        inner.matches_name(proved, name)
    }

    /// Replaces [`Transport::reports_crashes`].
    fn reports_crashes(&self, inner: &T) -> bool {
        inner.reports_crashes()
    }

    /// Replaces [`Transport::is_proxied`].
    fn is_proxied(&self, inner: &T, peer: SocketAddr) -> bool {
        inner.is_proxied(peer)
    }

    /// Replaces [`Transport::watch_port`].
    fn watch_port(&self, inner: &T) -> Option<WatchPort> {
        inner.watch_port()
    }

    /// Replaces [`Transport::net_stats`].
    fn net_stats(&self, inner: &T) -> Option<NetStats> {
        inner.net_stats()
    }

    /// Replaces [`Transport::certificate_expiry`].
    fn certificate_expiry(&self, inner: &T) -> Option<SystemTime> {
        inner.certificate_expiry()
    }

    /// Replaces [`Transport::certificate_problem`].
    fn certificate_problem(&self, inner: &T) -> Option<CertificateProblem> {
        inner.certificate_problem()
    }

    /// Replaces [`Transport::sign`].
    fn sign(&self, inner: &T, text: &[u8]) -> Option<Vec<u8>> {
        inner.sign(text)
    }

    /// Replaces [`Transport::verify`].
    fn verify(&self, inner: &T, text: &[u8], signature: &[u8]) -> Option<Arc<[String]>> {
        inner.verify(text, signature)
    }
}

impl<T: Transport> Hooks<T> for () {}
