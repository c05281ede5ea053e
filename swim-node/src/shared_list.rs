//! A sorted list whose clones share their memory.
//!
//! The items lie in chunks, and a change copies only the chunk that it touches. So a reader keeps
//! a version for free, and finds the differences from a later one without reading equal chunks. A
//! persistent tree would take a hundred bytes for each item.

use std::cmp::Ordering;
use std::sync::Arc;

/// A longer chunk is split, and a shorter one is merged with its neighbour.
const MAX_CHUNK: usize = 128;
const MIN_CHUNK: usize = MAX_CHUNK / 4;

/// A list that its user keeps sorted. A clone is O(1).
#[derive(Debug, Clone)]
pub struct SharedList<T> {
    /// None of them is empty.
    chunks: Arc<Vec<Arc<Vec<T>>>>,
    len: usize,
}

/// The place of an item, or the end of the list. It is valid until the list changes its length.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Position {
    chunk: usize,
    item: usize,
}

impl<T> Default for SharedList<T> {
    fn default() -> Self {
        Self { chunks: Arc::default(), len: 0 }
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
        Position { chunk: self.chunks.len(), item: 0 }
    }

    /// Returns the position after that of an item.
    pub fn after(&self, Position { chunk, item }: Position) -> Position {
        match item + 1 < self.chunks[chunk].len() {
            true => Position { chunk, item: item + 1 },
            false => Position { chunk: chunk + 1, item: 0 },
        }
    }

    /// Returns the position of the first item for which `is_before` is false.
    pub fn partition_point(&self, is_before: impl Fn(&T) -> bool) -> Position {
        let chunk = self.chunks.partition_point(|items| items.last().is_some_and(&is_before));
        let item = self.chunks.get(chunk).map_or(0, |items| items.partition_point(&is_before));
        Position { chunk, item }
    }

    /// Returns the position of the item that is equal, or else the one to insert it at.
    pub fn search(&self, compare: impl Fn(&T) -> Ordering) -> Result<Position, Position> {
        let at = self.partition_point(|item| compare(item).is_lt());
        if self.get(at).is_some_and(|item| compare(item).is_eq()) { Ok(at) } else { Err(at) }
    }

    /// Returns an item, or `None` at the end.
    pub fn get(&self, at: Position) -> Option<&T> {
        self.chunks.get(at.chunk)?.get(at.item)
    }

    /// Returns an item that exists. Clones of the list do not see its changes.
    pub fn get_mut(&mut self, at: Position) -> &mut T {
        &mut Arc::make_mut(&mut Arc::make_mut(&mut self.chunks)[at.chunk])[at.item]
    }

    /// Returns all items.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.chunks.iter().flat_map(|items| items.iter())
    }

    /// Returns the items from `start` up to `end`.
    pub fn range(&self, start: Position, end: Position) -> impl Iterator<Item = &T> + Clone {
        let chunks = self.chunks.iter().enumerate().take(end.chunk + 1).skip(start.chunk);
        chunks.flat_map(move |(chunk, items)| {
            let from = if chunk == start.chunk { start.item } else { 0 };
            let to = if chunk == end.chunk { end.item } else { items.len() };
            &items[from..to]
        })
    }

    /// Inserts an item before a position.
    pub fn insert(&mut self, mut at: Position, item: T) {
        let chunks = Arc::make_mut(&mut self.chunks);
        if chunks.is_empty() {
            chunks.push(Arc::default());
        } else if at.chunk == chunks.len() {
            at = Position { chunk: at.chunk - 1, item: chunks[at.chunk - 1].len() };
        }
        let items = Arc::make_mut(&mut chunks[at.chunk]);
        make_room(items);
        items.insert(at.item, item);
        split_if_long(chunks, at.chunk);
        self.len += 1;
    }

    /// Removes an item that exists.
    pub fn remove(&mut self, at: Position) -> T {
        let chunks = Arc::make_mut(&mut self.chunks);
        let items = Arc::make_mut(&mut chunks[at.chunk]);
        let item = items.remove(at.item);
        items.shrink_to_fit();
        self.len -= 1;
        if self.len == 0 {
            *chunks = Vec::new();
        } else if items.len() < MIN_CHUNK && chunks.len() > 1 {
            let first = at.chunk.saturating_sub(1);
            let second = Arc::unwrap_or_clone(chunks.remove(first + 1));
            let merged = Arc::make_mut(&mut chunks[first]);
            merged.reserve_exact(second.len());
            merged.extend(second);
            split_if_long(chunks, first);
        }
        item
    }
}

/// Makes room for one more item. A vector would double its memory.
pub(crate) fn make_room<T>(items: &mut Vec<T>) {
    if items.len() == items.capacity() {
        items.reserve_exact(1 + items.len() / 16);
    }
}

fn split_if_long<T: Clone>(chunks: &mut Vec<Arc<Vec<T>>>, chunk: usize) {
    if chunks[chunk].len() > MAX_CHUNK {
        let first = Arc::make_mut(&mut chunks[chunk]);
        let second = first.split_off(first.len() / 2);
        first.shrink_to_fit();
        chunks.insert(chunk + 1, Arc::new(second));
    }
}

/// The progress of a walk through two versions of a list.
#[derive(Debug, Clone, Copy, Default)]
pub struct Comparison {
    old: Position,
    new: Position,
}

impl Comparison {
    /// Returns the old and the new form of the next item that may have changed. An item that was
    /// added or removed has only one.
    pub fn next<'a, T: Clone>(
        &mut self,
        old: &'a SharedList<T>,
        new: &'a SharedList<T>,
        compare: impl Fn(&T, &T) -> Ordering,
    ) -> Option<(Option<&'a T>, Option<&'a T>)> {
        while let (Some(one), Some(other)) =
            (old.chunks.get(self.old.chunk), new.chunks.get(self.new.chunk))
            && Arc::ptr_eq(one, other)
            && (self.old.item, self.new.item) == (0, 0)
        {
            self.old.chunk += 1;
            self.new.chunk += 1;
        }
        let (before, after) = pair(old.get(self.old), new.get(self.new), compare)?;
        if before.is_some() {
            self.old = old.after(self.old);
        }
        if after.is_some() {
            self.new = new.after(self.new);
        }
        Some((before, after))
    }
}

/// Takes the next items of two sorted sequences. Returns the lesser one, or both if they are equal.
fn pair<'a, T>(
    old: Option<&'a T>,
    new: Option<&'a T>,
    compare: impl Fn(&T, &T) -> Ordering,
) -> Option<(Option<&'a T>, Option<&'a T>)> {
    let order = match (old, new) {
        (None, None) => return None,
        (Some(old), Some(new)) => compare(old, new),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
    };
    Some((old.filter(|_| order.is_le()), new.filter(|_| order.is_ge())))
}

/// Returns each item of two sorted sequences, together with its equal in the other one.
pub fn pairs<'a, T: 'a>(
    old: impl Iterator<Item = &'a T>,
    new: impl Iterator<Item = &'a T>,
    compare: impl Fn(&T, &T) -> Ordering,
) -> impl Iterator<Item = (Option<&'a T>, Option<&'a T>)> {
    let (mut old, mut new) = (old.peekable(), new.peekable());
    std::iter::from_fn(move || {
        let (before, after) = pair(old.peek().copied(), new.peek().copied(), &compare)?;
        Some((old.next_if(|_| before.is_some()), new.next_if(|_| after.is_some())))
    })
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
        assert!(pairs.contains(&(Some(7_000), None)) && pairs.len() <= MAX_CHUNK);
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 24, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn list_behaves_like_a_set(steps in prop::collection::vec((0..600_u32, 0..600_u32, 1..4_usize, any::<bool>()), 20)) {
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
                let capacity: usize = list.chunks.iter().map(|items| items.capacity()).sum();
                prop_assert!(capacity <= 1 + list.len() * 9 / 8);
                prop_assert!(list.chunks.len() <= 1 + list.len() / MIN_CHUNK);
            }
        }
    }
}
