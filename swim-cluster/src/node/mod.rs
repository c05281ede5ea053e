//! The handle of a running node.

// Rustdoc lists the methods in this order, which the empty lines keep from being sorted.
mod identity;

mod members;

mod joining;

mod stopping;

mod metadata;

mod standby;

pub(crate) mod queries;

mod requests;

mod extensions;

pub(crate) mod weak;

mod diagnostics;

#[cfg(feature = "seal")]
mod keys;

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use swim_node::NodeCore;
use swim_transport::internal::{BoxFuture, boxed};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tracing::Instrument as _;

use crate::calls::command::{Command, reply_with};
use crate::context::NodeContext;
use crate::driver::Outputs;
use crate::error::Stopped;

/// A running node. Clones are handles to the same node; cloning is cheap.
///
/// ```
/// # use swim_cluster::NodeBuilder;
/// # async fn example(builder: NodeBuilder) -> Result<(), Box<dyn std::error::Error>> {
/// let node = builder.spawn().await?;
/// node.handle_queries("load", async |_query| Ok("0.7".into()));
/// // Until the join is done, the node may know only itself.
/// node.joined().await?;
/// let mut members = node.watch();
/// while members.changed().await.is_ok() && members.borrow_and_update().live_count() > 1 {
///     println!("{} live members", members.borrow().live_count());
/// }
/// node.leave().await?;
/// # Ok(())
/// # }
/// ```
///
/// Call [`leave`](Self::leave) before you exit. When the last handle is dropped, the node stops at
/// once without a leave message, and the other members report a failure. Event streams and watches
/// do not keep the node running.
///
/// The methods work on any thread, also without Tokio. No value that they return can block the
/// node, except a [`watch`](Self::watch) in a seeded test. A
/// [function that runs in the node's task](crate#your-code-in-the-node) can.
#[derive(Clone)]
#[must_use = "a node stops when its last handle is dropped"]
pub struct Node {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) outputs: Outputs,
    /// See [`for_client`](Self::for_client).
    pub(crate) client: Option<Arc<str>>,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node")
            .field("name", &self.name())
            .field("cluster", &self.cluster())
            .field("local_addr", &self.local_addr())
            .field("advertise_addr", &self.advertise_addr())
            .finish_non_exhaustive()
    }
}

impl Node {
    /// Returns a handle that logs its changes of metadata, encryption keys and members with the name
    /// of this client of the HTTP API. The node logs them, because the client may not wait.
    #[doc(hidden)]
    pub fn for_client(&self, client: Arc<str>) -> Self {
        Self { client: Some(client), ..self.clone() }
    }

    /// Starts the task of a handler, which ends with the node. `handler` is `None` if that has
    /// stopped already.
    fn spawn_handler(&self, handler: Option<BoxFuture<'static, ()>>) -> JoinHandle<()> {
        let mut members = self.outputs.members.clone();
        let task = async move {
            let Some(handler) = handler else { return };
            tokio::select! {
                biased;
                () = handler => {}
                () = async { while members.changed().await.is_ok() {} } => {}
            }
        };
        // A handler that blocks must not take the node's own thread.
        let callers = Handle::try_current().ok().filter(|_| self.context.has_own_thread);
        callers
            .as_ref()
            .unwrap_or(&self.context.runtime)
            .spawn(boxed(task.instrument(self.context.span())))
    }

    /// Calls the core in the node's task, and waits until the outputs of the call are passed on.
    pub(crate) async fn call<R: Send + 'static>(
        &self,
        call: impl FnOnce(&mut NodeCore, Instant) -> R + Send + 'static,
    ) -> Result<R, Stopped> {
        self.send_command(|reply| {
            Command::Call(Box::new(|core, now| reply_with(reply, call(core, now))))
        })
        .await
    }

    /// Sends a command to the node's task and waits for the reply.
    pub(crate) async fn send_command<R>(
        &self,
        command: impl FnOnce(oneshot::Sender<R>) -> Command,
    ) -> Result<R, Stopped> {
        let (reply, answer) = oneshot::channel();
        self.commands.send(command(reply)).await.map_err(|_| Stopped)?;
        answer.await.map_err(|_| Stopped)
    }
}
