//! The throttle: a node that lacks CPU time sends only a few messages on its own initiative.
//!
//! Each suspect costs pings, relays, streams and gossip. Where members share a processor, that work
//! delays more answers and makes more suspects, so an overload would outlast its cause. The timers
//! that start such work therefore share one budget, and wait for it in the order of their
//! deadlines. None is dropped. Answers, relayed pings and the ping of each period never wait.

use std::time::Duration;

use crate::config::Config;
use crate::engine::Engine;
use crate::engine::output::{Output, Profile};
use crate::time::Time;

/// A wake-up is late from `1 / LATE` of the probe timeout. A fair scheduler delays a node with
/// little work only that much, while it starves the suspects.
const LATE: u32 = 10;
/// A shorter delay is never late, because the timers of an idle system are that coarse.
const LEAST_LATENESS: Duration = Duration::from_millis(20);
/// A round trip below `1 / PROMPT` of the probe timeout shows that the processor has time.
const PROMPT: u32 = 40;
/// Number of probe intervals within which a second late wake-up counts, and for which it throttles.
const LATE_INTERVALS: u32 = 5;
/// Number of probe intervals in which lateness counts, after a second suspect or a refutation. An
/// overload brings refutations again and again. Hosts that have really failed send none, so their
/// report waits for this time and [`LATE_INTERVALS`] at most.
const TROUBLE_INTERVALS: u32 = 10;
/// Number of messages that each probe interval adds to the budget. An idle node sends two.
const RATE: i64 = 4;
/// The full budget. It is enough for the probes and the first gossip about one silent member.
const BURST: i64 = 32;

/// The evidence that this node lacks CPU time, and its budget.
#[derive(Debug, Default, Clone)]
pub(crate) struct Throttle {
    /// The last late wake-up, and the count of refuted suspicions then.
    last_late: Option<(Time, u64)>,
    /// Whether there were several suspects at that wake-up, and it followed another late one.
    had_suspects: bool,
    trouble_until: Time,
    until: Time,
    /// The last time at which the throttling was started or extended, and its sum up to then.
    renewed: Option<Time>,
    earlier_time: Duration,
    /// Negative if the last timer has sent more than was left.
    messages_left: i64,
    pub(crate) next_refill: Time,
}

impl Throttle {
    /// Ends the throttling after a prompt ack. The caller may merely fire timers on a coarse tick.
    #[inline]
    pub(crate) fn record_round_trip(&mut self, now: Time, round_trip: Duration, config: &Config) {
        if self.last_late.is_some() && round_trip < config.probe_timeout / PROMPT {
            self.last_late = None;
            self.until = self.until.min(now);
        }
    }

    /// Returns true if a timer has fired late within the last probe interval, and no prompt ack has
    /// come since.
    pub(crate) fn has_woken_late(&self, now: Time, config: &Config) -> bool {
        self.last_late.is_some_and(|(late, _)| now < late + config.probe_interval)
    }

    /// Returns the last time at which the throttling was started or extended, and its end.
    #[inline]
    pub(crate) fn last_span(&self) -> Option<(Time, Time)> {
        Some((self.renewed?, self.until))
    }

    /// Returns all time under the throttle.
    pub(crate) fn time(&self, now: Time) -> Duration {
        self.earlier_time + self.renewed.map_or(Duration::ZERO, |at| now.min(self.until).since(at))
    }

    /// Makes the timers that wait for the budget due at once.
    pub(crate) fn release_waiting_timers(&mut self, now: Time) {
        self.next_refill = now;
    }

    /// The state as a model checker compares it, with the times left in place of their ends.
    #[cfg(feature = "model")]
    pub(crate) fn fingerprint(&self, now: Time) -> impl std::hash::Hash + use<> {
        let left = (self.until.since(now), self.next_refill.since(now), self.messages_left);
        (now < self.until).then_some(left)
    }
}

impl<P: Profile> Engine<P> {
    #[inline]
    pub(crate) fn throttle(&self) -> &Throttle {
        &self.detection.throttle
    }

    /// Returns true if this node is throttled. Call it once for each wake-up, before timers fire.
    #[inline]
    pub(crate) fn update_throttle(&mut self, now: Time) -> bool {
        let due = self.next_timeout().unwrap_or(now);
        if now > due && now.since(due) >= LEAST_LATENESS.max(self.cx.config.probe_timeout / LATE) {
            self.record_late_wake_up(now, due);
        }
        // The gossip of a leave cannot wait, because the process is about to end.
        now < self.detection.throttle.until && self.membership.leave.is_none()
    }

    /// Starts or extends the throttling, unless this wake-up ends a single pause. A node without
    /// several suspects or a recent refutation is not throttled, because its load is constant.
    #[cold]
    fn record_late_wake_up(&mut self, now: Time, due: Time) {
        let (interval, refuted) = (self.cx.config.probe_interval, self.cx.stats.refuted);
        let throttle = &mut self.detection.throttle;
        let had_suspects = std::mem::take(&mut throttle.had_suspects);
        let Some((last, refuted_before)) = throttle.last_late.replace((now, refuted)) else {
            return;
        };
        let is_repeated = last < due && due < last + interval * LATE_INTERVALS;
        if !is_repeated || !self.cx.verifies_beyond_paper() {
            return;
        }
        throttle.had_suspects = self.detection.suspicions.suspects.len() > 1;
        if (throttle.had_suspects && !had_suspects) || refuted > refuted_before {
            throttle.trouble_until = now + interval * TROUBLE_INTERVALS;
        }
        if now < throttle.trouble_until {
            if now >= throttle.until {
                throttle.messages_left = BURST;
            }
            (throttle.earlier_time, throttle.renewed) = (throttle.time(now), Some(now));
            throttle.until = now + interval * LATE_INTERVALS;
            self.detection.suspicions.hurry.hold_back();
        }
    }

    /// Fires the due timers for which the budget suffices, and those that cannot wait.
    #[cold]
    pub(crate) fn fire_throttled<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        let throttle = &mut self.detection.throttle;
        if now >= throttle.next_refill {
            throttle.messages_left = BURST.min(throttle.messages_left + RATE);
            throttle.next_refill = now + self.cx.config.probe_interval;
        }
        let armed = self.cx.deadlines.armed();
        while let Some(timer) = self.cx.deadlines.pop_urgent(now, armed) {
            self.fire(now, timer, out);
        }
        while self.detection.throttle.messages_left > 0
            && let Some(timer) = self.cx.deadlines.pop_waiting()
        {
            let before = self.cx.stats.messages_sent;
            self.fire(now, timer, out);
            let sent = self.cx.stats.messages_sent - before;
            self.detection.throttle.messages_left -= sent as i64;
        }
    }
}
