//! The stream of the changes of keys.

use std::collections::VecDeque;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use swim_kv::{Copies, Update};
use tokio::sync::watch;

/// Waits for new copies, and returns false if the node has stopped. It holds only a receiver, and
/// takes none of the auto traits from [`Watch`].
type Wait = AssertUnwindSafe<Pin<Box<dyn Future<Output = bool> + Send + Sync>>>;

/// The changes of keys with one prefix, as a [`Stream`]; from [`Kv::watch`](crate::kv::Kv::watch).
/// It does not keep the node running.
///
/// A slow reader misses no final state: the versions of a member that it has not read are merged.
pub struct Watch {
    copies: watch::Receiver<Copies>,
    prefix: String,
    /// The copies to which the updates so far lead.
    seen: Copies,
    ready: VecDeque<Update>,
    wait: Option<Wait>,
}

impl Watch {
    pub(super) fn new(mut copies: watch::Receiver<Copies>, prefix: String) -> Self {
        copies.mark_changed();
        Self { copies, prefix, seen: Copies::default(), ready: VecDeque::new(), wait: None }
    }

    /// Returns the next changes of one member, or `None` when the node has stopped. Cancel safe.
    pub async fn next(&mut self) -> Option<Update> {
        std::future::poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }
}

impl Stream for Watch {
    type Item = Update;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Update>> {
        let watch = self.get_mut();
        let mut is_running = true;
        while watch.ready.is_empty() && is_running {
            let wait = watch.wait.get_or_insert_with(|| {
                let mut copies = watch.copies.clone();
                AssertUnwindSafe(Box::pin(async move { copies.changed().await.is_ok() }))
            });
            is_running = ready!(Pin::new(wait).poll(context));
            watch.wait = None;
            let current = watch.copies.borrow_and_update().clone();
            watch.ready = current.updates_since(&watch.seen, &watch.prefix).into();
            watch.seen = current;
        }
        Poll::Ready(watch.ready.pop_front())
    }
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").field("prefix", &self.prefix).finish_non_exhaustive()
    }
}
