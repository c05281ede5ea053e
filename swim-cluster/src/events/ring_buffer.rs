//! The latest events of a node, in one ring buffer that all readers share.
//!
//! A reader is a position in the ring. The reader gets stored and later events as one sequence,
//! without gaps or repetitions.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::events::{EventItem, EventStream};
use crate::util::lock;

/// Number of latest events that the ring keeps in any case, within [`KEPT_BYTES`].
const KEPT: usize = EventStream::KEPT;
/// Age up to which the ring keeps further events, so that a prompt reader misses none of a large
/// batch.
const KEPT_TIME: Duration = Duration::from_secs(1);
/// Most events in the ring.
const MAX_KEPT: usize = 65_536;
/// Most bytes of payload in the ring: enough for all events of normal size, or a few of the
/// largest.
const KEPT_BYTES: usize = 4 * 1024 * 1024;

#[derive(Debug, Default)]
struct Ring {
    items: VecDeque<StoredItem>,
    /// Payload bytes of all items.
    bytes: usize,
    /// Position of the first item.
    first: u64,
    /// Whether a reader has ever asked for an event. Until then, the ring keeps only [`KEPT`]
    /// events, because there is no prompt reader.
    is_read: bool,
}

#[derive(Debug)]
struct StoredItem {
    item: Arc<EventItem>,
    added_at: Instant,
}

impl Ring {
    /// Returns the position of the next event.
    fn end(&self) -> u64 {
        self.first + self.items.len() as u64
    }

    /// Adds events that happened at once, and removes old ones.
    fn extend(&mut self, items: impl IntoIterator<Item = EventItem>) {
        let now = Instant::now();
        for item in items {
            self.bytes += carried(&item);
            self.items.push_back(StoredItem { item: Arc::new(item), added_at: now });
        }
        while let Some(oldest) = self.items.front() {
            let count = self.items.len();
            let is_recent = self.is_read && now.duration_since(oldest.added_at) < KEPT_TIME;
            let is_kept = count <= KEPT || (is_recent && count <= MAX_KEPT);
            // A single event may be larger.
            if is_kept && (self.bytes <= KEPT_BYTES || count == 1) {
                // The join of a large cluster has an event for each member.
                if count <= KEPT {
                    self.items.shrink_to(4 * KEPT);
                }
                return;
            }
            self.bytes -= carried(&oldest.item);
            self.items.pop_front();
            self.first += 1;
        }
    }
}

/// Returns the variable size of an event: its payload, or the metadata that changed.
fn carried(item: &EventItem) -> usize {
    match item {
        EventItem::User(event) | EventItem::Query(event) => event.payload.len(),
        EventItem::Event(event) => {
            let len = |(key, value): (&String, &Option<String>)| {
                key.len() + value.as_ref().map_or(0, String::len)
            };
            event.changed.iter().map(len).sum()
        }
        EventItem::Missed(_) => 0,
    }
}

/// The writing end. When it is dropped, readers reach the end of the events.
#[derive(Debug, Default)]
pub(crate) struct Writer {
    ring: Arc<Mutex<Ring>>,
    end: watch::Sender<u64>,
}

impl Writer {
    /// Returns a reader's handle, which does not keep the ring open.
    pub(crate) fn log(&self) -> EventLog {
        EventLog { ring: Arc::clone(&self.ring), end: self.end.subscribe() }
    }

    /// Adds events that happened at once, and wakes the readers. O(1) per event except for waking.
    pub(crate) fn extend(&self, items: impl IntoIterator<Item = EventItem>) {
        let end = {
            let mut ring = lock(&self.ring);
            ring.extend(items);
            ring.end()
        };
        self.end.send_if_modified(|last| std::mem::replace(last, end) != end);
    }
}

/// The reading end.
#[derive(Debug, Clone)]
pub(crate) struct EventLog {
    ring: Arc<Mutex<Ring>>,
    end: watch::Receiver<u64>,
}

impl EventLog {
    /// Returns the position where the last `most` events begin, at most [`KEPT`], or the first
    /// position if fewer are stored.
    pub(crate) fn before_end(&self, most: usize) -> u64 {
        let ring = lock(&self.ring);
        ring.end() - ring.items.len().min(most).min(KEPT) as u64
    }

    /// Limits a position to that of the next event.
    pub(crate) fn clamp(&self, position: u64) -> u64 {
        position.min(lock(&self.ring).end())
    }

    /// Returns the event at `position` and the position after it. If the ring no longer has that
    /// event, the result is the number of events lost. O(1).
    pub(crate) fn read(&self, position: u64) -> Option<(EventItem, u64)> {
        let mut ring = lock(&self.ring);
        ring.is_read = true;
        let Some(index) = position.checked_sub(ring.first) else {
            return Some((EventItem::Missed(ring.first - position), ring.first));
        };
        let item = Arc::clone(&ring.items.get(usize::try_from(index).ok()?)?.item);
        // The copy is made without the lock.
        drop(ring);
        Some((Arc::unwrap_or_clone(item), position + 1))
    }

    /// Waits until there is an event at `position`. Returns false if there will never be one.
    /// Cancel safe.
    pub(crate) async fn reaches(&mut self, position: u64) -> bool {
        self.end.wait_for(|end| *end > position).await.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::LazyLock;
    use std::time::SystemTime;

    use swim_node::{Config, Event, NodeCore};

    use super::*;

    /// Events to copy from: of a member, and of a user.
    static SAMPLES: LazyLock<Vec<Event>> = LazyLock::new(|| {
        let config = Config::new("a", ([127, 0, 0, 1], 1).into(), SystemTime::now());
        let (now, set) = (std::time::Instant::now(), [("k".to_owned(), "v".to_owned())].into());
        let mut core = NodeCore::new(config, now).unwrap();
        core.send_event(now, "e".to_owned(), Vec::new()).unwrap();
        core.change_metadata(now, set, &[]).unwrap();
        std::iter::from_fn(|| core.poll_event()).collect()
    });

    /// Returns an event of a member that changed its metadata.
    fn updated(changed: BTreeMap<String, Option<String>>) -> EventItem {
        let Event::Member(mut event) = SAMPLES[1].clone() else { panic!("{SAMPLES:?}") };
        event.changed = changed;
        EventItem::Event(event)
    }

    fn event(ltime: u64, len: usize) -> EventItem {
        let Event::User(mut event) = SAMPLES[0].clone() else { panic!("{SAMPLES:?}") };
        (event.ltime, event.payload) = (ltime, vec![0; len]);
        EventItem::User(event)
    }

    fn filled(count: u64, len: usize) -> (Writer, EventLog) {
        let writer = Writer::default();
        let log = writer.log();
        (0..count).for_each(|ltime| writer.extend([event(ltime, len)]));
        (writer, log)
    }

    /// Returns all items from `position` to the end.
    fn read(log: &EventLog, mut position: u64) -> Vec<EventItem> {
        let mut items = Vec::new();
        while let Some((item, next)) = log.read(position) {
            items.push(item);
            position = next;
        }
        items
    }

    #[test]
    fn lost_events_are_counted() {
        let (_writer, log) = filled(600, 1);
        let all = read(&log, 0);
        assert_eq!(all.len(), 1 + KEPT);
        assert_eq!(all[0], EventItem::Missed(88));
        assert_eq!(all[1], event(88, 1));
        assert_eq!(all[512], event(599, 1));
        assert_eq!(log.before_end(10_000), 88);
    }

    #[tokio::test(start_paused = true)]
    async fn prompt_reader_misses_no_event() {
        let (writer, log) = filled(10, 1);
        assert_eq!(log.read(10), None);
        // The reader is not yet waiting, and single events follow the batch.
        writer.extend((0..600).map(|ltime| event(ltime, 1)));
        (600..1_000).for_each(|ltime| writer.extend([event(ltime, 1)]));
        assert!(read(&log, 10).into_iter().eq((0..1_000).map(|ltime| event(ltime, 1))));
        tokio::time::advance(KEPT_TIME).await;
        writer.extend([event(0, 1)]);
        assert_eq!(lock(&writer.ring).items.len(), KEPT);
    }

    #[tokio::test(start_paused = true)]
    async fn number_of_recent_events_is_limited() {
        let (writer, log) = filled(1, 1);
        assert_eq!(read(&log, 0).len(), 1);
        writer.extend((0..MAX_KEPT as u64 + 9).map(|ltime| event(ltime, 1)));
        assert_eq!(lock(&writer.ring).items.len(), MAX_KEPT);
    }

    #[test]
    fn backlog_has_the_latest_events() {
        let (_writer, log) = filled(5, 1);
        assert_eq!(read(&log, log.before_end(2)), [event(3, 1), event(4, 1)]);
        assert_eq!(read(&log, log.before_end(0)), []);
        assert_eq!(read(&log, log.before_end(9)).len(), 5);
        assert_eq!(log.clamp(77), 5, "a future position becomes the next one");
    }

    #[test]
    fn large_payloads_are_limited_in_bytes() {
        let (writer, log) = filled(100, 64 * 1024);
        assert_eq!(read(&log, log.before_end(KEPT)).len(), 64);
        writer.extend([event(100, 2 * KEPT_BYTES)]);
        assert_eq!(read(&log, log.before_end(KEPT)).len(), 1);
        writer.extend([event(101, 1)]);
        assert_eq!(read(&log, log.before_end(KEPT)), [event(101, 1)]);
        assert_eq!(lock(&writer.ring).bytes, 1);
    }

    #[test]
    fn metadata_changes_are_limited_in_bytes() {
        let writer = Writer::default();
        let log = writer.log();
        let value = || Some("v".repeat(32 * 1024 - 5));
        let update = || updated([("k".to_owned(), value()), ("gone".to_owned(), None)].into());
        (0..KEPT).for_each(|_| writer.extend([update()]));
        assert_eq!(read(&log, log.before_end(KEPT)).len(), KEPT_BYTES / (32 * 1024));
    }

    #[tokio::test]
    async fn readers_finish_after_the_writer_is_dropped() {
        let (writer, mut log) = filled(2, 1);
        drop(writer);
        assert!(log.reaches(1).await);
        assert!(!log.reaches(2).await);
    }
}
