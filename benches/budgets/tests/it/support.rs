//! Chooses between quick sizes and those of the published figures, and keeps the figures exact.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Returns a size or a number of seeds: `full` with `SWIM_SWEEP=1`, as in CI, and else `quick`.
pub(crate) fn sized<T>(quick: T, full: T) -> T {
    if is_sweep() { full } else { quick }
}

/// Returns true with `SWIM_SWEEP=1`, as in CI. Slow tests of budgets and large sizes run only then.
pub(crate) fn is_sweep() -> bool {
    std::env::var_os("SWIM_SWEEP").is_some_and(|it| it == "1")
}

/// A system clock for nodes on virtual time. The real one goes on while a busy machine holds up the
/// test. A node takes that for a sleep of its host, and its return changes the heap.
pub(crate) fn stopped_clock() -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(1_800_000_000)
}
