//! The interface of an operation between two transports.

use std::error::Error;
use std::time::{Duration, Instant};

pub(super) type Outcome<T> = Result<T, Box<dyn Error>>;

/// Time after which an operation counts as hanging.
const TIMEOUT: Duration = Duration::from_secs(20);

/// An operation that is repeated and timed.
pub(super) trait Workload {
    /// Least time from one operation to the next, on average. The pauses are not timed.
    const PACE: Duration = Duration::ZERO;

    /// Runs the operation `times` times. Returns the time without preparations.
    async fn run(&mut self, times: u64) -> Outcome<Duration>;
}

/// Returns the time of `times` operations, one after the other.
pub(super) async fn repeat(
    times: u64,
    mut operation: impl AsyncFnMut() -> Outcome<()>,
) -> Outcome<Duration> {
    let start = Instant::now();
    for _ in 0..times {
        in_time(operation()).await?;
    }
    Ok(start.elapsed())
}

/// Turns a hang into an error.
pub(super) async fn in_time<T>(work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
    let outcome = tokio::time::timeout(TIMEOUT, work).await;
    outcome.map_err(|_| format!("no result within {TIMEOUT:?}"))?
}
