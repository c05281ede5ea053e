//! The parts that the calls of handlers for requests and for queries have in common.

use std::error::Error;
use std::fmt::Write as _;
use std::sync::{Arc, Weak};

use swim_core::Decline;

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

tokio::task_local! {
    /// The node whose handler runs.
    static NODE: Weak<NodeContext>;
}

/// Awaits the call of a handler of this node.
pub(crate) async fn run(
    node: Weak<NodeContext>,
    call: impl Future<Output = Result<Vec<u8>, impl Into<HandlerError>>>,
) -> Result<Vec<u8>, Refusal> {
    NODE.scope(node, call).await.map_err(|error| error.into().into())
}

/// Returns true if the caller is a handler of this node.
pub(crate) fn is_inside(node: &Arc<NodeContext>) -> bool {
    NODE.try_with(|it| it.as_ptr() == Arc::as_ptr(node)).unwrap_or(false)
}
