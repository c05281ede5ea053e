//! Local health (Lifeguard, section 4.1): a score of how likely this node itself is at fault.

use crate::engine::detection::Prober;
use crate::engine::detection::probe::probe_state::Probe;
use crate::engine::output::{Output, Profile};
use crate::engine::timers::Timer;
use crate::formulas::LOCAL_HEALTH_MAX;
use crate::time::Time;

/// 0 is healthy. A score of `n` makes probe intervals and timeouts `n + 1` times as long.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct LocalHealth(u8);

impl LocalHealth {
    pub(crate) fn score(self) -> u8 {
        self.0
    }

    /// Adds `times` signs that this node itself is at fault. Such a sign is a relay that did not
    /// send its nack, or a suspicion that this node had to refute.
    pub(crate) fn worsen(&mut self, times: u8) {
        self.0 = self.0.saturating_add(times).min(LOCAL_HEALTH_MAX);
    }

    /// Counts an answered probe.
    pub(crate) fn improve(&mut self) {
        self.0 = self.0.saturating_sub(1);
    }
}

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Improves local health after an answered probe. Poor health makes probes rare, so a recovery
    /// from the worst score would take 44 s. After an ack that a healthy node would have had in
    /// time, the next period therefore starts after the normal interval.
    pub(crate) fn recover_health(&mut self, now: Time, probe: &Probe) {
        self.detection.local_health.improve();
        let config = &self.cx.config;
        let started = probe.pings.first();
        let learned = self.cx.table.rtt(probe.member).timeout(config.probe_timeout);
        let is_timely = now.since(started) <= learned.unwrap_or(config.probe_timeout);
        let normal_start = started + self.detection.auto_tune.scaled(config.probe_interval);
        let armed_start = self.cx.deadlines.deadline(Timer::Period);
        let is_period_delayed = armed_start.is_some_and(|at| at > normal_start);
        if is_timely && is_period_delayed && config.mechanisms.absolve {
            self.cx.arm(Timer::Period, now, normal_start.since(now), self.out);
        }
    }

    /// Updates local health after a failed probe. An answer of another member improves it.
    /// Otherwise each silent relay worsens it, but only at the member's first failure (`is_new`),
    /// or at its last probe if this node may be overloaded.
    pub(crate) fn update_local_health(&mut self, probe: &Probe, is_new: bool) {
        let mechanisms = self.cx.config.mechanisms;
        if !mechanisms.local_health {
            return;
        }
        let is_last_probe =
            self.detection.suspicions.is_expired(probe.member) && self.cx.detects_isolation();
        // Other packets have arrived during the last probe, so its nacks may wait behind them.
        let may_be_overloaded = is_last_probe && !self.has_received_nothing(probe);
        if self.is_connected(probe) && self.cx.detects_isolation() && mechanisms.absolve {
            // The silent relays are dead or cut off, because others answer in time.
            self.detection.local_health.improve();
        } else if is_new || may_be_overloaded {
            let silent_relays = if mechanisms.nack { probe.relays().silent().count() } else { 0 };
            // Without `absolve`, the failure itself counts too, as in Lifeguard.
            let for_failure = u8::from(!mechanisms.absolve);
            self.detection.local_health.worsen(silent_relays as u8 + for_failure);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn score_stays_within_its_limits() {
        let mut health = LocalHealth::default();
        health.improve();
        assert_eq!(health.score(), 0);
        health.worsen(200);
        assert_eq!(health.score(), LOCAL_HEALTH_MAX);
        health.improve();
        assert_eq!(health.score(), LOCAL_HEALTH_MAX - 1);
    }
}
