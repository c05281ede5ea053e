//! The callers that wait for the driver.

use std::collections::BTreeMap;
use std::time::Instant;

use swim_node::{JoinId, NodeCore};
use tokio::sync::oneshot;

use crate::calls::command::{Reply, reply_with};
use crate::error::{JoinError, Joined};

/// Callers that have not received their replies.
#[derive(Default)]
pub(super) struct Callers {
    /// Replies that are sent after the outputs of the current input.
    replies: Vec<Reply>,
    pub(super) joining: BTreeMap<JoinId, oneshot::Sender<Result<Joined, JoinError>>>,
    /// Callers that send a query after the join.
    after_join: Vec<oneshot::Sender<()>>,
    /// Callers of `leave`, which wait until the driver has ended.
    pub(super) leaving: Vec<oneshot::Sender<()>>,
}

impl Callers {
    pub(super) fn reply(&mut self, reply: Reply) {
        self.replies.push(reply);
    }

    pub(super) fn await_join(&mut self, caller: oneshot::Sender<()>) {
        self.after_join.retain(|caller| !caller.is_closed());
        self.after_join.push(caller);
    }

    pub(super) fn end_join(&mut self, id: JoinId, result: Result<Joined, JoinError>) {
        self.replies.extend(self.joining.remove(&id).map(|caller| reply_with(caller, result)));
    }

    /// Ends the joins whose callers have stopped waiting.
    pub(super) fn cancel_abandoned_joins(&self, core: &mut NodeCore, now: Instant) {
        for (id, _) in self.joining.iter().filter(|(_, caller)| caller.is_closed()) {
            core.cancel_join(now, *id);
        }
    }

    pub(super) fn send_replies(&mut self, core: &NodeCore) {
        if !self.after_join.is_empty() && !core.is_joining() {
            self.replies.extend(self.after_join.drain(..).map(|caller| reply_with(caller, ())));
        }
        self.replies.drain(..).for_each(|reply| reply());
    }
}
