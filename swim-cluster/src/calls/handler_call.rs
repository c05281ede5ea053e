//! The parts that the calls of handlers for requests and for queries have in common.

use std::error::Error;
use std::fmt::Write as _;
use std::sync::{Arc, Weak};

use swim_core::Decline;
use swim_transport::internal::{BoxFuture, boxed};

use crate::context::NodeContext;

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

tokio::task_local! {
    /// The node whose handler runs.
    static CALL: Weak<NodeContext>;
}

/// The answer of a handler.
pub(crate) type Answer = Result<Vec<u8>, Refusal>;

/// A handler of any type, so that a program compiles the code around its handlers only once.
pub(crate) struct Handler<T> {
    node: Weak<NodeContext>,
    function: Box<dyn FnMut(T) -> BoxFuture<'static, Answer> + Send>,
}

impl<T> Handler<T> {
    pub(crate) fn new<F, Fut, E>(node: &Arc<NodeContext>, mut handler: F) -> Self
    where
        F: FnMut(T) -> Fut + Send + 'static,
        Fut: Future<Output = Result<Vec<u8>, E>> + Send + 'static,
        E: Into<HandlerError> + 'static,
    {
        let function = Box::new(move |input| {
            let call = handler(input);
            boxed(async move { call.await.map_err(|error| Refusal::from(error.into())) })
        });
        Self { node: Arc::downgrade(node), function }
    }

    /// Calls the handler at once, and returns a future for its answer.
    pub(crate) fn call(&mut self, input: T) -> impl Future<Output = Answer> + Send + use<T> {
        CALL.scope(self.node.clone(), (self.function)(input))
    }
}

/// Returns true if the caller is a handler of this node. A leave cannot wait for such a call.
pub(crate) fn is_in_handler(node: &Arc<NodeContext>) -> bool {
    CALL.try_with(|own| own.as_ptr() == Arc::as_ptr(node)).unwrap_or(false)
}
