//! Queues the user events of a node that has no other members and is joining. Sent at once, they
//! would reach no other node, because an event spreads only to the members of its time. The users
//! of this node receive them at once. Queries wait too.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use swim_core::{EventError, GossipAction, MemberId, UserEvent};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::driver::Driver;
use crate::driver::send::Origin;

/// Maximum queued events, and about the most bytes that they take. The protocol accepts that many
/// at once after the join.
const MAX_EVENTS: usize = 1_024;
const MAX_BYTES: usize = 256 * 1024;
/// Age at which events are removed from a full queue. A node whose seeds do not answer for longer
/// may be a single-node cluster, and its own users have received the events.
const MAX_AGE: Duration = Duration::from_secs(10);

/// A user event that is sent after the join.
#[derive(Debug)]
struct QueuedEvent {
    name: String,
    payload: Vec<u8>,
    since: Instant,
}

/// The user events that are sent after the join.
#[derive(Debug, Default)]
pub(crate) struct EventQueue {
    /// The oldest event comes first.
    events: VecDeque<QueuedEvent>,
    /// Bytes of all payloads.
    bytes: usize,
    /// Lamport time at which the users of this node received the latest event.
    ltime: u64,
    /// Callers that send a query after the join.
    queries: Vec<oneshot::Sender<()>>,
}

impl EventQueue {
    /// Returns how many events wait for the join.
    pub(crate) fn len(&self) -> usize {
        self.events.len()
    }

    fn is_full(&self) -> bool {
        self.events.len() >= MAX_EVENTS || self.bytes >= MAX_BYTES
    }

    /// Adds an event. A full queue first removes the events older than [`MAX_AGE`]. Returns
    /// [`EventError::Busy`] if it is still full.
    fn push(&mut self, name: String, payload: Vec<u8>, now: Instant) -> Result<(), EventError> {
        if self.is_full() {
            while self.events.front().is_some_and(|event| now - event.since > MAX_AGE) {
                self.remove_first();
            }
        }
        if self.is_full() {
            return Err(EventError::Busy { waiting: self.events.len() });
        }
        self.bytes += payload.len();
        self.events.push_back(QueuedEvent { name, payload, since: now });
        Ok(())
    }

    /// Returns the Lamport time at which the users of this node receive the next event. It
    /// increases even if events were removed. `clock` is the clock of the protocol.
    fn next_ltime(&mut self, clock: u64) -> u64 {
        self.ltime = self.ltime.max(clock) + 1;
        self.ltime
    }

    /// Removes the oldest event.
    fn remove_first(&mut self) {
        if let Some(event) = self.events.pop_front() {
            self.bytes -= event.payload.len();
        }
    }
}

impl Driver {
    /// Returns whether a join is under way that may bring this node its first members.
    fn is_joining(&self) -> bool {
        // A member that has just come through this node may know a larger cluster.
        let awaits_answer = !self.joins.seeds.has_joined() && !self.joins.open_requests.is_empty();
        let now = Instant::now().into_std();
        awaits_answer || self.view.is_single_node() && self.joins.is_under_way(now)
    }

    /// Sends a user event to all members. During a join, only the users of this node receive it at
    /// once, and the other members after the join.
    pub(crate) fn send_event_after_join(
        &mut self,
        name: String,
        payload: Vec<u8>,
    ) -> Result<(), EventError> {
        if self.shutdown.is_leaving() {
            return Err(EventError::Left);
        }
        if self.joins.events.len() == 0 && !self.is_joining() {
            return self.send_event(name, payload);
        }
        self.protocol.check_event(&name, &payload)?;
        self.joins.events.push(name.clone(), payload.clone(), Instant::now())?;
        let origin = self.protocol.local_member().id.clone();
        let event = Arc::new(UserEvent { origin, name, payload });
        // Other members see a later Lamport time, assigned when the event is sent.
        let ltime = self.joins.events.next_ltime(self.protocol.event_clock());
        self.handle_user_event(event, ltime);
        Ok(())
    }

    /// Replies to `query` when the join is done, or at once if there is none.
    pub(crate) fn await_join(&mut self, query: oneshot::Sender<()>) {
        let queries = &mut self.joins.events.queries;
        queries.retain(|query| !query.is_closed());
        queries.push(query);
        self.continue_after_join();
    }

    /// Sends the queued events if no join is under way any more.
    pub(crate) fn continue_after_join(&mut self) {
        let EventQueue { events, queries, .. } = &self.joins.events;
        let is_idle = events.is_empty() && queries.is_empty();
        if !is_idle && !self.is_joining() {
            self.send_queued_events();
        }
    }

    /// Sends the queued events in their order. Those for which the protocol has no room stay queued
    /// until the next call.
    pub(crate) fn send_queued_events(&mut self) {
        for query in self.joins.events.queries.drain(..) {
            // An error means that the caller has stopped waiting.
            let _ = query.send(());
        }
        while let Some(event) = self.joins.events.events.front() {
            match self.protocol.send_event(event.name.clone(), event.payload.clone()) {
                Err(EventError::Busy { .. }) => return,
                Err(error) => tracing::debug!(%error, "a user event was not sent after the join"),
                Ok(mut actions) => {
                    remove_own_events(&mut actions, &self.protocol.local_member().id);
                    self.act(actions, &mut Origin::Validated);
                }
            }
            self.joins.events.remove_first();
        }
    }
}

/// Removes the events of this node, because its users have received them already. The same call of
/// the protocol may deliver events of other members that were held back.
fn remove_own_events(actions: &mut Vec<GossipAction>, own_name: &MemberId) {
    actions.retain(|action| match action {
        GossipAction::UserEvent { event, .. } => event.origin != *own_name,
        _ => true,
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_of_other_members_are_kept() {
        let event = |origin: &str| {
            let event = UserEvent { origin: origin.into(), name: "e".to_owned(), payload: vec![] };
            GossipAction::UserEvent { event: Arc::new(event), ltime: 1 }
        };
        let mut actions = vec![event("n2"), event("n1"), event("n3")];
        remove_own_events(&mut actions, &"n1".into());
        let mut origins = Vec::new();
        for action in &actions {
            let GossipAction::UserEvent { event, .. } = action else { unreachable!() };
            origins.push(event.origin.as_str());
        }
        assert_eq!(origins, ["n2", "n3"]);
    }

    #[test]
    fn full_queue_removes_old_events() {
        let (mut queue, start) = (EventQueue::default(), Instant::now());
        let mut push =
            |seconds| queue.push("e".to_owned(), Vec::new(), start + Duration::from_secs(seconds));
        assert!((0..5_000).all(|second| push(second).is_ok()));
        let accepted = (0..2_000).filter(|_| push(5_000).is_ok()).count();
        assert!((MAX_EVENTS - 10..=MAX_EVENTS).contains(&accepted), "{accepted}");
    }

    #[test]
    fn lamport_times_of_queued_events_increase() {
        let mut queue = EventQueue::default();
        let times = [0, 0, 7, 0].map(|clock| queue.next_ltime(clock));
        assert_eq!(times, [1, 2, 8, 9]);
    }

    #[test]
    fn full_queue_is_busy() {
        for (payload, expected) in [(0, MAX_EVENTS), (1_024, 256), (MAX_BYTES + 1, 1)] {
            let (mut queue, now) = (EventQueue::default(), Instant::now());
            let mut push = || queue.push("e".to_owned(), vec![0; payload], now);
            let accepted = (0..2_000).filter(|_| push().is_ok()).count();
            assert_eq!(accepted, expected);
            assert_eq!(push(), Err(EventError::Busy { waiting: expected }));
            queue.remove_first();
            assert_eq!(queue.push("e".to_owned(), Vec::new(), now), Ok(()));
        }
    }
}
