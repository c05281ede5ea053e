//! Shows the caller that this node receives nothing. The protocol does not depend on it.
//!
//! Silence is measured at the starts of periods, so that it costs nothing on the path of a message.
//! `swim-node` has a monitor of its own, which knows when the process has stood still.

use crate::engine::Engine;
use crate::engine::output::Profile;
use crate::time::Time;

/// Configured probe intervals without a message that are normal in a small cluster.
const QUIET_INTERVALS: u32 = 3;
/// A process that stands still has one long period without a message, but not two.
const MIN_SILENT_PERIODS: u32 = 2;

/// The periods since the last message.
#[derive(Debug, Default, Clone)]
pub(crate) struct Isolation {
    period_start: Time,
    /// Number of messages that had arrived until then.
    messages: u64,
    silent_periods: u32,
    last_death: Time,
}

impl Isolation {
    /// Counts the past period as silent if the total of received `messages` has not changed.
    #[inline]
    pub(crate) fn start_period(&mut self, now: Time, messages: u64) {
        self.period_start = now;
        if messages == self.messages {
            self.silent_periods = self.silent_periods.saturating_add(1);
        } else {
            self.messages = messages;
            self.silent_periods = 0;
        }
    }

    pub(in crate::engine::detection) fn record_death(&mut self, now: Time) {
        self.last_death = now;
    }
}

impl<P: Profile> Engine<P> {
    /// Returns true if nothing arrives, although other members are live or have died meanwhile.
    pub(crate) fn is_isolated(&self) -> bool {
        let Isolation { period_start, messages, silent_periods, last_death } =
            self.detection.isolation;
        let Some(last_message) = self.last_message() else { return false };
        let interval = self.cx.config.probe_interval;
        // Silent periods count as time too: a caller that keeps the timers may start them early.
        let silence = period_start.since(last_message).max(interval * silent_periods);
        let has_nothing_in_this_period = messages == self.detection.receive_clock.messages();
        let is_silent = has_nothing_in_this_period
            && silent_periods >= MIN_SILENT_PERIODS
            && silence > self.suspicion_timeout().max(interval * QUIET_INTERVALS);
        // An isolated node soon marks all others dead, and is still isolated then.
        let others_died_meanwhile =
            last_death >= last_message && self.membership.reconnect.has_failed_members();
        let expects_messages = self.cx.table.others() > 0 || others_died_meanwhile;
        is_silent && expects_messages && self.membership.leave.is_none()
    }
}
