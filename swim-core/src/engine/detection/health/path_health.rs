//! Path health: a node that finds its own network paths bad marks itself as degraded.
//!
//! The mark is an attribute of a live member, not a state. A member that loses most packets still
//! answers some pings, so it is never dead for long. The member itself sees the loss best, because
//! each of its probes shows whether the first pings were answered. It keeps a cumulative sum of
//! that evidence (Page 1954). At 20 % packet loss, the sum does not rise. At 80 %, it reaches the
//! threshold within about a minute.

use std::time::Duration;

use crate::engine::detection::Prober;
use crate::engine::output::{Output, Profile};
use crate::time::Time;

/// Evidence from the latest probes about this node's own paths.
#[derive(Debug, Default, Clone)]
pub(crate) struct PathHealth {
    score: u32,
    /// When the score was last at [`BAD`] or above.
    last_bad: Option<Time>,
    /// True if the last probe got no answer, not even from a relay. Then a new mark would not reach
    /// other members.
    isolated: bool,
    /// Number of answered probes for which the last lost ping still counts.
    lossy_probes: u8,
}

/// Taken off the score when a member answers without relays.
const DIRECT_ANSWER: u32 = 2;
/// Added to the score when a member answers only after relays were asked.
const LATE_ANSWER: u32 = 4;
/// Added to the score when not even a relay answers.
const NO_ANSWER: u32 = 15;
/// Minimum score at which the paths count as bad.
const BAD: u32 = 30;
/// Maximum score, so that a recovery shows soon.
const WORST: u32 = 60;
/// Number of probe intervals for which the mark stays after the paths were last bad. A member with
/// unstable paths stays degraded.
const HOLD: u32 = 120;
/// Number of answered probes without a lost ping, after which the paths count as free of loss.
const LOSS_MEMORY: u8 = 30;

impl PathHealth {
    /// Notes a lost packet: a later ping or a relay got an ack before the first ping did. A member
    /// that is only slow would have answered in order.
    pub(in crate::engine::detection) fn record_lost_ping(&mut self) {
        self.lossy_probes = LOSS_MEMORY;
    }

    pub(in crate::engine::detection) fn has_lost_pings(&self) -> bool {
        self.lossy_probes > 0
    }

    /// Counts a probe that got an ack. The score falls if the ack came `directly`, without relays,
    /// and rises otherwise. Do not call it for nacks, because their target may be dead.
    pub(crate) fn record_answer(&mut self, now: Time, directly: bool) {
        self.isolated = false;
        self.lossy_probes = self.lossy_probes.saturating_sub(1);
        if directly {
            self.score = self.score.saturating_sub(DIRECT_ANSWER);
        } else {
            self.worsen(now, LATE_ANSWER);
        }
    }

    /// Counts a probe that not even a relay answered.
    pub(crate) fn record_isolation(&mut self, now: Time) {
        self.isolated = true;
        self.worsen(now, NO_ANSWER);
    }

    fn worsen(&mut self, now: Time, by: u32) {
        self.score = (self.score + by).min(WORST);
        if self.score >= BAD {
            self.last_bad = Some(now);
        }
    }

    /// Returns true if the paths were bad within the last `hold`.
    fn is_bad(&self, now: Time, hold: Duration) -> bool {
        self.last_bad.is_some_and(|bad| now.since(bad) < hold)
    }

    /// The state as a model checker compares it, with ages in place of times.
    #[cfg(feature = "model")]
    pub(crate) fn fingerprint(&self, now: Time) -> impl std::hash::Hash + use<> {
        (self.score, self.isolated, self.has_lost_pings(), self.last_bad.map(|bad| now.since(bad)))
    }
}

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Adds or removes the mark as degraded in this node's metadata, and gossips a change. Call it
    /// once a period. An isolated node changes nothing, because its update would reach nobody.
    ///
    /// A node that has left or is rejected changes nothing either. The members may list another
    /// agent under its name, and the higher incarnation of a change would take that agent's name.
    pub(crate) fn update_degraded_mark(&mut self, now: Time) {
        let is_listed = self.membership.leave.is_none() && !self.membership.is_excluded;
        if !is_listed || self.detection.path_health.isolated {
            return;
        }
        let enabled = self.cx.config.mechanisms.degraded && self.cx.detects_isolation();
        let hold = self.cx.config.probe_interval * HOLD;
        let degraded = enabled && self.detection.path_health.is_bad(now, hold);
        let own = self.cx.table.profile(self.cx.table.me);
        if degraded == own.is_degraded() {
            return;
        }
        if let Some(profile) = own.marked(degraded) {
            self.cx.stats.degradations += u64::from(degraded);
            self.records().change_profile(profile);
            self.gossiper().enqueue_own(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    #[test]
    fn two_isolated_probes_make_paths_bad() {
        let mut health = PathHealth::default();
        health.record_isolation(Time(1));
        assert!(!health.is_bad(Time(1), HOUR));
        health.record_isolation(Time(2));
        assert!(health.is_bad(Time(3), HOUR));
        assert!(!health.is_bad(Time(3), Duration::from_micros(1)));
    }

    #[test]
    fn one_late_answer_in_five_is_normal() {
        let mut health = PathHealth::default();
        for probe in 0..1_000 {
            health.record_answer(Time(probe), probe % 5 > 0);
        }
        assert!(!health.is_bad(Time(1_000), HOUR));
    }
}
