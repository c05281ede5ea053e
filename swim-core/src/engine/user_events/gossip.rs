//! Gossip of user events: in datagrams shared with updates, and in separate rounds for new events.
//!
//! While both updates and events wait, updates fill at most three quarters of a datagram.
//! A `Notice` is an event, and a `Stamp` is its ID.

use super::age::Aging;
use super::{CHECKS, Notifier, UserEvents};
use crate::engine::dissemination::broadcast_queue::{MOST_SENT, Priority, RECEIVED, Urgency};
use crate::engine::dissemination::gossip_round::GATHER;
use crate::engine::dissemination::piggyback::MISFITS;
use crate::engine::message::{Dest, MemberIdx, NoticeMessage};
use crate::engine::min_max_heap::Heap;
use crate::engine::output::{Output, Profile};
use crate::engine::table::SENT;
use crate::engine::table::sample::Sample;
use crate::engine::timers::Timer;
use crate::event_envelope::{Body, Notice, Stamp};
use crate::rng::SwimRng;
use crate::time::Time;
use crate::wire_size;

/// Maximum number of datagrams to one member in a round. With the default gossip interval, a member
/// then gets at most 400 a second, which leaves much room below its rate limit.
const MAX_DATAGRAMS: usize = 8;
/// About the number of events in a datagram. While more wait, the next round starts before the
/// gossip interval ends.
const FEW: usize = 16;

/// An event that waits to be gossiped.
#[derive(Debug, Clone, Copy)]
struct QueuedEvent {
    stamp: Stamp,
    /// True if this node sent the event itself.
    own: bool,
    /// Number of the last message in which this node received the event again.
    received: u64,
}

/// The events that wait to be gossiped. Those sent least often come first, then the oldest.
#[derive(Debug, Clone)]
pub(super) struct EventQueue<B> {
    heap: Heap<Priority, QueuedEvent>,
    /// Number of events queued so far.
    queued: u64,
    /// Number of further rounds that start early, because this node sent an event.
    early_rounds: u32,
    walk: Walk,
    /// The events in the last message. The buffer is reused.
    batch: Vec<Notice<B>>,
    /// Events taken out of the heap until a batch or a round is complete. The buffer is reused.
    taken: Vec<(Priority, QueuedEvent)>,
}

impl<B> EventQueue<B> {
    pub(super) fn new() -> Self {
        Self {
            heap: Heap::default(),
            queued: 0,
            early_rounds: 0,
            walk: Walk::default(),
            batch: Vec::new(),
            taken: Vec::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.heap.len()
    }

    pub(super) fn clear(&mut self) {
        while self.heap.pop().is_some() {}
    }

    /// Returns true if the next round must start before the gossip interval ends. This is so while
    /// an event was never sent, this node has just sent an event, or many events wait.
    fn is_urgent(&self) -> bool {
        let Some((first, _)) = self.heap.peek() else { return false };
        first.sent() == 0 || self.early_rounds > 0 || self.len() > FEW
    }
}

/// A walk over all positions of the probe ring. It visits each member once before it repeats one.
///
/// Start and stride are random. Members that joined together have the same ring, and would
/// otherwise all send to the same few members.
#[derive(Debug, Clone, Default)]
struct Walk {
    position: usize,
    stride: usize,
    /// Positions of this pass that are still to be visited.
    left: usize,
    /// Length of the ring in this pass.
    len: usize,
}

impl Walk {
    /// Returns the next of `len` positions; `len` is not 0. Starts a new pass when `len` changes,
    /// because the old stride may miss positions.
    fn next(&mut self, len: usize, rng: &mut SwimRng) -> usize {
        if self.left == 0 || self.len != len {
            self.left = len;
            self.len = len;
            self.position = rng.below(len);
            self.stride = 1 + rng.below(len);
            // Only a stride without a common divisor with `len` visits each position.
            while gcd(self.stride, len) > 1 {
                self.stride = self.stride % len + 1;
            }
        }
        self.left -= 1;
        self.position = (self.position + self.stride) % len;
        self.position
    }
}

fn gcd(a: usize, b: usize) -> usize {
    if b == 0 { a } else { gcd(b, a % b) }
}

/// Returns an event as it is gossiped: without its body if it takes more than `max_len` bytes.
fn gossip_form<B: Body>(notice: Notice<B>, max_len: usize) -> Notice<B> {
    if wire_size::notice(&notice) <= max_len { notice } else { notice.announced() }
}

impl<B: Body> UserEvents<B> {
    fn enqueue(&mut self, stamp: Stamp, own: bool) {
        self.queue.queued += 1;
        // Unlike with updates, the oldest goes first: other members may hold events back for it.
        let priority = Priority::new(Urgency::CanWait, 0, u64::MAX - self.queue.queued);
        self.requeue(priority, QueuedEvent { stamp, own, received: 0 });
    }

    fn requeue(&mut self, priority: Priority, event: QueuedEvent) {
        if let Some(entry) = self.archive.get_mut(event.stamp) {
            entry.queued = Some(self.queue.heap.push(priority, event));
        }
    }

    /// Takes an event out of the queue. Returns true if it was there.
    pub(super) fn dequeue(&mut self, stamp: Stamp) -> bool {
        let Some(entry) = self.archive.get_mut(stamp) else { return false };
        let Some(handle) = entry.queued.take() else { return false };
        self.queue.heap.remove(handle).is_some()
    }

    /// Counts a queued event that another member gossips too, once per message. The event leaves
    /// the queue when the count reaches `limit`.
    ///
    /// While few events wait, nothing is counted. A member that missed the event might then receive
    /// no later event that reveals the gap.
    fn count_duplicate(&mut self, stamp: Stamp, message: u64, limit: u32) {
        if self.queue.len() <= FEW {
            return;
        }
        let queued = self.archive.get(stamp).and_then(|entry| entry.queued);
        let Some(handle) = queued else { return };
        let Some((priority, event)) = self.queue.heap.get(handle) else { return };
        if event.own || event.received == message {
            return;
        }
        self.dequeue(stamp);
        let priority = priority.after(RECEIVED);
        if priority.sent() < limit {
            self.requeue(priority, QueuedEvent { received: message, ..event });
        }
    }

    /// Takes the next events that fit into `room` bytes, and counts each as sent. Bodies of events
    /// above `max_len` bytes are left out. Call [`requeue_taken`](Self::requeue_taken) afterwards.
    fn next_batch(
        &mut self,
        aging: Aging<'_>,
        room: usize,
        max_len: usize,
        limit: u32,
    ) -> &[Notice<B>] {
        self.queue.batch.clear();
        let mut left = room.saturating_sub(wire_size::NOTICES);
        let mut misfits = 0;
        while misfits < MISFITS {
            let Some((priority, event)) = self.queue.heap.pop() else { break };
            let Some(entry) = self.archive.get_mut(event.stamp) else { continue };
            entry.queued = None;
            let Some(notice) = aging.of(entry) else { continue };
            let notice = gossip_form(notice, max_len);
            let len = wire_size::notice(&notice);
            if len > left {
                misfits += 1;
                self.queue.taken.push((priority, event));
                continue;
            }
            left -= len;
            self.queue.batch.push(notice);
            let priority = priority.after(SENT);
            if priority.sent() < limit {
                self.queue.taken.push((priority, event));
            }
        }
        &self.queue.batch
    }

    /// Puts the events that are to be sent again back into the queue. If the queue stays empty, the
    /// next [`CHECKS`] pings compare recent events.
    fn requeue_taken(&mut self) {
        while let Some((priority, event)) = self.queue.taken.pop() {
            self.requeue(priority, event);
        }
        if self.queue.heap.is_empty() {
            self.checks = CHECKS;
        }
    }

    pub(crate) fn has_waiting(&self) -> bool {
        self.queue.len() > 0
    }

    /// Clears the list of events in the last message.
    pub(crate) fn clear_batch(&mut self) {
        self.queue.batch.clear();
    }

    /// Returns true if no events were sent since [`clear_batch`](Self::clear_batch).
    pub(super) fn is_batch_empty(&self) -> bool {
        self.queue.batch.is_empty()
    }
}

impl<P: Profile, O: Output<P>> Notifier<'_, P, O> {
    /// Returns the retransmit limit of events, in which each transmission counts as [`SENT`]. It is
    /// at least the limit of updates.
    fn event_retransmit_weight(&self) -> u32 {
        let mut weight = self.cx.retransmit_weight();
        // A burst needs no higher limit: a missed event is fetched when the next one names it.
        if self.user_events.queue.len() > FEW {
            return weight;
        }
        // Below ten members, the limit is doubled. The limit of updates often misses one member
        // there while others fail, and the repair would be too late for a query.
        let others = self.cx.table.others();
        let can_miss = others > self.cx.config.fanout && self.cx.table.n() < 10;
        if can_miss {
            weight *= 2;
        }
        // Most members take an excluded node for dead, and drop its events. It cannot know which do
        // not, so it sends to all. That takes two passes, because some rounds have other targets.
        // With the default settings, this costs about 150 datagrams a second.
        if self.membership.is_excluded {
            let to_all = (2 * SENT).saturating_mul(others as u32).min(MOST_SENT);
            weight = weight.max(to_all);
        }
        weight
    }

    /// Gossips an event that was just archived, unless this is a single-node cluster.
    pub(super) fn queue_event(&mut self, now: Time, stamp: Stamp, own: bool) {
        if self.cx.table.others() == 0 {
            return;
        }
        self.user_events.enqueue(stamp, own);
        if own {
            // An own event gets early rounds up to its retransmit limit, each to `fanout` members.
            let rounds =
                (self.event_retransmit_weight() / SENT).div_ceil(self.cx.config.fanout as u32);
            self.user_events.queue.early_rounds = rounds;
            self.send_to_useful_relay(now, stamp);
        }
        self.arm_spread(now);
    }

    /// Sends an own event to a relay that this node has lately needed, because its gossip may reach
    /// few members. Not so in a burst, whose many rounds reach the relay anyway.
    fn send_to_useful_relay(&mut self, now: Time, stamp: Stamp) {
        if self.user_events.queue.len() <= FEW
            && let Some(relay) = self.detection.useful_relay(self.cx, now)
            && let Some(notice) = self.to_pass_on(now, stamp)
        {
            let notice = gossip_form(notice, self.max_gossiped_len());
            self.transmit_notices(Dest::Member(relay), NoticeMessage::Tell(&[notice]));
        }
    }

    /// Handles an event that arrives again. It has spread, so this node sends it less often.
    pub(super) fn handle_duplicate(&mut self, stamp: Stamp) {
        if self.cx.config.mechanisms.feedback {
            let limit = self.event_retransmit_weight();
            self.user_events.count_duplicate(stamp, self.detection.receive_clock.messages(), limit);
        }
    }

    /// Sends the next events that fit into `room` bytes. Returns false if there were none. The
    /// events stay out of the queue until `requeue_taken` is called.
    fn send_batch(&mut self, now: Time, to: Dest<P::Address>, room: usize) -> bool {
        let limit = self.event_retransmit_weight();
        let max_len = self.max_gossiped_len();
        let aging = Aging { uptime: self.user_events.ages.uptime(now), queries: self.queries };
        let batch = self.user_events.next_batch(aging, room, max_len, limit);
        if batch.is_empty() {
            return false;
        }
        self.cx.stats.messages_sent += 1;
        self.out.send_notices(&self.cx.table.profiles, to, NoticeMessage::Tell(batch));
        true
    }

    /// Gossips the events that fit beside other messages into one datagram.
    pub(crate) fn gossip_events(&mut self, now: Time, to: Dest<P::Address>, room: usize) {
        if self.user_events.has_waiting() {
            self.send_batch(now, to, room);
            self.user_events.requeue_taken();
        }
    }

    /// Returns the room for events if the updates in a datagram left `left` bytes free. If the next
    /// event does not fit there, events get a separate datagram.
    pub(crate) fn room_for_events(&self, now: Time, left: usize) -> usize {
        let next =
            self.user_events.queue.heap.peek().and_then(|(_, it)| self.to_pass_on(now, it.stamp));
        let next =
            next.map_or(0, |it| wire_size::notice(&gossip_form(it, self.max_gossiped_len())));
        if wire_size::NOTICES + next <= left { left } else { self.room_beside(0).bytes }
    }

    /// Returns the maximum bytes of an event that fits into a separate datagram.
    pub(super) fn max_gossiped_len(&self) -> usize {
        self.room_beside(wire_size::NOTICES).bytes
    }

    /// Returns the next `fanout` members of the walk, or random ones if neighbours are too few.
    pub(crate) fn next_event_targets(&mut self) -> Sample {
        let has_too_few_neighbours = self.cx.table.neighbours.is_some()
            && self.cx.table.nearest().len() < self.cx.config.fanout;
        if has_too_few_neighbours {
            return self.cx.sample(self.cx.config.fanout, |_| true);
        }
        let mut targets = Sample::new();
        let ring = self.cx.table.nearest();
        for _ in 0..self.cx.config.fanout.min(ring.len()) {
            let position = self.user_events.queue.walk.next(ring.len(), &mut self.cx.rng);
            targets.push(ring[position]);
        }
        targets
    }

    /// Sends queued events to the next `fanout` members, offers events to those that only streams
    /// reach, and arms the next round. Runs between two gossip rounds, while events are urgent.
    fn event_gossip_round(&mut self, now: Time) {
        let targets = self.next_event_targets();
        let early_rounds = &mut self.user_events.queue.early_rounds;
        *early_rounds = early_rounds.saturating_sub(1);
        let room = self.room_beside(0).bytes;
        for &target in targets.iter() {
            self.send_batches(now, target, room);
            self.offer_events(now, target);
        }
        self.arm_spread(now);
    }

    /// Sends queued events to one member until none is left, in at most `MAX_DATAGRAMS` datagrams
    /// of `room` bytes.
    ///
    /// Each datagram takes its events out of the queue, so that the next datagram has others. They
    /// return for the next member, unless they have reached the retransmit limit.
    fn send_batches(&mut self, now: Time, target: MemberIdx, room: usize) {
        for _ in 0..MAX_DATAGRAMS {
            let sent = self.send_batch(now, Dest::Member(target), room);
            if !sent {
                break;
            }
        }
        self.user_events.requeue_taken();
    }

    /// Arms the next gossip round, and the next round of events if it is urgent.
    fn arm_spread(&mut self, now: Time) {
        let has_events = self.user_events.has_waiting();
        self.gossiper().arm_gossip(now, has_events);
        let idle = !self.user_events.queue.is_urgent() || self.cx.table.others() == 0;
        let armed = self.cx.deadlines.deadline(Timer::Spread).is_some();
        if idle || armed || !self.cx.config.mechanisms.gossip_rounds {
            return;
        }
        let delay = self.cx.config.gossip_interval / GATHER;
        self.cx.arm(Timer::Spread, now, delay, self.out);
    }

    /// Sends the events that have waited for a join or in the backlog, and runs a round of events.
    pub(crate) fn spread_timed_out(&mut self, now: Time) {
        if !self.cx.deadlines.disarm(Timer::Spread) {
            return;
        }
        // After a seed's answer, this timer also ends the wait for the cluster's clock.
        if self.membership.join.attempts().is_none() {
            self.send_buffered_events(now);
        }
        self.send_backlog(now);
        if self.user_events.has_waiting() {
            self.event_gossip_round(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn walk_visits_each_position_once() {
        for len in 1..=64 {
            let mut seconds = BTreeSet::new();
            for seed in 0..20 {
                let mut walk = Walk::default();
                let mut rng = SwimRng::new(seed);
                let mut strides = BTreeSet::new();
                for _ in 0..8 {
                    let pass: Vec<_> = (0..len).map(|_| walk.next(len, &mut rng)).collect();
                    assert_eq!(pass.iter().collect::<BTreeSet<_>>().len(), len);
                    seconds.insert(pass.get(1).copied());
                    strides.insert((pass[1 % len] + len - pass[0]) % len);
                }
                assert!(len < 16 || strides.len() > 1, "{len}: {strides:?}");
            }
            assert!(seconds.len() > len.min(30) / 2, "{len}: {seconds:?}");
        }
    }

    #[test]
    fn walk_survives_changes_of_the_ring() {
        let mut walk = Walk::default();
        let mut rng = SwimRng::new(7);
        for step in 0..1_000 {
            let len = 1 + step * 7 % 13;
            assert!(walk.next(len, &mut rng) < len);
        }
        for (before, len) in [(12, 11), (12, 6), (11, 12), (30, 20), (20, 40)] {
            for begun in 0..before {
                for _ in 0..begun {
                    walk.next(before, &mut rng);
                }
                let pass: BTreeSet<_> = (0..len).map(|_| walk.next(len, &mut rng)).collect();
                assert_eq!(pass.len(), len, "{begun} of {before}, then {len}");
            }
        }
    }
}
