//! Trials: experiments with contenders, run for every seed on all cores.

use std::sync::{Condvar, Mutex, PoisonError};

use super::Settings;
use crate::contender::{Contender, Experiment};
use crate::report::{Cell, run_seeds};
use crate::statistics::Sample;

/// One measurement: a contender in an experiment.
#[derive(Debug, Clone)]
pub(super) struct Trial<E> {
    /// Number of nodes.
    pub(super) nodes: u32,
    /// Contender to measure.
    pub(super) contender: Contender,
    /// Experiment to run.
    pub(super) experiment: E,
    /// Separates its seeds from those of trials with another salt.
    pub(super) salt: u64,
}

/// Distance between the seeds of two salts, larger than any number of seeds in use.
const SALT_DISTANCE: u64 = 1_000_000_007;

impl<E> Trial<E> {
    /// Creates a trial with salt 0.
    pub(super) fn new(nodes: u32, contender: Contender, experiment: E) -> Self {
        Self { nodes, contender, experiment, salt: 0 }
    }

    /// Returns `cell`, or an empty one if the contender does not report suspicions.
    pub(super) fn suspicions(&self, cell: Cell) -> Cell {
        if self.contender.reports_suspicions() { cell } else { Cell::Missing }
    }
}

/// Runs every trial with every seed, and returns the outcomes of each trial in the order of the
/// seeds. Trials with the same salt have the same seeds, so that differences are not chance.
pub(super) fn run_all<E: Experiment>(
    settings: &Settings,
    label: &str,
    trials: &[Trial<E>],
) -> Vec<Vec<E::Outcome>> {
    let seeds: Vec<u64> = settings.seeds.clone().collect();
    let per_trial = seeds.len().max(1) as u64;
    let pairs: Vec<u64> = (0..trials.len() as u64 * seeds.len() as u64).collect();
    let limit = MemoryLimit::default();
    let outcomes = run_seeds(&pairs, label, settings.quiet, |pair| {
        let trial = &trials[(pair / per_trial) as usize];
        let seed = seeds[(pair % per_trial) as usize];
        let _reservation = limit.reserve(trial.contender.memory(trial.nodes));
        trial
            .contender
            .run(&trial.experiment, seed.wrapping_add(trial.salt.wrapping_mul(SALT_DISTANCE)))
    });
    let mut outcomes = outcomes.into_iter();
    trials.iter().map(|_| outcomes.by_ref().take(seeds.len()).collect()).collect()
}

/// Maximum memory of all active runs, in bytes.
const MAX_BYTES: u64 = 12_000_000_000;

#[derive(Debug, Default)]
struct MemoryLimit {
    bytes_in_use: Mutex<u64>,
    released: Condvar,
}

struct Reservation<'a> {
    limit: &'a MemoryLimit,
    bytes: u64,
}

impl MemoryLimit {
    /// Waits until there is room. A run always has room if no other is active.
    fn reserve(&self, bytes: u64) -> Reservation<'_> {
        let bytes_in_use = self.bytes_in_use.lock().unwrap_or_else(PoisonError::into_inner);
        let full = |bytes_in_use: &mut u64| *bytes_in_use > 0 && *bytes_in_use + bytes > MAX_BYTES;
        let mut bytes_in_use =
            self.released.wait_while(bytes_in_use, full).unwrap_or_else(PoisonError::into_inner);
        *bytes_in_use += bytes;
        Reservation { limit: self, bytes }
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        *self.limit.bytes_in_use.lock().unwrap_or_else(PoisonError::into_inner) -= self.bytes;
        self.limit.released.notify_all();
    }
}

/// Collects one figure of each outcome.
pub(super) fn sample<O>(outcomes: &[O], figure: impl Fn(&O) -> f64) -> Sample {
    outcomes.iter().map(figure).collect()
}

/// Collects all figures of all outcomes.
pub(super) fn pooled<'a, O, I>(outcomes: &'a [O], figures: impl Fn(&'a O) -> I) -> Sample
where
    I: IntoIterator<Item = &'a f64>,
{
    outcomes.iter().flat_map(figures).copied().collect()
}

/// Returns the mean of one figure with its confidence interval.
pub(super) fn mean<O>(outcomes: &[O], decimals: usize, figure: impl Fn(&O) -> f64) -> Cell {
    Cell::interval(&sample(outcomes, figure), decimals)
}

/// Sums a figure over all outcomes.
pub(super) fn total<O>(outcomes: &[O], figure: impl Fn(&O) -> u64) -> Cell {
    Cell::count(outcomes.iter().map(figure).sum())
}

/// Returns infinity for an event that never happened.
pub(super) fn or_never(figure: Option<f64>) -> f64 {
    figure.unwrap_or(f64::INFINITY)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use swim_core::engine::MemberIdx;

    use super::super::{Request, named};
    use super::*;
    use crate::node::Node;

    struct Echo(u64);

    impl Experiment for Echo {
        type Outcome = (u64, u64);

        fn run<N: Node>(
            &self,
            _: impl Fn(MemberIdx, u32, u64) -> N + 'static,
            seed: u64,
        ) -> (u64, u64) {
            std::thread::sleep(Duration::from_micros(97 * (seed % 3)));
            (self.0, seed)
        }
    }

    #[test]
    fn outcomes_are_grouped_by_trial_in_seed_order() {
        let scenario = named("crash").expect("a scenario");
        let request = Request { seeds: Some(3), first_seed: 5, quiet: true, ..Request::default() };
        let settings = Settings::new(scenario, request).unwrap();
        // The largest trials wait for each other, and for no others.
        let trials: Vec<_> = [2, 50_000, 7, 50_000]
            .map(|n| Trial::new(n, Contender::named("swim", n).unwrap(), Echo(n.into())))
            .into();
        let outcomes = run_all(&settings, "test", &trials);
        let expected = trials.iter().map(|trial| [5, 6, 7].map(|seed| (trial.experiment.0, seed)));
        assert_eq!(outcomes, expected.collect::<Vec<_>>());
    }

    #[test]
    fn mean_with_a_missing_event_is_infinite() {
        let outcomes = [Some(1.0), None];
        assert_eq!(sample(&outcomes, |it| or_never(*it)).mean(), f64::INFINITY);
    }
}
