//! The limits of a connection in time and memory.
//!
//! A middleware records the progress of each request. The connection sleeps until the deadline that
//! follows from this progress, so a waiting client costs no CPU time.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use axum::Extension;
use axum::body::{Body, BodyDataStream, Bytes, HttpBody as _};
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::CONNECTION;
use axum::middleware::Next;
use axum::response::Response;
use futures_util::{Stream, StreamExt as _};
use swim_cluster::internal::lock;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, TryAcquireError};
use tokio::time::Instant;

/// Time limit for the headers of a request. Clients send them at once.
const HEADER_TIMEOUT: Duration = Duration::from_secs(3);
/// Time limit for the body of a request. It also ends bodies that arrive byte by byte.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest pause between two bytes of a request or a response. Event streams send comments more
/// often than that, so a stream reaches this limit only if the client does not read it.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Longest pause between a response and the next request. A request that meets the close is lost,
/// and clients do not repeat a `PUT`. So this is no round interval of heartbeats, and is longer
/// than the 90 s for which Go's pool keeps a connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(130);
/// Pause after which a connection without a complete request may close for a waiting client. It is
/// long enough for a request that is on its way.
const IDLE_TIMEOUT_UNDER_LOAD: Duration = Duration::from_millis(500);
/// Bytes of the URL and the headers that each connection may have. A larger head needs a permit.
const SMALL_HEAD: usize = 8 << 10;
/// Unsent bytes at which a streamed response pauses. hyper alone would buffer ten times as much for
/// each client that does not read.
const MAX_UNSENT: usize = 8 << 10;
/// Unsent responses at which a connection ends. hyper has no limit for those without a body.
const MAX_UNSENT_RESPONSES: usize = 16;

/// Progress of the current request of one connection. Clones share their state.
#[derive(Debug, Clone)]
pub(crate) struct Progress {
    state: Arc<Mutex<ProgressState>>,
    /// Whether a client waits until a connection closes.
    is_client_waiting: Arc<AtomicBool>,
    large_heads: Arc<Semaphore>,
}

#[derive(Debug)]
struct ProgressState {
    phase: Phase,
    /// Time of the last received or sent byte.
    last_transfer: Instant,
    /// Whether bytes of a response wait until the client reads.
    is_write_blocked: bool,
    /// Whether the connection must close for a waiting client.
    is_evicted: bool,
    /// Wakes the task that waits for the next byte.
    waker: Option<Waker>,
    /// Bytes that have arrived with the head of the current request.
    head_bytes: usize,
    /// The buffer of a large head stays, so this permit is returned only with the connection.
    large_head: Option<OwnedSemaphorePermit>,
    /// Bytes of a streamed response that hyper has taken since its buffer was empty.
    unsent: usize,
    /// Responses that have begun since then.
    unsent_responses: usize,
}

impl ProgressState {
    /// Enters a phase of a request whose headers have arrived.
    fn advance(&mut self, phase: Phase) {
        // A pipelined request begins without a read, so its task may sleep until a later deadline.
        let is_pipelined = self.phase == Phase::Idle;
        self.phase = phase;
        if is_pipelined {
            self.wake();
        }
    }

    /// Lets the connection read its deadline again, which may be earlier now.
    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Phase {
    /// No request has begun since the last response was produced. The agent may still be sending
    /// that response.
    Idle,
    /// Receiving headers since this time.
    Headers(Instant),
    /// Receiving a body since this time.
    Body(Instant),
    /// The whole request has arrived.
    Response,
}

impl Progress {
    /// Starts with the headers of the first request.
    pub(crate) fn new(is_client_waiting: Arc<AtomicBool>, large_heads: Arc<Semaphore>) -> Self {
        let now = Instant::now();
        let phase = Phase::Headers(now);
        let state = ProgressState {
            phase,
            last_transfer: now,
            is_write_blocked: false,
            is_evicted: false,
            waker: None,
            head_bytes: 0,
            large_head: None,
            unsent: 0,
            unsent_responses: 0,
        };
        Self { state: Arc::new(Mutex::new(state)), is_client_waiting, large_heads }
    }

    /// Records that bytes were received. Fails if they make a head large, and too many others are.
    pub(crate) fn on_received(&self, bytes: usize) -> Result<(), TryAcquireError> {
        let now = Instant::now();
        let mut state = lock(&self.state);
        state.last_transfer = now;
        if state.phase == Phase::Idle {
            state.phase = Phase::Headers(now);
            state.head_bytes = 0;
        }
        if matches!(state.phase, Phase::Headers(_)) {
            state.head_bytes += bytes;
            if state.head_bytes > SMALL_HEAD && state.large_head.is_none() {
                state.large_head = Some(Arc::clone(&self.large_heads).try_acquire_owned()?);
            }
        }
        Ok(())
    }

    /// Records that bytes were sent.
    pub(crate) fn on_sent(&self) {
        let mut state = lock(&self.state);
        state.last_transfer = Instant::now();
        state.is_write_blocked = false;
    }

    /// Records that the socket takes no further bytes.
    pub(crate) fn on_write_blocked(&self) {
        lock(&self.state).is_write_blocked = true;
    }

    /// Records that the socket has taken all bytes. Returns true if a paused response can go on.
    pub(crate) fn on_flushed(&self) -> bool {
        let mut state = lock(&self.state);
        state.unsent_responses = 0;
        std::mem::take(&mut state.unsent) >= MAX_UNSENT
    }

    /// Records that a response begins. Returns true if the connection must end with it.
    fn begin_response(&self) -> bool {
        let mut state = lock(&self.state);
        state.unsent_responses += 1;
        self.is_client_waiting.load(Relaxed)
            || state.large_head.is_some()
            || state.unsent_responses >= MAX_UNSENT_RESPONSES
    }

    /// Records that the headers have arrived and a body follows.
    pub(crate) fn on_headers(&self) {
        lock(&self.state).advance(Phase::Body(Instant::now()));
    }

    /// Records that the whole request has arrived. The response may take any time.
    pub(crate) fn on_request(&self) {
        lock(&self.state).advance(Phase::Response);
    }

    /// Records that the response has been produced. The agent may still be sending it.
    pub(crate) fn on_response(&self) {
        lock(&self.state).phase = Phase::Idle;
    }

    /// Records which task waits for the next byte.
    pub(crate) fn on_pending(&self, waker: &Waker) {
        lock(&self.state).waker = Some(waker.clone());
    }

    /// Closes the connection for a waiting client.
    pub(crate) fn evict(&self) {
        let mut state = lock(&self.state);
        state.is_evicted = true;
        state.wake();
    }

    /// Returns whether a request has begun to run, and its response is not produced yet.
    pub(crate) fn has_running_request(&self) -> bool {
        matches!(lock(&self.state).phase, Phase::Body(_) | Phase::Response)
    }

    /// Returns whether closing the connection counts as a drop: it has an open request or is evicted.
    pub(crate) fn is_drop(&self) -> bool {
        let state = lock(&self.state);
        state.phase != Phase::Idle || state.is_evicted
    }

    /// Returns the time of the last transfer if the connection may close for a waiting client.
    pub(crate) fn silent_since(&self) -> Option<Instant> {
        let state = lock(&self.state);
        let is_silent = state.last_transfer.elapsed() >= IDLE_TIMEOUT_UNDER_LOAD;
        let waits_for_client = state.phase != Phase::Response || state.unsent >= MAX_UNSENT;
        let may_close = is_silent && waits_for_client && !state.is_evicted;
        if may_close { Some(state.last_transfer) } else { None }
    }

    /// Returns when the connection must close, unless it makes progress.
    pub(crate) fn deadline(&self) -> Instant {
        let state = lock(&self.state);
        let stalled = state.last_transfer + STALL_TIMEOUT;
        match state.phase {
            _ if state.is_evicted => state.last_transfer,
            Phase::Headers(since) => stalled.min(since + HEADER_TIMEOUT),
            Phase::Body(since) => stalled.min(since + BODY_TIMEOUT),
            Phase::Idle if !state.is_write_blocked => state.last_transfer + IDLE_TIMEOUT,
            Phase::Idle | Phase::Response => stalled,
        }
    }
}

/// A streamed body that is produced only as fast as the client reads it.
struct Sending {
    progress: Progress,
    parts: BodyDataStream,
}

impl Stream for Sending {
    type Item = Result<Bytes, axum::Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if lock(&self.progress.state).unsent >= MAX_UNSENT {
            // The connection runs in the same task, and wakes it when it has flushed.
            return Poll::Pending;
        }
        let part = ready!(self.parts.poll_next_unpin(context));
        if let Some(Ok(bytes)) = &part {
            lock(&self.progress.state).unsent += bytes.len();
        }
        Poll::Ready(part)
    }
}

/// Ends a response together with its body. The body of a `HEAD` request is never read.
impl Drop for Sending {
    fn drop(&mut self) {
        self.progress.on_response();
    }
}

/// Middleware that records the progress of each request.
pub(crate) async fn record_progress(
    Extension(progress): Extension<Progress>,
    request: Request,
    next: Next,
) -> Response {
    if request.body().is_end_stream() {
        progress.on_request();
    } else {
        progress.on_headers();
    }
    let mut response = next.run(request).await;
    if progress.begin_response() {
        // Otherwise, a client that sends request after request would keep the connection.
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    if response.body().size_hint().exact().is_some() {
        progress.on_response();
        return response;
    }
    progress.on_request();
    response.map(|body| Body::from_stream(Sending { progress, parts: body.into_data_stream() }))
}
