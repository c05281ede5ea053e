//! The archive of received events: IDs, and the bodies that can still be sent. Both are bounded.
//! A `Notice` is an event, and a `Stamp` is its ID, which begins with a Lamport time.
//!
//! When there are too many IDs, the lowest ones are removed and a floor rises. An unknown event at
//! or below the floor may have been removed before, so it is not delivered.
//!
//! IDs above this node's clock are removed before the lowest ones, starting with the highest, and a
//! roof sinks. Unknown events at or above the roof are not delivered until the clock reaches it. So
//! a flood of forged IDs does not make the next events of honest members look old.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Included};
use std::time::Duration;

use crate::engine::min_max_heap::Handle;
use crate::event_envelope::{Body, Notice, Stamp};
use crate::time::{Time, micros};

/// Maximum number of event IDs in the archive.
const MAX_IDS: usize = 32_768;
/// Maximum number of events with a body, unless members still need them.
pub(super) const MAX_BODIES: usize = 8_192;
/// Maximum bytes of all bodies, with [`OVERHEAD`] for each, unless members still need them.
pub(super) const MAX_BYTES: usize = 4 << 20;
pub(super) const OVERHEAD: usize = 200;
/// The limits for bodies that members still need, after many have sent at the same moment.
/// They suffice for about 450 members that send 60 kB each. Beyond that, events can be lost.
pub(super) const MAX_BURST_BODIES: usize = MAX_IDS;
pub(super) const MAX_BURST_BYTES: usize = 32 << 20;

/// An event that was received or sent.
#[derive(Debug, Clone)]
pub(crate) struct ArchivedEvent<B> {
    /// The event with its body; `None` after the body was dropped.
    pub(crate) notice: Option<Notice<B>>,
    /// The uptime of this node at which the event had the age that its notice states, in µs.
    arrived: u64,
    /// True for a query that this node has sent, in any of its runs.
    pub(super) is_own_query: bool,
    /// Place in the queue while the event waits to be gossiped.
    pub(crate) queued: Option<Handle>,
    /// While the event has gone only along the tree, the time until which a gossiped copy makes
    /// this node gossip it too. Otherwise zero.
    pub(super) only_by_tree: Time,
    /// Number of predecessors that the event waits for; 0 once it is delivered.
    pub(crate) missing: u8,
}

impl<B: Body> ArchivedEvent<B> {
    /// Returns the age at this node's `uptime`; `None` without a body.
    pub(super) fn age(&self, uptime: Duration) -> Option<Duration> {
        let kept = uptime.saturating_sub(Duration::from_micros(self.arrived));
        Some(self.notice.as_ref()?.hop.age().unwrap_or_default().saturating_add(kept))
    }
}

/// The events by their IDs.
#[derive(Debug, Clone)]
pub(crate) struct Archive<B> {
    entries: BTreeMap<Stamp, ArchivedEvent<B>>,
    /// The events with a body, in the order of arrival.
    arrivals: VecDeque<(Time, Stamp)>,
    bytes: usize,
    floor: u64,
    /// Unknown events at or above this time are not delivered until the clock reaches it.
    roof: u64,
    /// Lamport time at which this node's history with other members began. Earlier events are
    /// neither fetched nor waited for. If they arrive and are above the floor, they are delivered,
    /// because the clocks of other members may be behind.
    begin: u64,
    /// Latest Lamport time of an event whose body was dropped. Times above the clock do not count.
    dropped: u64,
    /// The delivered events that [`clear`](Self::clear) has removed, up to [`MAX_IDS`]. A former
    /// member may send them again.
    cleared: BTreeSet<Stamp>,
}

impl<B: Body> Archive<B> {
    pub(crate) fn new(floor: u64) -> Self {
        Self {
            entries: BTreeMap::new(),
            arrivals: VecDeque::new(),
            bytes: 0,
            floor,
            roof: 0,
            begin: 0,
            dropped: 0,
            cleared: BTreeSet::new(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn get(&self, stamp: Stamp) -> Option<&ArchivedEvent<B>> {
        self.entries.get(&stamp)
    }

    pub(crate) fn get_mut(&mut self, stamp: Stamp) -> Option<&mut ArchivedEvent<B>> {
        self.entries.get_mut(&stamp)
    }

    /// Returns an event that still has its body.
    pub(crate) fn notice(&self, stamp: Stamp) -> Option<&Notice<B>> {
        self.get(stamp)?.notice.as_ref()
    }

    /// Returns true if an event that is not in the archive must not be delivered. It may have been
    /// delivered and removed, or be from before the join.
    pub(crate) fn is_past(&self, stamp: Stamp, clock: u64) -> bool {
        let is_above_roof = self.roof > clock && stamp.ltime >= self.roof;
        stamp.ltime <= self.floor || is_above_roof || self.cleared.contains(&stamp)
    }

    /// Returns true if no event has to wait for this one: it is delivered or too old to fetch.
    pub(crate) fn is_settled(&self, stamp: Stamp) -> bool {
        match self.get(stamp) {
            Some(entry) => entry.missing == 0,
            None => stamp.ltime <= self.floor.max(self.begin) || self.cleared.contains(&stamp),
        }
    }

    /// Returns the age of an event that still has its body, at this node's `uptime`.
    pub(super) fn age(&self, stamp: Stamp, uptime: Duration) -> Option<Duration> {
        self.get(stamp)?.age(uptime)
    }

    pub(super) fn insert(
        &mut self,
        now: Time,
        uptime: Duration,
        notice: Notice<B>,
        is_own_query: bool,
    ) {
        let stamp = notice.stamp;
        self.bytes += OVERHEAD + notice.body_len();
        self.arrivals.push_back((now, stamp));
        let (notice, arrived) = (Some(notice), micros(uptime));
        let entry = ArchivedEvent {
            notice,
            arrived,
            is_own_query,
            queued: None,
            only_by_tree: Time::ZERO,
            missing: 0,
        };
        self.entries.insert(stamp, entry);
        debug_assert!(self.entries.len() <= MAX_IDS && self.arrivals.len() <= self.entries.len());
    }

    /// Returns the next event to remove before one with `len` bytes is added. The flag is true if
    /// its ID must go too, and false if only its body must go. Returns `None` if there is room, or
    /// if the oldest body `is_needed` and the limits of a burst allow it to stay.
    pub(super) fn next_surplus(
        &self,
        len: usize,
        clock: u64,
        is_needed: impl Fn(Time, &ArchivedEvent<B>) -> bool,
    ) -> Option<(Stamp, bool)> {
        // The oldest body stays while members need it, but not beyond the limits of a burst.
        let is_at_burst_limit = self.arrivals.len() >= MAX_BURST_BODIES
            || self.bytes + OVERHEAD + len > MAX_BURST_BYTES;
        if let Some((arrived, oldest)) = self.next_to_drop(len).next()
            && (is_at_burst_limit || !is_needed(arrived, oldest))
        {
            return self.arrivals.front().map(|&(_, stamp)| (stamp, false));
        }
        if self.entries.len() < MAX_IDS {
            return None;
        }
        // The highest ID goes first if it is above the clock, because it may be forged.
        let highest = *self.entries.keys().next_back()?;
        let lowest = *self.entries.keys().next()?;
        let removed = if highest.ltime > clock { highest } else { lowest };
        Some((removed, true))
    }

    /// Returns the oldest events, with their times of arrival, whose bodies must go so that a new
    /// one of `len` bytes stays within [`MAX_BODIES`] and [`MAX_BYTES`].
    pub(crate) fn next_to_drop(
        &self,
        len: usize,
    ) -> impl Iterator<Item = (Time, &ArchivedEvent<B>)> {
        let mut excess_count = (self.arrivals.len() + 1).saturating_sub(MAX_BODIES);
        let mut excess_bytes = (self.bytes + OVERHEAD + len).saturating_sub(MAX_BYTES);
        let oldest = self.arrivals.iter().filter_map(|&(at, stamp)| Some((at, self.get(stamp)?)));
        oldest.take_while(move |(_, entry)| {
            let must_drop = excess_count > 0 || excess_bytes > 0;
            excess_count = excess_count.saturating_sub(1);
            let freed = entry.notice.as_ref().map_or(0, Notice::body_len);
            excess_bytes = excess_bytes.saturating_sub(OVERHEAD + freed);
            must_drop
        })
    }

    /// Drops the body of an event. O(1) for the oldest one.
    pub(crate) fn drop_body(&mut self, stamp: Stamp, clock: u64) {
        let Some(notice) = self.entries.get_mut(&stamp).and_then(|entry| entry.notice.take())
        else {
            return;
        };
        self.bytes -= OVERHEAD + notice.body_len();
        if stamp.ltime <= clock {
            self.dropped = self.dropped.max(stamp.ltime);
        }
        if let Some(at) = self.arrivals.iter().position(|&(_, held)| held == stamp) {
            self.arrivals.remove(at);
        }
    }

    /// Returns the Lamport time above which events are from after the join, and have their bodies.
    pub(crate) fn whole_above(&self) -> u64 {
        self.floor.max(self.begin).max(self.dropped)
    }

    /// Begins this node's history with other members at `clock`. Earlier events are not fetched.
    pub(crate) fn begin(&mut self, clock: u64) {
        self.begin = self.begin.max(clock);
        if self.is_empty() {
            // The floor may be the clock from before a restart, which can be ahead of the cluster.
            // New events below it must be delivered. So the floor sinks, and its old value only
            // limits what is fetched.
            self.begin = self.begin.max(self.floor);
            self.floor = self.floor.min(clock);
        }
    }

    /// Lowers the floor of a new archive, so that the events above `clock` are fetched.
    pub(super) fn reopen(&mut self, clock: u64) {
        self.floor = self.floor.min(clock);
    }

    /// Raises the floor to `clock`, so that unknown events up to that time are not delivered.
    pub(crate) fn close(&mut self, clock: u64) {
        self.floor = self.floor.max(clock);
    }

    /// Removes all events, but keeps the floor. Those that were delivered are not delivered again.
    pub(crate) fn clear(&mut self) {
        let mut cleared = std::mem::take(&mut self.cleared);
        let delivered = self.entries.iter().filter(|(_, entry)| entry.missing == 0);
        cleared.extend(delivered.map(|(stamp, _)| *stamp));
        while cleared.len() > MAX_IDS {
            cleared.pop_first();
        }
        *self = Self { begin: self.begin, cleared, ..Self::new(self.floor) };
    }

    /// Returns the IDs of events with times above `above`, up to `upto`.
    pub(crate) fn between(
        &self,
        above: u64,
        upto: u64,
    ) -> impl DoubleEndedIterator<Item = Stamp> + '_ {
        let last = |ltime| Stamp { ltime, id: u64::MAX };
        let range = (Excluded(last(above)), Included(last(upto.max(above))));
        self.entries.range(range).map(|(stamp, _)| *stamp)
    }

    /// Returns how many events with a body arrived in the last `time`.
    pub(crate) fn count_since(&self, now: Time, time: Duration) -> usize {
        self.arrivals.len() - self.arrivals.partition_point(|&(at, _)| now.since(at) >= time)
    }

    /// Returns true if no event arrived after `then`.
    pub(crate) fn is_quiet_since(&self, then: Time) -> bool {
        self.arrivals.back().is_none_or(|(at, _)| *at <= then)
    }

    /// Returns the last Lamport time up to which all events in the archive had arrived by `then`.
    pub(crate) fn settled_upto(&self, then: Time) -> u64 {
        let arrived_later = self.arrivals.iter().rev().take_while(|(at, _)| *at > then);
        match arrived_later.map(|(_, stamp)| stamp.ltime).min() {
            Some(lowest) => lowest.saturating_sub(1),
            None => self.entries.keys().next_back().map_or(0, |stamp| stamp.ltime),
        }
    }

    /// Like [`settled_upto`](Self::settled_upto), but rounded down to an archived event's time.
    /// This node may lack events in the gap above that one, so a comparison must include the gap.
    pub(super) fn last_before(&self, then: Time) -> u64 {
        let settled = self.settled_upto(then);
        self.between(0, settled).next_back().map_or(0, |stamp| stamp.ltime)
    }

    /// Removes an ID to make room. Its event must not be delivered again, so the floor rises to an
    /// ID at or below the clock, and the roof sinks to an ID above the clock.
    pub(crate) fn forget(&mut self, stamp: Stamp, clock: u64) {
        self.entries.remove(&stamp);
        let has_roof = self.roof > clock;
        if stamp.ltime <= clock {
            self.floor = self.floor.max(stamp.ltime);
        } else if !has_roof || stamp.ltime < self.roof {
            self.roof = stamp.ltime;
        }
    }

    /// Checks the bounds and the sum of bytes.
    #[cfg(test)]
    pub(crate) fn check(&self) {
        assert!(self.entries.len() <= MAX_IDS && self.arrivals.len() <= MAX_BURST_BODIES);
        assert!(self.bytes <= MAX_BURST_BYTES);
        if self.arrivals.len().is_multiple_of(1_000) {
            let kept = self.entries.values().filter_map(|entry| entry.notice.as_ref());
            assert_eq!(self.bytes, kept.map(|notice| OVERHEAD + notice.body_len()).sum::<usize>());
        }
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("event IDs", self.entries.len(), MAX_IDS);
        visit("cleared event IDs", self.cleared.len(), MAX_IDS);
        visit("event bodies", self.arrivals.len(), MAX_BODIES);
        visit("event bytes", self.bytes, MAX_BYTES);
        visit("event bodies in a burst", self.arrivals.len(), MAX_BURST_BODIES);
        visit("event bytes in a burst", self.bytes, MAX_BURST_BYTES);
    }
}
