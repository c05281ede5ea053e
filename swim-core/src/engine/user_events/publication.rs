//! Publication: decides which of the delivered events and queries this node's user gets.
//!
//! All of them are archived and ordered alike, so that members agree on the events that exist.

use std::time::Duration;

use super::Notifier;
use super::repair::ON_THE_WAY;
use crate::engine::output::{Output, Profile};
use crate::event_envelope::{Arrival, Notice, Purpose};
use crate::time::Time;

impl<P: Profile, O: Output<P>> Notifier<'_, P, O> {
    /// Hands delivered events to this node's user.
    pub(super) fn publish_events(&mut self, now: Time, delivered: &[Notice<P::Body>]) {
        for notice in delivered {
            self.publish(now, notice);
        }
    }

    fn publish(&mut self, now: Time, notice: &Notice<P::Body>) {
        let (events, stamp) = (&*self.user_events, notice.stamp);
        let uptime = events.ages.uptime(now);
        // An own event that is not sent yet is not in the archive.
        let age = events.archive.age(stamp, uptime).or(notice.hop.age()).unwrap_or_default();
        let is_missed = age > uptime;
        let is_before_join = is_missed || events.catch_up.is_before_join(stamp.ltime);
        let is_old = match notice.purpose() {
            Purpose::Event if is_missed && !events.catch_up.is_due(stamp, age) => true,
            Purpose::Event => events.catch_up.was_delivered(stamp),
            // The origin waits for no member that joins after its query.
            Purpose::Query { .. } | Purpose::KeyQuery => is_before_join,
        };
        if is_old {
            self.cx.stats.events_old += 1;
            self.user_events.catch_up.skip_upto(stamp.ltime.min(self.user_events.clock));
            return;
        }
        let is_late = is_before_join || self.is_late(age + events.ages.backlog_age(now));
        let arrival = Arrival { id: stamp.id, is_late, is_missed };
        match notice.purpose() {
            Purpose::Query { timeout } => self.publish_query(notice, age, timeout),
            Purpose::Event if self.wait_for_missed_events(now, notice) => {}
            Purpose::Event | Purpose::KeyQuery => {
                self.out.deliver(&self.cx.table.profiles, notice, arrival);
            }
        }
    }

    /// Returns true if gossip has ended for an event of this age.
    pub(super) fn is_late(&self, age: Duration) -> bool {
        age > ON_THE_WAY * self.cx.config.gossip_interval
    }
}
