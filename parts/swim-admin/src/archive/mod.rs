//! The past events of the agent, for each view of history.
//!
//! The node and `ServiceEvents` have only their latest events, as sequences without holes. The
//! archive reads both, and gives each type of event a buffer of its own. So user events or
//! suspicions displace no death. Each answer says what it lacks.

mod buffer;
pub mod completeness;
mod interruptions;
pub(crate) mod subject;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use swim_cluster::diagnostics::Info;
use swim_cluster::internal::lock;
use swim_cluster::{EventItem, EventStream, Node};
use tokio::sync::watch;

use crate::service_events::{ServiceEventBody, ServiceEvents, ServiceReader};
use buffer::{Buffer, Mark};
use completeness::{CompletenessBody, GapBody, Moment};
use interruptions::{Interruptions, Sample};
use subject::{Filter, SERVICE, Subject};

/// Most events that are stored in one step, because the protocol may run on this thread.
const BATCH: usize = 1_024;

/// Returns the most events of a type that are stored. One takes about 500 bytes.
fn capacity(event_type: &str) -> usize {
    if matches!(event_type, "died" | "joined" | SERVICE) { 4_096 } else { 512 }
}

#[derive(Debug)]
pub(crate) enum Event {
    Node(EventItem),
    Service(ServiceEventBody),
}

impl Event {
    /// Returns `None` for a number of missed events.
    pub(crate) fn subject(&self) -> Option<Subject> {
        match self {
            Self::Node(item) => Subject::of_item(item).map(|(_, subject)| subject),
            Self::Service(event) => Some(Subject::of_instance(event)),
        }
    }
}

/// An event, and its number among the stored events of all types.
type Numbered = (u64, Arc<Event>);

/// The positions of the next events of the node and of services.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Positions {
    pub(crate) node: u64,
    pub(crate) services: u64,
}

/// A question about the past.
pub(crate) struct Selection {
    pub(crate) filter: Filter,
    /// The age of the oldest event.
    pub(crate) window: Duration,
    /// The client has all earlier events.
    pub(crate) from: Positions,
}

/// The answer to a [`Selection`].
pub(crate) struct Past {
    /// With their ages, the oldest first.
    pub(crate) events: Vec<(Duration, Arc<Event>)>,
    pub(crate) complete: CompletenessBody,
    /// The live events continue here.
    pub(crate) next: Positions,
}

/// The stored events. This part reads no clock.
struct Store {
    start: Moment,
    buffers: BTreeMap<&'static str, Buffer<Numbered>>,
    count: u64,
    next: Positions,
    /// The last events of the node and of services that were gone before they were read.
    missed_of_node: Option<Mark>,
    missed_of_services: Option<Mark>,
    interruptions: Interruptions,
}

impl Store {
    fn new(start: Moment) -> Self {
        Self {
            start,
            buffers: BTreeMap::new(),
            count: 0,
            next: Positions::default(),
            missed_of_node: None,
            missed_of_services: None,
            interruptions: Interruptions::new(start),
        }
    }

    fn add_item(&mut self, item: EventItem, now: Moment) {
        self.next.node += if let EventItem::Missed(count) = item { count } else { 1 };
        let position = self.next.node - 1;
        let (at, bytes) = match &item {
            EventItem::Event(event) => {
                let changed = event.changed.iter();
                let bytes = changed.map(|(key, it)| key.len() + it.as_ref().map_or(0, String::len));
                (Moment { time: event.time, ..now.earlier(event.age()) }, bytes.sum())
            }
            EventItem::User(event) | EventItem::Query(event) => {
                let age = now.time.duration_since(event.time).unwrap_or_default();
                (now.earlier(age), event.payload.len())
            }
            _ => (now, 0),
        };
        let mark = Mark { position, at };
        match Subject::of_item(&item) {
            Some((event_type, it)) => self.push(event_type, mark, it, Event::Node(item), bytes),
            None => self.missed_of_node = Some(mark),
        }
    }

    /// Adds a change of an instance, or a number of missed ones.
    fn add_change(&mut self, change: Result<ServiceEventBody, u64>, now: Moment) {
        self.next.services += change.as_ref().err().unwrap_or(&1);
        let mark = Mark { position: self.next.services - 1, at: now };
        match change {
            Ok(it) => self.push(SERVICE, mark, Subject::of_instance(&it), Event::Service(it), 0),
            Err(_) => self.missed_of_services = Some(mark),
        }
    }

    fn push(&mut self, kind: &'static str, mark: Mark, subject: Subject, it: Event, bytes: usize) {
        let buffer = self.buffers.entry(kind).or_insert_with(|| Buffer::new(capacity(kind)));
        buffer.push(mark, subject, (self.count, Arc::new(it)), bytes);
        self.count += 1;
    }

    fn select(&self, selection: &Selection, limit: impl Fn(&str) -> usize, now: Moment) -> Past {
        let Selection { filter, window, from } = selection;
        let is_wanted = |mark: &Mark, from| mark.position >= from && mark.at.age(now) <= *window;
        let (mut events, mut gaps) = (Vec::new(), Vec::new());
        if let Some(mark) = self.missed_of_node.filter(|it| is_wanted(it, from.node)) {
            gaps.push(GapBody::dropped(None, mark.at.body(now)));
        }
        for (&event_type, buffer) in self.buffers.iter().filter(|it| filter.can_match(it.0)) {
            let (from, missed) = match event_type {
                SERVICE => (from.services, self.missed_of_services),
                _ => (from.node, None),
            };
            let mut wanted = buffer.matching(filter, from).filter(|it| is_wanted(&it.mark, from));
            let listed = wanted.by_ref().take(limit(event_type));
            events.extend(listed.map(|it| (it.mark.at.age(now), it.event.clone())));
            let lacking = [wanted.next().map(|it| it.mark), buffer.last_dropped(filter), missed];
            let last = lacking.into_iter().flatten().max_by_key(|mark| mark.position);
            if let Some(mark) = last.filter(|it| is_wanted(it, from)) {
                gaps.push(GapBody::dropped(Some(event_type), mark.at.body(now)));
            }
        }
        events.sort_unstable_by_key(|(_, (number, _))| *number);
        gaps.extend(self.interruptions.gaps(*window, now));
        let is_start = self.start.age(now) <= *window;
        let since = if is_start { self.start } else { now.earlier(*window) };
        Past {
            events: events.into_iter().map(|(age, (_, event))| (age, event)).collect(),
            complete: CompletenessBody { since: since.body(now), is_start, gaps },
            next: self.next,
        }
    }
}

/// The store with its two sources.
struct Recorder {
    store: Store,
    events: EventStream,
    changes: ServiceReader,
}

impl Recorder {
    /// Stores waiting events. Those of the node come first, because a death precedes its effects.
    fn catch_up(&mut self) {
        for _ in 0..BATCH {
            if let Some(item) = self.events.try_next() {
                self.store.add_item(item, Moment::now());
            } else if let Some(change) = self.changes.try_next(None) {
                self.store.add_change(change, Moment::now());
            } else {
                return;
            }
        }
    }
}

pub(crate) struct Archive {
    recorder: Mutex<Recorder>,
    /// Changes when an interruption begins or ends.
    pub(crate) interrupted: watch::Sender<()>,
}

impl Archive {
    pub(crate) fn new(node: &Node, services: &ServiceEvents) -> Self {
        let store = Store::new(Moment::now());
        let recorder = Recorder { store, events: node.events_from(0), changes: services.at(0) };
        Self { recorder: Mutex::new(recorder), interrupted: watch::Sender::new(()) }
    }

    /// Returns the latest selected events, at most `limit` of each type. O(n).
    pub(crate) fn select(&self, selection: &Selection, limit: impl Fn(&str) -> usize) -> Past {
        let mut recorder = lock(&self.recorder);
        recorder.catch_up();
        recorder.store.select(selection, limit, Moment::now())
    }

    /// Returns true if a stored event matches.
    pub(crate) fn has_match(&self, filter: &Filter) -> bool {
        let recorder = lock(&self.recorder);
        recorder.store.buffers.values().any(|it| it.matching(filter, 0).next().is_some())
    }

    /// Notes interruptions. It must be called every few seconds.
    pub(crate) fn observe(&self, node: &Node, info: &Info) {
        let sample = Sample::new(node, info);
        if lock(&self.recorder).store.interruptions.observe(sample, Moment::now()) {
            self.interrupted.send_replace(());
        }
    }

    /// Does the same now, so that an answer has the pause from which the agent has just resumed.
    pub(crate) async fn observe_node(&self, node: &Node) {
        if let Ok(info) = node.info().await {
            self.observe(node, &info);
        }
    }

    /// Stores events, and notes the start and the end of each isolation, until the node stops.
    pub(crate) async fn record(self: Arc<Self>, node: Node, services: ServiceEvents) {
        let (mut changes, mut members) = (services.at(0), node.watch());
        let mut was_isolated = false;
        loop {
            let next = {
                let mut recorder = lock(&self.recorder);
                recorder.catch_up();
                recorder.store.next
            };
            if members.borrow_and_update().is_isolated() != was_isolated {
                was_isolated = !was_isolated;
                self.observe_node(&node).await;
            }
            let mut events = node.events_from(next.node);
            tokio::select! {
                item = events.next() => if item.is_none() { return },
                () = changes.changed() => {}
                Ok(()) = members.changed() => {}
            }
            tokio::task::yield_now().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(service: &str) -> ServiceEventBody {
        let body = serde_json::json!({"type": "service", "service": service, "id": service,
            "member": "b", "status": "critical", "time": "T", "age_ms": 0});
        serde_json::from_value(body).unwrap()
    }

    fn last(seconds: u64) -> Selection {
        let window = Duration::from_secs(seconds);
        Selection { filter: Filter::default(), window, from: Positions::default() }
    }

    /// Returns the ages of the events, and of the ends of the gaps, in seconds.
    fn ages(past: &Past) -> (Vec<u64>, Vec<u64>) {
        let gaps = past.complete.gaps.iter().map(|it| it.until.as_ref().unwrap().age_ms / 1_000);
        (past.events.iter().map(|it| it.0.as_secs()).collect(), gaps.collect())
    }

    /// Returns a store with a change after 10, 20 and 30 seconds.
    fn three_changes(start: Moment) -> Store {
        let mut store = Store::new(start);
        for second in [10, 20, 30] {
            store.add_change(Ok(change("web")), start.later(second));
        }
        store
    }

    #[test]
    fn window_ignores_a_jump_of_the_clock() {
        let start = Moment::now();
        let store = three_changes(start);
        for time in [start.later(100_000).time, std::time::UNIX_EPOCH] {
            let now = Moment { time, ..start.later(40) };
            let past = store.select(&last(25), |_| 9, now);
            assert_eq!((ages(&past), past.complete.is_start), ((vec![20, 10], vec![]), false));
            assert!(store.select(&last(60), |_| 9, now).complete.is_start);
        }
    }

    #[test]
    fn limit_is_a_gap_unless_already_received() {
        let start = Moment::now();
        let (store, now) = (three_changes(start), start.later(40));
        assert_eq!(ages(&store.select(&last(60), |_| 1, now)), (vec![10], vec![20]));
        let resumed = Selection { from: Positions { node: 0, services: 2 }, ..last(60) };
        assert_eq!(ages(&store.select(&resumed, |_| 1, now)), (vec![10], vec![]));
    }

    #[test]
    fn missed_events_are_gaps_within_their_window() {
        let start = Moment::now();
        let mut store = Store::new(start);
        store.add_item(EventItem::Missed(7), start.later(1));
        store.add_change(Err(5), start.later(2));
        store.add_change(Ok(change("web")), start.later(8));
        let past = store.select(&last(60), |_| 9, start.later(10));
        assert_eq!(ages(&past), (vec![2], vec![9, 8]));
        assert_eq!(past.next, Positions { node: 7, services: 6 });
        assert_eq!(ages(&store.select(&last(5), |_| 9, start.later(10))), (vec![2], vec![]));
    }

    #[test]
    fn flapping_check_leaves_other_services_complete() {
        let start = Moment::now();
        let mut store = three_changes(start);
        for _ in 0..2 * capacity(SERVICE) {
            store.add_change(Ok(change("flaps")), start.later(35));
        }
        let all = store.select(&last(60), |_| usize::MAX, start.later(40));
        assert_eq!((all.events.len(), ages(&all).1), (capacity(SERVICE), vec![5]));
        let filter = Filter { service: Some("WEB".to_owned()), ..Filter::default() };
        let web = store.select(&Selection { filter, ..last(60) }, |_| 9, start.later(40));
        assert_eq!(ages(&web), (vec![30, 20, 10], vec![]));
    }
}
