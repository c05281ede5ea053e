//! Replays the corpora: no input that fuzzers kept, or that once made a target fail, fails now.

use std::panic::catch_unwind;
use std::thread;

use swim_fuzz::{TARGETS, Target, corpus};

/// Each target has a thread of its own, because the corpora take many seconds together.
#[test]
fn no_target_fails_on_its_corpus() {
    thread::scope(|scope| {
        for &(name, target) in TARGETS {
            scope.spawn(move || replay(name, target));
        }
    });
}

fn replay(name: &str, target: Target) {
    let file = corpus::path(name);
    let inputs = corpus::read(&file).unwrap_or_else(|error| panic!("{error}"));
    assert!(!inputs.is_empty(), "{file:?} is empty");
    for (line, input) in (1..).zip(inputs) {
        let result = catch_unwind(|| target(&input.bytes));
        assert!(result.is_ok(), "{name} fails on line {line} of its corpus: {input}");
    }
    target(&[]);
}
