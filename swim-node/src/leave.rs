//! Ends the driver. After a leave, it runs until the leave message has spread. A node that leaves
//! while it joins waits for the answer first. A seed may already list the node, and would report it
//! as failed.

use std::time::Duration;

use swim_core::MemberState;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::driver::Driver;
use crate::driver::send::Origin;

/// Number of gossip rounds that the node still runs after two members have received the leave
/// message. These two may be leaving as well.
const LAST_ROUNDS: u32 = 2;
/// Longest time that a leave waits for the answer to a join request.
const JOIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Progress of the driver's end.
#[derive(Debug, Default)]
pub(crate) struct Shutdown {
    /// Callers of `leave` that wait until the driver has ended.
    pub(crate) callers: Vec<oneshot::Sender<()>>,
    /// When the leave begins at the latest, while it waits for the answer to a join request.
    leave_by: Option<Instant>,
    /// When the driver ends, once the leave message has reached two members.
    deadline: Option<Instant>,
    /// Whether the driver handles no more input.
    pub(crate) is_over: bool,
}

impl Shutdown {
    /// Returns whether a user has called `leave`.
    pub(crate) fn is_leaving(&self) -> bool {
        !self.callers.is_empty()
    }

    /// Returns when the next step is due.
    pub(crate) fn next_timeout(&self) -> Option<std::time::Instant> {
        self.leave_by.or(self.deadline).map(Instant::into_std)
    }

    /// Ends the driver `delay` after the first call.
    fn end_after(&mut self, delay: Duration) {
        let now = Instant::now();
        let deadline = *self.deadline.get_or_insert(now + delay);
        if now >= deadline {
            self.is_over = true;
        }
    }
}

impl Driver {
    /// Starts a graceful leave. `caller` gets its reply when the driver has ended.
    pub(crate) fn leave(&mut self, caller: oneshot::Sender<()>) {
        if !self.shutdown.is_leaving() {
            self.shutdown.leave_by = Some(Instant::now() + JOIN_TIMEOUT);
        }
        self.shutdown.callers.push(caller);
        self.send_and_publish();
    }

    /// Leaves the cluster after a call of [`leave`](Self::leave), once no join request waits for an
    /// answer, and no user event for the join.
    pub(crate) fn leave_after_join(&mut self) {
        let Some(latest) = self.shutdown.leave_by else { return };
        let awaits_answer = self.view.is_single_node() && !self.joins.open_requests.is_empty();
        if latest <= Instant::now() || !(awaits_answer || self.joins.events.len() > 0) {
            self.send_leave();
        }
    }

    /// Sends the events that waited for the join, and the leave message.
    fn send_leave(&mut self) {
        self.shutdown.leave_by = None;
        self.send_queued_events();
        self.joins.leave();
        let actions = self.protocol.leave();
        self.act(actions, &mut Origin::Validated);
    }

    /// Ends the driver, because the last handle was dropped. If the caller of `leave` has stopped
    /// waiting, the leave message is still sent.
    pub(crate) fn end_without_handles(&mut self) {
        if self.shutdown.leave_by.is_some() {
            self.send_leave();
            self.send_and_publish();
        }
        self.shutdown.is_over = true;
    }

    /// Returns whether the node has left, and no longer waits for confirmations. A node that no
    /// other member can list needs none.
    pub(crate) fn has_left(&self) -> bool {
        let is_leaving = self.protocol.local_member().state == MemberState::Left;
        let is_listed = || !self.view.is_single_node() || self.joins.may_be_listed();
        self.protocol.has_left() || is_leaving && !is_listed()
    }

    /// Ends the driver [`LAST_ROUNDS`] gossip rounds after the node has left. A single-node cluster
    /// ends at once.
    pub(crate) fn end_after_leave(&mut self) {
        if self.has_left() {
            let rounds = if self.view.is_single_node() { 0 } else { LAST_ROUNDS };
            self.shutdown.end_after(self.protocol.gossip_interval() * rounds);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn first_delay_after_leave_counts() {
        let mut shutdown = Shutdown::default();
        shutdown.end_after(Duration::from_secs(2));
        tokio::time::advance(Duration::from_secs(1)).await;
        shutdown.end_after(Duration::from_secs(2));
        assert!(!shutdown.is_over);
        tokio::time::advance(Duration::from_secs(1)).await;
        shutdown.end_after(Duration::from_secs(2));
        assert!(shutdown.is_over);
    }
}
