//! Runs benchmarks with criterion, and puts their times into the table.
//!
//! The times are taken from the samples themselves. Criterion's files could be from an earlier run.

use std::time::Duration;

use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion};

use crate::table::{Cell, Figure, Table};

/// Benchmarks whose names have the same beginning; from [`Suite::group`](crate::Suite::group).
pub struct Group<'a> {
    criterion: BenchmarkGroup<'a, WallTime>,
    table: &'a mut Table,
}

impl<'a> Group<'a> {
    pub(crate) fn new(criterion: &'a mut Criterion, table: &'a mut Table, name: &str) -> Self {
        Self { criterion: criterion.benchmark_group(name), table }
    }

    /// Returns criterion's group, for its settings and for benchmarks without a cell in the table.
    pub fn criterion(&mut self) -> &mut BenchmarkGroup<'a, WallTime> {
        &mut self.criterion
    }

    /// Measures an operation, unless the filter excludes it. `run` repeats the operation so many
    /// times, and returns their time without preparations.
    pub fn measure(&mut self, id: BenchmarkId, cell: Cell, mut run: impl FnMut(u64) -> Duration) {
        let mut samples = Vec::new();
        self.criterion.bench_function(id, |bencher| {
            bencher.iter_custom(|times| {
                let took = run(times);
                samples.push(Sample { times, seconds_each: took.as_secs_f64() / times as f64 });
                took
            });
        });
        if let Some(seconds) = median(samples) {
            self.table.set(cell, Figure::Seconds(seconds));
        }
    }
}

/// Repetitions of an operation that were timed together.
struct Sample {
    times: u64,
    seconds_each: f64,
}

/// Returns the median time of an operation. A sample counts once for each of its repetitions, so
/// the short ones of the warm-up have little weight.
fn median(mut samples: Vec<Sample>) -> Option<f64> {
    samples.sort_by(|a, b| a.seconds_each.total_cmp(&b.seconds_each));
    let all: u64 = samples.iter().map(|sample| sample.times).sum();
    let mut seen = 0;
    for sample in samples {
        seen += sample.times;
        if 2 * seen >= all {
            return Some(sample.seconds_each);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_ignores_warm_up_and_outliers() {
        let samples = [(1, 90.0), (2, 80.0), (4, 70.0), (50, 2.0), (50, 900.0), (50, 3.0)];
        let samples = samples.map(|(times, seconds_each)| Sample { times, seconds_each });
        assert_eq!(median(samples.into()), Some(3.0));
    }

    #[test]
    fn bench_that_did_not_run_has_no_time() {
        assert_eq!(median(Vec::new()), None);
    }
}
