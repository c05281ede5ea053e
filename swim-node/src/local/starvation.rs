//! Reports that the node lacks CPU time, because its throttle then delays the reports of failures.
//!
//! An *episode* begins when the throttle is renewed again and again, so a single pause or a busy
//! second is none. It lasts through short breaks, so the log has one line for it.

use std::time::Duration;

use swim_core::Time;

use crate::env::Env;

/// Number of probe intervals for which renewals must go on, and the longest pause between two.
const INTERVALS: u32 = 5;
/// Time without the throttle that ends an episode.
const CALM_TIME: Duration = Duration::from_secs(30);

/// The recent use of the throttle.
#[derive(Debug)]
pub(crate) struct Starvation {
    /// [`INTERVALS`] of the configured length.
    limit: Duration,
    /// The first and the last renewal of the present row.
    renewals: Option<(Time, Time)>,
    throttled_until: Time,
    /// The start of the last episode.
    since: Option<Time>,
}

impl Starvation {
    pub(crate) fn new(probe_interval: Duration) -> Self {
        let limit = probe_interval * INTERVALS;
        Self { limit, renewals: None, throttled_until: Time::ZERO, since: None }
    }

    /// Follows the throttle after timers have fired, and logs the start of an episode.
    #[inline]
    pub(crate) fn follow(&mut self, env: &Env) {
        if let Some((renewed, until)) = env.protocol.last_throttling()
            && self.record(renewed, until)
        {
            log!(
                WARN,
                "this agent lacks CPU time, so it sends less and reports failed members later: \
                 raise its CPU limit, or move other work away from its processor or runtime"
            );
        }
    }

    /// Returns true if an episode begins.
    fn record(&mut self, renewed: Time, until: Time) -> bool {
        if self.lasted(renewed).is_none() {
            self.since = None;
        }
        let row = self.renewals.filter(|(_, last)| renewed.since(*last) <= self.limit);
        let first = row.map_or(renewed, |(first, _)| first);
        (self.renewals, self.throttled_until) = (Some((first, renewed)), until);
        let begins = self.since.is_none() && renewed.since(first) > self.limit;
        if begins {
            self.since = Some(first);
        }
        begins
    }

    /// Returns the length of the present episode.
    pub(crate) fn lasted(&self, now: Time) -> Option<Duration> {
        let since = self.since.filter(|_| now < self.throttled_until + CALM_TIME)?;
        Some(now.since(since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Renews the throttle at these seconds. Returns those at which an episode begins.
    fn episodes(starvation: &mut Starvation, seconds: impl IntoIterator<Item = u32>) -> Vec<u32> {
        let at = |second| Time::ZERO + SECOND * second;
        let begins = |second: &u32| starvation.record(at(*second), at(second + 5));
        seconds.into_iter().filter(begins).collect()
    }

    #[test]
    fn busy_seconds_are_no_episode() {
        let mut starvation = Starvation::new(SECOND);
        assert_eq!(episodes(&mut starvation, [10, 11, 20, 21, 30, 35]), []);
        assert_eq!(starvation.lasted(Time::ZERO + SECOND * 36), None);
    }

    #[test]
    fn episode_ends_after_30_calm_seconds() {
        let mut starvation = Starvation::new(SECOND);
        assert_eq!(episodes(&mut starvation, (10..=20).chain(50..=60)), [16]);
        let lasted = |second| starvation.lasted(Time::ZERO + SECOND * second);
        assert_eq!([lasted(94), lasted(95)], [Some(SECOND * 84), None]);
        assert_eq!(episodes(&mut starvation, 95..110), [101]);
    }
}
