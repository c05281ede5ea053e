//! Join: request all members from the seeds, until one of them answers.
//!
//! A node of `swim-node` answers a join by datagram once for each run. That answer can be lost,
//! and a restart without a boot epoch gets none. An overdue join therefore also compares views with
//! the seeds, as any member may, and ends when a seed is a member and this node gets probes.

use crate::engine::Engine;
use crate::engine::message::{Dest, Message};
use crate::engine::output::{Output, Profile};
use crate::engine::timers::Timer;
use crate::member::MemberState;
use crate::time::Time;

/// A join that no seed has answered yet.
#[derive(Debug, Clone)]
struct PendingJoin<A> {
    seeds: Vec<A>,
    attempts: u32,
    /// Whether a probe has arrived since the last attempt. A rejected node gets none.
    is_probed: bool,
}

/// The join that is under way, and the answers that are expected.
#[derive(Debug, Clone)]
pub(crate) struct Join<A> {
    pending: Option<PendingJoin<A>>,
    /// Addresses that were asked and have not answered, latest last. Only their views count as
    /// answers.
    asked: Vec<A>,
    last_attempt: Time,
    /// True if the driver sends each request by stream, and judges the answer itself.
    by_stream: bool,
}

/// Maximum number of seeds that are asked in one attempt. Further ones are asked in the next.
const SEEDS_PER_ATTEMPT: usize = 64;
/// Number of places by which the list of seeds advances between two attempts. The agent has fewer
/// free streams than an attempt asks seeds, so each seed must be among the first ones once.
const NEXT_SEEDS: usize = 48;
/// Maximum number of seeds of one join, and of addresses from which answers are expected. Of these
/// addresses, the latest ones are kept.
const MAX_SEEDS: usize = 4 * SEEDS_PER_ATTEMPT;
/// Maximum delay between attempts, in probe intervals. The delay doubles up to this maximum, and
/// jitter adds up to half of the delay.
const MAX_DELAY: u32 = 16;
/// The first attempt at which an answer by datagram is overdue.
const OVERDUE_ATTEMPT: u32 = 3;
/// Probe intervals after the last attempt in which a slow seed can still have the join confirmed.
const CONFIRM_INTERVALS: u32 = 5;

impl<A: Copy + PartialEq> Join<A> {
    pub(crate) fn new() -> Self {
        Self { pending: None, asked: Vec::new(), last_attempt: Time::ZERO, by_stream: false }
    }

    /// Attempts so far; `None` when no join is under way.
    pub(crate) fn attempts(&self) -> Option<u32> {
        self.pending.as_ref().map(|pending| pending.attempts)
    }

    /// Returns true if an answer by datagram should have arrived after so many attempts.
    fn is_overdue(&self, attempts: u32) -> bool {
        !self.by_stream && attempts >= OVERDUE_ATTEMPT
    }

    /// Returns true if an answer from this address is expected.
    pub(crate) fn is_asked(&self, address: A) -> bool {
        self.asked.contains(&address)
    }

    /// Returns true if any answer is expected.
    pub(crate) fn awaits_answers(&self) -> bool {
        !self.asked.is_empty()
    }

    /// Returns the addresses from which answers are expected.
    pub(crate) fn asked(&self) -> &[A] {
        &self.asked
    }

    /// Expects answers from `seeds`. Answers to earlier attempts are still expected, because they
    /// may take longer than the delay until the next attempt.
    fn expect_answers(&mut self, seeds: &[A]) {
        self.asked.retain(|asked| !seeds.contains(asked));
        self.asked.extend(seeds);
        let surplus = self.asked.len().saturating_sub(MAX_SEEDS);
        self.asked.drain(..surplus);
    }

    /// Accepts the expected answer from an address. Returns false if none is expected.
    pub(crate) fn take_answer(&mut self, address: A) -> bool {
        let Some(place) = self.asked.iter().position(|&asked| asked == address) else {
            return false;
        };
        self.asked.remove(place);
        true
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("asked seeds", self.asked.len(), MAX_SEEDS);
    }
}

impl<P: Profile> Engine<P> {
    /// Sends each seed this node's record and requests all members, until a seed answers. Replaces
    /// a join that is under way. Without seeds, it only ends that join. Starts no join after a
    /// leave, or if the only seed is this node itself.
    pub fn join<O: Output<P>>(&mut self, now: Time, seeds: &[P::Address], out: &mut O) {
        self.start(now, out);
        if seeds.is_empty() {
            self.stop_join();
        }
        let own = self.cx.table.address(self.cx.table.me);
        let mut distinct: Vec<P::Address> = Vec::new();
        for &seed in seeds {
            if distinct.len() < MAX_SEEDS && seed != own && !distinct.contains(&seed) {
                distinct.push(seed);
            }
        }
        if distinct.is_empty() || self.membership.leave.is_some() {
            return;
        }
        self.stop_join();
        self.user_events.update_history(now, self.cx.table.others() > 0);
        self.ask_seeds(now, distinct, 1, out);
    }

    /// Makes one attempt to join, and arms the timer of the next. `attempts` includes this one. An
    /// overdue join also compares views with the seeds, in case their answer was lost.
    fn ask_seeds<O: Output<P>>(
        &mut self,
        now: Time,
        seeds: Vec<P::Address>,
        attempts: u32,
        out: &mut O,
    ) {
        let asked = &seeds[..seeds.len().min(SEEDS_PER_ATTEMPT)];
        self.send_join_requests(asked, out);
        if self.membership.join.is_overdue(attempts) {
            for &seed in asked {
                self.cx.send_view_hash(Dest::Address(seed), out);
            }
        }
        let doublings = (attempts - 1).min(16);
        let intervals = (1 << doublings).min(MAX_DELAY);
        // Nodes that were rejected at the same time must not return at the same time.
        let jitter = if attempts > 1 { self.cx.rng.unit() / 2.0 } else { 0.0 };
        let delay = (self.cx.config.probe_interval * intervals).mul_f64(1.0 + jitter);
        self.cx.arm(Timer::Join, now, delay, out);
        self.membership.join.pending = Some(PendingJoin { seeds, attempts, is_probed: false });
        self.membership.join.last_attempt = now;
    }

    /// Asks each seed once, and expects its answer.
    pub(crate) fn send_join_requests<O: Output<P>>(&mut self, seeds: &[P::Address], out: &mut O) {
        let me = self.cx.table.me;
        let own = self.gossiper(out).rumor(me, 0);
        for &seed in seeds {
            self.gossiper(out).send_rumor(own, Dest::Address(seed));
            self.cx.transmit(Dest::Address(seed), Message::SyncRequest, out);
        }
        self.membership.join.expect_answers(seeds);
    }

    /// Asks the seeds again, because none has answered in time. Ends the join instead if this node
    /// has left, or if the join has worked although its answer was lost.
    pub(crate) fn join_timed_out<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        let Some(mut pending) = self.membership.join.pending.take() else { return };
        self.cx.deadlines.disarm(Timer::Join);
        let is_alive = |&seed: &_| self.has_member_at(seed, |state| state == MemberState::Alive);
        // The answer may be lost. The join has still worked if a seed is a member here, and members
        // probe this node.
        let has_joined = self.membership.join.is_overdue(pending.attempts)
            && pending.is_probed
            && pending.seeds.iter().any(is_alive);
        if has_joined {
            // A comparison of views brings the other members, and reconnect tries the other seeds.
            self.sync_soon(now, out);
            self.remember_seeds(now, &pending.seeds, out);
            return;
        }
        // The first seeds may be silent, so each attempt starts at another.
        let count = pending.seeds.len();
        let skipped = if count <= SEEDS_PER_ATTEMPT { count / 4 } else { NEXT_SEEDS };
        pending.seeds.rotate_left(skipped);
        if self.membership.leave.is_none() {
            self.ask_seeds(now, pending.seeds, pending.attempts + 1, out);
        }
    }

    /// Ends the join that is under way and returns its seeds.
    pub(crate) fn stop_join(&mut self) -> Option<Vec<P::Address>> {
        let pending = self.membership.join.pending.take()?;
        self.cx.deadlines.disarm(Timer::Join);
        Some(pending.seeds)
    }

    /// Notes that the driver sends each request by stream.
    pub(crate) fn join_by_stream(&mut self) {
        self.membership.join.by_stream = true;
    }

    /// Notes that another node probes this one, and so lists it as live.
    pub(crate) fn note_probe_during_join(&mut self) {
        if let Some(pending) = &mut self.membership.join.pending {
            pending.is_probed = true;
        }
    }

    /// Returns true if this node may just have sent a join request by datagram to `seed`. Only then
    /// does it confirm the join when the seed asks.
    pub(crate) fn may_join_by_datagram(&self, now: Time, seed: P::Address) -> bool {
        let join = &self.membership.join;
        let is_recent = now < join.last_attempt + self.cx.config.probe_interval * CONFIRM_INTERVALS;
        // During a join, any address counts: a seed can send from another one than was asked.
        let may_have_asked = join.pending.is_some() || (is_recent && join.is_asked(seed));
        may_have_asked && !join.by_stream
    }

    /// Attempts of the join that is under way; `None` when there is none.
    pub fn join_attempts(&self) -> Option<u32> {
        self.membership.join.attempts()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_seed_answers_once() {
        let mut join = Join::new();
        join.expect_answers(&[1, 2]);
        join.expect_answers(&[2, 3]);
        assert_eq!([2, 2, 1, 4].map(|from| join.take_answer(from)), [true, false, true, false]);
        assert!(join.is_asked(3));
    }

    #[test]
    fn oldest_expected_answers_are_dropped() {
        let mut join = Join::new();
        (0..300).for_each(|seed| join.expect_answers(&[seed]));
        assert!(!join.is_asked(43) && join.is_asked(44) && join.is_asked(299));
    }
}
