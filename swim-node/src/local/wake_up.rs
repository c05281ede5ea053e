//! Detects that the node stood still: its process was paused, starved or suspended.

use std::time::{Duration, Instant, SystemTime};

use swim_core::Time;

use crate::env::Env;

/// Delays of at least this length are logged and shown as a standstill. Other members begin to
/// suspect a node that does not answer for a second.
const MIN_STANDSTILL: Duration = Duration::from_secs(1);
/// After a standstill of this length, the members in waiting packets may have ended long ago.
const LONG_STANDSTILL: Duration = Duration::from_secs(10);
/// Time in which a node reads those packets. Connections wait for their turn.
const BACKLOG_TIME: Duration = Duration::from_secs(10);

/// The standstill that has just ended, until the late timers have fired.
#[derive(Default)]
pub(crate) struct WakeUp {
    /// Its length, and how often this node had refuted an accusation before.
    standstill: Option<(Duration, u64)>,
    /// The last reading of both clocks.
    clocks: Option<(Instant, SystemTime)>,
}

impl WakeUp {
    /// Returns false if two inputs are too close for a standstill between them.
    pub(crate) fn may_be_late(before: Time, now: Time) -> bool {
        now >= before + MIN_STANDSTILL
    }

    /// Returns the length of a standstill, if the timers were `due` long before this input.
    pub(crate) fn detect_standstill(due: Option<Instant>, now: Instant) -> Option<Duration> {
        let lasted = now.saturating_duration_since(due?);
        (lasted >= MIN_STANDSTILL).then_some(lasted)
    }

    /// Returns for how long the host has slept since the last call. On Linux and macOS, only the
    /// system clock shows that, so a clock that is set forward looks the same.
    pub(crate) fn detect_sleep(&mut self, env: &Env) -> Option<Duration> {
        let time = env.clock.system_time();
        let (before, time_before) = self.clocks.replace((env.now, time))?;
        let passed = time.duration_since(time_before).unwrap_or_default();
        let lasted = passed.saturating_sub(env.now - before);
        (lasted >= MIN_STANDSTILL).then_some(lasted)
    }

    /// Keeps a standstill for the log. After a long one, the waiting packets count as stale.
    pub(crate) fn record_standstill(&mut self, env: &mut Env, lasted: Duration) {
        env.protocol.record_standstill(lasted);
        if lasted >= LONG_STANDSTILL {
            env.stale_until = env.time + BACKLOG_TIME;
        }
        self.standstill = Some((lasted, env.protocol.stats().own_refutations));
    }

    /// Logs the last standstill once. Call it after the waiting packets, which show any suspicion.
    pub(crate) fn finish(&mut self, env: &Env) {
        let Some((lasted, refutations)) = self.standstill.take() else { return };
        let was_suspected = env.protocol.stats().own_refutations > refutations;
        let meanwhile =
            if was_suspected { "; other members suspected it or marked it dead" } else { "" };
        log!(
            WARN,
            "this agent stood still for {:.1} s (paused, starved or suspended){meanwhile}",
            lasted.as_secs_f64()
        );
    }
}
