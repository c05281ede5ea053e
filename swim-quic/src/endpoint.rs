//! Opens, accepts and serves the connections of a node.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use quinn::{
    ClientConfig, Connecting, Connection, ConnectionError, Endpoint, RecvStream, SendStream, Side,
};
use rustls::pki_types::CertificateDer;
use swim_transport::internal::{boxed, canonical};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, yield_now};
use tokio::time::{Instant, sleep, timeout};

use crate::connections::{Connections, Progress, RETENTION, Route};
use crate::drivers::Drivers;
use crate::error::Failure;
use crate::handshakes::{Decision, Handshakes};
use crate::identity::Identity;
use crate::identity::certificate::Certificate;
use crate::identity::trust::Usage;
use crate::log_limit::LogLimit;
use crate::refusals::Refusals;
use crate::settings::connection_settings;
use crate::socket::mapped;
use crate::verifier::PEER_NAME;

/// Maximum number of open connections. Beyond it, the one that was unused for the longest time is
/// closed.
const MAX_CONNECTIONS: usize = 1_024;
/// Time for a handshake. On a busy host, one that is given up has wasted the work of both peers.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(15);
/// Time for which a stream waits for a handshake. Nodes give up after five seconds.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// Lower and upper limit of the time for which a handshake counts as active. The time is four times
/// the recent average. After it, the handshake continues, and another may start.
const ACTIVE_TIME: (Duration, Duration) = (Duration::from_millis(100), CONNECT_TIMEOUT);
/// Pause between handshakes that are not urgent, as a multiple of their recent average time, and
/// its limits. On a host that is overloaded, handshakes take longer, so the pauses grow.
const PAUSE: u32 = 16;
const PAUSE_LIMITS: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(1));
/// Time for which a peer that connects waits for the handshake that this node has started with it.
const PREFERENCE_TIME: Duration = Duration::from_secs(1);
/// Time in which the peer can still learn why its handshake has failed.
const FAILED_LINGER: Duration = Duration::from_secs(2);
/// Time for the streams of a connection after two newer ones have replaced it.
const REPLACED_LINGER: Duration = Duration::from_secs(5);
/// Time for the last streams of a connection whose certificates are outdated.
const RETIRED_LINGER: Duration = Duration::from_secs(2);
/// Time for the last packets of a member that has left, and the time without a packet after that
/// which closes a connection.
const GONE_LINGER: Duration = Duration::from_secs(2);
const GONE_SILENCE: Duration = Duration::from_secs(2);
/// Time after a renewal in which older peers, whose clocks are behind, reject the new certificate.
/// Also the time before its expiry from which peers may reject the old one.
/// So open connections switch to a new certificate only after this time.
const CLOCK_DIFFERENCE: Duration = Duration::from_secs(90);

/// A datagram, and the certificate that its sender had when it arrived.
pub(crate) struct Received {
    pub(crate) from: SocketAddr,
    pub(crate) certificate: Arc<Certificate>,
    pub(crate) datagram: Bytes,
}

/// A stream that a peer opened.
pub(crate) struct Accepted {
    pub(crate) from: SocketAddr,
    pub(crate) certificate: Arc<Certificate>,
    pub(crate) connection: Connection,
    pub(crate) send: SendStream,
    pub(crate) receive: RecvStream,
}

/// Counts a handshake as active until it is dropped, also if its task is aborted.
struct Active(Option<Arc<Shared>>);

impl Active {
    fn end(&mut self) {
        if let Some(shared) = self.0.take() {
            shared.connections().release();
            // In a task of its own, because a runtime that shuts down drops the next one at once.
            shared.runtime.clone().spawn(boxed(async move { shared.start_handshakes() }));
        }
    }
}

impl Drop for Active {
    fn drop(&mut self) {
        self.end();
    }
}

/// A connection, and the certificate that the peer has proved.
struct Proved {
    connection: Connection,
    certificate: Arc<Certificate>,
}

/// State that the tasks of a transport share.
pub(crate) struct Shared {
    pub(crate) endpoint: Endpoint,
    drivers: Arc<Drivers>,
    local: SocketAddr,
    pub(crate) runtime: Handle,
    connections: Mutex<Connections>,
    /// The identity of this node, and the settings that contain it.
    identity: Mutex<(Identity, ClientConfig)>,
    /// The identity before a renewal, and the time until which it signs.
    previous: Mutex<Option<(Identity, Instant)>>,
    pub(crate) refusals: Refusals,
    handshakes: Arc<Handshakes>,
    /// How long handshakes of this node took recently.
    handshake_time: Mutex<Duration>,
    log_limit: LogLimit,
    datagrams: mpsc::Sender<Received>,
    streams: mpsc::Sender<Accepted>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    pub(crate) fn new(
        endpoint: Endpoint,
        drivers: Arc<Drivers>,
        local: SocketAddr,
        identity: Identity,
        client: ClientConfig,
        datagrams: mpsc::Sender<Received>,
        streams: mpsc::Sender<Accepted>,
    ) -> Self {
        Self {
            endpoint,
            drivers,
            local,
            runtime: Handle::current(),
            connections: Mutex::new(Connections::new(MAX_CONNECTIONS)),
            identity: Mutex::new((identity, client)),
            previous: Mutex::default(),
            refusals: Refusals::default(),
            handshakes: Arc::default(),
            handshake_time: Mutex::default(),
            log_limit: LogLimit::default(),
            datagrams,
            streams,
        }
    }

    pub(crate) fn connections(&self) -> MutexGuard<'_, Connections> {
        lock(&self.connections)
    }

    pub(crate) fn identity(&self) -> Identity {
        lock(&self.identity).0.clone()
    }

    /// Uses another identity for new connections, and closes those to peers that it rejects.
    pub(crate) fn set_identity(self: &Arc<Self>, identity: Identity) {
        // New settings have a new key for retry tokens, which would fail the handshakes under way.
        if identity == self.identity() {
            // The warnings about its files may differ.
            lock(&self.identity).0 = identity;
            return;
        }
        let (client, server) = connection_settings(&identity);
        self.endpoint.set_server_config(Some(server));
        let previous = {
            let mut current = lock(&self.identity);
            std::mem::replace(&mut *current, (identity.clone(), client)).0
        };
        let has_lost_authority = !identity.has_authorities_of(&previous);
        self.connections().close_if(
            |peer| has_lost_authority || identity.rejects(peer),
            b"this node has changed the certificates that it accepts",
        );
        // A peer may have renewed since its handshake, and only its new certificate be revoked.
        if !identity.has_revocations_of(&previous) {
            self.replace_connections(Duration::ZERO);
        }
        if identity.certified.cert != previous.certified.cert {
            self.refusals.clear();
            let time_left = previous.time_left().saturating_sub(CLOCK_DIFFERENCE);
            let delay = time_left.min(CLOCK_DIFFERENCE);
            *lock(&self.previous) = Some((previous, Instant::now() + delay));
            self.replace_connections(delay);
        }
    }

    /// Returns the identity that signs. After a renewal it is the previous one for as long as the
    /// connections show it. A peer that rejects the new one then notices both at once.
    pub(crate) fn signer(&self) -> Identity {
        let (current, mut previous) = (self.identity(), lock(&self.previous));
        previous.take_if(|(previous, until)| {
            let is_accepted = current.verify_chain(&previous.certified.cert, Usage::Client).is_ok();
            *until <= Instant::now() || !is_accepted || previous.names() != current.names()
        });
        previous.as_ref().map_or(current, |(previous, _)| previous.clone())
    }

    /// Replaces the connections that are open now, after a delay. Those in use get a successor
    /// before they end.
    fn replace_connections(self: &Arc<Self>, delay: Duration) {
        let (shared, now) = (Arc::downgrade(self), Instant::now());
        self.runtime.spawn(boxed(async move {
            sleep(delay).await;
            let retired = shared.upgrade().map(|shared| shared.connections().retire(now));
            sleep(RETIRED_LINGER).await;
            for connection in retired.into_iter().flatten() {
                connection.close(0_u32.into(), b"the certificates have changed");
            }
        }));
    }

    /// Closes the connections to a member that is gone. Those that still receive packets stay,
    /// because the member has returned or restarted.
    pub(crate) fn close_when_silent(self: &Arc<Self>, peer: SocketAddr) {
        let shared = Arc::downgrade(self);
        self.runtime.spawn(boxed(async move {
            let received = |connection: &Connection| connection.stats().udp_rx.datagrams;
            sleep(GONE_LINGER).await;
            let open = shared.upgrade()?.connections().with(peer);
            let before: Vec<u64> = open.iter().map(received).collect();
            sleep(GONE_SILENCE).await;
            for (connection, before) in open.into_iter().zip(before) {
                if received(&connection) == before {
                    connection.close(0_u32.into(), b"the member has left or died");
                }
            }
            // The certificate is kept for a while after the end of the connection.
            sleep(2 * RETENTION).await;
            shared.upgrade()?.connections().remove_if_over(peer);
            Some(())
        }));
    }

    /// Sends a datagram, and starts a handshake if there is no connection that works.
    pub(crate) fn send(self: &Arc<Self>, to: SocketAddr, datagram: &[u8]) {
        let route = self.connections().route(to, Some(datagram));
        // A datagram may be lost.
        let Ok(Route { connection, handshake }) = route else { return };
        if let Some(connection) = connection {
            let _ = connection.send_datagram(Bytes::copy_from_slice(datagram));
        }
        if handshake.is_some() {
            self.start_handshakes();
        }
    }

    /// Returns the connection to an address, after a handshake if there is none that works.
    pub(crate) async fn connect(self: &Arc<Self>, to: SocketAddr) -> io::Result<Connection> {
        let route = self.connections().route(to, None).map_err(|failure| failure.to_io_error())?;
        self.start_handshakes();
        match (route.handshake, route.connection) {
            (None, Some(connection)) => return Ok(connection),
            (Some(mut handshake), _) => {
                let result = handshake.wait_for(|progress| !matches!(progress, Progress::Open));
                let Ok(result) = timeout(CONNECT_TIMEOUT, result).await else {
                    let failure = if self.connections().has_started(to, Duration::MAX) {
                        Failure::from(&ConnectionError::TimedOut)
                    } else {
                        let why = "was not tried: too many handshakes are open";
                        Failure::new(io::ErrorKind::TimedOut, why)
                    };
                    return Err(failure.to_io_error());
                };
                match result.as_deref() {
                    Ok(Progress::Connected(connection)) => return Ok(connection.clone()),
                    Ok(Progress::Failed(failure)) => return Err(failure.to_io_error()),
                    Ok(Progress::Open) | Err(_) => {}
                }
            }
            (None, None) => {}
        }
        Err(io::Error::other("the node has stopped"))
    }

    /// Starts the handshakes that are due.
    fn start_handshakes(self: &Arc<Self>) {
        loop {
            let next = self.connections().next_attempt();
            let Some((to, attempt)) = next else { return };
            let shared = Arc::clone(self);
            // The task may be aborted before it runs.
            let active = Active(Some(Arc::clone(self)));
            let task = self.runtime.spawn(boxed(async move {
                match shared.open_connection(to, active).await {
                    // Not in this task, which can be aborted.
                    Ok(proved) => {
                        shared.runtime.spawn(boxed(Arc::clone(&shared).serve(proved)));
                    }
                    Err(failure) => {
                        shared.log_failure(to, &failure);
                        shared.connections().fail(to, attempt, failure);
                    }
                }
            }));
            self.connections().set_task(to, attempt, task.abort_handle());
        }
    }

    async fn open_connection(&self, to: SocketAddr, mut active: Active) -> Result<Proved, Failure> {
        let client = lock(&self.identity).1.clone();
        let (connecting, _) =
            self.drivers.create(|| self.endpoint.connect_with(client, mapped(to), PEER_NAME));
        let connecting = connecting.map_err(|error| {
            Failure::new(io::ErrorKind::HostUnreachable, format!("cannot be reached: {error}"))
        })?;
        let start = Instant::now();
        let finished = self.finish_handshake(connecting);
        tokio::pin!(finished);
        let active_time = self.active_time();
        let result = match timeout(active_time, &mut finished).await {
            Ok(result) => result,
            Err(_) => {
                active.end();
                finished.await
            }
        };
        if result.is_ok() {
            let mut recent = lock(&self.handshake_time);
            *recent = (3 * *recent + start.elapsed()) / 4;
        }
        result
    }

    /// Returns true if something that is not urgent may be sent to this address.
    pub(crate) fn may_connect(&self, to: SocketAddr) -> bool {
        let pause = (PAUSE * *lock(&self.handshake_time)).clamp(PAUSE_LIMITS.0, PAUSE_LIMITS.1);
        self.connections().may_connect(to, pause)
    }

    fn active_time(&self) -> Duration {
        (4 * *lock(&self.handshake_time)).clamp(ACTIVE_TIME.0, ACTIVE_TIME.1)
    }

    /// Decides which handshake is used if this node and a peer connect to each other at once.
    /// Returns true for the own one, and `None` if the address of this node is not known. Behind
    /// NAT, both peers may decide alike.
    fn prefers_own_handshake(&self, peer: SocketAddr) -> Option<bool> {
        (!self.local.ip().is_unspecified()).then_some(self.local < peer)
    }

    async fn finish_handshake(&self, connecting: Connecting) -> Result<Proved, Failure> {
        let result = timeout(HANDSHAKE_TIMEOUT, connecting).await;
        let connection = result
            .unwrap_or(Err(ConnectionError::TimedOut))
            .map_err(|error| Failure::from(&error))?;
        let chain = connection.peer_identity().and_then(|chain| chain.downcast().ok());
        let chain: Box<Vec<CertificateDer<'static>>> = chain.unwrap_or_default();
        let usage = if connection.side() == Side::Server { Usage::Client } else { Usage::Server };
        // The handshake may have begun with the previous identity.
        let certificate = self.identity().verify_chain(&chain, usage).map_err(|_| {
            let why = "has a certificate that is no longer accepted";
            Failure::new(io::ErrorKind::PermissionDenied, why)
        })?;
        Ok(Proved { connection, certificate })
    }

    /// Accepts connections until the endpoint is closed.
    pub(crate) async fn accept(self: Arc<Self>) {
        while let Some(incoming) = self.endpoint.accept().await {
            let peer = canonical(incoming.remote_address());
            let preference_time = self.active_time().min(PREFERENCE_TIME);
            let own_is_open = self.connections().has_started(peer, preference_time);
            if own_is_open && self.prefers_own_handshake(peer) == Some(true) {
                // If the own handshake fails, the peer repeats this packet.
                incoming.ignore();
                continue;
            }
            let is_known = self.connections().certificate(peer).is_some();
            match self.handshakes.decide(peer, incoming.remote_address_validated(), is_known) {
                Decision::Accept(open_handshake) => {
                    let shared = Arc::clone(&self);
                    self.runtime.spawn(boxed(async move {
                        let (connecting, driver) = shared.drivers.create(|| incoming.accept());
                        let accepted = match connecting {
                            Ok(connecting) => shared.finish_handshake(connecting).await,
                            Err(error) => Err(Failure::from(&error)),
                        };
                        drop(open_handshake);
                        match accepted {
                            Ok(proved) => shared.serve(proved).await,
                            Err(failure) => {
                                shared.log_failure(peer, &failure);
                                sleep(FAILED_LINGER).await;
                                driver.inspect(AbortHandle::abort);
                            }
                        }
                    }));
                }
                // Fails only if the peer has already answered one.
                Decision::ValidateFirst => drop(incoming.retry()),
                Decision::Ignore => incoming.ignore(),
            }
            // Each handshake takes a signature. If hundreds wait, the answers to pings go between
            // them.
            yield_now().await;
        }
    }

    /// Logs a failure. Only problems with certificates need an operator: nodes report peers that do
    /// not answer, and anybody can send invalid packets.
    fn log_failure(&self, peer: SocketAddr, failure: &Failure) {
        if failure.kind == io::ErrorKind::PermissionDenied && self.log_limit.take_line(peer) {
            tracing::warn!("no QUIC connection: {peer} {}", failure.why);
        } else {
            tracing::debug!("no QUIC connection: {peer} {}", failure.why);
        }
    }

    /// Receives on a connection until it ends.
    async fn serve(self: Arc<Self>, proved: Proved) {
        let Proved { connection, certificate } = proved;
        let from = canonical(connection.remote_address());
        let is_inbound = connection.side() == Side::Server;
        let ends_attempt = is_inbound && self.prefers_own_handshake(from) == Some(false);
        let replaced = self.connections().add(&connection, &certificate, from, ends_attempt);
        if let Some(replaced) = replaced {
            self.runtime.spawn(boxed(async move {
                sleep(REPLACED_LINGER).await;
                replaced.close(0_u32.into(), b"there are two newer connections");
            }));
        }
        // The identity may have changed since the check.
        if self.identity().rejects(&certificate) {
            connection.close(0_u32.into(), b"the certificate is no longer accepted");
        }
        let expiry = sleep(certificate.time_left());
        let grace = sleep(self.connections().predecessor_timeout(&connection, from));
        let mut is_new = true;
        tokio::pin!(expiry, grace);
        // A stream for which the queue has no room.
        let mut held: Option<Accepted> = None;
        let end = loop {
            tokio::select! {
                datagram = connection.read_datagram() => match datagram {
                    Ok(datagram) => {
                        let certificate = Arc::clone(&certificate);
                        self.refusals.clear();
                        // If the queue is full, the datagram is lost.
                        let _ = self.datagrams.try_send(Received { from, certificate, datagram });
                    }
                    Err(error) => break error,
                },
                stream = connection.accept_bi(), if held.is_none() => match stream {
                    Ok((send, receive)) => {
                        let (connection, certificate) = (connection.clone(), certificate.clone());
                        held = Some(Accepted { from, certificate, connection, send, receive });
                    }
                    Err(error) => break error,
                },
                room = self.streams.reserve(), if held.is_some() => {
                    if let (Ok(room), Some(stream)) = (room, held.take()) {
                        room.send(stream);
                    }
                }
                () = &mut grace, if is_new => {
                    is_new = false;
                    self.connections().close_silent_predecessor(&connection, from);
                }
                () = &mut expiry => connection.close(0_u32.into(), b"the certificate has expired"),
            }
        };
        let failure = Failure::from(&end);
        // The peer checks the certificate of this node only after the handshake.
        if failure.kind == io::ErrorKind::PermissionDenied {
            self.log_failure(from, &failure);
            if !is_inbound && failure.is_rejection_by_peer() {
                self.refusals.add(format!("a member {}", failure.why));
            }
            self.connections().remove(&connection, from, Some(failure));
        } else {
            tracing::debug!("connection ended: {from} {}", failure.why);
            self.connections().remove(&connection, from, None);
        }
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").field("connections", &self.connections().len()).finish()
    }
}
