//! The TCP port beside QUIC. It serves watches, and plain streams while a cluster changes to QUIC.
//!
//! A watch is a TLS handshake with both certificates, and one byte by which the server grants it.
//! Nothing follows. The server writes a further byte before it closes a watch, so the client can
//! take any other close for a sign of a crash.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{self, Arc, PoisonError};
use std::time::Duration;

use swim_transport::internal::boxed;
use swim_transport::{MembersAt, Transport, WatchPort};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::endpoint::Shared;
use crate::identity::Identity;
use crate::identity::trust::Usage;
use crate::mode::CurrentMode;
use crate::panics::catch_future;
use crate::stream::{Kind, PlainUse, QuicStream};
use crate::verifier::{PEER_NAME, tls_settings};

/// The first byte of TLS. That of a plain stream is 0 or 1, because it begins a length.
const TLS_HANDSHAKE: u8 = 0x16;
/// The alert `handshake_failure`. It shows a peer without certificates that this port needs TLS.
const TLS_ALERT: [u8; 7] = [0x15, 3, 3, 0, 2, 2, 40];
const GRANT: u8 = 1;
/// Maximum number of watches. A node has two, and more for a moment when others probe it.
/// A further one replaces the oldest.
const MAX_WATCHES: usize = 32;
/// Time after which a watch is closed. Nodes replace theirs sooner.
const WATCH_LIFETIME: Duration = Duration::from_secs(3_600);
/// Maximum number of new connections, which are neither a watch nor passed on yet. A further one
/// replaces the oldest of the host that has most.
const MAX_NEW: usize = 64;
/// Most connections that the TCP port has besides those of the node. One more than the new ones and
/// the watches waits for the node, and one is being closed.
pub const MAX_PORT_CONNECTIONS: usize = MAX_NEW + MAX_WATCHES + 2;
/// While no host has more than this number, each connection gets its minimum time.
const FEW: usize = 4;
const MIN_TIME: Duration = Duration::from_millis(250);
/// Maximum time of a new connection.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Pause before each handshake, so that a flood of them takes a small share of a processor.
const HANDSHAKE_PAUSE: Duration = Duration::from_millis(10);

type PlainStream<S> = io::Result<(QuicStream<S>, SocketAddr)>;

#[derive(Default)]
struct Watches {
    is_any_open: bool,
    /// `None` until a node uses the transport.
    members_at: Option<MembersAt>,
    /// The source of the last request, if that was not direct.
    indirect_source: Option<IpAddr>,
}

#[derive(Clone, Default)]
struct SharedWatches(Arc<sync::Mutex<Watches>>);

impl SharedWatches {
    fn lock(&self) -> sync::MutexGuard<'_, Watches> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The task that serves the port. Dropping this closes all its connections.
pub(crate) struct TcpPort<S> {
    task: AbortHandle,
    /// Ends the task in order. The channel closes when that is done.
    release: mpsc::Sender<()>,
    plain: Mutex<mpsc::Receiver<PlainStream<S>>>,
    watches: SharedWatches,
}

/// State that the connections of the port share.
struct Server<S> {
    shared: Arc<Shared>,
    mode: Arc<CurrentMode>,
    plain: mpsc::Sender<PlainStream<S>>,
    watches: SharedWatches,
    /// Locked during the pause before a handshake.
    turn: Mutex<()>,
}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> TcpPort<S> {
    /// Starts to accept the streams of `inner`.
    pub(crate) fn serve(
        inner: Arc<impl Transport<Stream = S>>,
        shared: &Arc<Shared>,
        mode: &Arc<CurrentMode>,
    ) -> Self {
        let (sender, plain) = mpsc::channel(1);
        let watches = SharedWatches::default();
        let server = Server {
            shared: Arc::clone(shared),
            mode: Arc::clone(mode),
            plain: sender,
            watches: watches.clone(),
            turn: Mutex::default(),
        };
        let (release, released) = mpsc::channel(1);
        let task = tokio::spawn(boxed(Arc::new(server).accept(released, inner))).abort_handle();
        Self { task, release, plain: Mutex::new(plain), watches }
    }

    /// Waits for the next stream without TLS. This is cancel safe.
    pub(crate) async fn accept_plain(&self) -> PlainStream<S> {
        self.plain.lock().await.recv().await.ok_or(io::ErrorKind::BrokenPipe)?
    }

    pub(crate) async fn release_watches(&self) {
        // An error means that they are released already.
        let _ = self.release.send(()).await;
        self.release.closed().await;
    }

    /// Closes all connections, and waits until the task has ended.
    pub(crate) async fn close(&self) {
        self.task.abort();
        self.release.closed().await;
    }

    pub(crate) fn restrict_watches(&self, members_at: MembersAt) {
        self.watches.lock().members_at = Some(members_at);
    }

    pub(crate) fn state(&self) -> WatchPort {
        let watches = self.watches.lock();
        if watches.is_any_open {
            return WatchPort::Watched;
        }
        watches.indirect_source.map_or(WatchPort::Unwatched, WatchPort::Indirect)
    }
}

impl<S> Drop for TcpPort<S> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> Server<S> {
    async fn accept(
        self: Arc<Self>,
        mut released: mpsc::Receiver<()>,
        // Dropped first, so that the address is free when the channel closes.
        inner: Arc<impl Transport<Stream = S>>,
    ) {
        let mut new: VecDeque<NewConnection> = VecDeque::new();
        let mut evictions: VecDeque<oneshot::Sender<()>> = VecDeque::new();
        // Dropped first, so that the end of this node is no eviction.
        let (mut handshakes, mut watches) = (JoinSet::new(), JoinSet::new());
        loop {
            new.retain(|it| !it.task.is_finished());
            evictions.retain(|eviction| !eviction.is_closed());
            self.watches.lock().is_any_open = !evictions.is_empty();
            let replaced = next_to_replace(&new);
            let room_at = replaced.map_or_else(Instant::now, |(_, due)| due);
            let accept = catch_future(async { inner.accept().await });
            tokio::select! {
                // In a fixed order, so that equal seeds give equal runs.
                biased;
                Some(ended) = handshakes.join_next() => {
                    if let Ok(Ok(Ok(Some(watch)))) = ended {
                        let (eviction, evicted) = oneshot::channel();
                        watches.spawn(boxed(stay_open(watch, evicted)));
                        evictions.push_back(eviction);
                        evictions.drain(..evictions.len().saturating_sub(MAX_WATCHES));
                    }
                }
                Some(_) = watches.join_next() => {}
                Some(()) = released.recv() => break,
                () = sleep_until(room_at), if replaced.is_some() => {
                    if let Some(connection) = replaced.and_then(|(at, _)| new.remove(at)) {
                        connection.task.abort();
                    }
                }
                accepted = accept, if replaced.is_none() => match accepted {
                    Ok((stream, from)) => {
                        let is_proxied = inner.is_proxied(from);
                        let served = Arc::clone(&self).serve(stream, from, is_proxied);
                        let task = handshakes.spawn(timeout(TIMEOUT, served));
                        new.push_back(NewConnection { host: from.ip(), since: Instant::now(), task });
                    }
                    // The node pauses before it asks again, and so does this loop.
                    Err(error) => drop(self.plain.send(Err(error)).await),
                },
            }
        }
        drop((handshakes, evictions));
        while watches.join_next().await.is_some() {}
    }

    /// Passes a plain stream on, or makes the handshake of a watch and returns that.
    async fn serve(
        self: Arc<Self>,
        mut stream: S,
        from: SocketAddr,
        is_proxied: bool,
    ) -> io::Result<Option<QuicStream<S>>> {
        let first = stream.read_u8().await?;
        let whole = |stream, usage| QuicStream(Kind::Plain { stream, unread: Some(first), usage });
        if first != TLS_HANDSHAKE {
            if self.mode.accepts_plain_stream(from) {
                let stream = whole(stream, PlainUse::Inbound(Arc::clone(&self.mode), from));
                let _ = self.plain.send(Ok((stream, from))).await;
            } else {
                stream.write_all(&TLS_ALERT).await?;
                stream.flush().await?;
                // Unread bytes would turn the close into a reset, which may overtake the alert.
                tokio::io::copy(&mut stream.take(1 << 16), &mut tokio::io::sink()).await?;
            }
            return Ok(None);
        }
        let turn = self.turn.lock().await;
        sleep(HANDSHAKE_PAUSE).await;
        drop(turn);
        let identity = self.shared.identity();
        let (_, settings) = tls_settings(&identity);
        let stream = whole(stream, PlainUse::Watch);
        let mut stream = TlsAcceptor::from(Arc::new(settings)).accept(stream).await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let Ok(peer) = identity.verify_chain(chain, Usage::Client) else { return Ok(None) };
        let is_direct = !is_proxied && self.is_direct(&identity, &peer.names, from.ip());
        self.watches.lock().indirect_source = (!is_direct).then_some(from.ip());
        if !is_direct {
            return Ok(None);
        }
        stream.write_u8(GRANT).await?;
        stream.flush().await?;
        Ok(Some(stream.into_inner().0))
    }

    /// Returns true if a member with one of the `proved` names advertises `source`.
    fn is_direct(&self, identity: &Identity, proved: &[String], source: IpAddr) -> bool {
        let Some(members_at) = self.watches.lock().members_at.clone() else { return true };
        let is_proved = |name: &String| proved.iter().any(|it| identity.matches_name(it, name));
        members_at(source).iter().any(is_proved)
    }
}

struct NewConnection {
    host: IpAddr,
    since: Instant,
    task: AbortHandle,
}

/// Returns which connection must make room and when, or `None` if there is room.
fn next_to_replace(new: &VecDeque<NewConnection>) -> Option<(usize, Instant)> {
    if new.len() < MAX_NEW {
        return None;
    }
    let share = |at: usize| new.iter().filter(|it| it.host == new[at].host).count();
    let at = (0..new.len()).max_by_key(|&at| (share(at), Reverse(at)))?;
    Some((at, new[at].since + if share(at) > FEW { Duration::ZERO } else { MIN_TIME }))
}

/// Leaves a watch open until the peer closes it or writes to it, or until it is `evicted`.
async fn stay_open(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    evicted: oneshot::Receiver<()>,
) {
    tokio::select! {
        biased;
        _ = stream.read_u8() => return,
        _ = timeout(WATCH_LIFETIME, evicted) => {}
    }
    let announce_end = async {
        stream.write_u8(0).await?;
        stream.flush().await?;
        // Only bytes before a shutdown are sure to outlive their stream.
        stream.shutdown().await
    };
    let _ = timeout(TIMEOUT, announce_end).await;
}

/// Asks for a watch on a new stream. Returns the stream without TLS, and the peer's names.
pub(crate) async fn request_watch<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    identity: &Identity,
) -> io::Result<(S, Arc<[String]>)> {
    let (settings, _) = tls_settings(identity);
    let name = PEER_NAME.try_into().map_err(io::Error::other)?;
    let mut stream = TlsConnector::from(Arc::new(settings)).connect(name, stream).await?;
    // The peer checks the certificate of this node only after the handshake.
    if stream.read_u8().await? != GRANT {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let (stream, session) = stream.into_inner();
    let peer =
        identity.verify_chain(session.peer_certificates().unwrap_or_default(), Usage::Server);
    let peer = peer.map_err(|_| io::ErrorKind::PermissionDenied)?;
    Ok((stream, Arc::clone(&peer.names)))
}
