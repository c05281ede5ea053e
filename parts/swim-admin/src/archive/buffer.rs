//! The stored events of one type, and the knowledge of which were dropped.
//!
//! A full buffer drops the oldest event of the subject with the most events, so that one flapping
//! check displaces only its own past. If no subject has more than [`SHARE`], the oldest event of
//! all goes. Otherwise old subjects with one event each would leave no room for a new outage.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::completeness::Moment;
use super::subject::{Filter, Subject};

/// Number of events that a subject keeps for as long as older ones of other subjects are stored.
const SHARE: usize = 32;
/// Most bytes of payloads and metadata. The latest event stays even if it is larger.
const MAX_BYTES: usize = 1024 * 1024;

/// The place of an event in its stream, and its time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Mark {
    pub(super) position: u64,
    pub(super) at: Moment,
}

pub(super) struct Entry<T> {
    pub(super) mark: Mark,
    pub(super) subject: Arc<Subject>,
    pub(super) event: T,
    bytes: usize,
}

#[derive(Default)]
struct Queue {
    positions: VecDeque<u64>,
    last_dropped: Option<Mark>,
}

pub(super) struct Buffer<T> {
    capacity: usize,
    /// By position.
    entries: BTreeMap<u64, Entry<T>>,
    queues: BTreeMap<Arc<Subject>, Queue>,
    /// The subjects above their share, by their number of events.
    heavy: BTreeSet<(usize, Arc<Subject>)>,
    bytes: usize,
    /// The latest dropped event of all subjects that have no queue any more.
    last_dropped: Option<Mark>,
    /// The same without routine events, which some views leave out anyway.
    last_notable_dropped: Option<Mark>,
}

impl<T> Buffer<T> {
    pub(super) fn new(capacity: usize) -> Self {
        let (entries, queues, heavy) = Default::default();
        Self {
            capacity,
            entries,
            queues,
            heavy,
            bytes: 0,
            last_dropped: None,
            last_notable_dropped: None,
        }
    }

    /// Adds an event that carries this many bytes. Positions must grow. O(log n).
    pub(super) fn push(&mut self, mark: Mark, subject: Subject, event: T, bytes: usize) {
        let known = self.queues.get_key_value(&subject).map(|(key, _)| Arc::clone(key));
        let subject = known.unwrap_or_else(|| Arc::new(subject));
        let positions = &mut self.queues.entry(Arc::clone(&subject)).or_default().positions;
        positions.push_back(mark.position);
        let count = positions.len();
        self.recount(&subject, count - 1, count);
        self.entries.insert(mark.position, Entry { mark, subject, event, bytes });
        self.bytes += bytes;
        while self.entries.len() > self.capacity
            || (self.bytes > MAX_BYTES && self.entries.len() > 1)
        {
            self.drop_one().expect("each entry is in the queue of its subject");
        }
    }

    fn drop_one(&mut self) -> Option<()> {
        let subject = Arc::clone(match self.heavy.last() {
            Some((_, subject)) => subject,
            None => &self.entries.first_key_value()?.1.subject,
        });
        let queue = self.queues.get_mut(&subject)?;
        let entry = self.entries.remove(&queue.positions.pop_front()?)?;
        self.bytes -= entry.bytes;
        queue.last_dropped = Some(entry.mark);
        let count = queue.positions.len();
        if count == 0 {
            self.queues.remove(&subject);
            self.last_dropped = Some(entry.mark);
            if !subject.is_routine {
                self.last_notable_dropped = Some(entry.mark);
            }
        } else if queue.positions.capacity() > 4 * count {
            queue.positions.shrink_to(2 * count);
        }
        self.recount(&subject, count + 1, count);
        Some(())
    }

    fn recount(&mut self, subject: &Arc<Subject>, old: usize, new: usize) {
        self.heavy.remove(&(old, Arc::clone(subject)));
        if new > SHARE {
            self.heavy.insert((new, Arc::clone(subject)));
        }
    }

    /// Returns the matching events from a position on, the latest first.
    pub(super) fn matching(&self, filter: &Filter, from: u64) -> impl Iterator<Item = &Entry<T>> {
        let entries = self.entries.range(from..).rev().map(|(_, entry)| entry);
        entries.filter(|entry| filter.matches(&entry.subject))
    }

    /// Returns the latest dropped event that may have matched. O(n).
    pub(super) fn last_dropped(&self, filter: &Filter) -> Option<Mark> {
        let marks = self
            .queues
            .iter()
            .filter_map(|(subject, queue)| queue.last_dropped.filter(|_| filter.matches(subject)));
        let others =
            if filter.skips_routine { self.last_notable_dropped } else { self.last_dropped };
        marks.chain(others).max_by_key(|mark| mark.position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a buffer for 100 events that has received one for each of these members.
    fn filled(members: impl IntoIterator<Item = String>, bytes: usize) -> Buffer<()> {
        let (mut buffer, at) = (Buffer::new(100), Moment::now());
        for (position, member) in (0..).zip(members) {
            buffer.push(Mark { position, at }, Subject { member, ..Subject::default() }, (), bytes);
        }
        buffer
    }

    /// Returns the number of a member's events, and the position of its last dropped one.
    fn kept(buffer: &Buffer<()>, member: &str) -> (usize, Option<u64>) {
        let filter = Filter { member: Some(member.to_owned()), ..Filter::default() };
        (buffer.matching(&filter, 0).count(), buffer.last_dropped(&filter).map(|it| it.position))
    }

    #[test]
    fn flapping_subject_displaces_only_itself() {
        let buffer = filled((0..1_000).map(|it| if it < 2 { "calm" } else { "flaps" }.into()), 0);
        assert_eq!((kept(&buffer, "calm"), kept(&buffer, "flaps")), ((2, None), (98, Some(901))));
    }

    #[test]
    fn old_subjects_make_room_for_new_ones() {
        let members = (0..1_000).map(|it| format!("n{it}")).chain(vec!["new".to_owned(); SHARE]);
        let buffer = filled(members, 0);
        assert_eq!((kept(&buffer, "new").0, kept(&buffer, "n0")), (SHARE, (0, Some(931))));
        assert_eq!((buffer.entries.len(), buffer.queues.len()), (100, 69));
    }

    #[test]
    fn dropped_first_joins_are_no_notable_gap() {
        let (mut buffer, at) = (Buffer::new(1), Moment::now());
        for position in 0..2 {
            let subject =
                Subject { member: position.to_string(), is_routine: true, ..Subject::default() };
            buffer.push(Mark { position, at }, subject, (), 0);
        }
        for skips_routine in [false, true] {
            let filter = Filter { skips_routine, ..Filter::default() };
            assert_eq!(buffer.last_dropped(&filter).is_none(), skips_routine);
        }
    }

    #[test]
    fn payloads_are_bounded() {
        for (bytes, count) in [(MAX_BYTES / 4, 4), (2 * MAX_BYTES, 1)] {
            assert_eq!(kept(&filled(vec!["a".to_owned(); 50], bytes), "a").0, count);
        }
    }

    #[test]
    fn no_event_is_dropped_without_a_gap() {
        let member = |it: u64| format!("n{}", if it.is_multiple_of(2) { 0 } else { it * it % 97 });
        let buffer = filled((0..2_000).map(member), 0);
        for position in (0..2_000).filter(|it| !buffer.entries.contains_key(it)) {
            assert!(kept(&buffer, &member(position)).1 >= Some(position), "{position}");
        }
    }
}
