//! Decides when the data on the screen is old. A frozen agent causes an error only much later.

use std::time::{Duration, Instant};

/// Older data is marked. The web page has the same limit in `web/sources.js`.
const MAX_AGE: Duration = Duration::from_secs(5);

/// The time of the latest answer to each request. An agent without a catalog sends no instances.
#[derive(Default)]
pub(crate) struct Freshness {
    pub(crate) members: Option<Instant>,
    pub(crate) instances: Option<Instant>,
    /// `None` while no details are shown.
    pub(crate) details: Option<Instant>,
    /// The end of the last stream of events, until the next one is open.
    pub(crate) events: Option<Instant>,
}

impl Freshness {
    /// Returns the time of the oldest data, if that is old.
    pub(crate) fn old_since(&self, now: Instant) -> Option<Instant> {
        let oldest = [self.members, self.instances, self.details, self.events]
            .into_iter()
            .flatten()
            .min()?;
        (now.saturating_duration_since(oldest) > MAX_AGE).then_some(oldest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_answer_decides() {
        let start = Instant::now();
        let later = start + 2 * MAX_AGE;
        let mut freshness = Freshness { members: Some(later), ..Freshness::default() };
        assert_eq!(freshness.old_since(later), None);
        freshness.instances = Some(start);
        assert_eq!(freshness.old_since(start + MAX_AGE), None);
        assert_eq!(freshness.old_since(later), Some(start));
        for other in [
            Freshness { details: Some(start), ..Freshness::default() },
            Freshness { events: Some(start), ..Freshness::default() },
        ] {
            assert_eq!(other.old_since(later), Some(start));
        }
    }
}
