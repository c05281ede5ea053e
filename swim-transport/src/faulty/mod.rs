//! Injects faults into any transport: loss, delay, duplication, reordering, blocked peers and
//! protocols, refused streams and shortages.
//!
//! The faults are seeded, so a test can repeat them.
//!
//! ```
//! use std::time::Duration;
//! use swim_transport::{Faulty, Transport, memory::Network};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let network = Network::new();
//! let peer = network.bind("10.0.0.2:7946".parse()?)?;
//! let lossy = Faulty::new(network.bind("10.0.0.1:7946".parse()?)?, 42);
//!
//! let faults = lossy.faults();
//! faults.set_loss(0.2);
//! faults.set_delay(Duration::from_millis(1)..=Duration::from_millis(5));
//! for _ in 0..100 {
//!     lossy.send_to(peer.local_addr(), b"hello")?;
//! }
//! assert_eq!(faults.stats().lost, 18); // the same on every run: the seed decides
//!
//! faults.block(peer.local_addr());
//! assert!(lossy.connect(peer.local_addr()).await.is_err());
//! # Ok(())
//! # }
//! ```

mod delay;
mod dice;
pub(crate) mod faults;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::SystemTime;

use bytes::BytesMut;

use crate::error::Oversize;
use crate::net_stats::NetStats;
use crate::transport::{MembersAt, Transport, WatchPort};
use delay::DelayQueue;
use faults::Faults;

/// Wraps a transport and injects faults. No fault occurs until it is set with
/// [`faults`](Self::faults).
///
/// Loss, delay, duplication and reordering affect the datagrams that this transport *sends*. Wrap
/// both ends to affect both directions. The faults of a datagram depend only on the seed and on the
/// number of datagrams sent before. Streams are not affected, because TCP would hide these faults.
///
/// A blocked peer is cut off in both directions. Datagrams to and from it are dropped, `connect` to
/// it fails, and streams that it opens are closed. Streams that are already open stay open.
/// That holds for a [blocked protocol](Faults::block_protocol), a [refusal](Faults::refuse) and a
/// [shortage](Faults::set_shortage) too.
///
/// A task sends the delayed datagrams. It runs on the Tokio runtime in which `new` was called. If
/// there was none, it runs on the runtime of the first delayed send. If that runtime ends, the next
/// delayed send starts the task again on its own runtime. The task ends when the transport is
/// dropped, and the waiting datagrams are lost.
#[derive(Debug)]
pub struct Faulty<T> {
    inner: Arc<T>,
    faults: Faults,
    delayed: DelayQueue,
}

impl<T: Transport> Faulty<T> {
    /// Wraps `inner`. Equal seeds produce equal faults.
    pub fn new(inner: T, seed: u64) -> Self {
        Self { inner: Arc::new(inner), faults: Faults::new(seed), delayed: DelayQueue::new() }
    }

    /// Returns the handle that changes and counts the faults. It is cheap to clone and may outlive
    /// the transport.
    pub fn faults(&self) -> Faults {
        self.faults.clone()
    }

    /// Returns the wrapped transport, which has no faults.
    pub fn inner(&self) -> &T {
        &self.inner
    }
}

#[deny(clippy::missing_trait_methods, reason = "a wrapper must forward every method")]
impl<T: Transport> Transport for Faulty<T> {
    type Stream = T::Stream;

    fn local_addr(&self) -> SocketAddr {
        self.inner.local_addr()
    }

    fn max_datagram(&self) -> usize {
        self.inner.max_datagram()
    }

    /// Fails like the inner transport, and also if a datagram must be delayed outside of a Tokio
    /// runtime.
    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        self.send_from(None, to, datagram)
    }

    fn send_from(&self, from: Option<IpAddr>, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        Oversize::check(datagram.len(), self.max_datagram())?;
        for delay in self.faults.draw_delays(to).into_iter().flatten() {
            if delay.is_zero() {
                self.faults.count_passed();
                self.inner.send_from(from, to, datagram)?;
            } else if !self.delayed.push(delay, from, to, datagram, &self.inner, &self.faults)? {
                self.faults.count_overflowed();
            }
        }
        Ok(())
    }

    async fn recv_from(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        loop {
            let from = self.inner.recv_from(buf).await?;
            if self.faults.admit_datagram(from) {
                return Ok(from);
            }
        }
    }

    async fn recv_with_destination(
        &self,
        buf: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        loop {
            let (from, destination) = self.inner.recv_with_destination(buf).await?;
            if self.faults.admit_datagram(from) {
                return Ok((from, destination));
            }
        }
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<T::Stream> {
        self.faults.admit_outbound_stream(to)?;
        self.inner.connect(to).await
    }

    async fn open_watch(&self, to: SocketAddr) -> io::Result<(T::Stream, Arc<[String]>)> {
        self.faults.admit_outbound_stream(to)?;
        self.inner.open_watch(to).await
    }

    fn restrict_watches(&self, members_at: MembersAt) {
        self.inner.restrict_watches(members_at);
    }

    async fn release_watches(&self) {
        self.inner.release_watches().await;
    }

    async fn shut_down(&self) {
        T::shut_down(&self.inner).await;
    }

    fn watch_port(&self) -> Option<WatchPort> {
        self.inner.watch_port()
    }

    async fn accept(&self) -> io::Result<(T::Stream, SocketAddr)> {
        loop {
            let (stream, from) = self.inner.accept().await?;
            if self.faults.admit_inbound_stream(from) {
                return Ok((stream, from));
            }
        }
    }

    fn may_connect(&self, to: SocketAddr) -> bool {
        self.inner.may_connect(to)
    }

    fn disconnect(&self, peer: SocketAddr) {
        self.inner.disconnect(peer);
    }

    fn reset_connections(&self) {
        self.inner.reset_connections();
    }

    fn has_validated(&self, peer: SocketAddr) -> bool {
        self.inner.has_validated(peer)
    }

    fn authenticated_names(&self, peer: SocketAddr) -> Option<Arc<[String]>> {
        self.inner.authenticated_names(peer)
    }

    fn is_plaintext(&self) -> bool {
        self.inner.is_plaintext()
    }

    fn needs_handshakes(&self) -> bool {
        self.inner.needs_handshakes()
    }

    fn matches_name(&self, proved: &str, name: &str) -> bool {
        self.inner.matches_name(proved, name)
    }

    fn is_proxied(&self, peer: SocketAddr) -> bool {
        self.inner.is_proxied(peer)
    }

    fn reports_crashes(&self) -> bool {
        self.inner.reports_crashes()
    }

    fn net_stats(&self) -> Option<NetStats> {
        self.inner.net_stats()
    }

    fn certificate_expiry(&self) -> Option<SystemTime> {
        self.inner.certificate_expiry()
    }

    fn certificate_problem(&self) -> Option<crate::CertificateProblem> {
        self.inner.certificate_problem()
    }

    fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        self.inner.sign(text)
    }

    fn verify(&self, text: &[u8], signature: &[u8]) -> Option<Arc<[String]>> {
        self.inner.verify(text, signature)
    }
}
