//! Gossip rounds: send queued updates to random members, in addition to those that travel with
//! probes.

use std::time::Duration;

use super::room::Room;
use super::{Dissemination, Gossiper};
use crate::engine::Engine;
use crate::engine::message::{Dest, MemberIdx, Message};
use crate::engine::output::{Output, Profile};
use crate::engine::table::sample::Sample;
use crate::engine::timers::Timer;
use crate::time::Time;

/// The first round after a quiet time waits for `1 / GATHER` of the interval, so that changes that
/// happen together share datagrams.
pub(crate) const GATHER: u32 = 10;
/// Number of queued updates per datagram that a round sends to each target.
const LONG_QUEUE: usize = 64;
/// Maximum number of datagrams that a round sends to each target.
const MOST_DATAGRAMS: usize = 4;
/// The same two numbers while this node hurries. A round then sends almost all suspicions.
const HURRIED_QUEUE: usize = 20;
const MOST_HURRIED_DATAGRAMS: usize = 12;
/// An empty queue frees its memory if it once held this many updates, as after a mass join. A
/// shorter queue keeps its memory, so that gossip does not allocate.
const RARE_QUEUE: usize = 512;

/// The datagram that a round has sent to its previous target.
#[derive(Default)]
struct LastSent {
    bytes_left: usize,
    /// Number of further targets that get the same updates, because these are the whole queue.
    repeats: u32,
    by_datagram: bool,
}

impl<P: Profile, O: Output<P>> Gossiper<'_, P, O> {
    /// Brings an armed gossip round forward, at most once in the present interval between rounds.
    /// That interval is longer than the configured one where each round has to open streams.
    pub(crate) fn hurry_gossip(&mut self, now: Time) {
        let interval = self.stream_fallback.gossip_interval(&self.cx.config);
        if self.dissemination.queue.hurried.is_some_and(|last| now.since(last) < interval) {
            return;
        }
        // The round still waits a moment, so that changes that happen together share datagrams.
        let soon = now + self.cx.config.gossip_interval / GATHER;
        if self.cx.deadlines.deadline(Timer::Gossip).is_some_and(|at| at > soon) {
            self.dissemination.queue.hurried = Some(now);
            self.cx.arm(Timer::Gossip, now, soon.since(now), self.out);
        }
    }

    /// Arms the next gossip round if updates or user events wait, or a burst spreads.
    #[inline]
    pub(crate) fn arm_gossip(&mut self, now: Time, has_events: bool) {
        let Dissemination { queue, burst, .. } = &self.dissemination;
        if queue.len() > 0 || has_events || burst.is_spreading() {
            self.arm_round(now);
        }
    }

    /// Arms the next gossip round, unless it is armed already or there is no member to send it to.
    #[inline]
    pub(crate) fn arm_round(&mut self, now: Time) {
        if self.cx.table.others() > 0
            && self.cx.config.mechanisms.gossip_rounds
            && self.cx.deadlines.deadline(Timer::Gossip).is_none()
        {
            self.arm_next_round(now);
        }
    }

    /// Arms a round one interval after the last one, but no sooner than [`GATHER`] allows.
    fn arm_next_round(&mut self, now: Time) {
        let interval = self.stream_fallback.gossip_interval(&self.cx.config);
        let passed = now.since(self.dissemination.queue.last_round);
        let least = (interval / GATHER).max(Duration::from_millis(1));
        self.cx.arm(Timer::Gossip, now, interval.saturating_sub(passed).max(least), self.out);
    }
}

impl<P: Profile> Engine<P> {
    /// Sends the next queued updates and user events to `fanout` members, and arms the next round
    /// if more wait. In a burst of joins, it also starts a comparison of views. If the queue is
    /// empty afterwards, the next pings are followed by view hashes.
    pub(crate) fn gossip_round<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        self.dissemination.queue.round = self.dissemination.queue.round.wrapping_add(1);
        self.dissemination.queue.last_round = now;
        self.notifier(out).send_backlog(now);
        let has_only_events = self.dissemination.queue.len() == 0 && self.user_events.has_waiting();
        let targets = if has_only_events {
            self.notifier(out).next_event_targets()
        } else {
            self.round_targets(now)
        };
        // A long queue gets several datagrams for each target. After a healed partition or a mass
        // join, one datagram would take too many rounds.
        let (per_datagram, most) = if self.detection.suspicions.needs_hurry(&self.cx) {
            (HURRIED_QUEUE, MOST_HURRIED_DATAGRAMS)
        } else {
            (LONG_QUEUE, MOST_DATAGRAMS)
        };
        let datagrams = (self.dissemination.queue.len() / per_datagram).clamp(1, most);
        let mut last = LastSent::default();
        for &target in targets.iter() {
            let bytes_left = if datagrams > 1 {
                let room = self.room_beside(0);
                self.gossiper(out).send_datagrams(target, datagrams, room)
            } else {
                self.send_one_datagram(target, &mut last, out);
                last.bytes_left
            };
            let room = self.notifier(out).room_for_events(now, bytes_left);
            self.notifier(out).gossip_events(now, Dest::Member(target), room);
        }
        self.gossiper(out).compare_for_burst();
        if self.dissemination.queue.heap.is_empty() {
            self.anti_entropy.expect_checks();
            self.dissemination.queue.heap.free_if_empty(RARE_QUEUE);
        }
        self.arm_gossip(now, out);
    }

    /// Sends one datagram of updates to a target of a round. A short queue fits into it whole, so
    /// the next targets get the same updates, and if possible the same encoded bytes.
    #[inline(always)]
    fn send_one_datagram<O: Output<P>>(&mut self, to: MemberIdx, last: &mut LastSent, out: &mut O) {
        let by_datagram = !self.only_streams_reach(to);
        let is_repeated = last.repeats > 0;
        if is_repeated {
            last.repeats -= 1;
            self.gossiper(out).count_whole_queue_as_sent(last.repeats);
        } else {
            let room = self.room_beside(0);
            let filled = self.gossiper(out).fill(None, usize::MAX, room);
            last.bytes_left = filled.bytes_left;
            last.repeats = filled.repeats;
        }
        let is_one_message = self.dissemination.rumors.len() <= self.cx.config.max_piggyback;
        let can_reuse_bytes = is_repeated && is_one_message && by_datagram && last.by_datagram;
        if can_reuse_bytes {
            self.cx.stats.messages_sent += 1;
            let gossip = Message::Gossip(&self.dissemination.rumors[..]);
            out.send_again(&self.cx.table.profiles, Dest::Member(to), gossip);
        } else {
            self.gossiper(out).send_rumors(Dest::Member(to));
        }
        last.by_datagram = by_datagram;
    }

    /// Picks random members for a round, but not the subject of a lone suspicion or refutation.
    /// After a mass failure, suspects are left out if possible, because they would get most gossip.
    fn round_targets(&mut self, now: Time) -> Sample {
        let (fanout, interval) = (self.cx.config.fanout, self.cx.config.probe_interval);
        let suspicions = &self.detection.suspicions;
        let contacts = &self.detection.contacts;
        if self.cx.verifies_beyond_paper() && contacts.suggests_mass_failure(now, interval) {
            let targets = self.cx.sample(fanout, |member| suspicions.get(member).is_none());
            if !targets.is_empty() {
                return targets;
            }
        }
        let subject = self.subject_of_round();
        self.cx.sample(fanout, |member| Some(member) != subject)
    }

    /// If this round has only one suspicion or refutation to send, returns the member that it is
    /// about. That member needs no copy: the pings of its monitors carry a suspicion, and further
    /// packets would keep a slow member behind.
    fn subject_of_round(&self) -> Option<MemberIdx> {
        let queue = &self.dissemination.queue;
        let has_other_work = queue.len() != 1 || self.user_events.has_waiting();
        let has_other_target = self.cx.table.others() >= 2;
        if has_other_work || !self.cx.verifies_beyond_paper() || !has_other_target {
            return None;
        }
        let (priority, update) = queue.heap.at(0)?;
        let is_suspect = self.detection.suspicions.get(update.member).is_some();
        let is_refutation = !priority.can_wait();
        (is_suspect || is_refutation).then_some(update.member)
    }

    /// Arms the next gossip round if there is something to send.
    #[inline]
    pub(crate) fn arm_gossip<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        let has_events = self.user_events.has_waiting();
        self.gossiper(out).arm_gossip(now, has_events);
    }

    /// The room for updates beside `used` bytes of a datagram.
    pub(crate) fn room_beside(&self, used: usize) -> Room {
        Room::new(&self.cx.config, used).shared_if(self.user_events.has_waiting())
    }

    pub(crate) fn has_gossip(&self) -> bool {
        self.dissemination.queue.len() > 0 || self.user_events.has_waiting()
    }
}
