//! The listening clock: it advances only while this node would receive the answer of a suspect.
//!
//! A node whose network is cut or whose process is starved misses refutations. The tolerated pause
//! runs on this clock, so that the node's own trouble does not count against others.

use std::time::Duration;

use crate::time::Time;

/// The messages that this node receives, and the time in which it has listened.
#[derive(Debug, Default, Clone)]
pub(crate) struct ReceiveClock {
    /// The clock stands still from then on.
    runs_until: Time,
    /// The time for which it has stood still before.
    lost: Duration,
    /// The time for which a message keeps it running.
    max_gap: Duration,
    /// When the last answer arrived; `None` after a probe without any.
    last_answer: Option<Time>,
    last_message: Option<Time>,
    messages: u64,
}

impl ReceiveClock {
    pub(in crate::engine::detection) fn new(max_gap: Duration) -> Self {
        Self { max_gap, last_answer: Some(Time::ZERO), ..Self::default() }
    }

    /// Counts a message of another node. It keeps the clock running, but does not undo a `stop`.
    #[inline]
    pub(crate) fn record_message(&mut self, now: Time) {
        self.last_message = Some(now);
        self.messages += 1;
        if !self.is_stopped() {
            self.keep_running(now);
        }
    }

    /// Runs the clock after an ack, a nack or a refusal, which shows that own packets arrive.
    #[inline]
    pub(crate) fn record_answer(&mut self, now: Time) {
        self.last_answer = Some(now);
        self.keep_running(now);
    }

    /// Lets the clock run for another `max_gap`. If it has stood still, that time stays lost.
    #[inline]
    fn keep_running(&mut self, now: Time) {
        if now > self.runs_until {
            self.lost += now.since(self.runs_until);
        }
        self.runs_until = now + self.max_gap;
    }

    /// Stops the clock until the next answer, unless one has arrived since a probe `started`.
    pub(in crate::engine::detection) fn stop(&mut self, now: Time, started: Time) {
        if !self.has_answer_since(started) {
            self.last_answer = None;
            self.runs_until = self.runs_until.min(now);
        }
    }

    pub(in crate::engine::detection) fn has_answer_since(&self, time: Time) -> bool {
        self.last_answer >= Some(time)
    }

    pub(in crate::engine::detection) fn is_stopped(&self) -> bool {
        self.last_answer.is_none()
    }

    /// The time that the clock shows: `now`, minus all the time for which it has stood still.
    pub(crate) fn time(&self, now: Time) -> Time {
        now.min(self.runs_until).before(self.lost)
    }

    /// When the last message arrived.
    pub(crate) fn last_message(&self) -> Option<Time> {
        self.last_message
    }

    /// Messages received so far.
    pub(crate) fn messages(&self) -> u64 {
        self.messages
    }

    /// The state as a model checker compares it, with ages in place of times.
    #[cfg(feature = "model")]
    pub(crate) fn fingerprint(&self, now: Time) -> impl std::hash::Hash + use<> {
        (self.runs_until.since(now), self.last_answer.map(|at| now.since(at).min(self.max_gap)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: u64) -> Time {
        Time(second * 1_000_000)
    }

    fn clock_at_ten() -> ReceiveClock {
        let mut clock = ReceiveClock::new(Duration::from_secs(2));
        (0..=10).for_each(|second| clock.record_message(at(second)));
        clock
    }

    #[test]
    fn clock_stops_after_the_maximum_gap() {
        let mut clock = clock_at_ten();
        assert_eq!([11, 60].map(|second| clock.time(at(second))), [at(11), at(12)]);
        clock.record_message(at(60));
        assert_eq!(clock.time(at(61)), at(13));
    }

    #[test]
    fn only_an_answer_starts_a_stopped_clock() {
        let mut clock = clock_at_ten();
        clock.stop(at(10), at(9));
        clock.record_message(at(11));
        clock.record_answer(at(20));
        clock.stop(at(20), at(19));
        assert_eq!(clock.time(at(21)), at(11));
    }
}
