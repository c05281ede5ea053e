//! A clock that withstands other load on the machine.

use std::fs;
use std::time::{Duration, Instant};

/// Returns the time that some work takes. On Linux, it leaves out the waits for a processor.
pub fn cpu_time(work: impl FnOnce()) -> Duration {
    let before = waited();
    let start = Instant::now();
    work();
    let took = start.elapsed();
    // A longer wait than the work was before or after it.
    took.checked_sub(waited().saturating_sub(before)).unwrap_or(took)
}

/// Returns how long this thread has waited for a processor, or zero if that is unknown.
fn waited() -> Duration {
    let fields = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    Duration::from_nanos(fields.split(' ').nth(1).and_then(|it| it.parse().ok()).unwrap_or(0))
}
