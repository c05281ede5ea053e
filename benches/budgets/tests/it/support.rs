//! Chooses between quick sizes and those of the published figures, and keeps the figures exact.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Returns a size or a number of seeds: `full` with `SWIM_SWEEP=1`, as in CI, and else `quick`.
pub(crate) fn sized<T>(quick: T, full: T) -> T {
    if is_sweep() { full } else { quick }
}

fn is_sweep() -> bool {
    std::env::var_os("SWIM_SWEEP").is_some_and(|it| it == "1")
}

/// Returns true if a slow test must return at once, and reports it as skipped. The machine lacks
/// nothing, so `SWIM_REQUIRE=1` does not apply. The harness would hide the output of `eprintln!`.
pub(crate) fn skip_unless_sweep() -> bool {
    if is_sweep() {
        return false;
    }
    let thread = std::thread::current();
    let line = format!("SKIPPED: {}: it needs SWIM_SWEEP=1\n", thread.name().unwrap_or("a test"));
    let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
    true
}

/// A system clock for nodes on virtual time. The real one goes on while a busy machine holds up the
/// test. A node takes that for a sleep of its host, and its return changes the heap.
pub(crate) fn stopped_clock() -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(1_800_000_000)
}
