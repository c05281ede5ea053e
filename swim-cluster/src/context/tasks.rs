//! Timers and tasks for callers that may be on a thread without Tokio.

use std::time::Duration;

use swim_transport::internal::boxed;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::context::NodeContext;
use crate::error::Stopped;

/// Runs a future as a task of `runtime`. The task is aborted if the caller stops waiting.
pub(crate) async fn run_on<R: Send + 'static>(
    runtime: &Handle,
    future: impl Future<Output = R> + Send + 'static,
) -> Result<R, Stopped> {
    let mut task = JoinSet::new();
    task.spawn_on(boxed(future), runtime);
    // The task is cancelled if the runtime has ended.
    task.join_next().await.and_then(Result::ok).ok_or(Stopped)
}

/// Sleeps, and returns early if the runtime with the timer has ended. That is the caller's, if it
/// has one and the node has no thread of its own, because the node's runtime may be blocked then.
pub(crate) async fn sleep_until(node: &NodeContext, until: Instant) {
    let sleep = async move { tokio::time::sleep_until(until).await };
    if !node.has_own_thread && Handle::try_current().is_ok() {
        sleep.await;
    } else {
        let _ = run_on(&node.runtime, sleep).await;
    }
}

/// Waits until an output of the node changes, at most for this time.
pub(crate) async fn wait_for_change<T>(
    node: &NodeContext,
    output: &mut watch::Receiver<T>,
    at_most: Duration,
) -> Result<(), Stopped> {
    tokio::select! {
        biased;
        changed = output.changed() => changed.map_err(|_| Stopped),
        () = sleep_until(node, Instant::now() + at_most) => Ok(()),
    }
}
