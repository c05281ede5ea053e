//! The backlog: spreads the bursts of many senders over time, so that no archive overflows.
//!
//! A node cannot know that others send at the same moment. So it gossips only its share of an
//! archive at once, its window. Further events are accepted and wait here. The window opens again
//! when the events that are on their way have spread. It doubles while few others send.
//!
//! A backlog takes any burst that fits. If it lasts, it rejects events that would wait for long.

use std::collections::VecDeque;
use std::time::Duration;

use super::Notifier;
use super::archive::{MAX_BODIES, MAX_BURST_BODIES, MAX_BURST_BYTES, MAX_BYTES, OVERHEAD};
use crate::engine::output::{Output, Profile};
use crate::error::EventError;
use crate::event_envelope::{Body, Notice, Stamp};
use crate::time::Time;

/// Bytes of the windows of all members together. The archive has earlier events too.
const ALL_WINDOWS: usize = MAX_BURST_BYTES - MAX_BYTES;
/// Least bytes that an event takes of a window, so that windows also limit the number of events.
const MIN_COST: usize = MAX_BURST_BYTES / MAX_BURST_BODIES;
/// Number of queued events above which no window opens. About this many spread in one interval.
const LONG_QUEUE: usize = 512;
/// Number of gossip intervals after which a backlog is no single burst any more.
const BURST: u32 = 5;
/// Longest expected wait, in gossip intervals, with which such a backlog accepts an event.
const MAX_WAIT: u32 = 7;

/// This node's events that its user has received already, and that wait for a window.
#[derive(Debug, Clone)]
pub(super) struct Backlog<B> {
    events: VecDeque<(Stamp, B)>,
    bytes: usize,
    /// Size of the window if it has grown beyond this node's share, else 0.
    grown_window: usize,
    /// Cost of this node's events since the window has opened, and of those of other members.
    sent: usize,
    received: usize,
    /// Earliest time of the next window.
    next_window: Time,
    /// The time since which events have waited, and the number that have left since then. Both
    /// cover the last seconds at most.
    drain: (Time, u32),
}

fn cost(len: usize) -> usize {
    (OVERHEAD + len).max(MIN_COST)
}

impl<B: Body> Backlog<B> {
    pub(super) fn new() -> Self {
        let events = VecDeque::new();
        let (next_window, drain) = Default::default();
        Self { events, bytes: 0, grown_window: 0, sent: 0, received: 0, next_window, drain }
    }

    pub(super) fn count(&self) -> usize {
        self.events.len()
    }

    /// Counts a new event of another member.
    pub(super) fn count_received(&mut self, len: usize) {
        self.received = self.received.saturating_add(cost(len));
    }

    /// Removes a query that was closed.
    pub(super) fn remove(&mut self, id: u64) {
        let at = self.events.iter().position(|(stamp, _)| stamp.id == id);
        if let Some((_, body)) = at.and_then(|at| self.events.remove(at)) {
            self.bytes -= body.wire_len();
        }
    }

    fn pop(&mut self) -> Option<(Stamp, B)> {
        let (stamp, body) = self.events.pop_front()?;
        self.bytes -= body.wire_len();
        self.drain.1 = self.drain.1.saturating_add(1);
        Some((stamp, body))
    }

    /// Returns true if events have waited for a while, and a further one would wait too long at the
    /// rate at which they leave. `interval` is the gossip interval.
    fn is_overloaded(&mut self, now: Time, interval: Duration) -> bool {
        let (since, left) = &mut self.drain;
        if self.events.is_empty() {
            (*since, *left) = (now, 0);
        }
        let lasted = now.since(*since);
        let is_overloaded = lasted >= BURST * interval
            && lasted.saturating_mul(self.events.len() as u32)
                > (MAX_WAIT * interval).saturating_mul(*left);
        if lasted > 4 * BURST * interval {
            (*since, *left) = (*since + lasted / 2, *left / 2);
        }
        is_overloaded
    }

    /// Takes room for an event from the window, if it has enough. A new window takes any event.
    fn take_room(&mut self, len: usize, share: usize) -> bool {
        let fits = self.sent == 0 || self.sent + cost(len) <= share.max(self.grown_window);
        if fits {
            self.sent += cost(len);
        }
        fits
    }

    /// Opens a new window. It doubles if events still wait, and the others have sent less in the
    /// last window than this node.
    fn open_window(&mut self, next_window: Time) {
        let sends_most = !self.events.is_empty() && self.received < self.sent;
        self.grown_window = if sends_most { (2 * self.sent).min(MAX_BYTES) } else { 0 };
        self.sent = 0;
        self.received = 0;
        self.next_window = next_window;
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(
        &self,
        queued: usize,
        visit: &mut dyn FnMut(&'static str, usize, usize),
    ) {
        visit("event backlog", self.count() + queued, MAX_BODIES);
        visit("event backlog bytes", self.bytes, MAX_BYTES);
    }
}

impl<P: Profile, O: Output<P>> Notifier<'_, P, O> {
    /// Takes room for a new event from the window. Returns false if the event has to wait, because
    /// there is no room or earlier events wait.
    pub(super) fn take_window(&mut self, now: Time, len: usize) -> bool {
        self.user_events.backlog.events.is_empty() && self.take_room(now, len)
    }

    /// Takes room for an event from the window, or returns false. First opens a new window if one
    /// is due, the queued events have mostly spread, and the archive has room. A single-node
    /// cluster needs no window.
    fn take_room(&mut self, now: Time, len: usize) -> bool {
        if self.cx.table.others() == 0 {
            return true;
        }
        let has_spread =
            self.user_events.queue.len() + self.user_events.tree.waiting() <= LONG_QUEUE;
        if now >= self.user_events.backlog.next_window && has_spread && self.has_room(now, len) {
            self.user_events.backlog.open_window(now + self.cx.config.gossip_interval);
        }
        self.user_events.backlog.take_room(len, ALL_WINDOWS / self.cx.table.n().max(1))
    }

    /// Delivers an event to this node's user, and keeps it for a later window. Fails if too much
    /// waits. The clock does not advance, because other members must not learn of the event yet.
    pub(super) fn add_to_backlog(
        &mut self,
        now: Time,
        id: u64,
        body: P::Body,
    ) -> Result<Stamp, EventError> {
        let backlog = &mut self.user_events.backlog;
        let is_overloaded = backlog.is_overloaded(now, self.cx.config.gossip_interval);
        let waiting = backlog.count() + self.user_events.queue.len();
        if is_overloaded || waiting >= MAX_BODIES || backlog.bytes + body.wire_len() > MAX_BYTES {
            return Err(EventError::Busy { waiting });
        }
        let latest = backlog.events.back().map_or(0, |(stamp, _)| stamp.ltime);
        let stamp = Stamp { ltime: self.event_time_after(latest), id };
        self.user_events.backlog.bytes += body.wire_len();
        self.user_events.backlog.events.push_back((stamp, body.clone()));
        self.publish_events(now, &[Notice::own(stamp, [].into(), body)]);
        Ok(stamp)
    }

    /// Gossips the events of the backlog for which the window has room.
    pub(crate) fn send_backlog(&mut self, now: Time) {
        while let Some((_, body)) = self.user_events.backlog.events.front()
            && self.take_room(now, body.wire_len())
            && let Some((stamp, body)) = self.user_events.backlog.pop()
        {
            self.send_delivered_event(now, stamp, body);
        }
    }

    /// Gossips all events of the backlog, because this node leaves.
    pub(crate) fn flush_backlog(&mut self, now: Time) {
        while let Some((stamp, body)) = self.user_events.backlog.pop() {
            self.send_delivered_event(now, stamp, body);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fills the window with small events. Returns their number.
    fn fill(backlog: &mut Backlog<u32>) -> usize {
        std::iter::from_fn(|| backlog.take_room(10, 4 * MIN_COST).then_some(())).count()
    }

    #[test]
    fn window_doubles_until_others_send() {
        let mut backlog = Backlog::new();
        backlog.events.push_back((Stamp { ltime: 1, id: 1 }, 10));
        let mut windows = Vec::new();
        for received in [0, 0, 16, 0] {
            windows.push(fill(&mut backlog));
            (0..received).for_each(|_| backlog.count_received(10));
            backlog.open_window(Time::ZERO);
        }
        assert_eq!(windows, [4, 8, 16, 4]);
    }

    #[test]
    fn lasting_backlog_rejects_a_long_wait() {
        let (mut backlog, interval) = (Backlog::<u32>::new(), Duration::from_millis(200));
        let at = |millis| Time::ZERO + Duration::from_millis(millis);
        assert!(!backlog.is_overloaded(at(9_000), interval));
        backlog.events.extend([(Stamp::default(), 0); 1_000]);
        assert!(!backlog.is_overloaded(at(9_900), interval), "it is a single burst so far");
        let is_overloaded = [400, 100].map(|count| {
            (0..count).for_each(|_| _ = backlog.pop());
            backlog.is_overloaded(at(10_000), interval)
        });
        assert_eq!(is_overloaded, [true, false]);
    }

    #[test]
    fn new_window_takes_an_event_above_its_size() {
        let mut backlog = Backlog::<u32>::new();
        assert_eq!([60_000, 1].map(|len| backlog.take_room(len, MIN_COST)), [true, false]);
    }
}
