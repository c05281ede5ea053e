//! A sorted list whose clones share their memory.
//!
//! The items lie in chunks, and the chunks in groups. A change copies only the chunk and the group
//! that it touches, and the list of groups. So a reader keeps a version for free, and finds the
//! differences from a later one without reading equal parts. A persistent binary tree would take a
//! hundred bytes for each item.
//!
//! Each copied pointer is a write to a counter that is not in the processor's cache. Among 200,000
//! items, a change copies about 200 pointers with groups, and would copy thousands without them.

mod comparison;

use std::cmp::Ordering;
use std::sync::Arc;

pub use comparison::{Comparison, pairs};

/// A longer chunk or group is split, and a shorter one is merged with its neighbour.
const MAX_PART: usize = 64;
const MIN_PART: usize = MAX_PART / 4;

/// A chunk of items, or a group of chunks. None is empty.
type Part<T> = Arc<Vec<T>>;

/// A list that its user keeps sorted. A clone is O(1).
#[derive(Debug, Clone)]
pub struct SharedList<T> {
    groups: Arc<Vec<Part<Part<T>>>>,
    len: usize,
}

/// The place of an item, or the end of the list. It is valid until the list changes its length.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    group: usize,
    chunk: usize,
    item: usize,
}

impl Position {
    fn start_of(group: usize) -> Self {
        Self { group, chunk: 0, item: 0 }
    }
}

impl<T> Default for SharedList<T> {
    fn default() -> Self {
        Self { groups: Arc::default(), len: 0 }
    }
}

impl<T: Clone> SharedList<T> {
    /// Returns the number of items.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns true if there is no item.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the position after the last item.
    pub fn end(&self) -> Position {
        Position::start_of(self.groups.len())
    }

    /// Returns the position after that of an item.
    pub fn after(&self, at: Position) -> Position {
        match at.item + 1 < self.groups[at.group][at.chunk].len() {
            true => Position { item: at.item + 1, ..at },
            false => self.after_chunk(at),
        }
    }

    fn after_chunk(&self, Position { group, chunk, .. }: Position) -> Position {
        match chunk + 1 < self.groups[group].len() {
            true => Position { group, chunk: chunk + 1, item: 0 },
            false => Position::start_of(group + 1),
        }
    }

    /// Returns the position of the first item for which `is_before` is false.
    pub fn partition_point(&self, is_before: impl Fn(&T) -> bool) -> Position {
        let is_chunk_before = |items: &Part<T>| items.last().is_some_and(&is_before);
        let Some((_, earlier)) = self.groups.split_last() else { return self.end() };
        // The last group and its last chunk need no test, because no other ones remain.
        let group = earlier.partition_point(|chunks| chunks.last().is_some_and(is_chunk_before));
        let chunks = &self.groups[group];
        let chunk = chunks[..chunks.len() - 1].partition_point(is_chunk_before);
        let item = chunks[chunk].partition_point(&is_before);
        if item == chunks[chunk].len() { self.end() } else { Position { group, chunk, item } }
    }

    /// Returns the position of the item that is equal, or else the one to insert it at.
    pub fn search(&self, compare: impl Fn(&T) -> Ordering) -> Result<Position, Position> {
        let at = self.partition_point(|item| compare(item).is_lt());
        if self.get(at).is_some_and(|item| compare(item).is_eq()) { Ok(at) } else { Err(at) }
    }

    fn chunk(&self, at: Position) -> Option<&Part<T>> {
        self.groups.get(at.group)?.get(at.chunk)
    }

    /// Returns an item, or `None` at the end.
    pub fn get(&self, at: Position) -> Option<&T> {
        self.chunk(at)?.get(at.item)
    }

    /// Returns an item that exists. Clones of the list do not see its changes.
    pub fn get_mut(&mut self, at: Position) -> &mut T {
        let chunks = Arc::make_mut(&mut Arc::make_mut(&mut self.groups)[at.group]);
        &mut Arc::make_mut(&mut chunks[at.chunk])[at.item]
    }

    /// Returns all items.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.groups.iter().flat_map(|chunks| chunks.iter()).flat_map(|items| items.iter())
    }

    /// Returns the items from `start` up to `end`.
    pub fn range(&self, start: Position, end: Position) -> impl Iterator<Item = &T> + Clone {
        let mut at = start;
        let next_items = move || {
            if at >= end {
                return None;
            }
            let items = self.chunk(at)?;
            let from = at.item;
            at = self.after_chunk(at);
            let ends_in_chunk = at > end;
            Some(if ends_in_chunk { &items[from..end.item] } else { &items[from..] })
        };
        std::iter::from_fn(next_items).flatten()
    }

    /// Inserts an item before a position.
    pub fn insert(&mut self, mut at: Position, item: T) {
        let groups = Arc::make_mut(&mut self.groups);
        if groups.is_empty() {
            *groups = vec![Arc::new(vec![Arc::default()])];
        } else if at.group == groups.len() {
            // The end of the list is the end of its last chunk.
            let chunks = &groups[at.group - 1];
            let chunk = chunks.len() - 1;
            at = Position { group: at.group - 1, chunk, item: chunks[chunk].len() };
        }
        let chunks = Arc::make_mut(&mut groups[at.group]);
        let items = Arc::make_mut(&mut chunks[at.chunk]);
        make_room(items);
        items.insert(at.item, item);
        split_if_long(chunks, at.chunk);
        split_if_long(groups, at.group);
        self.len += 1;
    }

    /// Removes an item that exists.
    pub fn remove(&mut self, at: Position) -> T {
        let groups = Arc::make_mut(&mut self.groups);
        let chunks = Arc::make_mut(&mut groups[at.group]);
        let items = Arc::make_mut(&mut chunks[at.chunk]);
        let item = items.remove(at.item);
        items.shrink_to_fit();
        merge_if_short(chunks, at.chunk);
        merge_if_short(groups, at.group);
        self.len -= 1;
        if self.len == 0 {
            *groups = Vec::new();
        }
        item
    }
}

/// Makes room for one more item. A vector would double its memory.
pub(crate) fn make_room<T>(items: &mut Vec<T>) {
    if items.len() == items.capacity() {
        items.reserve_exact(if items.len() < MAX_PART { 8 } else { 1 + items.len() / 16 });
    }
}

fn split_if_long<T: Clone>(parts: &mut Vec<Part<T>>, at: usize) {
    if parts[at].len() > MAX_PART {
        let first = Arc::make_mut(&mut parts[at]);
        let second = first.split_off(first.len() / 2);
        first.shrink_to_fit();
        parts.insert(at + 1, Arc::new(second));
    }
}

fn merge_if_short<T: Clone>(parts: &mut Vec<Part<T>>, at: usize) {
    if parts[at].len() < MIN_PART && parts.len() > 1 {
        let first = at.saturating_sub(1);
        let second = Arc::unwrap_or_clone(parts.remove(first + 1));
        let merged = Arc::make_mut(&mut parts[first]);
        merged.reserve_exact(second.len());
        merged.extend(second);
        split_if_long(parts, first);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn set(list: &mut SharedList<u32>, number: u32, is_in: bool) {
        match (list.search(|it| it.cmp(&number)), is_in) {
            (Err(at), true) => list.insert(at, number),
            (Ok(at), false) => assert_eq!(list.remove(at), number),
            _ => {}
        }
    }

    fn compare(old: &SharedList<u32>, new: &SharedList<u32>) -> Vec<(Option<u32>, Option<u32>)> {
        let mut comparison = Comparison::default();
        let pairs = std::iter::from_fn(|| comparison.next(old, new, u32::cmp));
        pairs.map(|(old, new)| (old.copied(), new.copied())).collect()
    }

    #[test]
    fn comparison_reads_only_changed_chunks() {
        let mut list = SharedList::default();
        (0..20_000).for_each(|number| set(&mut list, number, true));
        let old = list.clone();
        set(&mut list, 7_000, false);
        let pairs = compare(&old, &list);
        assert!(pairs.contains(&(Some(7_000), None)) && pairs.len() <= MAX_PART);
    }

    #[test]
    fn change_copies_one_group_and_one_chunk() {
        let mut list = SharedList::default();
        (0..20_000).for_each(|number| set(&mut list, number, true));
        let old = list.clone();
        set(&mut list, 7_000, false);
        let copied: Vec<_> = old.groups.iter().filter(|it| Arc::strong_count(it) == 1).collect();
        assert!(copied.len() == 1 && old.groups.len() > 1);
        assert_eq!(copied[0].iter().filter(|it| Arc::strong_count(it) == 1).count(), 1);
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 8, ..ProptestConfig::default() })]

        #[test]
        fn list_behaves_like_a_set(steps in prop::collection::vec((0..4_000_u32, 0..4_000_u32, 1..4_usize, any::<bool>()), 20)) {
            let (mut list, mut model) = (SharedList::default(), BTreeSet::new());
            for (start, len, step, is_in) in steps {
                let (old, old_model) = (list.clone(), model.clone());
                for number in (start..start + len).step_by(step) {
                    set(&mut list, number, is_in);
                    let _ = if is_in { model.insert(number) } else { model.remove(&number) };
                }
                prop_assert!(list.iter().eq(&model) && old.iter().eq(&old_model));
                prop_assert_eq!(list.len(), model.len());
                let [from, to] = [len, len + start].map(|it| list.partition_point(|item| *item < it));
                prop_assert!(list.range(from, to).eq(model.range(len..len + start)));
                let differing = compare(&old, &list).into_iter().filter_map(|(old, new)| old.xor(new));
                prop_assert!(differing.eq(model.symmetric_difference(&old_model).copied()));
                let chunks = || list.groups.iter().flat_map(|chunks| chunks.iter());
                let capacity: usize = chunks().map(|items| items.capacity()).sum();
                prop_assert!(capacity <= 1 + list.len() * 9 / 8);
                prop_assert!(chunks().count() <= 1 + list.len() / MIN_PART);
                prop_assert!(list.groups.len() <= 1 + chunks().count() / MIN_PART);
            }
        }
    }
}
