//! Tests keys, requests and services under random faults, on virtual time.
//!
//! A seed gives a `Plan`. Running it gives a `History`, and the checks read only that.
//!
//! A plan has two to ten nodes, sizes up to the documented limits, and faults that overlap: slow
//! links, delay, loss, blocked UDP, cuts, frozen processes, crashes, leaves and restarts. Each
//! fault meets a write and requests to all members. Every fourth seed has only one kind of fault.
//!
//! The plans of `life` last longer, and have hosts that do not come back.
#![cfg(test)]

mod checks;
mod history;
mod life;
mod payload;
mod plan;
mod report;
mod run;
mod seeds;
mod starts;

use std::collections::BTreeSet;

use plan::Plan;

/// Seeds that have found faults.
const FIXED_SEEDS: [u64; 9] = [10, 6, 26, 46, 70, 111, 308, 374, 831];

#[test]
fn promises_hold_under_random_faults() {
    let mut failed = Vec::new();
    for seed in seeds::selected_or(seeds::sweep(&FIXED_SEEDS, 2)) {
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
