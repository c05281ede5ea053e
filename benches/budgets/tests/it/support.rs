//! Chooses between quick sizes and those of the published figures.

/// Returns a size or a number of seeds: `full` with `SWIM_SWEEP=1`, as in CI, and else `quick`.
pub(crate) fn sized<T>(quick: T, full: T) -> T {
    if is_sweep() { full } else { quick }
}

/// Returns true with `SWIM_SWEEP=1`, as in CI. Slow tests of budgets and large sizes run only then.
pub(crate) fn is_sweep() -> bool {
    std::env::var_os("SWIM_SWEEP").is_some_and(|it| it == "1")
}
