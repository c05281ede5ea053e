//! Takes times that withstand other load on the machine.
//!
//! The implementations take turns, so that a slow phase affects all. Most batches end before the
//! kernel switches to another thread, and the median ignores the rest.

use std::time::Duration;

use swim_benches::cpu_time;

/// Runs a number of times, and returns the time without preparations.
pub(crate) type Run<'a> = Box<dyn FnMut(u64) -> Duration + 'a>;

/// Number of turns of each implementation. A turn is long enough to fill the processor's cache.
const TURNS: u32 = 20;
/// Length of a batch: below a time slice, but long enough to include work that is due only at times.
const BATCH: Duration = Duration::from_micros(700);

/// Returns the microseconds of one run of each implementation: medians of batches. Each
/// implementation has the time `each`.
pub(crate) fn medians(each: Duration, runs: Vec<Run<'_>>) -> Vec<f64> {
    take_turns(each, runs.into_iter().map(|mut run| (batch_size(&mut run), run)).collect())
}

/// Does the same without batches and warm-up. Such runs must measure with [`cpu_time`].
pub(crate) fn medians_of_long_runs(each: Duration, runs: Vec<Run<'_>>) -> Vec<f64> {
    take_turns(each, runs.into_iter().map(|run| (1, run)).collect())
}

/// Measures batches of the given sizes. A batch that takes too long costs the next turns.
fn take_turns(each: Duration, mut runs: Vec<(u64, Run<'_>)>) -> Vec<f64> {
    let mut results = vec![(Duration::ZERO, Vec::new()); runs.len()];
    for turn in 1..=TURNS {
        for ((times, run), (spent, took)) in runs.iter_mut().zip(&mut results) {
            while *spent < each * turn / TURNS {
                let mut measured = Duration::ZERO;
                let with_preparations = cpu_time(|| measured = run(*times));
                *spent += with_preparations;
                // One run of a peer can outlast a time slice, and then always includes a wait.
                took.push(measured.min(with_preparations).as_secs_f64() * 1e6 / *times as f64);
            }
        }
    }
    results.into_iter().map(|(_, took)| median(took)).collect()
}

/// Returns how many runs fill a [`BATCH`].
fn batch_size(run: &mut Run<'_>) -> u64 {
    let times = 8;
    let took = median((0..5).map(|_| cpu_time(|| _ = run(times)).as_secs_f64()).collect());
    ((BATCH.as_secs_f64() / took * times as f64) as u64).clamp(1, 4_096)
}

pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
