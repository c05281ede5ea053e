//! Calls of a node's extensions.

use swim_node::extension::{Context, Extension};

use crate::error::Stopped;
use crate::node::Node;

/// # Your own protocols
impl Node {
    /// Calls a function with the [extension](crate::NodeBuilder::extension) of type `E`, in the node's
    /// task. The function must not block. Returns `None` if the node has no such extension, or if
    /// the extension or the function has panicked.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn with_extension<E: Extension, R: Send + 'static>(
        &self,
        call: impl FnOnce(&mut E, &mut Context<'_>) -> R + Send + 'static,
    ) -> Result<Option<R>, Stopped> {
        self.call(|core, now| core.with_extension(now, call)).await
    }
}
