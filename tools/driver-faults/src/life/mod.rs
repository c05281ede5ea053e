//! Tests the answers that clients get while a cluster shrinks, reboots and moves.
//!
//! `draw` makes a `Plan` from a seed, and `run` records what clients see of it. `judge` compares
//! that with the table of answers in `docs/tasks/choice-of-instances.md`.

mod draw;
mod history;
mod judge;
mod plan;
mod report;
mod run;

/// Seeds that have found faults.
const FIXED_SEEDS: &[u64] = &[1];

#[test]
fn clients_keep_their_answers() {
    let mut failed = Vec::new();
    for seed in crate::seeds::selected_or(FIXED_SEEDS) {
        let history = run::run(draw::plan(seed));
        let violations = judge::judge(&history);
        report::print(&history, &violations);
        failed.extend((!violations.is_empty()).then_some(seed));
    }
    assert!(failed.is_empty(), "the table of answers is broken with the seeds {failed:?}");
}

#[test]
fn equal_seeds_give_equal_runs() {
    for seed in crate::seeds::selected_or(&FIXED_SEEDS[..1]) {
        let [first, second] = [seed; 2].map(|seed| run::run(draw::plan(seed)));
        assert_eq!(first.traffic, second.traffic, "seed {seed}");
        assert!(first.logs == second.logs, "seed {seed}");
    }
}
