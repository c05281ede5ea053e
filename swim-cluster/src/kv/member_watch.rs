//! One stream of the live members and their keys.

use std::collections::VecDeque;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;
use swim_transport::internal::BoxFuture;

use super::member_change::MemberChange;
use super::member_follower::{Follower, Step};
use crate::node::Node;

/// The live members with their keys, this node included; from
/// [`Kv::watch_members`](crate::kv::Kv::watch_members). It does not keep the node running.
///
/// The items of a member come in the order of its changes, and never mix two of its processes. A
/// suspected member counts as live.
///
/// A slow reader misses no final state, and costs at most two items of memory for each member. The
/// changes of a member that it has not read are merged, so a join and a departure can cancel out.
pub struct MemberWatch {
    ready: VecDeque<MemberChange>,
    /// `None` when the node has stopped.
    next: Option<BoxFuture<'static, Option<Step>>>,
}

impl MemberWatch {
    pub(super) fn new(node: &Node, prefix: String, first_keys_timeout: Duration) -> Self {
        let follower = Follower::new(node, prefix, first_keys_timeout);
        Self { ready: VecDeque::new(), next: Some(Box::pin(follower.next())) }
    }

    /// Returns the next change, or `None` when the node has stopped. Cancel safe.
    pub async fn next(&mut self) -> Option<MemberChange> {
        std::future::poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }
}

impl Stream for MemberWatch {
    type Item = MemberChange;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        while self.ready.is_empty()
            && let Some(next) = &mut self.next
        {
            let found = ready!(next.as_mut().poll(context));
            self.next = None;
            if let Some((follower, changes)) = found {
                self.next = Some(Box::pin(follower.next()));
                self.ready = changes.into();
            }
        }
        Poll::Ready(self.ready.pop_front())
    }
}

impl fmt::Debug for MemberWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemberWatch").field("ready", &self.ready).finish_non_exhaustive()
    }
}
