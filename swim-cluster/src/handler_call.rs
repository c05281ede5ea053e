//! The parts that the calls of handlers for requests and for queries have in common.

use std::error::Error;
use std::fmt::Write as _;
use std::sync::{Arc, Weak};

use swim_core::Decline;
use tokio::sync::Notify;

use crate::shared::NodeContext;

/// The error of a [handler](crate::Node::handle_requests). `?` makes one of any error or text. A
/// [`Decline`] keeps its meaning.
pub type HandlerError = Box<dyn Error + Send + Sync>;

/// Maximum number of causes in a message. A chain of causes can be a circle.
const MAX_CAUSES: usize = 16;

/// The reason why a handler has given no answer.
pub(crate) enum Refusal {
    Declined(Decline),
    /// The text of an error, with its causes.
    Failed(String),
}

impl From<HandlerError> for Refusal {
    fn from(error: HandlerError) -> Self {
        if let Some(why) = error.downcast_ref() {
            return Self::Declined(*why);
        }
        let mut message = error.to_string();
        for cause in std::iter::successors(error.source(), |it| (*it).source()).take(MAX_CAUSES) {
            let cause = cause.to_string();
            // Many errors have the text of their cause in their own.
            if !message.contains(&cause) {
                let _ = write!(message, ": {cause}");
            }
        }
        Self::Failed(message)
    }
}

/// The effect of `Node::leave` in a handler. The leave cannot wait for a call that waits for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnLeave {
    /// `leave` returns at once, and the handler gives its answer.
    Answer,
    /// The call counts as failed, and `leave` returns when the node has stopped. Handlers that were
    /// written for release 0.3.0 may end the process then.
    Wait,
}

struct Call {
    node: Weak<NodeContext>,
    on_leave: OnLeave,
    leaves: Arc<Notify>,
}

tokio::task_local! {
    static CALL: Call;
}

/// Awaits the call of a handler of this node.
pub(crate) async fn run(
    node: Weak<NodeContext>,
    on_leave: OnLeave,
    call: impl Future<Output = Result<Vec<u8>, impl Into<HandlerError>>> + Send + 'static,
) -> Result<Vec<u8>, Refusal> {
    let leaves = Arc::new(Notify::new());
    let call = async move { call.await.map_err(|error| Refusal::from(error.into())) };
    let mut call = Box::pin(CALL.scope(Call { node, on_leave, leaves: Arc::clone(&leaves) }, call));
    tokio::select! {
        // In a fixed order, so that equal seeds give equal runs.
        biased;
        result = &mut call => result,
        () = leaves.notified() => {
            tokio::spawn(call);
            Err(Refusal::Declined(Decline::Failed))
        }
    }
}

/// Notes that the caller leaves. Returns `None` unless it is a handler of this node.
pub(crate) fn note_leave(node: &Arc<NodeContext>) -> Option<OnLeave> {
    let note = |call: &Call| {
        if call.node.as_ptr() != Arc::as_ptr(node) {
            return None;
        }
        if call.on_leave == OnLeave::Wait {
            call.leaves.notify_one();
        }
        Some(call.on_leave)
    };
    CALL.try_with(note).ok().flatten()
}
