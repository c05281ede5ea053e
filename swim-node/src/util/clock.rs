//! The time of a node: the latest one that its caller has passed in.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

/// The time of a node. Clones share it: the protocol has one, and so does each value with an age.
#[derive(Clone)]
pub(crate) struct NodeClock(Arc<Times>);

struct Times {
    /// The start of the node on both clocks.
    start: Instant,
    system_start: SystemTime,
    /// Nanoseconds from the start to the latest input.
    elapsed: AtomicU64,
    host: HostClocks,
}

/// Clocks for the times that users see. The protocol does not depend on them.
#[derive(Default)]
pub(crate) struct HostClocks {
    pub(crate) monotonic: Option<fn() -> Instant>,
    pub(crate) system: Option<fn() -> SystemTime>,
}

impl NodeClock {
    pub(crate) fn new(start: Instant, system_start: SystemTime, host: HostClocks) -> Self {
        Self(Arc::new(Times { start, system_start, elapsed: AtomicU64::new(0), host }))
    }

    /// Sets the time from the start to the latest input.
    pub(crate) fn set(&self, elapsed: Duration) {
        self.0
            .elapsed
            .store(u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX), Ordering::Release);
    }

    fn since_start(&self) -> Duration {
        Duration::from_nanos(self.0.elapsed.load(Ordering::Acquire))
    }

    /// Returns the time of the latest input.
    pub(crate) fn now(&self) -> Instant {
        self.0.start + self.since_start()
    }

    /// Returns the time of the host, which goes on between inputs.
    pub(crate) fn host_now(&self) -> Instant {
        self.0.host.monotonic.map_or_else(|| self.now(), |read| read())
    }

    /// Returns the system time for an event that happens now.
    pub(crate) fn system_time(&self) -> SystemTime {
        self.0.host.system.map_or_else(|| self.0.system_start + self.since_start(), |read| read())
    }

    pub(crate) fn moment(&self, at: Instant) -> Moment {
        Moment { at, clock: self.clone() }
    }
}

impl swim_core::Clock for NodeClock {
    fn now(&self) -> Instant {
        Self::now(self)
    }
}

/// Returns the earliest of some timeouts.
#[inline(always)]
pub(crate) fn earliest<const N: usize>(timeouts: [Option<Instant>; N]) -> Option<Instant> {
    // Most are not set. This is several times faster than `flatten` and `min`.
    timeouts.iter().fold(None, |first, &timeout| match (first, timeout) {
        (_, None) => first,
        (Some(first), Some(timeout)) if first <= timeout => Some(first),
        _ => timeout,
    })
}

/// A point in time that knows its age.
#[derive(Clone)]
pub(crate) struct Moment {
    pub(crate) at: Instant,
    clock: NodeClock,
}

impl Moment {
    pub(crate) fn age(&self) -> Duration {
        self.time_since(self.at)
    }

    /// Returns the age of another instant on the same clock.
    pub(crate) fn time_since(&self, earlier: Instant) -> Duration {
        self.clock.host_now().saturating_duration_since(earlier)
    }
}

impl PartialEq for Moment {
    fn eq(&self, other: &Self) -> bool {
        self.at == other.at
    }
}

impl Eq for Moment {}

impl fmt::Debug for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.at.fmt(f)
    }
}

#[cfg(test)]
impl NodeClock {
    pub(crate) fn for_tests() -> Self {
        // Tests compute earlier times, and on Windows no `Instant` lies before the boot.
        let start = Instant::now() + Duration::from_secs(365 * 24 * 3_600);
        Self::new(start, SystemTime::now(), HostClocks::default())
    }

    pub(crate) fn advance(&self, time: Duration) {
        self.set(self.since_start() + time);
    }
}
