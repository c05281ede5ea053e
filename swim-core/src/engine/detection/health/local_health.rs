//! Local health (Lifeguard, section 4.1): a score of how likely this node itself is at fault.

use crate::formulas::LOCAL_HEALTH_MAX;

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
