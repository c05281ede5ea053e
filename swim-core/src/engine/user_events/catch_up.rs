//! Catch-up: a node that has restarted fetches the events that it has missed.
//! A `Notice` is an event, and a `Stamp` is its ID.
//!
//! The caller stores the IDs of the latest events that the node has delivered. The next run fetches
//! all events from the oldest of these on, and delivers those whose IDs it lacks. It also fetches
//! the known ones, because the member that restarts next may ask this node for them.

use std::collections::BTreeSet;
use std::time::Duration;

use super::causal_order::HOLD_BACK;
use super::{MAX_ANSWER, Notifier, UserEvents};
use crate::engine::membership::restarts::HAS_LEFT;
use crate::engine::message::{Dest, MemberIdx, NoticeMessage};
use crate::engine::output::{Output, Profile};
use crate::event_envelope::{Body, Notice, Recent, Stamp};
use crate::time::Time;

/// Number of periods in which the node compares events, because its seed may lack some.
const COMPARISONS: u8 = 10;
/// Number of Lamport times below the latest delivered event at which the first request begins.
/// Older ones come later, because a node checks only some hundred signatures at once.
const OVERLAP: u64 = 64;
/// Maximum number of events that wait for the missed ones. A further one ends the wait.
const MAX_WAITING: usize = 8_192;

/// What the former runs of a node have stored about its user events.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FormerRun {
    /// The random parts of the IDs of the latest events that were delivered.
    pub delivered: BTreeSet<u64>,
    /// The highest of their Lamport times.
    pub latest: u64,
    /// The Lamport time above which `delivered` surely lacks no event that was delivered. With
    /// `None`, no event from before this start is delivered.
    pub complete_above: Option<u64>,
    /// The boot epochs of the first and of the latest runs, ascending.
    pub epochs: Vec<u32>,
    /// Whether the last of them has stored its stop.
    pub has_stopped: bool,
    /// The most time for which the node may have been down.
    pub absence: Duration,
}

impl FormerRun {
    /// Highest age of a missed event that is delivered. An old order to deploy would do harm.
    pub const MAX_AGE: Duration = Duration::from_secs(300);

    /// Returns true if a seed's `mark` of this node's former run shows a run or a stop that the
    /// disk lacks. Any event may have been delivered then.
    fn is_refuted_by(&self, mark: u64) -> bool {
        let (epoch, has_left) = (mark as u32, mark & HAS_LEFT != 0);
        let is_unknown = self.epochs.first().is_some_and(|first| epoch > *first)
            && !self.epochs.contains(&epoch);
        is_unknown || has_left && self.epochs.last() == Some(&epoch) && !self.has_stopped
    }
}

/// The progress of a node towards the events that it has missed.
#[derive(Debug, Clone)]
pub(super) struct CatchUp<B> {
    former: FormerRun,
    /// This node's clock at its start.
    stored_clock: u64,
    /// The clock in the first answer to the join.
    join_clock: Option<u64>,
    /// The Lamport time up to which events were not meant for this node, unless it resumes.
    skipped_upto: u64,
    comparisons: u8,
    /// The events that are published when the missed ones have arrived. `None` after that.
    waiting: Option<Vec<Notice<B>>>,
    /// The end of that wait. It is set when other members are known.
    deadline: Option<Time>,
}

impl<B> Default for CatchUp<B> {
    fn default() -> Self {
        let (former, stored_clock, join_clock, skipped_upto) = Default::default();
        let (comparisons, waiting, deadline) = Default::default();
        Self { former, stored_clock, join_clock, skipped_upto, comparisons, waiting, deadline }
    }
}

impl<B> CatchUp<B> {
    /// Returns the Lamport time above which this node continues the history of its former run.
    pub(super) fn resumes_above(&self) -> Option<u64> {
        self.former.complete_above
    }

    /// Returns true if this node resumes, and this Lamport time was reached before its join.
    pub(super) fn is_before_join(&self, ltime: u64) -> bool {
        self.resumes_above().is_some() && ltime <= self.join_clock.unwrap_or(self.stored_clock)
    }

    /// Returns true while this node looks for the events from before its start.
    pub(super) fn is_searching(&self) -> bool {
        self.comparisons > 0
    }

    /// Returns true while this node fetches old events without the clock of a seed, because the
    /// members have found it first.
    pub(super) fn lacks_join_clock(&self) -> bool {
        self.is_searching() && self.join_clock.is_none()
    }

    /// Returns how long before this start a missed event was sent at most, if it is from before the
    /// join.
    pub(super) fn absence_before(&self, ltime: u64) -> Option<Duration> {
        // A seed that is behind has a lower clock than the former run.
        let is_missed =
            self.is_before_join(ltime) || self.is_searching() && ltime <= self.stored_clock;
        is_missed.then_some(self.former.absence)
    }

    pub(super) fn skip_upto(&mut self, ltime: u64) {
        self.skipped_upto = self.skipped_upto.max(ltime);
    }

    pub(super) fn was_delivered(&self, stamp: Stamp) -> bool {
        self.former.delivered.contains(&stamp.id)
    }

    /// Returns true if a user event from before this start is still due.
    pub(super) fn is_due(&self, stamp: Stamp, age: Duration) -> bool {
        age < FormerRun::MAX_AGE && self.resumes_above().is_some_and(|above| stamp.ltime > above)
    }

    #[cfg(feature = "model")]
    pub(super) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("events behind missed ones", self.waiting.as_ref().map_or(0, Vec::len), MAX_WAITING);
    }
}

impl<B: Body> UserEvents<B> {
    /// See [`GossipProtocol::resume_events`](crate::GossipProtocol::resume_events).
    pub(crate) fn resume(&mut self, former: FormerRun) {
        if let Some(above) = former.complete_above {
            self.archive.reopen(above);
            self.catch_up.comparisons = COMPARISONS;
            self.catch_up.waiting = Some(Vec::new());
        }
        self.catch_up.stored_clock = self.clock;
        self.catch_up.skip_upto(self.clock);
        self.catch_up.former = former;
    }

    /// Returns the Lamport time at which a new history begins; `None` if this node resumes one.
    #[inline]
    pub(crate) fn start_of_history(&self) -> Option<u64> {
        self.catch_up.resumes_above().is_none().then_some(self.catch_up.skipped_upto)
    }

    /// Returns true if no event from before the join is known to be missing.
    fn has_caught_up(&self) -> bool {
        let Some(clock) = self.catch_up.join_clock else { return false };
        let has_latest = clock <= self.catch_up.former.latest
            || self.archive.between(clock - 1, clock).next().is_some();
        has_latest && self.order.is_complete()
    }
}

impl<P: Profile, O: Output<P>> Notifier<'_, P, O> {
    /// Handles the clock of a seed. Returns the Lamport time at which this node's history begins.
    pub(super) fn start_catch_up(&mut self, seed: Dest<P::Address>, recent: Recent) -> u64 {
        let events = &mut *self.user_events;
        events.catch_up.skip_upto(recent.clock.min(events.clock));
        let Some(above) = events.catch_up.resumes_above() else { return recent.clock };
        // The hash of a range with events is no mark.
        if recent.above == recent.upto && events.catch_up.former.is_refuted_by(recent.hash) {
            events.catch_up.former.complete_above = None;
            events.catch_up.comparisons = 0;
            events.archive.close(recent.clock);
            return recent.clock;
        }
        if events.catch_up.join_clock.is_none_or(|clock| clock == 0) {
            events.catch_up.join_clock = Some(recent.clock);
            let latest = events.catch_up.former.latest;
            self.ask_for_missed_events(seed, latest.saturating_sub(OVERLAP));
        }
        above.min(recent.clock)
    }

    /// Notes that a seed has answered. It sends its clock before that, unless the clock is 0.
    pub(super) fn note_join_answer(&mut self, now: Time) {
        self.user_events.catch_up.join_clock.get_or_insert(0);
        self.end_catch_up(now);
    }

    /// Sends the IDs that this node has `above` a time, so that the member answers with the others.
    fn ask_for_missed_events(&mut self, to: Dest<P::Address>, above: u64) {
        let Some(oldest) = self.user_events.catch_up.resumes_above() else { return };
        let above = above.max(oldest);
        let stamps = Vec::from_iter(self.user_events.archive.between(above, u64::MAX));
        self.transmit_notices(to, NoticeMessage::Held { above, upto: u64::MAX, stamps: &stamps });
    }

    /// Asks for the rest if an answer with these `bytes` of bodies may have been cut off.
    pub(super) fn handle_missed_events(&mut self, now: Time, from: MemberIdx, bytes: usize) {
        if bytes > MAX_ANSWER && self.user_events.catch_up.is_searching() {
            self.ask_for_missed_events(Dest::Member(from), 0);
            // The wait is for an answer, and not for all of them.
            self.user_events.catch_up.deadline = None;
        }
        self.end_catch_up(now);
    }

    /// Looks for missed events at the `target` of this period's probe.
    #[inline]
    pub(crate) fn continue_catch_up(&mut self, now: Time, target: MemberIdx) {
        let catch_up = &mut self.user_events.catch_up;
        if catch_up.comparisons == 0 {
            return;
        }
        catch_up.comparisons -= 1;
        if catch_up.waiting.is_some() {
            self.ask_for_missed_events(Dest::Member(target), 0);
        } else {
            self.compare_latest_events(now, target);
        }
    }

    /// Keeps a user event until the missed ones have arrived. Returns false if it need not wait.
    ///
    /// The causal order is not enough: the next event of a restarted member names no predecessor.
    pub(super) fn wait_for_missed_events(&mut self, now: Time, event: &Notice<P::Body>) -> bool {
        self.end_catch_up_if(now, |events| {
            events.catch_up.waiting.as_ref().is_some_and(|it| it.len() == MAX_WAITING)
        });
        match &mut self.user_events.catch_up.waiting {
            Some(waiting) if self.cx.table.others() > 0 => waiting.push(event.clone()),
            _ => return false,
        }
        true
    }

    /// Publishes the waiting events if the missed ones have arrived, or the time for that is over.
    #[inline]
    pub(crate) fn end_catch_up(&mut self, now: Time) {
        self.end_catch_up_if(now, |events| {
            events.has_caught_up() || events.catch_up.resumes_above().is_none()
        });
    }

    fn end_catch_up_if(&mut self, now: Time, is_over: fn(&UserEvents<P::Body>) -> bool) {
        let catch_up = &mut self.user_events.catch_up;
        if catch_up.waiting.is_none() {
            return;
        }
        if self.cx.table.others() > 0 {
            catch_up.deadline.get_or_insert(now + HOLD_BACK * self.cx.config.probe_timeout);
        }
        if catch_up.deadline.is_some_and(|it| it <= now) || is_over(self.user_events) {
            let mut waiting = self.user_events.catch_up.waiting.take().unwrap_or_default();
            waiting.sort_by_key(|event| event.stamp);
            self.publish_events(now, &waiting);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_run_or_stop_refutes_the_disk() {
        let killed = FormerRun { epochs: vec![10, 30], ..FormerRun::default() };
        let marks = [0, 9, 10, 20, 30, 31, 10 | HAS_LEFT, 30 | HAS_LEFT];
        let refuting = Vec::from_iter(marks.into_iter().filter(|it| killed.is_refuted_by(*it)));
        assert_eq!(refuting, [20, 31, 30 | HAS_LEFT]);
        assert!(!FormerRun { has_stopped: true, ..killed }.is_refuted_by(30 | HAS_LEFT));
    }
}
