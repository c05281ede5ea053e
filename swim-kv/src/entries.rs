//! The sorted entries of one member, in chunks that its versions share.
//!
//! A write copies the chunks that it touches, and one pointer for each other chunk. Most members
//! have one chunk, which takes one allocation. A `SharedList` would take five.

use std::ops::Range;
use std::slice;
use std::sync::Arc;

/// A longer chunk is split. A shorter one is merged with the next, so only the last may be shorter.
const MAX_CHUNK: usize = 256;
const MIN_CHUNK: usize = MAX_CHUNK / 4;

/// A key with its new value, or with `None` if it is removed.
pub(crate) type ChangeRef<'a> = (&'a str, Option<&'a [u8]>);

/// The length of a key in one byte, the key and the value, in one allocation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry(Arc<[u8]>);

impl Entry {
    pub(crate) fn new(key: &str, value: &[u8]) -> Self {
        Self([&[key.len() as u8], key.as_bytes(), value].concat().into())
    }

    pub(crate) fn key_bytes(&self) -> &[u8] {
        let key_len = usize::from(self.0[0]);
        &self.0[1..=key_len]
    }

    /// Returns the key.
    pub fn key(&self) -> &str {
        str::from_utf8(self.key_bytes()).expect("it was made from text")
    }

    /// Returns the value.
    pub fn value(&self) -> &[u8] {
        &self.0[1 + self.key_bytes().len()..]
    }

    /// Returns true if both are clones of one entry. It reads neither.
    pub fn has_memory_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

type Chunk = Arc<[Entry]>;

/// Entries sorted by key. A clone is O(1).
#[derive(Clone)]
pub(crate) enum Entries {
    One(Chunk),
    Several(Arc<Chunks>),
}

pub(crate) struct Chunks {
    /// None is empty.
    chunks: Vec<Chunk>,
    /// The number of entries up to the end of each chunk.
    ends: Vec<usize>,
}

impl Default for Entries {
    fn default() -> Self {
        Self::One(Chunk::default())
    }
}

impl Entries {
    /// Never empty.
    fn chunks(&self) -> &[Chunk] {
        match self {
            Self::One(chunk) => slice::from_ref(chunk),
            Self::Several(several) => &several.chunks,
        }
    }

    /// Returns the number of entries before a chunk.
    fn start_of(&self, chunk: usize) -> usize {
        match self {
            Self::Several(several) if chunk > 0 => several.ends[chunk - 1],
            _ => 0,
        }
    }

    /// Returns the chunk that has a position, and the position in it.
    fn locate(&self, at: usize) -> (usize, usize) {
        let Self::Several(several) = self else { return (0, at) };
        let chunk = several.ends.partition_point(|end| *end <= at).min(several.ends.len() - 1);
        (chunk, at - self.start_of(chunk))
    }

    /// Returns the first chunk whose last key is not before, or else the last chunk.
    fn chunk_of(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        let chunks = self.chunks();
        chunks[..chunks.len() - 1].partition_point(|it| is_before(it[it.len() - 1].key_bytes()))
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::One(chunk) => chunk.len(),
            Self::Several(several) => several.ends[several.ends.len() - 1],
        }
    }

    pub(crate) fn at(&self, at: usize) -> &Entry {
        let (chunk, at) = self.locate(at);
        &self.chunks()[chunk][at]
    }

    pub(crate) fn find(&self, key: &[u8]) -> Option<&Entry> {
        let chunk = &self.chunks()[self.chunk_of(|it| it < key)];
        Some(&chunk[chunk.binary_search_by(|it| it.key_bytes().cmp(key)).ok()?])
    }

    /// Returns the position of the first key that is not before.
    pub(crate) fn partition_point(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        let chunk = self.chunk_of(&is_before);
        self.start_of(chunk) + self.chunks()[chunk].partition_point(|it| is_before(it.key_bytes()))
    }

    pub(crate) fn range(&self, range: Range<usize>) -> impl Iterator<Item = &Entry> {
        let (chunk, at) = self.locate(range.start.min(self.len()));
        let later = self.chunks()[chunk + 1..].iter().flat_map(|it| it.iter());
        self.chunks()[chunk][at..].iter().chain(later).take(range.len())
    }

    pub(crate) fn has_memory_of(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::One(own), Self::One(other)) => Arc::ptr_eq(own, other),
            (Self::Several(own), Self::Several(other)) => Arc::ptr_eq(own, other),
            _ => false,
        }
    }

    /// Returns how many entries at the start and at the end are in chunks that both share.
    pub(crate) fn shared_ends(&self, other: &Self) -> (usize, usize) {
        let shared_len = |(own, other): (&Chunk, _)| Arc::ptr_eq(own, other).then_some(own.len());
        let (own, other) = (self.chunks().iter(), other.chunks().iter());
        let front = own.clone().zip(other.clone()).map_while(shared_len).sum();
        (front, own.rev().zip(other.rev()).map_while(shared_len).sum())
    }

    /// Returns the entries after changes that are sorted by key.
    pub(crate) fn apply(&self, mut changes: &[ChangeRef<'_>]) -> Self {
        let old = self.chunks();
        let (mut chunks, mut pending) = (Vec::new(), Vec::new());
        for (at, chunk) in old.iter().enumerate() {
            let is_last = at + 1 == old.len();
            let is_within = |(key, _): &ChangeRef<'_>| {
                is_last || key.as_bytes() <= chunk[chunk.len() - 1].key_bytes()
            };
            let own;
            (own, changes) = changes.split_at(changes.partition_point(is_within));
            if own.is_empty() && pending.is_empty() && !chunk.is_empty() {
                chunks.push(Arc::clone(chunk));
                continue;
            }
            merge(chunk, own, &mut pending);
            if is_last && chunks.is_empty() && pending.len() <= MAX_CHUNK {
                return Self::One(pending.into());
            }
            if is_last || pending.len() >= MIN_CHUNK {
                let mut entries = std::mem::take(&mut pending).into_iter();
                for parts in (1..=entries.len().div_ceil(MAX_CHUNK)).rev() {
                    let len = entries.len() / parts;
                    chunks.push(entries.by_ref().take(len).collect());
                }
            }
        }
        if let [chunk] = &chunks[..] {
            return Self::One(Arc::clone(chunk));
        }
        let add = |end: &mut usize, chunk: &Chunk| {
            *end += chunk.len();
            Some(*end)
        };
        let ends = chunks.iter().scan(0, add).collect();
        Self::Several(Arc::new(Chunks { chunks, ends }))
    }
}

/// Appends the entries that `rest` has after the changes.
fn merge(mut rest: &[Entry], changes: &[ChangeRef<'_>], out: &mut Vec<Entry>) {
    out.reserve(rest.len() + changes.len());
    for (key, value) in changes {
        let (before, after) =
            rest.split_at(rest.partition_point(|it| it.key_bytes() < key.as_bytes()));
        out.extend_from_slice(before);
        let is_replaced = after.first().is_some_and(|it| it.key_bytes() == key.as_bytes());
        rest = if is_replaced { &after[1..] } else { after };
        out.extend(value.map(|value| Entry::new(key, value)));
    }
    out.extend_from_slice(rest);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_copies_only_one_chunk() {
        let keys = Vec::from_iter((0..10_000).map(|key| format!("{key:05}")));
        let changes = Vec::from_iter(keys.iter().map(|key| (key.as_str(), Some(&b""[..]))));
        let old = Entries::default().apply(&changes);
        for change in [("0", Some(&b"1"[..])), ("05000", Some(b"1")), ("09999", None)] {
            let (front, back) = old.apply(&[change]).shared_ends(&old);
            assert!((1..=MAX_CHUNK).contains(&(old.len() - front - back)), "{change:?}");
        }
        assert_eq!(size_of::<Entries>(), size_of::<Chunk>(), "each member has one");
    }
}
