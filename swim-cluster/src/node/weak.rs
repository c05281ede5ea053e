//! A handle that does not keep its node running.

use std::fmt;
use std::sync::{Arc, Weak};

use swim_node::Members;
use tokio::sync::{broadcast, mpsc, watch};

use crate::driver::Command;
use crate::events::ring_buffer::EventLog;
use crate::node::Node;
use crate::queries::handlers::QueryHandlers;
use crate::queries::received::SharedQuery;
use crate::requests::RequestHandlers;
use crate::shared::NodeContext;

/// A handle that does not keep its node running; from [`Node::downgrade`].
#[derive(Clone)]
pub struct WeakNode {
    context: Arc<NodeContext>,
    commands: mpsc::WeakSender<Command>,
    members: watch::Receiver<Members>,
    event_log: EventLog,
    received_queries: broadcast::WeakSender<Arc<SharedQuery>>,
    query_handlers: Weak<QueryHandlers>,
    request_handlers: Weak<RequestHandlers>,
    ready: watch::Receiver<bool>,
}

impl Node {
    /// Returns a handle that does not keep the node running, for its handlers and other tasks.
    pub fn downgrade(&self) -> WeakNode {
        let Self {
            context,
            commands,
            members,
            event_log,
            received_queries,
            query_handlers,
            request_handlers,
            ready,
        } = self.clone();
        let commands = commands.downgrade();
        WeakNode {
            context,
            commands,
            members,
            event_log,
            received_queries,
            query_handlers,
            request_handlers,
            ready,
        }
    }
}

impl WeakNode {
    /// Returns the node, unless it has stopped or its last [`Node`] was dropped.
    pub fn upgrade(&self) -> Option<Node> {
        let Self {
            context,
            commands,
            members,
            event_log,
            received_queries,
            query_handlers,
            request_handlers,
            ready,
        } = self.clone();
        let commands = commands.upgrade().filter(|commands| !commands.is_closed())?;
        Some(Node {
            context,
            commands,
            members,
            event_log,
            received_queries,
            query_handlers,
            request_handlers,
            ready,
        })
    }
}

impl fmt::Debug for WeakNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WeakNode").field("name", &self.context.name).finish_non_exhaustive()
    }
}
