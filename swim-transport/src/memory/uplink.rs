//! The rate and the delay of all that one address sends.
//!
//! No task moves the bytes. A sender books its time on the uplink, and the receiver sees the bytes
//! from their time of arrival on. Without a rate and a delay, no clock is read.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Maximum delay. It is longer than any timeout, and adding it to a clock cannot overflow.
const MAX_DELAY: Duration = Duration::from_secs(3600);
/// Length of the queue from which datagrams are lost.
const MAX_QUEUE: Duration = Duration::from_secs(1);
/// A stream books the bytes of 10 ms at a time, but at least `MIN_SEGMENT`.
const SEGMENTS_PER_SECOND: u64 = 100;
const MIN_SEGMENT: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct Uplink(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    bits_per_second: Option<u64>,
    delay: Duration,
    /// When the last queued byte has been sent.
    busy_until: Option<Instant>,
}

/// The times of some bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Booking {
    /// When the first byte leaves the queue.
    pub(super) start: Instant,
    /// When the last byte reaches the receiver.
    pub(super) arrival: Instant,
}

impl Uplink {
    pub(super) fn set_rate(&self, bits_per_second: Option<u64>) {
        self.lock().bits_per_second = bits_per_second.map(|rate| rate.max(1));
    }

    pub(super) fn set_delay(&self, delay: Duration) {
        self.lock().delay = delay.min(MAX_DELAY);
    }

    pub(super) fn delay(&self) -> Duration {
        self.lock().delay
    }

    /// Returns the most bytes that a stream may book at a time.
    pub(super) fn segment(&self) -> usize {
        let Some(rate) = self.lock().bits_per_second else { return usize::MAX };
        usize::try_from(rate / 8 / SEGMENTS_PER_SECOND).unwrap_or(usize::MAX).max(MIN_SEGMENT)
    }

    /// Returns true if the queue takes no datagram.
    pub(super) fn is_congested(&self) -> bool {
        let state = self.lock();
        state.bits_per_second.is_some()
            && state.busy_until.is_some_and(|until| until >= Instant::now() + MAX_QUEUE)
    }

    /// Queues bytes. Returns `None` if they arrive immediately.
    pub(super) fn book(&self, bytes: usize) -> Option<Booking> {
        let mut state = self.lock();
        if state.bits_per_second.is_none() && state.delay.is_zero() {
            return None;
        }
        let now = Instant::now();
        let Some(rate) = state.bits_per_second else {
            return Some(Booking { start: now, arrival: now + state.delay });
        };
        let start = state.busy_until.map_or(now, |until| until.max(now));
        let end = start + Duration::from_secs_f64(8.0 * bytes as f64 / rate as f64);
        state.busy_until = Some(end);
        Some(Booking { start, arrival: end + state.delay })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
