//! The user events and queries that wait for one handler, in the order of their arrival.
//!
//! Several of them run side by side, but *late* events one at a time. Those were sent apart and
//! arrive together, so a deploy could overtake its rollback. They step aside into a second queue,
//! and so do the later events with their names. Other events and queries pass them.
//!
//! Events that have waited must not begin together either. So those of one name keep the distance
//! of their arrivals, unless the earlier command has ended.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use swim_cluster::UserEvent;
use tokio::time::Instant;

use crate::trigger::Trigger;

/// Limit of the [sizes](size) of the waiting user events.
const MAX_BYTES: usize = 16 << 20;
/// Least size of a user event. It stands for the memory beside its name and payload.
const MIN_SIZE: usize = 512;
/// Length of the queue from which a query is declined. It would probably expire before its turn.
const LONG_QUEUE: usize = 256;
/// Time by which the distance of two events may shrink, so that a steady stream catches up.
const CATCH_UP: Duration = Duration::from_secs(1);

/// A user event whose command runs.
#[derive(Debug, Clone)]
struct Running {
    /// The ID of its handler, if that was replaced.
    former_handler: Option<u64>,
    trigger: Arc<Trigger>,
    begun: Instant,
}

impl Running {
    fn is_in_the_way(&self, event: &UserEvent) -> bool {
        let Some(running) = event_of(&self.trigger) else { return false };
        let distance = event.time.duration_since(running.time).unwrap_or_default();
        match (running.arrival().is_late, event.arrival().is_late) {
            (true, true) => true,
            _ if running.name != event.name => false,
            (false, false) => self.begun.elapsed() + CATCH_UP < distance,
            _ => true,
        }
    }
}

/// The user events that may begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Admitted {
    /// None, because earlier ones may still come from the journal.
    Nothing,
    /// Those that are neither late nor from before the start. The others wait for the join.
    Live,
    All,
}

#[derive(Debug, Default)]
pub(super) struct UserQueue {
    waiting: VecDeque<Arc<Trigger>>,
    /// The events that have stepped aside. They are older than those in `waiting`.
    aside: VecDeque<Arc<Trigger>>,
    /// The number of events with each name in `aside`.
    names_aside: HashMap<String, usize>,
    running: Vec<Running>,
    bytes: usize,
}

fn event_of(trigger: &Trigger) -> Option<&UserEvent> {
    if let Trigger::User(event) = trigger { Some(event) } else { None }
}

fn is_delayed(event: &UserEvent) -> bool {
    event.arrival().is_late || event.arrival().is_missed
}

/// Returns the bytes that a user event counts for. A query counts for none.
fn size(trigger: &Trigger) -> usize {
    let size = |it: &UserEvent| MIN_SIZE.max(it.name.len() + it.origin.len() + it.payload.len());
    event_of(trigger).map_or(0, size)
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

    /// Returns the next one that may begin, and drops the queries before it that have expired. Call
    /// [`finish`](Self::finish) after its command.
    pub(super) fn pop(&mut self, admitted: Admitted) -> Option<Arc<Trigger>> {
        let next = loop {
            if let Some(first) = self.pop_aside(admitted) {
                break first;
            }
            let next = self.waiting.pop_front()?;
            match event_of(&next) {
                None if next.is_expired() => {}
                None => return Some(next),
                Some(event) if self.may_pass(event, admitted) => break next,
                Some(event) => {
                    *self.names_aside.entry(event.name.clone()).or_default() += 1;
                    self.aside.push_back(next);
                }
            }
        };
        self.bytes -= size(&next);
        let (trigger, begun) = (Arc::clone(&next), Instant::now());
        self.running.push(Running { former_handler: None, trigger, begun });
        Some(next)
    }

    fn pop_aside(&mut self, admitted: Admitted) -> Option<Arc<Trigger>> {
        let first = event_of(self.aside.front()?).filter(|it| self.may_begin(it, admitted))?;
        match self.names_aside.get_mut(&first.name) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(self.names_aside.remove(&first.name)),
        }
        self.aside.pop_front()
    }

    /// Returns true if an event may begin before those that have stepped aside.
    fn may_pass(&self, event: &UserEvent, admitted: Admitted) -> bool {
        !is_delayed(event)
            && !self.names_aside.contains_key(&event.name)
            && self.may_begin(event, admitted)
    }

    fn may_begin(&self, event: &UserEvent, admitted: Admitted) -> bool {
        admitted >= if is_delayed(event) { Admitted::All } else { Admitted::Live }
            && !self.running.iter().any(|it| it.is_in_the_way(event))
    }

    /// Notes that the command for a trigger has ended.
    pub(super) fn finish(&mut self, trigger: &Arc<Trigger>) {
        self.running.retain(|it| it.former_handler.is_some() || !Arc::ptr_eq(&it.trigger, trigger));
    }

    /// Makes late events wait for the commands of the `former` queue too, whose handler had this
    /// ID.
    pub(super) fn inherit_running(&mut self, id: u64, former: &Self) {
        let inherit =
            |it: &Running| Running { former_handler: it.former_handler.or(Some(id)), ..it.clone() };
        self.running.extend(former.running.iter().map(inherit));
    }

    /// Notes that a command of the replaced handler with this ID has ended.
    pub(super) fn finish_inherited(&mut self, id: u64, trigger: &Arc<Trigger>) {
        self.running
            .retain(|it| it.former_handler != Some(id) || !Arc::ptr_eq(&it.trigger, trigger));
    }

    /// Takes all that wait.
    pub(super) fn take_all(&mut self) -> VecDeque<Arc<Trigger>> {
        let Self { waiting, mut aside, running, .. } = std::mem::take(self);
        self.running = running;
        aside.extend(waiting);
        aside
    }

    /// Takes those that are `wanted`, and leaves the others.
    pub(super) fn take_if(&mut self, is_wanted: impl Fn(&Trigger) -> bool) -> Vec<Arc<Trigger>> {
        let (taken, left) = self.take_all().into_iter().partition(|it| is_wanted(it));
        self.prepend(left);
        taken
    }

    /// Returns the waiting user events.
    pub(super) fn events(&self) -> impl Iterator<Item = &Arc<Trigger>> {
        self.aside.iter().chain(&self.waiting).filter(|it| event_of(it).is_some())
    }

    /// Returns the sum of the [sizes](size) of the waiting user events.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn has_events(&self) -> bool {
        self.bytes > 0
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;
    use swim_cluster::swim_core::internal::Arrival;

    use super::*;

    pub(crate) fn event(payload: &[u8]) -> Arc<Trigger> {
        let time = std::time::UNIX_EPOCH;
        let event =
            json!({"name": "e", "payload": payload, "origin": "a", "ltime": 7, "time": time});
        Arc::new(Trigger::User(serde_json::from_value(event).unwrap()))
    }

    /// Returns an event whose ID and payload are `id`.
    pub(crate) fn numbered(id: u8, name: &str, is_late: bool) -> Arc<Trigger> {
        let mut event = event(&[id]).user_event().unwrap().clone();
        event.name = name.to_owned();
        event.set_arrival(Arrival { id: id.into(), is_late, is_missed: false });
        Arc::new(Trigger::User(event))
    }

    /// Returns the IDs of the events that begin together, while each round of them ends together.
    fn rounds(events: &[(&str, bool)], admitted: Admitted) -> Vec<Vec<u64>> {
        let mut queue = UserQueue::default();
        for (id, (name, is_late)) in (1..).zip(events) {
            queue.push(&numbered(id, name, *is_late));
        }
        let next_round = || {
            let round = Vec::from_iter(std::iter::from_fn(|| queue.pop(admitted)));
            round.iter().for_each(|it| queue.finish(it));
            let ids = round.iter().map(|it| event_of(it).unwrap().arrival().id);
            Some(Vec::from_iter(ids)).filter(|it| !it.is_empty())
        };
        std::iter::from_fn(next_round).collect()
    }

    #[test]
    fn late_events_run_one_by_one() {
        let events =
            [("a", false), ("a", true), ("b", true), ("a", false), ("a", false), ("c", false)];
        assert_eq!(rounds(&events, Admitted::All), [vec![1, 6], vec![2], vec![3, 4, 5]]);
        assert_eq!(rounds(&events, Admitted::Live), [[1, 6]]);
        assert!(rounds(&events, Admitted::Nothing).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn events_that_have_waited_keep_their_distance() {
        let mut queue = UserQueue::default();
        for seconds in [0, 1, 10, 20] {
            let mut event = event(b"").user_event().unwrap().clone();
            event.time += Duration::from_secs(seconds);
            queue.push(&Arc::new(Trigger::User(event)));
        }
        let mut begin_all = || std::iter::from_fn(|| queue.pop(Admitted::All)).count();
        assert_eq!(begin_all(), 2);
        tokio::time::advance(Duration::from_secs(9)).await;
        assert_eq!(begin_all(), 1);
    }

    #[test]
    fn late_event_waits_for_a_replaced_handler() {
        let (mut former, mut queue, first) =
            (UserQueue::default(), UserQueue::default(), numbered(1, "a", true));
        former.push(&first);
        former.pop(Admitted::All);
        queue.inherit_running(7, &former);
        queue.push(&numbered(2, "a", true));
        assert!(queue.pop(Admitted::All).is_none());
        queue.finish_inherited(7, &first);
        assert!(queue.pop(Admitted::All).is_some());
    }

    #[test]
    fn sixteen_mebibytes_of_events_wait() {
        for (bytes, count) in [(0, 32_768), (65_534, 256)] {
            let (mut queue, event) = (UserQueue::default(), event(&vec![0; bytes]));
            assert!((0..count).all(|_| queue.push(&event)) && !queue.push(&event));
            queue.pop(Admitted::All);
            assert!(queue.push(&event) && !queue.push(&event));
        }
    }

    #[test]
    fn earlier_events_displace_the_latest() {
        let (mut queue, earlier, later) = (UserQueue::default(), event(b"1"), event(b"2"));
        while queue.push(&later) {}
        assert_eq!(queue.prepend(vec![Arc::clone(&earlier)]), 1);
        assert!(Arc::ptr_eq(&queue.pop(Admitted::All).unwrap(), &earlier));
    }
}
