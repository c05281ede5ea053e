//! Gossip rounds: send queued updates to random members, in addition to those that travel with
//! probes.

use std::time::Duration;

use super::piggyback::Filled;
use crate::config::Timers;
use crate::engine::Engine;
use crate::engine::membership::merge::{MergeOutcome, UpdateOrigin};
use crate::engine::membership::refutation::own_last;
use crate::engine::message::{Dest, Message, Removal, Rumor, Source, Update};
use crate::engine::output::{Output, Profile, Reason};
use crate::engine::timers::Timer;
use crate::member::MemberState;
use crate::time::Time;

/// The first round after a quiet time waits for `1 / GATHER` of the interval, so that changes that
/// happen together share datagrams.
pub(crate) const GATHER: u32 = 10;
/// Number of queued updates per datagram that a round sends to each target.
const LONG_QUEUE: usize = 64;
/// Maximum number of datagrams that a round sends to each target.
const MOST_DATAGRAMS: usize = 4;
/// An empty queue frees its memory if it once held this many updates, as after a mass join. A
/// shorter queue keeps its memory, so that gossip does not allocate.
const RARE_QUEUE: usize = 512;

impl<P: Profile> Engine<P> {
    /// Brings the next gossip round forward, at most once in an interval.
    pub(crate) fn hurry_gossip<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        let interval = self.gossip_interval();
        if self.dissemination.queue.hurried.is_some_and(|last| now.since(last) < interval) {
            return;
        }
        let soon = now + self.config.gossip_interval / GATHER;
        if self.deadlines.deadline(Timer::Gossip).is_some_and(|at| at > soon) {
            self.dissemination.queue.hurried = Some(now);
            self.arm(Timer::Gossip, now, soon.since(now), out);
        }
    }

    /// Sends the next updates of the queue to `fanout` random members.
    pub(crate) fn gossip_round<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        self.dissemination.queue.round = self.dissemination.queue.round.wrapping_add(1);
        self.dissemination.queue.last_round = now;
        let targets = if self.dissemination.queue.len() == 0 && self.user_events.has_waiting() {
            self.next_event_targets()
        } else {
            self.sample(self.config.fanout, |_, _| true)
        };
        // After a healed partition or a mass join, one datagram for each target would take too many
        // rounds.
        let datagrams = (self.dissemination.queue.len() / LONG_QUEUE).clamp(1, MOST_DATAGRAMS);
        let (mut bytes_left, mut repeats, mut last_by_datagram) = (0, 0, false);
        for &target in targets.iter() {
            let by_datagram = !self.only_streams_reach(target);
            for _ in 0..datagrams {
                let is_repeated = repeats > 0;
                if is_repeated {
                    repeats -= 1;
                    self.count_whole_queue_as_sent(repeats);
                } else {
                    let room = self.room_beside(0, true);
                    Filled { bytes_left, repeats, .. } = self.fill(None, usize::MAX, room);
                }
                let is_one_message = self.dissemination.rumors.len() <= self.config.max_piggyback;
                if is_repeated && is_one_message && by_datagram && last_by_datagram {
                    self.stats.messages_sent += 1;
                    let gossip = Message::Gossip(&self.dissemination.rumors[..]);
                    out.send_again(&self.table.profiles, Dest::Member(target), gossip);
                } else {
                    self.send_rumors(Dest::Member(target), out);
                }
                last_by_datagram = by_datagram;
            }
            let room = self.room_for_events(bytes_left);
            self.gossip_events(Dest::Member(target), room, out);
        }
        if self.dissemination.queue.heap.is_empty() {
            self.anti_entropy.expect_checks();
            self.dissemination.queue.heap.give_back(RARE_QUEUE);
        }
        self.arm_gossip(now, out);
    }

    /// Arms the next gossip round if there is something to send and a member to send it to.
    #[inline]
    pub(crate) fn arm_gossip<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        let idle = !self.has_gossip() || self.table.others() == 0;
        if !idle
            && self.config.mechanisms.gossip_rounds
            && self.deadlines.deadline(Timer::Gossip).is_none()
        {
            self.arm_next_round(now, out);
        }
    }

    fn arm_next_round<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        let interval = self.gossip_interval();
        let passed = now.since(self.dissemination.queue.last_round);
        let least = (interval / GATHER).max(Duration::from_millis(1));
        self.arm(Timer::Gossip, now, interval.saturating_sub(passed).max(least), out);
    }

    /// Returns true if updates or user events wait to be gossiped.
    pub(crate) fn has_gossip(&self) -> bool {
        self.dissemination.queue.len() > 0 || self.user_events.has_waiting()
    }

    /// Sends this node's own update to at most `fanout` random members at once, and queues it for
    /// the others. A single-node cluster sends it to itself.
    pub(crate) fn announce<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        let me = self.table.me;
        let rumor = self.rumor(me, 0);
        if self.table.others() == 0 {
            self.send_rumor(rumor, Dest::Member(me), out);
        }
        let targets = self.sample(self.config.fanout, |_, _| true);
        for &target in targets.iter() {
            self.send_rumor(rumor, Dest::Member(target), out);
        }
        self.enqueue_sent(now, me, Some(0), true, targets.len() as u32, out);
    }

    /// Sends this node's own update back to the source of a message at once, and queues it for all
    /// members.
    pub(crate) fn answer_and_announce<O: Output<P>>(
        &mut self,
        now: Time,
        to: &Source<P::Address>,
        out: &mut O,
    ) {
        let me = self.table.me;
        // Answers are limited, because a member could accuse this node without end. With named
        // timers, the caller runs the periods, and answers are not limited.
        if self.config.timers == Timers::Named || self.budget.take_correction() {
            self.send_rumor_back(self.rumor(me, 0), to, out);
        }
        self.enqueue_sent(now, me, Some(0), true, 1, out);
    }

    /// Merges gossiped updates. A member that leaves receives a confirmation. The sender of an
    /// outdated update receives this node's record in two cases: the update is about the sender, or
    /// about a member that has left.
    pub(crate) fn handle_gossip<O: Output<P>>(
        &mut self,
        now: Time,
        source: &Source<P::Address>,
        updates: &mut [Update<P>],
        out: &mut O,
    ) {
        let origin = UpdateOrigin { source: *source, reason: Reason::Rumor, spread: true };
        let back = Dest::Address(source.address);
        let limit = self.membership.incarnation_limit.alive;
        for update in own_last(self.table.me, limit, updates) {
            let rumor = update.rumor;
            // A caller may pass a profile without the flag, or set the flag for a known profile.
            let outcome = match rumor.with_profile || update.profile.is_some() {
                true => self.apply_record(now, &origin, update, out),
                false => self.apply(now, &origin, update, out),
            };
            if outcome == MergeOutcome::Ignored {
                self.count_repetition(&rumor);
            }
            // A node that leaves confirms no other leave, because it may stop before it has
            // gossiped it.
            if self.membership.leave.is_some() {
                continue;
            }
            let own = source.member == Some(rumor.member);
            let left = rumor.state == MemberState::Left;
            if left && (own || self.is_leave_by_stream(source, &rumor)) {
                self.send_rumor(self.rumor(rumor.member, 0), back, out);
            } else if outcome == MergeOutcome::Outdated
                && (own || self.missed_leave(source, &rumor))
            {
                self.send_correction(rumor.member, back, out);
            }
        }
    }

    /// Returns true if a live member gossips a member that has left as Alive. The sender ignored
    /// the leave because it did not know that member yet, and would report it as failed.
    fn missed_leave(&self, source: &Source<P::Address>, rumor: &Rumor) -> bool {
        let Some(record) = self.table.get(rumor.member) else { return false };
        let was_forced = self.membership.forced_leaves.of(rumor.member) != Removal::No;
        rumor.state == MemberState::Alive
            && record.state() == MemberState::Left
            && !was_forced
            && record.incarnation == rumor.incarnation
            && source.member.is_some_and(|sender| self.table.is_live(sender))
    }
}
