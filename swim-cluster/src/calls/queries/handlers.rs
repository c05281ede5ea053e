//! Handlers of received queries, by name.
//!
//! Each handler has a bounded queue and a task of its own. So a slow handler delays no queries of
//! other names.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;

use swim_core::Decline;
use tokio::sync::mpsc;
use tokio::time::timeout_at;

use crate::calls::handler_call::{Answer, Handler, Refusal};
use crate::calls::handler_queues::HandlerQueues;
use crate::calls::queries::received::{ReceivedQuery, SharedQuery};
use crate::error::RespondError;
use crate::util::panics::{catch, catch_future};

/// Most queries that wait for one handler. Further ones are declined. Expired ones do not count.
const MAX_WAITING: usize = 64;

pub(crate) type QueryHandlers = HandlerQueues<SharedQuery, MAX_WAITING>;

/// Answers the queries of a queue until it ends.
pub(crate) async fn run(
    mut queue: mpsc::Receiver<Arc<SharedQuery>>,
    mut handler: Handler<ReceivedQuery>,
) {
    let mut waiting = VecDeque::new();
    loop {
        if waiting.is_empty() {
            let Some(shared) = queue.recv().await else { return };
            waiting.push_back(ReceivedQuery { shared });
        }
        let Some(query) = waiting.pop_front().filter(is_waiting) else { continue };
        let mut answer = pin!(answer(&mut handler, query));
        loop {
            tokio::select! {
                biased;
                () = &mut answer => break,
                Some(shared) = queue.recv() => {
                    enqueue_or_decline(&mut waiting, ReceivedQuery { shared });
                }
            }
        }
    }
}

/// Returns whether the asking node still waits for an answer.
fn is_waiting(query: &ReceivedQuery) -> bool {
    !query.shared.open.is_late() && !query.shared.open.is_settled()
}

/// Adds a query to those that wait for a handler, or declines it if there are too many.
fn enqueue_or_decline(waiting: &mut VecDeque<ReceivedQuery>, query: ReceivedQuery) {
    if waiting.len() >= MAX_WAITING {
        waiting.retain(is_waiting);
    }
    if waiting.len() < MAX_WAITING {
        waiting.push_back(query);
    } else {
        query.decline(Decline::Busy);
    }
}

/// Calls a handler and sends its answer.
async fn answer(handler: &mut Handler<ReceivedQuery>, query: ReceivedQuery) {
    let result = match catch(|| handler.call(query.clone())) {
        Some(call) => match timeout_at(query.shared.open.until, catch_future(call)).await {
            Ok(result) => result,
            Err(_) => {
                return tracing::debug!(query = query.name(), "a query expired in its handler");
            }
        },
        None => None,
    };
    finish(query, result).await;
}

/// Sends the result of a handler, which is `None` if it has panicked.
async fn finish(query: ReceivedQuery, result: Option<Answer>) {
    let payload = match result {
        Some(Ok(payload)) => payload,
        Some(Err(Refusal::Declined(why))) => return query.decline(why),
        Some(Err(Refusal::Failed(message))) => {
            let message = message.escape_debug();
            tracing::warn!(query = query.name(), "a query handler failed: {message}");
            return query.decline(Decline::Failed);
        }
        None => {
            tracing::error!(query = query.name(), "a query handler panicked");
            return query.decline(Decline::Failed);
        }
    };
    match query.respond(payload).await {
        Ok(()) => {}
        Err(RespondError::Refused(error)) => {
            tracing::error!(
                query = query.name(),
                "the answer of a query handler was rejected: {error}"
            );
            query.decline(Decline::Failed);
        }
        // The handler took too long or has answered itself, or one of the two nodes has stopped.
        Err(error) => {
            tracing::debug!(query = query.name(), "no answer was sent: {error}");
        }
    }
}
