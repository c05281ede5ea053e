//! Limits the number of connections to a listener, so that gossip keeps enough file
//! descriptors. Further clients wait in the system's queue until a connection closes. If that queue
//! is full too, Linux ignores their handshakes, and they connect by retransmission or time out.
//!
//! An operator must get a response even if other clients hold all connections open. While a client
//! waits, the listener therefore evicts the connection that has been silent longest. Keep-alive is
//! off during that time: a connection closes after its response.

use std::collections::BTreeMap;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use swim_cluster::internal::lock;
use swim_util::input_end::InputEnd;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Sleep, sleep_until, timeout};

use super::connection::Progress;
use crate::auth::Peer;

/// Pause before another connection is evicted for the same client.
const EVICTION_INTERVAL: Duration = Duration::from_millis(100);

/// Maximum number of connections with a large head of a request. Further ones are closed, so that
/// thousands of connections cannot all take that memory.
const MAX_LARGE_HEADS: usize = 128;
/// Maximum bytes of one read. If a read filled its 8 KiB, hyper would enlarge its buffer for the
/// rest of the connection.
const MAX_READ: usize = 4 << 10;

/// A source of connections, each with its client.
pub(crate) trait Accept {
    type Stream;

    fn accept(&mut self) -> impl Future<Output = (Self::Stream, Peer)> + Send;
}

/// The progress of each open connection, by its number.
type OpenConnections = Arc<Mutex<BTreeMap<u64, Progress>>>;

/// Lists a connection until it closes. The state of a closed one has the waker of its task, and
/// would keep that task's memory.
struct Listed {
    connections: OpenConnections,
    number: u64,
}

impl Drop for Listed {
    fn drop(&mut self) {
        lock(&self.connections).remove(&self.number);
    }
}

/// A listener with a maximum number of open connections.
pub(crate) struct LimitedListener<L> {
    listener: L,
    /// A permit for each connection that may still be accepted.
    free: Arc<Semaphore>,
    large_heads: Arc<Semaphore>,
    connections: OpenConnections,
    /// Number of connections so far.
    accepted: u64,
    /// Whether a client waits until a connection closes.
    is_client_waiting: Arc<AtomicBool>,
    /// Number of connections that timed out during a request or were evicted.
    dropped: Arc<AtomicU64>,
}

impl<L: Accept> LimitedListener<L> {
    pub(crate) fn new(listener: L, max_connections: usize, dropped: Arc<AtomicU64>) -> Self {
        Self {
            listener,
            free: Arc::new(Semaphore::new(max_connections)),
            large_heads: Arc::new(Semaphore::new(MAX_LARGE_HEADS)),
            connections: Arc::default(),
            accepted: 0,
            is_client_waiting: Arc::default(),
            dropped,
        }
    }

    /// Waits until one more connection may open. Meanwhile, evicts the connection that has been
    /// silent longest.
    async fn acquire_permit(&mut self) -> Option<OwnedSemaphorePermit> {
        if let Ok(permit) = Arc::clone(&self.free).try_acquire_owned() {
            return Some(permit);
        }
        self.is_client_waiting.store(true, Relaxed);
        let permit = loop {
            self.evict_longest_silent();
            let permit = Arc::clone(&self.free).acquire_owned();
            if let Ok(permit) = timeout(EVICTION_INTERVAL, permit).await {
                // The semaphore is never closed, so this is always a permit.
                break permit.ok();
            }
        };
        self.is_client_waiting.store(false, Relaxed);
        permit
    }

    fn evict_longest_silent(&self) {
        let connections = lock(&self.connections);
        let silent = connections.values().filter_map(|it| Some((it.silent_since()?, it)));
        if let Some((_, progress)) = silent.min_by_key(|(since, _)| *since) {
            progress.evict();
        }
    }

    pub(super) async fn accept(&mut self) -> (LimitedConnection<L::Stream>, Peer) {
        let (stream, peer) = self.listener.accept().await;
        let permit = self.acquire_permit().await;
        let progress =
            Progress::new(Arc::clone(&self.is_client_waiting), Arc::clone(&self.large_heads));
        self.accepted += 1;
        lock(&self.connections).insert(self.accepted, progress.clone());
        let connection = LimitedConnection {
            stream,
            timer: Box::pin(sleep_until(progress.deadline())),
            progress,
            input_end: InputEnd::default(),
            read_ahead: Vec::new(),
            dropped: Arc::clone(&self.dropped),
            _listed: Listed { connections: Arc::clone(&self.connections), number: self.accepted },
            _permit: permit,
        };
        (connection, peer)
    }
}

/// A connection whose reads and writes fail when it has timed out.
pub(crate) struct LimitedConnection<S> {
    stream: S,
    pub(super) progress: Progress,
    pub(super) input_end: InputEnd,
    /// Bytes that have arrived while a request was running, and that hyper has not read yet.
    read_ahead: Vec<u8>,
    /// Ends at the deadline of `progress`.
    timer: Pin<Box<Sleep>>,
    dropped: Arc<AtomicU64>,
    _listed: Listed,
    _permit: Option<OwnedSemaphorePermit>,
}

impl<S> LimitedConnection<S> {
    /// Returns `Pending` until the connection has timed out, and then an error.
    fn poll_timeout<T>(&mut self, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        self.progress.on_pending(context.waker());
        self.timer.as_mut().reset(self.progress.deadline());
        ready!(self.timer.as_mut().poll(context));
        if self.progress.is_drop() {
            self.dropped.fetch_add(1, Relaxed);
        }
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<S: AsyncRead + Unpin> LimitedConnection<S> {
    /// Notices the end of the input, a reset and the timeout while a request runs. hyper reads
    /// nothing then, because it would drop the request of a client that closes its sending half.
    fn watch_client(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        while !self.input_end.is_set() && self.read_ahead.len() < MAX_READ {
            let mut bytes = [MaybeUninit::uninit(); MAX_READ];
            let mut part = ReadBuf::uninit(&mut bytes[self.read_ahead.len()..]);
            if Pin::new(&mut self.stream).poll_read(context, &mut part)?.is_pending() {
                break;
            }
            match part.filled() {
                [] => self.input_end.set(),
                bytes => self.read_ahead.extend_from_slice(bytes),
            }
            // hyper may wait for the rest of a body.
            context.waker().wake_by_ref();
        }
        match self.poll_timeout(context) {
            Poll::Ready(timed_out) => timed_out,
            Poll::Pending => Ok(()),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for LimitedConnection<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // Initializing `buf` instead would take memory that a silent connection never needs.
        let mut bytes = [MaybeUninit::uninit(); MAX_READ];
        let mut part = ReadBuf::uninit(&mut bytes[..buf.remaining().min(MAX_READ)]);
        if !self.read_ahead.is_empty() {
            let len = part.remaining().min(self.read_ahead.len());
            part.put_slice(self.read_ahead.drain(..len).as_slice());
        } else if Pin::new(&mut self.stream).poll_read(context, &mut part)?.is_pending() {
            return self.poll_timeout(context);
        }
        if let Err(error) = self.progress.on_received(part.filled().len()) {
            self.dropped.fetch_add(1, Relaxed);
            return Poll::Ready(Err(io::Error::other(error)));
        }
        buf.put_slice(part.filled());
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for LimitedConnection<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[io::IoSlice::new(buf)])
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // hyper flushes only when it has written its whole buffer.
        if self.progress.on_flushed() {
            context.waker().wake_by_ref();
        }
        // hyper flushes before each wait.
        if self.progress.has_running_request() {
            self.watch_client(context)?;
        }
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write_vectored(context, bufs);
        if result.is_pending() {
            self.progress.on_write_blocked();
            return self.poll_timeout(context);
        }
        self.progress.on_sent();
        result
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
    use tokio::time::{Instant, sleep};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// A listener that accepts at once and keeps the client's end of each connection.
    #[derive(Default)]
    struct Pipes(Vec<DuplexStream>);

    impl Accept for Pipes {
        type Stream = DuplexStream;

        async fn accept(&mut self) -> (DuplexStream, Peer) {
            let (server, client) = duplex(64);
            self.0.push(client);
            (server, Peer::ADMITTED)
        }
    }

    async fn accept(
        listener: &mut LimitedListener<Pipes>,
    ) -> (LimitedConnection<DuplexStream>, DuplexStream) {
        let (connection, _) = listener.accept().await;
        (connection, listener.listener.0.pop().unwrap())
    }

    fn listener(max_connections: usize) -> LimitedListener<Pipes> {
        LimitedListener::new(Pipes::default(), max_connections, Arc::default())
    }

    #[tokio::test(start_paused = true)]
    async fn silent_connection_times_out_and_frees_its_permit() {
        let mut listener = listener(1);
        let (mut connection, mut client) = accept(&mut listener).await;
        connection.progress.on_request();
        let start = Instant::now();
        for _ in 0..3 {
            sleep(40 * SECOND).await;
            connection.write_all(b"keep-alive").await.unwrap();
            client.read_exact(&mut [0; 10]).await.unwrap();
        }
        let error = connection.read(&mut [0; 1]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert_eq!(start.elapsed().as_secs(), 180);
        drop(connection);
        accept(&mut listener).await;
    }

    #[tokio::test(start_paused = true)]
    async fn closed_connection_leaves_no_state() {
        let mut listener = listener(2);
        let (first, second) = (accept(&mut listener).await, accept(&mut listener).await);
        drop(first);
        assert_eq!(Vec::from_iter(lock(&listener.connections).keys().copied()), [2]);
        drop(second);
        assert!(lock(&listener.connections).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_connection_wakes_only_at_its_deadline() {
        let (mut connection, _client) = accept(&mut listener(1)).await;
        connection.progress.on_request();
        let (start, mut polls) = (Instant::now(), Vec::new());
        let read = std::future::poll_fn(|context| {
            polls.push(start.elapsed().as_secs());
            Pin::new(&mut connection).poll_read(context, &mut ReadBuf::new(&mut [0]))
        });
        read.await.unwrap_err();
        assert_eq!(polls, [0, 60]);
    }

    #[tokio::test(start_paused = true)]
    async fn body_of_pipelined_request_times_out() {
        let (mut connection, _client) = accept(&mut listener(1)).await;
        let (start, progress) = (Instant::now(), connection.progress.clone());
        progress.on_response();
        let reading = tokio::spawn(async move { connection.read(&mut [0]).await.unwrap_err() });
        sleep(SECOND).await;
        progress.on_headers();
        reading.await.unwrap();
        assert_eq!(start.elapsed().as_secs(), 31);
    }

    #[tokio::test(start_paused = true)]
    async fn only_some_connections_get_a_large_head() {
        let (mut listener, mut open) = (listener(1_000), Vec::new());
        for number in 0..MAX_LARGE_HEADS + 2 {
            let (connection, _) = accept(&mut listener).await;
            assert!(connection.progress.on_received(8 << 10).is_ok());
            assert_eq!(connection.progress.on_received(1).is_ok(), number != MAX_LARGE_HEADS);
            open.push(connection);
            if number == MAX_LARGE_HEADS {
                open.remove(0);
            }
        }
    }

    /// Sends a byte a second for two minutes. Returns the seconds until the connection times out.
    async fn trickle(
        connection: &mut LimitedConnection<DuplexStream>,
        mut client: DuplexStream,
    ) -> u64 {
        let start = Instant::now();
        let writing = tokio::spawn(async move {
            for _ in 0..120 {
                sleep(SECOND).await;
                // This fails once the connection has timed out.
                let _ = client.write_all(b"x").await;
            }
            client
        });
        let error = loop {
            if let Err(error) = connection.read(&mut [0]).await {
                break error;
            }
        };
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        writing.abort();
        start.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn only_slow_requests_time_out() {
        for (phase, seconds) in [("headers", 3), ("body", 30), ("response", 180), ("idle", 4)] {
            // The only connection is in use, but no client waits for it.
            let (mut connection, client) = accept(&mut listener(1)).await;
            match phase {
                "body" => connection.progress.on_headers(),
                "response" => connection.progress.on_request(),
                "idle" => connection.progress.on_response(),
                _ => {}
            }
            assert_eq!(trickle(&mut connection, client).await, seconds, "{phase}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn silent_connections_close_early_under_load() {
        let mut listener = listener(2);
        let (mut answered, _answered_client) = accept(&mut listener).await;
        answered.progress.on_request();
        let (mut silent, _silent_client) = accept(&mut listener).await;
        let reading = tokio::spawn(async move { silent.read(&mut [0; 1]).await.unwrap_err() });
        let start = Instant::now();
        let (_newcomer, _newcomer_client) = accept(&mut listener).await;
        assert!(start.elapsed() < SECOND, "{:?}", start.elapsed());
        assert_eq!(reading.await.unwrap().kind(), io::ErrorKind::TimedOut);
        assert_eq!(listener.dropped.load(Relaxed), 1);
        let read = timeout(10 * SECOND, answered.read(&mut [0])).await;
        assert!(read.is_err(), "{read:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn open_request_keeps_its_connection_under_load() {
        let mut listener = listener(1);
        let (mut first, mut client) = accept(&mut listener).await;
        let answering = tokio::spawn(async move {
            first.read_exact(&mut [0]).await.unwrap();
            first.progress.on_request();
            sleep(10 * SECOND).await;
        });
        client.write_all(b"x").await.unwrap();
        let start = Instant::now();
        accept(&mut listener).await;
        assert!(start.elapsed() >= 10 * SECOND && answering.await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn newcomer_closes_only_the_longest_silent_connection() {
        let mut listener = listener(3);
        let mut connections = Vec::new();
        for is_response_unread in [false, true, false] {
            let (mut connection, client) = accept(&mut listener).await;
            connection.progress.on_response();
            connections.push(tokio::spawn(async move {
                let _client = client;
                if is_response_unread {
                    connection.write_all(&[0; 100]).await.unwrap_err();
                } else {
                    connection.read(&mut [0]).await.unwrap_err();
                }
            }));
            // No connection closes during this pause, because no client waits.
            sleep(SECOND).await;
        }
        let mut newcomers = Vec::new();
        for expected in [[true, false, false], [true, true, false]] {
            let (newcomer, client) = accept(&mut listener).await;
            newcomers.push((newcomer, client));
            let closed: Vec<_> = connections.iter().map(|task| task.is_finished()).collect();
            assert_eq!(closed, expected);
        }
        assert_eq!(listener.dropped.load(Relaxed), 2);
    }
}
