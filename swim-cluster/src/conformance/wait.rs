//! Waits that end with a finding, so that a hang is a failure too.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::report::{Finding, Outcome};

/// Timeout of each wait. It is long enough for slow shared machines.
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Awaits `future`. `failure` describes a timeout.
pub(super) async fn within<F: Future>(failure: &str, future: F) -> Outcome<F::Output> {
    let timed_out = |_| Finding::Failed(format!("{failure} within {} s", TIMEOUT.as_secs()));
    timeout(TIMEOUT, future).await.map_err(timed_out)
}

/// Waits until `is_done` returns true. `failure` describes a timeout.
pub(super) async fn until(failure: &str, mut is_done: impl AsyncFnMut() -> bool) -> Outcome {
    let polling = async {
        while !is_done().await {
            sleep(POLL_INTERVAL).await;
        }
    };
    within(failure, polling).await
}
