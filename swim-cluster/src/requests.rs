//! Requests from one member to another, and their handlers.

use std::sync::Arc;
use std::time::Duration;

use swim_core::Decline;
use swim_node::IncomingRequest;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tracing::Instrument as _;

use crate::handler_call::{Answer, Handler, Refusal};
use crate::handler_queues::HandlerQueues;
use crate::panics::{catch, catch_future};

/// Maximum calls of one handler at a time. Twice as many further requests wait.
const MAX_CALLS: usize = 256;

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

/// A request in the queue of its handler.
#[derive(Debug)]
pub(crate) struct Queued {
    request: Arc<IncomingRequest>,
    /// Whether it has arrived in the second half of the queue. That half takes the further requests
    /// that members send to a slow handler.
    is_surplus: bool,
}

pub(crate) type RequestHandlers = HandlerQueues<Queued, { 2 * MAX_CALLS }>;

/// Passes a request to its handler. Returns the reason to decline if none takes it.
pub(crate) fn dispatch(
    handlers: &RequestHandlers,
    request: &Arc<IncomingRequest>,
) -> Result<(), Decline> {
    let is_surplus = handlers.waiting(&request.name) >= MAX_CALLS;
    handlers.dispatch(&request.name, Queued { request: Arc::clone(request), is_surplus })
}

/// Passes outcomes to the driver.
pub(crate) trait Reporter: Clone + Send + Sync + 'static {
    fn report(&self, outcome: Outcome) -> impl Future<Output = ()> + Send;
    /// Does not wait for a busy driver.
    fn try_report(&self, outcome: Outcome);
}

/// Rejects the waiting requests when the task of their handler is aborted.
struct Queue<R: Reporter>(mpsc::Receiver<Queued>, R);

impl<R: Reporter> Drop for Queue<R> {
    fn drop(&mut self) {
        self.0.close();
        while let Ok(Queued { request, .. }) = self.0.try_recv() {
            self.1.try_report(Outcome {
                request,
                result: Err(Refusal::Declined(Decline::NoHandler)),
            });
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

/// Calls a handler for each request of a queue.
pub(crate) fn run(
    queue: mpsc::Receiver<Queued>,
    mut handler: Handler<Request>,
    reporter: impl Reporter,
) -> impl Future<Output = ()> + Send {
    let (mut queue, mut calls) = (Queue(queue, reporter), JoinSet::new());
    async move {
        // The time of the longest recent call.
        let mut longest = Duration::ZERO;
        while let Some(Queued { request, is_surplus }) = queue.0.recv().await {
            let deadline = Instant::from_std(request.deadline);
            if is_surplus && deadline < Instant::now() + longest + longest / 8 {
                // The caller may retry after this error, but not after a timeout.
                let result = Err(Refusal::Declined(Decline::Busy));
                queue.1.report(Outcome { request, result }).await;
            } else if deadline > Instant::now() {
                let result = catch(|| handler.call(Request(Arc::clone(&request))));
                let call = Call(Some(request), queue.1.clone());
                calls.spawn(answer(call, result, deadline).in_current_span());
            }
            let freed = if calls.len() == MAX_CALLS { calls.join_next().await } else { None };
            for took in freed.into_iter().chain(std::iter::from_fn(|| calls.try_join_next())) {
                longest = took.unwrap_or_default().max(longest * 63 / 64);
            }
        }
        while calls.join_next().await.is_some() {}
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
        tracing::error!(request = %request.name.escape_debug(), "a request handler panicked");
        Err(Refusal::Declined(Decline::Failed))
    });
    call.1.report(Outcome { request, result }).await;
    started.elapsed()
}
