//! Graceful leave: gossip the leave until two members have confirmed it or one second has passed.

use std::time::Duration;

use super::merge::Origin;
use crate::engine::message::{Dest, Rumor, Source};
use crate::engine::output::{Cause, Output, Profile, Reason};
use crate::engine::timers::Timer;
use crate::engine::{Engine, Merger};
use crate::member::MemberState;
use crate::time::Time;

/// The leave of this node.
#[derive(Debug, Clone)]
pub(crate) struct Leave<A> {
    confirmed_by: Vec<A>,
    needed: usize,
    pub(super) complete: bool,
}

/// Members that must confirm a leave.
const CONFIRMATIONS: usize = 2;
/// Time after which a leave is complete without confirmations.
const TIMEOUT: Duration = Duration::from_secs(1);

impl<A: Copy + PartialEq> Leave<A> {
    fn new(needed: usize) -> Self {
        Self { confirmed_by: Vec::new(), needed, complete: needed == 0 }
    }

    /// Counts a confirmation, once for each address. Enough of them complete the leave.
    fn confirm(&mut self, from: A) {
        if !self.complete && !self.confirmed_by.contains(&from) {
            self.confirmed_by.push(from);
            self.complete = self.confirmed_by.len() >= self.needed;
        }
    }
}

impl<P: Profile, O: Output<P>> Merger<'_, P, O> {
    /// Handles an update about this node after it has left. A Left confirms the leave. Any other
    /// state shows that the sender lacks the leave. The leave is then sent back, within the quota
    /// of corrections and its retransmit limit, unless the sender's higher incarnation would win.
    pub(crate) fn handle_own_update_after_leave(&mut self, origin: &Origin<P>, rumor: &Rumor) {
        let me = self.cx.table.me;
        if rumor.state == MemberState::Left {
            self.confirm_leave(origin.now, &origin.source);
        } else if rumor.incarnation <= self.cx.table.own_incarnation()
            && self.cx.budget.take_correction()
            && self.gossiper().take_transmission(me)
        {
            self.gossiper().send_own_record_back(&origin.source);
        }
    }

    /// Counts another member that has received the leave. The last needed one completes the leave.
    fn confirm_leave(&mut self, now: Time, source: &Source<P::Address>) {
        let Some(leave) = &mut self.membership.leave else { return };
        if leave.complete || source.member == Some(self.cx.table.me) {
            return;
        }
        leave.confirm(source.address);
        if leave.complete {
            self.complete_leave(now);
        }
    }

    /// Ends the wait for confirmations, and queues the leave anew with its whole retransmit limit.
    /// So the last gossip rounds before the program ends still send it.
    fn complete_leave(&mut self, now: Time) {
        if let Some(leave) = &mut self.membership.leave {
            leave.complete = true;
        }
        self.cx.deadlines.disarm(Timer::Leave);
        self.gossiper().enqueue_own(now);
    }
}

impl<P: Profile> Engine<P> {
    /// Leaves the cluster. This node marks itself as Left and gossips that before anything else. It
    /// still answers other members, but it neither probes them nor refutes updates.
    pub fn leave<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        self.start(now, out);
        if self.membership.leave.is_some() {
            return;
        }
        // Waiting user events go first: members accept them only for a while after the leave.
        self.notifier(out).flush_backlog(now);
        self.notifier(out).end_delay(now);
        self.notifier(out).send_buffered_events(now);
        self.notifier(out).abandon_links(now);
        let me = self.cx.table.me;
        let cause = Cause { by: Some(me), reason: Reason::OwnWord };
        let incarnation = self.incarnation();
        self.records(out).record(me, MemberState::Left, incarnation, cause);
        self.detection.probes.close_all(&mut self.cx.deadlines);
        let mut needed = CONFIRMATIONS.min(self.cx.table.others());
        let mut asked = Vec::new();
        if self.join_attempts().is_some() {
            // The seeds get the leave too, and a confirmation is awaited. A seed may have added
            // this node already, even if its answer has not arrived.
            asked = self.membership.join.asked().to_vec();
            needed = needed.max(1);
        }
        if needed > 0 {
            self.cx.arm(Timer::Leave, now, TIMEOUT, out);
        }
        self.membership.leave = Some(Leave::new(needed));
        self.detection.throttle.release_waiting_timers(now);
        self.gossiper(out).announce(now);
        for seed in asked {
            self.gossiper(out).send_record(me, Dest::Address(seed));
        }
    }

    /// Returns true if this node has left and no longer waits for confirmations.
    pub fn has_left(&self) -> bool {
        self.membership.leave.as_ref().is_some_and(|leave| leave.complete)
    }

    pub(crate) fn leave_timed_out<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        if self.membership.is_leaving() {
            self.merger(out).complete_leave(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_members_complete_a_leave() {
        let mut leave = Leave::new(2);
        let complete = [1, 1, 2].map(|from| {
            leave.confirm(from);
            leave.complete
        });
        assert_eq!(complete, [false, false, true]);
    }
}
