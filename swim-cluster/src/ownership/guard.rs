//! Checks the ownership of a job before each poll.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

/// A job starts this late, so that a former owner in good health has stopped by then.
pub(super) const START_DELAY: Duration = Duration::from_millis(500);
/// Time after which a job that has ended by itself starts again.
pub(super) const RESTART_DELAY: Duration = Duration::from_secs(1);
/// Time between two checks whose result can change with time alone.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Runs `job` until it ends, or until `check` or `watch` reports a loss. `watch` wakes the task
/// while the job waits.
pub(super) async fn guarded<F: Future, L>(
    job: F,
    mut check: impl FnMut() -> Result<(), L>,
    watch: impl Future<Output = L>,
) -> Result<F::Output, L> {
    let (mut job, mut watch) = (pin!(job), pin!(watch));
    poll_fn(|context| {
        if let Poll::Ready(lost) = watch.as_mut().poll(context) {
            return Poll::Ready(Err(lost));
        }
        check()?;
        job.as_mut().poll(context).map(Ok)
    })
    .await
}
