//! Runs benchmarks with criterion, and puts their times into the table.
//!
//! The times are taken from the samples themselves. Criterion's files could be from an earlier run.

use std::time::Duration;

use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion};
use swim_benches::cpu_time;

use crate::table::{Cell, Figure, Table};

/// About the length of a turn. Most turns end before the kernel switches to another thread.
const TURN: Duration = Duration::from_millis(1);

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

    /// Like [`measure`](Self::measure), for an operation and its peer. They take short turns, so
    /// that their ratio withstands a busy machine. Criterion reports only the first.
    pub fn measure_in_turns(
        &mut self,
        id: BenchmarkId,
        (cell, mut run): (Cell, impl FnMut(u64) -> Duration),
        (peer_cell, mut run_peer): (Cell, impl FnMut(u64) -> Duration),
    ) {
        let (mut samples, mut peer_samples, mut per_turn) = (Vec::new(), Vec::new(), 1);
        self.criterion.bench_function(id, |bencher| {
            bencher.iter_custom(|mut left| {
                let mut all = Duration::ZERO;
                while left > 0 {
                    let times = left.min(per_turn);
                    let took = take_turn(&mut run, times, &mut samples);
                    take_turn(&mut run_peer, times, &mut peer_samples);
                    per_turn = ((TURN.div_duration_f64(took) * times as f64) as u64).max(1);
                    all += took;
                    left -= times;
                }
                all
            });
        });
        for (cell, samples) in [(cell, samples), (peer_cell, peer_samples)] {
            if let Some(seconds) = median(samples) {
                self.table.set(cell, Figure::Seconds(seconds));
            }
        }
    }
}

/// Adds a sample, and returns its time.
fn take_turn(run: impl FnOnce(u64) -> Duration, times: u64, samples: &mut Vec<Sample>) -> Duration {
    let mut measured = Duration::ZERO;
    let with_preparations = cpu_time(|| measured = run(times));
    // One long operation can outlast a time slice, and then always includes a wait.
    let took = measured.min(with_preparations);
    samples.push(Sample { times, seconds_each: took.as_secs_f64() / times as f64 });
    took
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
