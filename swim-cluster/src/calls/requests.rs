//! Requests from one member to another, and their handlers.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use swim_core::Decline;
use swim_node::{IncomingRequest, RequestError};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout_at};
use tracing::Instrument as _;

use crate::calls::handler_call::{Answer, Handler, Refusal};
use crate::calls::handler_queues::HandlerQueues;
use crate::util::panics::{catch, catch_future};

/// Maximum calls of one handler at a time. Twice as many further requests wait.
const MAX_CALLS: usize = 256;
/// Limit of the payloads of a handler's surplus requests, which leaves room for other handlers.
const MAX_SURPLUS_BYTES: usize = 4 * 1024 * 1024;
/// Time before its deadline at which a surplus request is declined at the latest. It covers the
/// longest round trip of a usable path.
const MIN_RESERVE: Duration = Duration::from_millis(400);

/// Receives the result of a request.
pub(crate) type Caller = oneshot::Sender<Result<Vec<u8>, RequestError>>;

/// A request that a user wants to send.
pub(crate) struct NewRequest {
    pub(crate) member: String,
    pub(crate) name: String,
    pub(crate) payload: Vec<u8>,
    pub(crate) timeout: Duration,
    pub(crate) caller: Caller,
}

/// A request that a [handler](crate::Node::handle_requests) receives.
#[derive(Debug, Clone)]
pub struct Request(Arc<IncomingRequest>);

impl Request {
    /// Size limit of the payload of a request and of its answer, in bytes.
    pub const MAX_PAYLOAD: usize = swim_node::MAX_REQUEST_PAYLOAD;
    /// Size limit of the message of a handler's error, in bytes. A longer one is cut.
    pub const MAX_MESSAGE: usize = swim_node::MAX_FAILURE_MESSAGE;
    /// Timeout of [`Node::request`](crate::Node::request).
    pub const TIMEOUT: Duration = Duration::from_secs(10);

    /// Returns the name of the member that waits for the answer.
    pub fn origin(&self) -> &str {
        self.0.from.as_str()
    }

    /// Returns the name of the request.
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Returns the payload.
    pub fn payload(&self) -> &[u8] {
        &self.0.payload
    }

    /// Returns the time until the member stops waiting, and the call of the handler is dropped.
    pub fn time_left(&self) -> Duration {
        Instant::from_std(self.0.deadline).saturating_duration_since(Instant::now())
    }
}

/// The result of a handler, on its way to the driver.
pub(crate) struct Outcome {
    pub(crate) request: Arc<IncomingRequest>,
    pub(crate) result: Result<Vec<u8>, Refusal>,
}

/// The handler's task moves each request on into its [`Queue`] at once.
pub(crate) type RequestHandlers = HandlerQueues<IncomingRequest, { 2 * MAX_CALLS }>;

/// Passes outcomes to the driver.
pub(crate) trait Reporter: Clone + Send + Sync + 'static {
    fn report(&self, outcome: Outcome) -> impl Future<Output = ()> + Send;
    /// Does not wait for a busy driver.
    fn try_report(&self, outcome: Outcome);
}

/// The requests that wait for a call.
///
/// Members send more requests to a slow handler than 256 calls and 256 places take. Such *surplus*
/// requests wait only while they can still succeed. They are then declined, because a caller may
/// retry after that error, but not after a timeout.
struct Queue<R: Reporter> {
    arriving: mpsc::Receiver<Arc<IncomingRequest>>,
    /// The oldest first, each with whether it is surplus.
    waiting: VecDeque<(Arc<IncomingRequest>, bool)>,
    /// The time of the longest recent call.
    longest_call: Duration,
    reporter: R,
}

impl<R: Reporter> Queue<R> {
    fn surplus(&self) -> impl Iterator<Item = &IncomingRequest> {
        self.waiting.iter().filter(|(_, is_surplus)| *is_surplus).map(|(request, _)| &**request)
    }

    async fn add(&mut self, request: Arc<IncomingRequest>) {
        if self.waiting.len() >= MAX_CALLS {
            self.decline_dropped().await;
        }
        let is_surplus = self.waiting.len() >= MAX_CALLS;
        if is_surplus {
            let bytes: usize = self.surplus().chain([&*request]).map(|it| it.payload.len()).sum();
            if self.waiting.len() >= 2 * MAX_CALLS || bytes > MAX_SURPLUS_BYTES {
                return self.decline(request).await;
            }
        }
        self.waiting.push_back((request, is_surplus));
    }

    /// Returns how much longer a surplus request may wait for its call.
    fn time_left(&self, request: &IncomingRequest, now: Instant) -> Duration {
        let reserve = MIN_RESERVE.max(self.longest_call + self.longest_call / 8);
        Instant::from_std(request.deadline).duration_since(now).saturating_sub(reserve)
    }

    async fn decline_late_surplus(&mut self) {
        let now = Instant::now();
        // From the back, so that a removal moves no request that is still to be checked.
        for at in (0..self.waiting.len()).rev() {
            let (request, is_surplus) = &self.waiting[at];
            if *is_surplus
                && self.time_left(request, now).is_zero()
                && let Some((request, _)) = self.waiting.remove(at)
            {
                self.decline(request).await;
            }
        }
    }

    async fn decline_dropped(&mut self) {
        while let Some(at) = self.waiting.iter().position(|(request, _)| request.is_dropped())
            && let Some((request, _)) = self.waiting.remove(at)
        {
            self.decline(request).await;
        }
    }

    async fn decline(&self, request: Arc<IncomingRequest>) {
        let result = Err(Refusal::Declined(Decline::Busy));
        self.reporter.report(Outcome { request, result }).await;
    }
}

/// Rejects the waiting requests when the task of their handler is aborted.
impl<R: Reporter> Drop for Queue<R> {
    fn drop(&mut self) {
        self.arriving.close();
        let arrived = std::iter::from_fn(|| self.arriving.try_recv().ok());
        for request in self.waiting.drain(..).map(|(request, _)| request).chain(arrived) {
            let result = Err(Refusal::Declined(Decline::NoHandler));
            self.reporter.try_report(Outcome { request, result });
        }
    }
}

/// Fails a running request when the task of its handler is aborted.
struct Call<R: Reporter>(Option<Arc<IncomingRequest>>, R);

impl<R: Reporter> Drop for Call<R> {
    fn drop(&mut self) {
        if let Some(request) = self.0.take() {
            self.1.try_report(Outcome { request, result: Err(Refusal::Declined(Decline::Failed)) });
        }
    }
}

/// The calls of one handler.
#[derive(Default)]
struct Calls {
    /// A cancelled task keeps its place until it has ended.
    tasks: JoinSet<Duration>,
    /// The calls that are not cancelled, the oldest first.
    running: VecDeque<(AbortHandle, Arc<IncomingRequest>)>,
}

impl Calls {
    /// Waits until a call ends, and returns the time that it has taken. Cancel safe.
    async fn next_end(&mut self) -> Option<Duration> {
        let ended = self.tasks.join_next_with_id().await?;
        let (id, took) = ended.unwrap_or_else(|error| (error.id(), Duration::ZERO));
        if let Some(at) = self.running.iter().position(|(task, _)| task.id() == id) {
            self.running.remove(at);
        }
        Some(took)
    }

    /// Cancels the oldest calls whose requests `is_unwanted` accepts.
    fn cancel(&mut self, mut most: usize, is_unwanted: fn(&IncomingRequest) -> bool) {
        self.running.retain(|(task, request)| {
            let is_cancelled = most > 0 && is_unwanted(request);
            if is_cancelled {
                task.abort();
                most -= 1;
            }
            !is_cancelled
        });
    }

    /// Gives the places of dropped requests to those for which a member still waits.
    async fn make_room(&mut self, queue: &mut Queue<impl Reporter>) {
        let free = MAX_CALLS - self.running.len();
        if queue.waiting.len() > free && queue.waiting.iter().any(|(it, _)| !it.is_dropped()) {
            queue.decline_dropped().await;
            self.cancel(queue.waiting.len().saturating_sub(free), IncomingRequest::is_dropped);
        }
    }
}

/// Calls a handler for each request of a queue. `drops` changes when members drop requests.
pub(crate) fn run(
    arriving: mpsc::Receiver<Arc<IncomingRequest>>,
    mut drops: watch::Receiver<()>,
    mut handler: Handler<Request>,
    reporter: impl Reporter,
) -> impl Future<Output = ()> + Send {
    let (waiting, longest_call) = Default::default();
    let mut queue = Queue { arriving, waiting, longest_call, reporter };
    let mut calls = Calls::default();
    async move {
        loop {
            let now = Instant::now();
            let time_left = queue.surplus().map(|request| queue.time_left(request, now)).min();
            let has_calls = !calls.tasks.is_empty();
            tokio::select! {
                biased;
                Some(took) = calls.next_end() => {
                    queue.longest_call = took.max(queue.longest_call * 63 / 64);
                }
                Ok(()) = drops.changed(), if has_calls => {
                    calls.cancel(MAX_CALLS, IncomingRequest::is_displaced);
                    queue.waiting.retain(|(request, _)| !request.is_displaced());
                }
                Some(request) = queue.arriving.recv() => queue.add(request).await,
                () = sleep(time_left.unwrap_or_default()), if time_left.is_some() => {}
                else => return,
            }
            queue.decline_late_surplus().await;
            calls.make_room(&mut queue).await;
            while calls.tasks.len() < MAX_CALLS
                && let Some((request, _)) = queue.waiting.pop_front()
            {
                let deadline = Instant::from_std(request.deadline);
                if deadline > Instant::now() && !request.is_displaced() {
                    let result = catch(|| handler.call(Request(Arc::clone(&request))));
                    let call = Call(Some(Arc::clone(&request)), queue.reporter.clone());
                    let task = calls.tasks.spawn(answer(call, result, deadline).in_current_span());
                    calls.running.push_back((task, request));
                }
            }
        }
    }
}

/// Reports the result of a handler, which is `None` if it has panicked already. Returns the time
/// that the call has taken.
async fn answer(
    mut call: Call<impl Reporter>,
    result: Option<impl Future<Output = Answer>>,
    deadline: Instant,
) -> Duration {
    let started = Instant::now();
    let result = timeout_at(deadline, async { catch_future(result?).await }).await;
    let (Some(request), Ok(result)) = (call.0.take(), result) else { return started.elapsed() };
    let result = result.unwrap_or_else(|| {
        tracing::error!(request = &*request.name, "a request handler panicked");
        Err(Refusal::Declined(Decline::Failed))
    });
    call.1.report(Outcome { request, result }).await;
    started.elapsed()
}
