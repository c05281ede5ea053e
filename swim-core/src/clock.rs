//! The clock and the seed. No other file of the crate may read a clock or take a random seed.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher as _;
use std::time::{Duration, Instant};

use crate::hash::mix;
use crate::time::{Time, micros};

/// The source of the time for round trips, timeouts and `last_update`. Tests can replace it through
/// the builder to run on virtual time.
pub trait Clock: Send {
    /// Returns the current time, which never goes back.
    fn now(&self) -> Instant;
}

/// The system's monotonic clock.
#[derive(Debug, Default, Clone, Copy)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "the exempt file")]
    fn now(&self) -> Instant {
        Instant::now()
    }
}

/// Converts between the instants of the caller and the times of the engine.
pub(crate) struct Timeline {
    clock: Box<dyn Clock>,
    origin: Instant,
    /// The time that the caller has set in place of the clock's.
    given: Option<(Instant, Time)>,
}

impl Timeline {
    pub(crate) fn new(clock: Box<dyn Clock>, origin: Instant) -> Self {
        Self { clock, origin, given: None }
    }

    /// Replaces the clock's time. Returns the time since the origin.
    #[inline]
    pub(crate) fn set(&mut self, now: Instant) -> Duration {
        let elapsed = now.saturating_duration_since(self.origin);
        self.given = Some((now, Time(micros(elapsed))));
        elapsed
    }

    pub(crate) fn now(&self) -> Instant {
        self.given.map_or_else(|| self.clock.now(), |(now, _)| now)
    }

    pub(crate) fn to_time(&self, instant: Instant) -> Time {
        match self.given {
            Some((given, time)) if given == instant => time,
            _ => Time(micros(instant.saturating_duration_since(self.origin))),
        }
    }

    pub(crate) fn to_instant(&self, time: Time) -> Instant {
        self.origin + Duration::from_micros(time.0)
    }
}

/// Returns the `last_update` of a received member, because members do not send theirs.
pub(crate) fn time_of_arrival() -> Instant {
    SystemClock.now()
}

/// Returns the seed of the member with this hash of its name. The seeds in the options of two
/// members may be equal, and equal random numbers would lead both to the same decisions.
pub(crate) fn seed_of_member(configured: u64, name: u64) -> u64 {
    mix(configured ^ mix(name))
}

/// Returns a seed that differs on each start.
#[expect(clippy::disallowed_methods, reason = "the exempt file")]
pub(crate) fn random_seed() -> u64 {
    RandomState::new().hash_one(0u64)
}
