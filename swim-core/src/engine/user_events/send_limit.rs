//! The limit for this node's events: it accepts no more than members can keep until all have them.
//!
//! Events that are too long for a datagram are fetched from other members, so no member may drop
//! them too early. Events of other nodes count too, but this node learns of them later. So it also
//! limits the rate of its own long events. The backlog keeps the bursts of many nodes apart.

use std::time::Duration;

use super::Notifier;
use super::archive::{ArchivedEvent, MAX_BYTES};
use super::fetch::LAST_REQUEST;
use super::repair::ON_THE_WAY;
use crate::engine::output::{Output, Profile};
use crate::error::EventError;
use crate::event_envelope::{Body, Notice};
use crate::time::Time;

/// Number of gossip intervals after which hardly a member still requests a long event.
const FETCHED: u32 = ON_THE_WAY + LAST_REQUEST;
/// Number of gossip intervals by which the long events of all nodes together may be ahead of their
/// rate. They then fill an archive, apart from [`RESERVED`].
const BURST: u32 = FETCHED * 7 / 8;
/// Least number of intervals by which one node may be ahead, in clusters of any size. In this time,
/// a node learns of the events that others send.
const MIN_BURST: u32 = 2;
/// Bytes that long events leave free, so that others, such as queries, can still be sent.
const RESERVED: usize = MAX_BYTES / 8;
/// About the most bytes that the IDs of an event and its predecessors take beside the body.
const IDS: usize = 100;

/// Decides which archived events other members may still need.
#[derive(Clone, Copy)]
pub(super) struct Retention {
    now: Time,
    gossip_interval: Duration,
    max_gossiped_len: usize,
}

impl Retention {
    /// Returns true while an event is gossiped, or may still be on its way. A long one is needed
    /// for longer, because members fetch it.
    pub(super) fn keeps<B: Body>(self, arrived: Time, event: &ArchivedEvent<B>) -> bool {
        let len = event.notice.as_ref().map_or(0, Notice::body_len);
        let intervals = if IDS + len > self.max_gossiped_len { FETCHED } else { ON_THE_WAY };
        event.queued.is_some() || self.now.since(arrived) < intervals * self.gossip_interval
    }
}

impl<P: Profile, O: Output<P>> Notifier<'_, P, O> {
    pub(super) fn retention(&self, now: Time) -> Retention {
        // In a single-node cluster, an interval of zero keeps no event for other members.
        let has_others = self.cx.table.others() > 0;
        let gossip_interval =
            if has_others { self.cx.config.gossip_interval } else { Duration::ZERO };
        Retention { now, gossip_interval, max_gossiped_len: self.max_gossiped_len() }
    }

    /// Returns true if an event of `len` bytes displaces none that other members may still need.
    pub(super) fn has_room(&self, now: Time, len: usize) -> bool {
        let retention = self.retention(now);
        let mut displaced = self.user_events.archive.next_to_drop(self.room_for(len));
        !displaced.any(|(arrived, event)| retention.keeps(arrived, event))
    }

    /// Returns true if an event of `len` bytes is fetched, because it does not fit into a datagram.
    fn is_long(&self, len: usize) -> bool {
        IDS + len > self.max_gossiped_len()
    }

    /// Returns the free bytes that an event needs in the archive. A long one must leave a reserve.
    pub(super) fn room_for(&self, len: usize) -> usize {
        if self.is_long(len) { len + RESERVED } else { len }
    }

    /// Returns [`EventError::Busy`] if an event of `len` bytes would displace one that other
    /// members may still need, or would exceed this node's rate of long events.
    pub(super) fn check_room(&self, now: Time, len: usize) -> Result<(), EventError> {
        let others = self.cx.table.others() as u32;
        if others == 0 {
            return Ok(());
        }
        let events = &self.user_events;
        // This node may be ahead of the rate of long events by its share of a burst.
        let burst = (BURST / (others + 1)).max(MIN_BURST) * self.cx.config.gossip_interval;
        let ahead = events.paced_until.since(now);
        // A node that is within its rate may send an event of any length.
        let exceeds_rate =
            self.is_long(len) && !ahead.is_zero() && ahead + self.time_at_rate(len) > burst;
        if exceeds_rate || !self.has_room(now, len) {
            let recent = events.archive.count_since(now, FETCHED * self.cx.config.gossip_interval);
            return Err(EventError::Busy { waiting: recent.max(events.queue.len()) });
        }
        Ok(())
    }

    /// Counts a new event of this node against the rate of long events.
    pub(super) fn count_against_rate(&mut self, now: Time, len: usize) {
        if self.is_long(len) && self.cx.table.others() > 0 {
            let time = self.time_at_rate(len);
            let paced_until = &mut self.user_events.paced_until;
            *paced_until = (*paced_until).max(now) + time;
        }
    }

    /// Returns the time that `len` bytes take at the rate of the long events of all nodes. At that
    /// rate, they fill an archive just when the first of them is no longer needed.
    fn time_at_rate(&self, len: usize) -> Duration {
        FETCHED * self.cx.config.gossip_interval * len as u32 / MAX_BYTES as u32
    }
}
