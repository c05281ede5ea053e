//! Chooses the seeds of a test.

use std::ops::Range;

/// Returns the seeds and ranges of `SWIM_SEEDS`, as in `7,100..200`, or else the fixed ones.
pub(crate) fn selected_or(fixed: &'static [u64]) -> Box<dyn Iterator<Item = u64>> {
    match std::env::var("SWIM_SEEDS") {
        Ok(text) => Box::new(Vec::from_iter(text.split(',').map(parse)).into_iter().flatten()),
        Err(_) => Box::new(fixed.iter().copied()),
    }
}

/// Returns the first `quick` seeds. With `SWIM_SWEEP=1`, as in CI, it returns all.
pub(crate) fn sweep(all: &[u64], quick: usize) -> &[u64] {
    if std::env::var_os("SWIM_SWEEP").is_some_and(|it| it == "1") { all } else { &all[..quick] }
}

fn parse(text: &str) -> Range<u64> {
    let number = |part: &str| part.parse::<u64>().ok();
    let seeds = match text.split_once("..") {
        Some((start, end)) => number(start).zip(number(end)).map(|(start, end)| start..end),
        None => number(text).map(|seed| seed..seed.saturating_add(1)),
    };
    let Some(seeds) = seeds.filter(|seeds| !seeds.is_empty()) else {
        panic!("{text:?} in SWIM_SEEDS is neither a seed nor a range such as 100..200");
    };
    seeds
}
