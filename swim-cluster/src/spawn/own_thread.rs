//! Starts a node on a thread and a runtime of its own.

use std::sync::Arc;

use swim_transport::Transport;
use swim_transport::internal::BoxFuture;
use swim_wire::Codec;
use tokio::runtime::Builder;
use tokio::sync::oneshot;

use crate::builder::NodeBuilder;
use crate::error::SpawnError;
use crate::node::Node;

type Started = Result<Node, SpawnError>;

impl<T: Transport, C: Codec> NodeBuilder<T, C> {
    /// Starts the node on a thread of its own, so that it answers probes even while the program
    /// blocks its runtime. The thread ends with the node. Any executor can await this and all
    /// methods of the node.
    ///
    /// Handlers run on the runtime from which they are added, which must have timers. If there is
    /// none, they run on the node's thread and must not block. Create a transport of your own with
    /// [`bind_transport`](Self::bind_transport), because a socket belongs to the runtime that made
    /// it.
    ///
    /// # Errors
    /// As [`spawn`](Self::spawn), or the system has no resources for the thread.
    pub async fn spawn_on_thread(mut self) -> Started {
        self.settings.has_own_thread = true;
        start_thread(Box::pin(self.spawn()))?.await.unwrap_or(Err(SpawnError::NoRuntime))
    }
}

fn start_thread(
    start: BoxFuture<'static, Started>,
) -> Result<oneshot::Receiver<Started>, SpawnError> {
    let (caller, started) = oneshot::channel();
    let subscriber = tracing::dispatcher::get_default(Clone::clone);
    let has_subscriber = !subscriber.is::<tracing::subscriber::NoSubscriber>();
    let thread = std::thread::Builder::new().name("swim-node".to_owned()).spawn(move || {
        // Without one, the thread uses a global subscriber that the program sets later.
        let _subscriber = has_subscriber.then(|| tracing::dispatcher::set_default(&subscriber));
        match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                runtime.block_on(run(start, caller));
                // A lookup of a name may still block.
                runtime.shutdown_background();
            }
            Err(error) => drop(caller.send(Err(SpawnError::Thread(error)))),
        }
    });
    thread.map(|_| started).map_err(SpawnError::Thread)
}

/// Starts the node, and waits until it has stopped and its last snapshot is on its way.
async fn run(start: BoxFuture<'static, Started>, caller: oneshot::Sender<Started>) {
    let started = start.await;
    let watchers = started.as_ref().ok().map(|node| Arc::clone(&node.outputs.watchers));
    // If the caller has stopped waiting, this drops the node.
    drop(caller.send(started));
    if let Some(watchers) = watchers {
        watchers.ended().await;
    }
}
