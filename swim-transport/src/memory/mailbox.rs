//! A bounded queue with any number of readers. Dropping a waiting reader loses no item.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

#[derive(Debug)]
pub(super) struct Mailbox<T> {
    /// In the order of arrival. An item with a time cannot be read before it.
    items: Mutex<VecDeque<(Option<Instant>, T)>>,
    arrived: Notify,
    capacity: usize,
}

impl<T> Mailbox<T> {
    /// Creates an empty queue. Its memory grows with use, not with `capacity`.
    pub(super) fn new(capacity: usize) -> Self {
        Self { items: Mutex::default(), arrived: Notify::new(), capacity }
    }

    /// Adds an item that arrives now or at the given time. Returns it if the queue is full.
    pub(super) fn push(&self, item: T, arrival: Option<Instant>) -> Result<(), T> {
        let mut items = self.items.lock().unwrap_or_else(PoisonError::into_inner);
        if items.len() >= self.capacity {
            return Err(item);
        }
        let is_earlier = |other: Instant| other <= arrival.unwrap_or_else(Instant::now);
        let previous = items.iter().rposition(|(other, _)| other.is_none_or(is_earlier));
        items.insert(previous.map_or(0, |index| index + 1), (arrival, item));
        drop(items);
        match arrival {
            None => self.arrived.notify_one(),
            // Each reader sets its own timer, because any of them may be cancelled.
            Some(_) => self.arrived.notify_waiters(),
        }
        Ok(())
    }

    /// Waits for an item and removes the oldest one.
    ///
    /// This is cancel safe: the item is removed in the poll that returns it. If a cancelled reader
    /// was notified, [`Notify`] passes the notification on to the next reader.
    pub(super) async fn pop(&self) -> T {
        // The loop does not wait while there are items. Without this call, a reader under a flood
        // would starve the other tasks of its thread.
        tokio::task::consume_budget().await;
        loop {
            // Created first, so that a push between `take` and the wait ends the wait.
            let pushed = self.arrived.notified();
            match self.take() {
                Ok(item) => return item,
                Err(Some(arrival)) => drop(timeout_at(arrival, pushed).await),
                Err(None) => pushed.await,
            }
        }
    }

    /// Removes the oldest item that has arrived. The error is the time of the next arrival.
    fn take(&self) -> Result<T, Option<Instant>> {
        let mut items = self.items.lock().unwrap_or_else(PoisonError::into_inner);
        match items.front() {
            Some((Some(arrival), _)) if *arrival > Instant::now() => Err(Some(*arrival)),
            _ => items.pop_front().map(|(_, item)| item).ok_or(None),
        }
    }
}
