//! A wrapper that passes each call through a hook, and forwards it by default.

pub(crate) mod connector;
pub(crate) mod hooks;

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::SystemTime;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::error::{CertificateProblem, Oversize};
use crate::net_stats::NetStats;
use crate::transport::{MembersAt, Transport, WatchPort};
use connector::Connector;
use hooks::Hooks;

/// Wraps a transport, and changes only what its [`Hooks`] replace.
///
/// A wrapper that implements [`Transport`] itself gets the default of each method that it omits.
/// That silently switches off crash evidence or authentication. `Hooked` forwards all methods,
/// including those of later releases.
///
/// ```
/// use std::io;
/// use std::net::{IpAddr, SocketAddr};
/// use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
/// use swim_transport::{Hooked, Hooks, Network, Transport};
///
/// #[derive(Default)]
/// struct SentBytes(AtomicUsize);
///
/// impl<T: Transport> Hooks<T> for SentBytes {
///     fn send(
///         &self,
///         inner: &T,
///         from: Option<IpAddr>,
///         to: SocketAddr,
///         datagram: &[u8],
///     ) -> io::Result<()> {
///         self.0.fetch_add(datagram.len(), Relaxed);
///         inner.send_from(from, to, datagram)
///     }
/// }
///
/// let inner = Network::new().bind("10.0.0.1:7946".parse()?)?;
/// let transport = Hooked::new(inner, SentBytes::default());
/// transport.send_to("10.0.0.2:7946".parse()?, b"hello")?;
/// assert_eq!(transport.hooks().0.load(Relaxed), 5);
/// assert!(transport.reports_crashes());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Hooked<T: Transport, H, S = <T as Transport>::Stream> {
    inner: T,
    hooks: H,
    wrap_stream: Box<dyn Fn(T::Stream, SocketAddr) -> S + Send + Sync>,
}

impl<T: Transport, H: Hooks<T>> Hooked<T, H> {
    /// Wraps `inner`.
    pub fn new(inner: T, hooks: H) -> Self {
        Self { inner, hooks, wrap_stream: Box::new(|stream, _| stream) }
    }
}

impl<T: Transport, H, S: 'static> Hooked<T, H, S> {
    /// Wraps each stream that the hooks have opened or accepted, for example to count its bytes.
    /// `wrap` also gets the address of the peer.
    pub fn map_streams<U>(
        self,
        wrap: impl Fn(S, SocketAddr) -> U + Send + Sync + 'static,
    ) -> Hooked<T, H, U> {
        let Self { inner, hooks, wrap_stream } = self;
        let wrap_stream = Box::new(move |stream, peer| wrap(wrap_stream(stream, peer), peer));
        Hooked { inner, hooks, wrap_stream }
    }

    /// Returns the wrapped transport, whose traffic passes no hooks.
    pub fn inner(&self) -> &T {
        &self.inner
    }

    /// Returns the hooks.
    pub fn hooks(&self) -> &H {
        &self.hooks
    }
}

impl<T: Transport + fmt::Debug, H, S> fmt::Debug for Hooked<T, H, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hooked").field("inner", &self.inner).finish_non_exhaustive()
    }
}

#[deny(clippy::missing_trait_methods, reason = "a wrapper must forward every method")]
impl<T: Transport, H: Hooks<T>, S> Transport for Hooked<T, H, S>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    type Stream = S;

    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        self.send_from(None, to, datagram)
    }

    fn send_from(&self, from: Option<IpAddr>, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        Oversize::check(datagram.len(), self.max_datagram())?;
        self.hooks.send(&self.inner, from, to, datagram)
    }

    async fn recv_from(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        let (from, _) = self.recv_with_destination(buf).await?;
        Ok(from)
    }

    async fn recv_with_destination(
        &self,
        buf: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        self.hooks.receive(&self.inner, buf).await
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<S> {
        let mut connector = Connector { transport: &self.inner, watch_names: None };
        let stream = self.hooks.connect(&mut connector, to).await?;
        Ok((self.wrap_stream)(stream, to))
    }

    async fn open_watch(&self, to: SocketAddr) -> io::Result<(S, Arc<[String]>)> {
        let mut names = Arc::default();
        let mut connector = Connector { transport: &self.inner, watch_names: Some(&mut names) };
        let stream = self.hooks.connect(&mut connector, to).await?;
        Ok(((self.wrap_stream)(stream, to), names))
    }

    async fn accept(&self) -> io::Result<(S, SocketAddr)> {
        let (stream, from) = self.hooks.accept(&self.inner).await?;
        Ok(((self.wrap_stream)(stream, from), from))
    }

    fn local_addr(&self) -> SocketAddr {
        self.hooks.local_addr(&self.inner)
    }

    fn max_datagram(&self) -> usize {
        self.hooks.max_datagram(&self.inner)
    }

    fn may_connect(&self, to: SocketAddr) -> bool {
        self.hooks.may_connect(&self.inner, to)
    }

    fn disconnect(&self, peer: SocketAddr) {
        self.hooks.disconnect(&self.inner, peer);
    }

    fn reset_connections(&self) {
        self.hooks.reset_connections(&self.inner);
    }

    fn has_validated(&self, peer: SocketAddr) -> bool {
        self.hooks.has_validated(&self.inner, peer)
    }

    fn authenticated_names(&self, peer: SocketAddr) -> Option<Arc<[String]>> {
        self.hooks.authenticated_names(&self.inner, peer)
    }

    fn is_plaintext(&self) -> bool {
        self.hooks.is_plaintext(&self.inner)
    }

    fn needs_handshakes(&self) -> bool {
        self.hooks.needs_handshakes(&self.inner)
    }

    fn matches_name(&self, proved: &str, name: &str) -> bool {
        self.hooks.matches_name(&self.inner, proved, name)
    }

    fn is_proxied(&self, peer: SocketAddr) -> bool {
        self.hooks.is_proxied(&self.inner, peer)
    }

    fn reports_crashes(&self) -> bool {
        self.hooks.reports_crashes(&self.inner)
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
        self.hooks.watch_port(&self.inner)
    }

    fn net_stats(&self) -> Option<NetStats> {
        self.hooks.net_stats(&self.inner)
    }

    fn certificate_expiry(&self) -> Option<SystemTime> {
        self.hooks.certificate_expiry(&self.inner)
    }

    fn certificate_problem(&self) -> Option<CertificateProblem> {
        self.hooks.certificate_problem(&self.inner)
    }

    fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        self.hooks.sign(&self.inner, text)
    }

    fn verify(&self, text: &[u8], signature: &[u8]) -> Option<Arc<[String]>> {
        self.hooks.verify(&self.inner, text, signature)
    }
}
