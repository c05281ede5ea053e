//! A handle that does not keep its node running.

use std::fmt;
use std::sync::Arc;

use tokio::sync::mpsc;

use crate::calls::Command;
use crate::context::NodeContext;
use crate::driver::Outputs;
use crate::node::Node;

/// A handle that does not keep its node running; from [`Node::downgrade`].
#[derive(Clone)]
pub struct WeakNode {
    context: Arc<NodeContext>,
    commands: mpsc::WeakSender<Command>,
    outputs: Outputs,
}

/// # Handles
impl Node {
    /// Returns a handle that does not keep the node running, for its handlers and other tasks.
    pub fn downgrade(&self) -> WeakNode {
        let Self { context, commands, outputs, .. } = self.clone();
        let commands = commands.downgrade();
        WeakNode { context, commands, outputs }
    }
}

impl WeakNode {
    /// Returns the node, unless it has stopped or its last [`Node`] was dropped.
    pub fn upgrade(&self) -> Option<Node> {
        let Self { context, commands, outputs } = self.clone();
        let commands = commands.upgrade().filter(|commands| !commands.is_closed())?;
        Some(Node { context, commands, outputs, client: None })
    }
}

impl fmt::Debug for WeakNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WeakNode").field("name", &self.context.name).finish_non_exhaustive()
    }
}
