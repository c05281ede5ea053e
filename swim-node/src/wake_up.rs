//! Detects that the node stood still: its process was paused, starved or suspended.

use std::time::{Duration, Instant};

use swim_core::Time;

use crate::env::Env;

/// Delays of at least this length are logged and shown as a standstill. Other members begin to
/// suspect a node that does not answer for a second.
const MIN_STANDSTILL: Duration = Duration::from_secs(1);

/// The standstill that has just ended, until the late timers have fired.
#[derive(Default)]
pub(crate) struct WakeUp {
    /// Its length, and how often this node had refuted an accusation before.
    standstill: Option<(Duration, u64)>,
}

impl WakeUp {
    /// Returns false if two inputs are too close for a standstill between them.
    pub(crate) fn may_be_late(before: Time, now: Time) -> bool {
        now >= before + MIN_STANDSTILL
    }

    /// Returns the length of a standstill, if the timers were `due` long before this input.
    pub(crate) fn detect_standstill(
        &mut self,
        env: &Env,
        due: Option<Instant>,
    ) -> Option<Duration> {
        let lasted = env.now.saturating_duration_since(due?);
        if lasted < MIN_STANDSTILL {
            return None;
        }
        self.standstill = Some((lasted, env.protocol.stats().own_refutations));
        Some(lasted)
    }

    /// Logs the standstill, after the packets that have waited show its consequences.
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
