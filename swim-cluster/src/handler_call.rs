//! The parts that the calls of handlers for requests and for queries have in common.

use std::error::Error;
use std::fmt::Write as _;
use std::sync::{Arc, Weak};

use swim_core::Decline;
use swim_transport::internal::{BoxFuture, boxed};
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

/// The answer of a handler.
pub(crate) type Answer = Result<Vec<u8>, Refusal>;

/// A handler of any type, so that a program compiles the code around its handlers only once.
pub(crate) struct Handler<T> {
    node: Weak<NodeContext>,
    on_leave: OnLeave,
    function: Box<dyn FnMut(T) -> BoxFuture<'static, Answer> + Send>,
}

impl<T> Handler<T> {
    pub(crate) fn new<F, Fut, E>(node: &Arc<NodeContext>, on_leave: OnLeave, mut handler: F) -> Self
    where
        F: FnMut(T) -> Fut + Send + 'static,
        Fut: Future<Output = Result<Vec<u8>, E>> + Send + 'static,
        E: Into<HandlerError> + 'static,
    {
        let function = Box::new(move |input| {
            let call = handler(input);
            boxed(async move { call.await.map_err(|error| Refusal::from(error.into())) })
        });
        Self { node: Arc::downgrade(node), on_leave, function }
    }

    /// Calls the handler at once, and returns a future for its answer.
    pub(crate) fn call(&mut self, input: T) -> impl Future<Output = Answer> + Send + use<T> {
        run(self.node.clone(), self.on_leave, (self.function)(input))
    }
}

/// Awaits the call of a handler of this node.
async fn run(
    node: Weak<NodeContext>,
    on_leave: OnLeave,
    call: BoxFuture<'static, Answer>,
) -> Answer {
    let leaves = Arc::new(Notify::new());
    let mut call = Box::pin(CALL.scope(Call { node, on_leave, leaves: Arc::clone(&leaves) }, call));
    tokio::select! {
        // In a fixed order, so that equal seeds give equal runs.
        biased;
        result = &mut call => result,
        () = leaves.notified() => {
            tokio::spawn(boxed(async { drop(call.await) }));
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
