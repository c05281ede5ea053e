//! Tests keys, requests and services under random faults, on virtual time.
//!
//! A seed gives a `Plan`. Running it gives a `History`, and the checks read only that.
//!
//! A plan has two to ten nodes, sizes up to the documented limits, and faults that overlap: slow
//! links, delay, loss, blocked UDP, cuts, frozen processes, crashes, leaves and restarts. Each
//! fault meets a write and requests to all members. Every fourth seed has only one kind of fault.
#![cfg(test)]

mod checks;
mod history;
mod payload;
mod plan;
mod report;
mod run;

use std::collections::BTreeSet;
use std::ops::Range;

use plan::Plan;

/// Seeds that have found faults.
const FIXED_SEEDS: [u64; 9] = [10, 6, 26, 46, 70, 111, 308, 374, 831];

/// Reads `SWIM_SEEDS`, which has seeds and ranges, as in `7,100..200`.
fn selected_seeds() -> Option<Vec<Range<u64>>> {
    Some(std::env::var("SWIM_SEEDS").ok()?.split(',').map(parse_seeds).collect())
}

fn parse_seeds(text: &str) -> Range<u64> {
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

#[test]
fn promises_hold_under_random_faults() {
    let seeds: Box<dyn Iterator<Item = u64>> = match selected_seeds() {
        Some(ranges) => Box::new(ranges.into_iter().flatten()),
        None => Box::new(FIXED_SEEDS.into_iter()),
    };
    let mut failed = Vec::new();
    for seed in seeds {
        let history = run::run(Plan::new(seed));
        let mut kinds = BTreeSet::new();
        for violation in checks::check(&history) {
            // Later violations of a kind mostly have the same cause.
            if kinds.insert(violation.kind) {
                report::print(&history, &violation);
            }
        }
        println!("seed {seed}: violations {kinds:?}");
        failed.extend((!kinds.is_empty()).then_some(seed));
    }
    assert!(failed.is_empty(), "promises are broken with the seeds {failed:?}");
}

#[test]
fn equal_seeds_give_equal_runs() {
    let [first, second] = [FIXED_SEEDS[0]; 2].map(|seed| run::run(Plan::new(seed)));
    let difference = first.records.iter().zip(&second.records).find(|(one, other)| one != other);
    assert_eq!(difference, None);
    assert_eq!((first.records.len(), first.traffic), (second.records.len(), second.traffic));
}
