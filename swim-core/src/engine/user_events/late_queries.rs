//! Late queries: a query is delivered only while its origin waits for it.
//!
//! The timeout does not show that, because an origin also stops waiting for a dead member. So the
//! receiver of an old query fetches it again, from its origin. An origin states the highest age for
//! an old query that it has closed, and the true age for one that is open.

use std::time::Duration;

use super::Notifier;
use crate::engine::message::{Dest, MemberIdx, NoticeMessage};
use crate::engine::output::{Output, Profile};
use crate::event_envelope::{Arrival, Hop, Notice, Purpose, Stamp};
use crate::time::Time;

/// Highest age at which a query is delivered without a question to its origin.
pub(super) const UNCONFIRMED_AGE: Duration = Duration::from_secs(5);
/// Maximum number of queries that await a confirmation. A further one replaces the oldest.
const MAX_LATE: usize = 64;
/// Number of periods in which the question is repeated. After an outage, the origin may still count
/// as dead for some of them.
const REPEATS: u8 = 10;

/// The queries that await a confirmation, each with the repeats that are left.
#[derive(Debug, Clone, Default)]
pub(super) struct LateQueries(Vec<(Stamp, u8)>);

impl LateQueries {
    #[cfg(feature = "model")]
    pub(super) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("late queries", self.0.len(), MAX_LATE);
    }
}

impl<P: Profile, O: Output<P>> Notifier<'_, P, O> {
    /// Hands a query of this `age` to the user, drops it, or asks its origin first.
    pub(super) fn publish_query(
        &mut self,
        query: &Notice<P::Body>,
        age: Duration,
        timeout: Duration,
    ) {
        // An age that is above the timeout may include the guess of a member that stood still.
        if age <= UNCONFIRMED_AGE && (age < timeout || !self.is_late(age)) {
            return self.publish_if_open(query, age, timeout);
        }
        let late = &mut self.user_events.late_queries.0;
        if late.len() == MAX_LATE {
            late.remove(0);
            self.cx.stats.events_old += 1;
        }
        late.push((query.stamp, REPEATS));
        self.ask_origin(query.stamp);
    }

    fn publish_if_open(&mut self, query: &Notice<P::Body>, age: Duration, timeout: Duration) {
        if age >= timeout {
            self.cx.stats.events_old += 1;
            return;
        }
        let query = Notice { hop: Hop::with_age(age), ..query.clone() };
        self.out.deliver(&self.cx.table.profiles, &query, Arrival::default());
    }

    fn origin_of(&self, stamp: Stamp) -> Option<MemberIdx> {
        self.out.origin_of(&self.cx.table.profiles, self.user_events.archive.notice(stamp)?)
    }

    fn ask_origin(&mut self, stamp: Stamp) {
        let origin = self.live_member(self.origin_of(stamp));
        if let Some(origin) = origin.filter(|it| *it != self.cx.table.me) {
            self.transmit_notices(Dest::Member(origin), NoticeMessage::Fetch(&[stamp]));
        }
    }

    /// Asks the origins again, and drops the queries that none has confirmed. Call it in each
    /// period.
    pub(crate) fn repeat_questions(&mut self) {
        for (stamp, repeats) in std::mem::take(&mut self.user_events.late_queries.0) {
            if repeats == 0 {
                self.cx.stats.events_old += 1;
                continue;
            }
            self.user_events.late_queries.0.push((stamp, repeats - 1));
            self.ask_origin(stamp);
        }
    }

    /// Handles a further copy of an event. One from the origin decides on a late query.
    pub(super) fn handle_confirmation(
        &mut self,
        now: Time,
        from: MemberIdx,
        copy: &Notice<P::Body>,
    ) {
        let late = &self.user_events.late_queries.0;
        let Some(position) = late.iter().position(|(stamp, _)| *stamp == copy.stamp) else {
            return;
        };
        // After a standstill, the copy may be as old as the query.
        let may_be_stale = self.user_events.ages.backlog_age(now) > Duration::ZERO;
        if may_be_stale || self.origin_of(copy.stamp) != Some(from) {
            return;
        }
        // The body in the archive is the one whose signature was checked.
        if let Some(age) = copy.hop.age()
            && let Some(query) = self.user_events.archive.notice(copy.stamp).cloned()
            && let Purpose::Query { timeout } = query.purpose()
        {
            self.user_events.late_queries.0.remove(position);
            self.publish_if_open(&query, age, timeout);
        }
    }
}
