//! The age of an event: the time since its origin has sent it.
//!
//! Each member adds the time for which it has kept the event, so no clocks are compared. The age of
//! a user event must not be too high, or a member that has just started would skip it. The age of a
//! query must not be too low. If it may be too high, the receiver asks the origin.

use std::time::Duration;

use super::Notifier;
use super::archive::ArchivedEvent;
use super::late_queries::UNCONFIRMED_AGE;
use super::query::Queries;
use crate::engine::output::{Output, Profile};
use crate::event_envelope::{Body, Hop, Notice, Purpose, Stamp};
use crate::time::Time;

/// Time after a standstill in which a node reads the packets that have waited in its sockets.
const BACKLOG_TIME: Duration = Duration::from_secs(1);
/// Time in which a node fetches the events that it is found to lack.
const FETCH_TIME: Duration = Duration::from_secs(10);

/// Measures ages at this node.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ages {
    started: Time,
    /// The sum of the sleeps of this host, which the engine's time lacks.
    slept: Duration,
    /// The end and the length of the last standstill.
    standstill: (Time, Duration),
    /// Lamport time up to which an outage has made this node miss events, and until when it may
    /// fetch them.
    gap: (u64, Time),
}

impl Ages {
    pub(crate) fn start(&mut self, now: Time) {
        self.started = now;
    }

    pub(crate) fn record_sleep(&mut self, lasted: Duration) {
        self.slept = self.slept.saturating_add(lasted);
    }

    pub(crate) fn record_standstill(&mut self, now: Time, lasted: Duration) {
        // The packets of an earlier standstill may still have waited when this one began.
        let earlier = self.backlog_age(now.before(lasted));
        self.standstill = (now, lasted.saturating_add(earlier));
    }

    pub(super) fn record_gap(&mut self, now: Time, ltime: u64) {
        self.gap = (if self.is_in_gap(now, ltime) { self.gap.0 } else { ltime }, now + FETCH_TIME);
    }

    fn is_in_gap(&self, now: Time, ltime: u64) -> bool {
        ltime <= self.gap.0 && now < self.gap.1
    }

    /// Returns the time since this node started, with sleeps.
    pub(super) fn uptime(&self, now: Time) -> Duration {
        now.since(self.started).saturating_add(self.slept)
    }

    /// Returns how long a packet that is read now may have waited in a socket.
    pub(super) fn backlog_age(&self, now: Time) -> Duration {
        let (end, lasted) = self.standstill;
        if now.since(end) < BACKLOG_TIME { lasted } else { Duration::ZERO }
    }
}

/// Gives archived events the age with which this node passes them on.
#[derive(Clone, Copy)]
pub(super) struct Aging<'a> {
    pub(super) uptime: Duration,
    pub(super) queries: &'a Queries,
}

impl Aging<'_> {
    /// Returns an event with its present age; `None` if its body was dropped.
    pub(super) fn of<B: Body>(self, entry: &ArchivedEvent<B>) -> Option<Notice<B>> {
        let (notice, age) = (entry.notice.as_ref()?, entry.age(self.uptime)?);
        let is_over =
            entry.is_own_query && age > UNCONFIRMED_AGE && !self.queries.is_open(notice.stamp.id);
        let age = if is_over { Duration::MAX } else { age };
        Some(Notice { hop: Hop::with_age(age), ..notice.clone() })
    }
}

impl<P: Profile, O: Output<P>> Notifier<'_, P, O> {
    pub(super) fn aging(&self, now: Time) -> Aging<'_> {
        Aging { uptime: self.user_events.ages.uptime(now), queries: self.queries }
    }

    /// Returns an archived event as this node passes it on now.
    pub(super) fn to_pass_on(&self, now: Time, stamp: Stamp) -> Option<Notice<P::Body>> {
        self.aging(now).of(self.user_events.archive.get(stamp)?)
    }

    /// Returns a received event with the age that this node takes it to have.
    pub(super) fn with_age(&self, now: Time, notice: &Notice<P::Body>) -> Notice<P::Body> {
        let (ages, ltime) = (&self.user_events.ages, notice.stamp.ltime);
        let is_query = matches!(notice.purpose(), Purpose::Query { .. });
        let may_be_old = ages.is_in_gap(now, ltime) || self.user_events.catch_up.lacks_join_clock();
        let unstated = || match self.user_events.catch_up.absence_before(ltime) {
            Some(absence) => ages.uptime(now).saturating_add(absence),
            None if is_query && may_be_old => 2 * UNCONFIRMED_AGE,
            None => Duration::ZERO,
        };
        let mut age = notice.hop.age().unwrap_or_else(unstated);
        if is_query {
            age = age.saturating_add(ages.backlog_age(now));
        }
        Notice { hop: Hop::with_age(age), ..notice.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standstills_in_a_row_add_up() {
        let (mut ages, second) = (Ages::default(), Duration::from_secs(1));
        let at = |seconds: f64| Time::ZERO + second.mul_f64(seconds);
        ages.record_standstill(at(10.0), 4 * second);
        ages.record_standstill(at(12.5), 2 * second);
        assert_eq!([13.0, 13.5].map(|it| ages.backlog_age(at(it))), [6 * second, Duration::ZERO]);
    }
}
