//! Smoothed round-trip times, and the ping timeout that follows from them.

use std::time::Duration;

use crate::formulas::PING_TIMEOUT_FLOOR;
use crate::time::micros;

/// Smoothed round trip and its deviation as TCP keeps them (Jacobson 1988), in units of 64 us.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Rtt {
    smoothed: u16,
    deviation: u16,
}

const UNIT_MICROS: u64 = 64;

impl Rtt {
    /// Adds one measured round trip.
    pub(crate) fn sample(&mut self, round_trip: Duration) {
        let units = micros(round_trip) / UNIT_MICROS;
        let sample = u16::try_from(units).unwrap_or(u16::MAX).max(1);
        if self.smoothed == 0 {
            self.smoothed = sample;
            self.deviation = sample / 2;
            return;
        }
        let error = sample.abs_diff(self.smoothed);
        self.deviation = move_towards(self.deviation, error, 4);
        self.smoothed = move_towards(self.smoothed, sample, 8).max(1);
    }

    /// The smoothed round trip, if any was measured.
    pub(crate) fn smoothed(self) -> Option<Duration> {
        (self.smoothed > 0).then(|| Duration::from_micros(u64::from(self.smoothed) * UNIT_MICROS))
    }

    /// The longest usual round trip: a deviation above the smoothed one. `None` if none was
    /// measured.
    pub(crate) fn usual(self) -> Option<Duration> {
        // One unit more, because values are rounded down.
        let units = u64::from(self.smoothed) + u64::from(self.deviation) + 1;
        (self.smoothed > 0).then(|| Duration::from_micros(units * UNIT_MICROS))
    }

    /// Smoothed round trip plus four deviations, from a fixed minimum to `cap`; `None` if
    /// unmeasured.
    pub(crate) fn timeout(self, cap: Duration) -> Option<Duration> {
        (self.smoothed > 0).then(|| self.longest().max(PING_TIMEOUT_FLOOR).min(cap))
    }

    /// Returns true if the jitter seen so far does not explain this round trip.
    pub(crate) fn is_late(self, round_trip: Duration) -> bool {
        self.smoothed > 0 && round_trip > (2 * self.longest()).max(PING_TIMEOUT_FLOOR)
    }

    /// Smoothed round trip plus four deviations.
    pub(crate) fn longest(self) -> Duration {
        let units = u64::from(self.smoothed) + 4 * u64::from(self.deviation);
        Duration::from_micros(units * UNIT_MICROS)
    }
}

/// Moves `value` towards `target` by `1 / parts` of their difference.
fn move_towards(value: u16, target: u16, parts: i32) -> u16 {
    let moved = i32::from(value) + (i32::from(target) - i32::from(value)) / parts;
    moved.clamp(0, i32::from(u16::MAX)) as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    const CAP: Duration = Duration::from_millis(500);

    #[test]
    fn timeout_needs_a_measurement() {
        assert_eq!(Rtt::default().timeout(CAP), None);
        assert_eq!(Rtt::default().smoothed(), None);
    }

    #[test]
    fn zero_round_trip_counts_as_measured() {
        let mut rtt = Rtt::default();
        rtt.sample(Duration::ZERO);
        assert!(rtt.smoothed() > Some(Duration::ZERO));
        assert_eq!(rtt.timeout(CAP), Some(PING_TIMEOUT_FLOOR));
    }

    #[test]
    fn lan_round_trips_lower_timeout_to_floor() {
        let mut rtt = Rtt::default();
        (0..20).for_each(|_| rtt.sample(Duration::from_micros(300)));
        assert_eq!(rtt.timeout(CAP), Some(PING_TIMEOUT_FLOOR));
        assert_eq!(rtt.timeout(Duration::from_millis(10)), Some(Duration::from_millis(10)));
    }

    #[test]
    fn jitter_lengthens_the_timeout() {
        let mut rtt = Rtt::default();
        for i in 0..40u64 {
            rtt.sample(Duration::from_millis(if i % 2 == 0 { 20 } else { 60 }));
        }
        let timeout = rtt.timeout(CAP).unwrap();
        assert!(timeout > Duration::from_millis(80) && timeout < CAP, "{timeout:?}");
    }

    #[test]
    fn timeout_is_capped() {
        let mut rtt = Rtt::default();
        rtt.sample(Duration::MAX);
        assert_eq!(rtt.timeout(CAP), Some(CAP));
    }

    #[test]
    fn usual_round_trip_includes_one_deviation() {
        let mut rtt = Rtt::default();
        assert_eq!(rtt.usual(), None);
        let mut short = rtt;
        short.sample(Duration::from_micros(100));
        assert!(short.usual() >= Some(Duration::from_micros(100)), "{short:?}");
        (0..200).for_each(|_| rtt.sample(Duration::from_millis(10)));
        let usual = rtt.usual().unwrap();
        // Deviations are whole units, and rounding keeps them at three units instead of zero.
        assert!(usual >= Duration::from_millis(10) && usual < Duration::from_micros(10_400));
        let mut jittery = rtt;
        (0..40)
            .for_each(|i| jittery.sample(Duration::from_millis(if i % 2 == 0 { 5 } else { 15 })));
        let usual = jittery.usual().unwrap();
        assert!((13_000..18_000).contains(&usual.as_micros()), "{usual:?}");
        assert!(usual < jittery.timeout(CAP).unwrap());
    }

    #[test]
    fn first_timeout_is_three_round_trips() {
        let mut rtt = Rtt::default();
        rtt.sample(Duration::from_millis(64));
        assert_eq!(rtt.timeout(CAP), Some(Duration::from_millis(3 * 64)));
    }
}
