//! [`QuicTransport`].

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::BytesMut;
use quinn::Endpoint;
use swim_transport::internal::{boxed, canonical};
use swim_transport::{
    BindError, CertificateProblem, MembersAt, NetStats, NetTransport, Oversize, Protocol,
    Transport, WatchPort,
};
use tokio::sync::{Mutex, mpsc};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::drivers::Drivers;
use crate::endpoint::{Accepted, Received, Shared};
use crate::error::Failure;
use crate::expiry;
use crate::identity::Identity;
use crate::identity::certificate::Certificate;
use crate::mode::{CurrentMode, Mode};
use crate::settings::{PACKET, connection_settings, endpoint_settings};
use crate::socket::{Plain, Socket};
use crate::stream::{Kind, PlainUse, QuicStream};
use crate::tcp_port::{self, TcpPort};

/// Maximum size of a datagram: a QUIC packet, less its header (13 bytes), the header of the frame
/// (9) and the tag (16).
const MAX_DATAGRAM: usize = PACKET as usize - 38;
/// Received datagrams that wait for the node.
const MAX_DATAGRAMS: usize = 1_024;
/// Received streams that wait for the node.
const MAX_STREAMS: usize = 64;
/// After the transport was dropped, time for the last packets and for the notice to the peers.
const LINGER: Duration = Duration::from_millis(50);
/// Time for which a bind waits for an address in use: a dropped transport may still be in its
/// [`LINGER`].
const BIND_TIMEOUT: Duration = Duration::from_millis(500);
const BIND_PAUSE: Duration = Duration::from_millis(20);

/// Datagrams and streams over QUIC. Each peer proves its names with a certificate.
///
/// The [crate documentation](crate) has an example. `T` carries the QUIC packets.
pub struct QuicTransport<T: Transport = NetTransport> {
    inner: Arc<T>,
    socket: Arc<Socket<T>>,
    shared: Arc<Shared>,
    mode: Arc<CurrentMode>,
    /// False for a transport that has required QUIC from its start.
    can_change_mode: bool,
    tcp_port: TcpPort<T::Stream>,
    /// Set if the inner transport cannot serve watches.
    why_unwatched: Option<String>,
    datagrams: Mutex<mpsc::Receiver<Received>>,
    streams: Mutex<mpsc::Receiver<Accepted>>,
    /// Datagrams that are no QUIC packets.
    plain: Mutex<mpsc::Receiver<Plain>>,
    expiry_warning: AbortHandle,
}

impl QuicTransport {
    /// Binds UDP and TCP to `address`. Port 0 selects a free port. If the address is in use, the
    /// call tries again for half a second, because a transport that was dropped still sends its
    /// last packets.
    ///
    /// With [`Mode::Require`], TCP serves only [watches](crate#watches). If it cannot be bound, the
    /// transport works without them.
    ///
    /// # Errors
    /// [`BindError`] names the address and the protocol that failed.
    pub async fn bind(
        address: SocketAddr,
        identity: Identity,
        mode: Mode,
    ) -> Result<Self, BindError> {
        match retry_while_in_use(|| NetTransport::bind(address)).await {
            Err(BindError::Socket { protocol: Protocol::Tcp, source, .. })
                if mode == Mode::Require =>
            {
                let why = format!("TCP port {} cannot be opened: {source}", address.port());
                Self::bind_udp(address, identity, why).await
            }
            inner => Ok(Self::over(inner?, identity, mode)),
        }
    }

    /// Binds a transport that requires QUIC, and has no TCP port for the reason `why`.
    pub(crate) async fn bind_udp(
        address: SocketAddr,
        identity: Identity,
        why: String,
    ) -> Result<Self, BindError> {
        let inner = retry_while_in_use(|| NetTransport::bind_udp(address)).await?;
        tracing::info!("a crash of this member is reported only after the tolerated pause: {why}");
        let mut transport = Self::over(inner, identity, Mode::Require);
        transport.why_unwatched = Some(why);
        Ok(transport)
    }
}

async fn retry_while_in_use(
    bind: impl Fn() -> Result<NetTransport, BindError>,
) -> Result<NetTransport, BindError> {
    let end = Instant::now() + BIND_TIMEOUT;
    loop {
        match bind() {
            Err(BindError::Socket { source, .. })
                if source.kind() == io::ErrorKind::AddrInUse && Instant::now() < end => {}
            result => return result,
        }
        sleep(BIND_PAUSE).await;
    }
}

/// Checks that QUIC's packets fit into the datagrams of `inner`. Otherwise each peer looks silent.
fn check_room(inner: &impl Transport) -> io::Result<()> {
    let room = inner.max_datagram();
    if room >= PACKET.into() {
        return Ok(());
    }
    let why = format!(
        "QUIC needs datagrams of {PACKET} bytes, but the transport below it has a `max_datagram` of \
         {room}"
    );
    Err(io::Error::new(io::ErrorKind::InvalidInput, why))
}

impl<T: Transport> QuicTransport<T> {
    /// Sends QUIC packets as datagrams of another transport. Its streams are used for
    /// [watches](crate#watches), and while a cluster changes to QUIC. If it panics in a task of
    /// QUIC, that counts as an error of this one call.
    ///
    /// Its [`max_datagram`](Transport::max_datagram) must be at least 1,232. Otherwise this call
    /// logs a warning, and each [`connect`](Transport::connect) fails with that cause.
    ///
    /// # Panics
    /// Outside of a Tokio runtime.
    pub fn over(inner: T, identity: Identity, mode: Mode) -> Self {
        if let Err(error) = check_room(&inner) {
            tracing::warn!("{error}");
        }
        let inner = Arc::new(inner);
        let (plain_sender, plain) = mpsc::channel(MAX_DATAGRAMS);
        let (datagram_sender, datagrams) = mpsc::channel(MAX_DATAGRAMS);
        let (stream_sender, streams) = mpsc::channel(MAX_STREAMS);
        let socket = Arc::new(Socket::new(Arc::clone(&inner), plain_sender));
        let (client, server) = connection_settings(&identity);
        let drivers = Arc::<Drivers>::default();
        let endpoint = Endpoint::new_with_abstract_socket(
            endpoint_settings(&identity, inner.local_addr()),
            Some(server),
            Arc::clone(&socket) as _,
            Arc::clone(&drivers) as _,
        );
        let endpoint = endpoint.expect("the socket has an address");
        let shared = Arc::new(Shared::new(
            endpoint,
            drivers,
            inner.local_addr(),
            identity,
            client,
            datagram_sender,
            stream_sender,
        ));
        tokio::spawn(boxed(Arc::clone(&shared).accept()));
        let expiry_warning = tokio::spawn(boxed(expiry::warn(Arc::clone(&shared)))).abort_handle();
        let current_mode = Arc::new(CurrentMode::new(mode));
        let has_watches = inner.reports_crashes();
        Self {
            tcp_port: TcpPort::serve(Arc::clone(&inner), &shared, &current_mode),
            why_unwatched: (!has_watches).then(|| "the transport has no TCP port".to_owned()),
            inner,
            socket,
            shared,
            mode: current_mode,
            can_change_mode: mode != Mode::Require,
            datagrams: Mutex::new(datagrams),
            streams: Mutex::new(streams),
            plain: Mutex::new(plain),
            expiry_warning,
        }
    }

    /// Returns the identity that this node proves to new peers.
    pub fn identity(&self) -> Identity {
        self.shared.identity()
    }

    /// Uses a renewed certificate, other authorities or another list of revoked peers. Closes the
    /// connections to peers that are no longer accepted, and all if an authority was removed.
    /// An equal identity changes nothing.
    pub fn set_identity(&self, identity: Identity) {
        self.shared.set_identity(identity);
    }

    /// Returns the current step.
    pub fn mode(&self) -> Mode {
        self.mode.get()
    }

    /// Changes to another step. An open stream that the step does not allow fails at its next use.
    ///
    /// Returns false if the transport was created with [`Mode::Require`]. It may have no TCP then,
    /// so its mode cannot change.
    pub fn set_mode(&self, mode: Mode) -> bool {
        if self.can_change_mode {
            self.mode.set(mode);
        }
        self.mode() == mode
    }

    /// Returns the number of peers with an open connection.
    pub fn connections(&self) -> usize {
        self.shared.connections().len()
    }

    /// Refuses new connections. The future sends the queued packets, closes the connections, and
    /// then gives up the inner transport.
    fn close_endpoint(&self) -> impl Future<Output = ()> + Send + use<T> {
        let (socket, shared) = (Arc::clone(&self.socket), Arc::clone(&self.shared));
        shared.endpoint.set_server_config(None);
        async move {
            sleep(LINGER).await;
            shared.endpoint.close(0_u32.into(), b"the node has stopped");
            let _ = timeout(LINGER, shared.endpoint.wait_idle()).await;
            socket.close();
        }
    }

    /// Returns false if another member has had this address since.
    fn is_current(&self, from: SocketAddr, certificate: &Certificate) -> bool {
        let connections = self.shared.connections();
        connections.certificate(from).is_some_and(|current| current.names == certificate.names)
    }
}

impl<T: Transport> Transport for QuicTransport<T> {
    type Stream = QuicStream<T::Stream>;

    fn local_addr(&self) -> SocketAddr {
        self.inner.local_addr()
    }

    fn max_datagram(&self) -> usize {
        MAX_DATAGRAM
    }

    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        Oversize::check(datagram.len(), MAX_DATAGRAM)?;
        if self.mode() == Mode::Accept {
            return self.inner.send_to(to, datagram);
        }
        self.shared.send(canonical(to), datagram);
        Ok(())
    }

    async fn recv_from(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        let (mut datagrams, mut plain) = (self.datagrams.lock().await, self.plain.lock().await);
        loop {
            let (from, datagram) = tokio::select! {
                Some(received) = datagrams.recv() => {
                    let Received { from, certificate, datagram } = received;
                    if !self.is_current(from, &certificate) {
                        continue;
                    }
                    (from, datagram)
                }
                Some(received) = plain.recv() => match received? {
                    (from, _) if !self.mode.accepts_plain_datagram(from) => continue,
                    received => received,
                },
                else => return Err(io::ErrorKind::BrokenPipe.into()),
            };
            buf.clear();
            buf.extend_from_slice(&datagram);
            return Ok(from);
        }
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Self::Stream> {
        if self.mode() == Mode::Accept {
            let usage = PlainUse::Outbound(Arc::clone(&self.mode));
            return Ok(QuicStream::plain(self.inner.connect(to).await?, usage));
        }
        check_room(&*self.inner)?;
        let connection = self.shared.connect(canonical(to)).await?;
        let opened = connection.open_bi().await;
        let (send, receive) = opened.map_err(|error| Failure::from(&error).to_io_error())?;
        Ok(QuicStream(Kind::Quic { send, receive, connection }))
    }

    async fn accept(&self) -> io::Result<(Self::Stream, SocketAddr)> {
        let mut streams = self.streams.lock().await;
        loop {
            tokio::select! {
                Some(accepted) = streams.recv() => {
                    let Accepted { from, certificate, connection, send, receive } = accepted;
                    if !self.is_current(from, &certificate) {
                        continue;
                    }
                    return Ok((QuicStream(Kind::Quic { send, receive, connection }), from));
                }
                accepted = self.tcp_port.accept_plain() => return accepted,
            }
        }
    }

    fn is_proxied(&self, peer: SocketAddr) -> bool {
        self.inner.is_proxied(peer)
    }

    fn restrict_watches(&self, members_at: MembersAt) {
        self.tcp_port.restrict_watches(members_at);
    }

    async fn release_watches(&self) {
        self.tcp_port.release_watches().await;
    }

    async fn shut_down(&self) {
        tokio::join!(biased; self.close_endpoint(), self.tcp_port.close());
        T::shut_down(&self.inner).await;
    }

    fn watch_port(&self) -> Option<WatchPort> {
        Some(match &self.why_unwatched {
            Some(why) => WatchPort::Closed(why.clone()),
            None => self.tcp_port.state(),
        })
    }

    async fn open_watch(&self, to: SocketAddr) -> io::Result<(Self::Stream, Arc<[String]>)> {
        let stream = self.inner.connect(to).await?;
        let (stream, names) = tcp_port::request_watch(stream, &self.identity()).await?;
        Ok((QuicStream::plain(stream, PlainUse::Watch), names))
    }

    fn net_stats(&self) -> Option<NetStats> {
        self.inner.net_stats()
    }

    fn needs_handshakes(&self) -> bool {
        true
    }

    fn may_connect(&self, to: SocketAddr) -> bool {
        self.mode() == Mode::Accept || self.shared.may_connect(canonical(to))
    }

    fn disconnect(&self, peer: SocketAddr) {
        self.shared.close_when_silent(canonical(peer));
    }

    fn reset_connections(&self) {
        self.shared.connections().reset();
    }

    fn has_validated(&self, peer: SocketAddr) -> bool {
        self.shared.connections().certificate(canonical(peer)).is_some()
    }

    /// Returns `None` while plain traffic is accepted, because its senders prove nothing.
    fn authenticated_names(&self, peer: SocketAddr) -> Option<Arc<[String]>> {
        if peer == self.local_addr() {
            // A node without a name must not start, and an empty list would let it.
            let identity = self.identity();
            let has_name = !identity.names().is_empty();
            return Some(if has_name {
                Arc::clone(&identity.own.names)
            } else {
                identity.full_names().into()
            });
        }
        if self.mode() != Mode::Require {
            return None;
        }
        let connections = self.shared.connections();
        let certificate = connections.certificate(canonical(peer));
        Some(certificate.map(|it| Arc::clone(&it.names)).unwrap_or_default())
    }

    fn matches_name(&self, proved: &str, name: &str) -> bool {
        // Exact names were checked with the certificate, and most calls need no lock.
        proved == name && !proved.contains('*') || self.identity().matches_name(proved, name)
    }

    fn certificate_expiry(&self) -> Option<SystemTime> {
        Some(self.identity().expires())
    }

    fn certificate_problem(&self) -> Option<CertificateProblem> {
        match self.identity().problem() {
            Some(rejected @ CertificateProblem::Rejected(_)) => Some(rejected),
            other => self.shared.refusals.lasting().map(CertificateProblem::Rejected).or(other),
        }
    }

    fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        if self.mode() == Mode::Accept {
            return None;
        }
        self.shared.signer().sign(text)
    }

    fn verify(&self, text: &[u8], signature: &[u8]) -> Option<Arc<[String]>> {
        self.identity().verify(text, signature)
    }
}

/// Not derived, because the streams of `T` need not have `Debug`.
impl<T: Transport + fmt::Debug> fmt::Debug for QuicTransport<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QuicTransport")
            .field("inner", &self.inner)
            .field("mode", &self.mode())
            .field("connections", &self.connections())
            .finish_non_exhaustive()
    }
}

impl<T: Transport> Drop for QuicTransport<T> {
    /// Sends the queued packets, closes the connections, and then frees the address.
    fn drop(&mut self) {
        self.expiry_warning.abort();
        self.shared.runtime.spawn(boxed(self.close_endpoint()));
    }
}
