//! The user events and queries that wait for one handler, in the order of their arrival.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::trigger::Trigger;

/// Limit of the [sizes](size) of the waiting user events.
const MAX_BYTES: usize = 16 << 20;
/// Least size of a user event. It stands for the memory beside its name and payload.
const MIN_SIZE: usize = 512;
/// Length of the queue from which a query is declined. It would probably expire before its turn.
const LONG_QUEUE: usize = 256;

#[derive(Debug, Default)]
pub(super) struct UserQueue {
    waiting: VecDeque<Arc<Trigger>>,
    bytes: usize,
}

/// Returns the bytes that a user event counts for. A query counts for none.
fn size(trigger: &Trigger) -> usize {
    let Trigger::User(event) = trigger else { return 0 };
    MIN_SIZE.max(event.name.len() + event.origin.len() + event.payload.len())
}

impl UserQueue {
    /// Returns false if there is no room.
    pub(super) fn push(&mut self, trigger: &Arc<Trigger>) -> bool {
        let has_room = if trigger.query().is_some() {
            if self.waiting.len() >= LONG_QUEUE {
                self.waiting.retain(|it| !it.is_expired());
            }
            self.waiting.len() < LONG_QUEUE
        } else {
            self.bytes + size(trigger) <= MAX_BYTES
        };
        if has_room {
            self.bytes += size(trigger);
            self.waiting.push_back(Arc::clone(trigger));
        }
        has_room
    }

    /// Puts earlier events before the waiting ones. Returns the number of the latest events for
    /// which there is no room then.
    pub(super) fn prepend(&mut self, earlier: Vec<Arc<Trigger>>) -> u64 {
        let later = self.take_all();
        earlier.iter().chain(&later).filter(|it| !self.push(it)).count() as u64
    }

    /// Returns the next one. Drops the queries before it that have expired.
    pub(super) fn pop(&mut self) -> Option<Arc<Trigger>> {
        let next = std::iter::from_fn(|| self.waiting.pop_front()).find(|it| !it.is_expired())?;
        self.bytes -= size(&next);
        debug_assert!(
            !self.waiting.is_empty() || self.bytes == 0,
            "an empty queue counts no bytes"
        );
        Some(next)
    }

    pub(super) fn take_all(&mut self) -> VecDeque<Arc<Trigger>> {
        std::mem::take(self).waiting
    }

    /// Takes the user events, and leaves the queries.
    pub(super) fn take_events(&mut self) -> Self {
        let Self { waiting, bytes } = std::mem::take(self);
        let (queries, events): (_, VecDeque<_>) =
            waiting.into_iter().partition(|it| it.query().is_some());
        self.waiting = queries;
        debug_assert_eq!(
            bytes,
            events.iter().map(|it| size(it)).sum::<usize>(),
            "the bytes of a queue are the sum of its user events"
        );
        Self { waiting: events, bytes }
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = &Arc<Trigger>> {
        self.waiting.iter()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::*;

    pub(crate) fn event(payload: &[u8]) -> Arc<Trigger> {
        let time = std::time::UNIX_EPOCH;
        let event =
            json!({"name": "e", "payload": payload, "origin": "a", "ltime": 7, "time": time});
        Arc::new(Trigger::User(serde_json::from_value(event).unwrap()))
    }

    #[test]
    fn sixteen_mebibytes_of_events_wait() {
        for (bytes, count) in [(0, 32_768), (65_534, 256)] {
            let (mut queue, event) = (UserQueue::default(), event(&vec![0; bytes]));
            assert!((0..count).all(|_| queue.push(&event)) && !queue.push(&event));
            queue.pop();
            assert!(queue.push(&event) && !queue.push(&event));
        }
    }

    #[test]
    fn earlier_events_displace_the_latest() {
        let (mut queue, earlier, later) = (UserQueue::default(), event(b"1"), event(b"2"));
        while queue.push(&later) {}
        assert_eq!(queue.prepend(vec![Arc::clone(&earlier)]), 1);
        assert!(Arc::ptr_eq(&queue.pop().unwrap(), &earlier));
    }
}
