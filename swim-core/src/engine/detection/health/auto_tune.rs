//! Automatic tuning: a node whose suspicions are often refuted probes more slowly.

use std::time::Duration;

/// The factor that scales the probe interval.
#[derive(Debug, Clone)]
pub(crate) struct AutoTune {
    factor: f64,
    /// Totals of accusations and of refutations at the last tuning that had [`ENOUGH`] new
    /// accusations.
    accused: u64,
    refuted: u64,
}

/// Share of wrong accusations above which a node slows down.
const TOO_WRONG: f64 = 0.05;
/// Minimum number of accusations before the share is used.
const ENOUGH: u64 = 4;
const STEP: f64 = 1.25;
const SLOWEST: f64 = 4.0;

impl AutoTune {
    pub(crate) fn new() -> Self {
        Self { factor: 1.0, accused: 0, refuted: 0 }
    }

    /// Scales the probe interval.
    pub(crate) fn scaled(&self, interval: Duration) -> Duration {
        if self.factor > 1.0 { interval.mul_f64(self.factor) } else { interval }
    }

    /// Raises the factor if too many of the new accusations were refuted, and otherwise lowers it
    /// towards 1. `accused` and `refuted` are totals since this node's start.
    pub(crate) fn update(&mut self, accused: u64, refuted: u64) {
        let recent = accused - self.accused;
        if recent >= ENOUGH {
            let wrong = refuted - self.refuted;
            self.accused = accused;
            self.refuted = refuted;
            #[expect(clippy::cast_precision_loss, reason = "a ratio of counters")]
            let share = wrong as f64 / recent as f64;
            if share > TOO_WRONG {
                self.factor = (self.factor * STEP).min(SLOWEST);
                return;
            }
        }
        self.factor = (self.factor * 0.99).max(1.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_near(factor: f64, expected: f64) {
        assert!((factor - expected).abs() < 1e-9, "{factor}, {expected}");
    }

    /// The factor after `tunings` runs, each with 20 new accusations, `wrong` of which were
    /// refuted.
    fn factor_after(wrong: u64, tunings: u64) -> f64 {
        let mut tune = AutoTune::new();
        for tuning in 1..=tunings {
            tune.update(20 * tuning, wrong * tuning);
        }
        tune.factor
    }

    #[test]
    fn wrong_accusations_slow_probes_down() {
        assert_near(factor_after(1, 1), 1.0);
        assert_near(factor_after(2, 1), 1.25);
        assert_near(factor_after(2, 2), 1.25 * 1.25);
        assert_near(factor_after(20, 10), 4.0);
    }

    #[test]
    fn rate_returns_without_accusations() {
        let mut tune = AutoTune::new();
        for (accused, expected) in [(3, 1.0), (4, 1.25), (4, 1.25 * 0.99), (4, 1.25 * 0.99 * 0.99)]
        {
            tune.update(accused, accused);
            assert_near(tune.factor, expected);
        }
    }
}
