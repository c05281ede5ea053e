//! The name of a service and the tags of one instance, packed into one text.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;
use std::sync::Arc;

/// Ends each word. No name or tag has a control character.
const END: u8 = b'\n';
/// Bytes that fit into the place of a pointer and its length.
const SHORT: usize = 22;

/// The name, and then the distinct tags in order. It is cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Labels {
    /// An allocation would be a tenth of the memory of a small instance.
    Short(u8, [u8; SHORT]),
    Long(Arc<[u8]>),
}

impl Labels {
    pub(crate) fn new(service: &str, mut tags: Vec<String>) -> Self {
        tags.sort_unstable();
        tags.dedup();
        let mut bytes = Vec::new();
        for word in [service].into_iter().chain(tags.iter().map(String::as_str)) {
            debug_assert!(
                !word.as_bytes().contains(&END),
                "names and tags are validated before they are packed"
            );
            bytes.extend_from_slice(word.as_bytes());
            bytes.push(END);
        }
        if bytes.len() > SHORT {
            return Self::Long(bytes.into());
        }
        let mut short = [0; SHORT];
        short[..bytes.len()].copy_from_slice(&bytes);
        Self::Short(bytes.len() as u8, short)
    }

    fn bytes(&self) -> &[u8] {
        match self {
            Self::Short(len, bytes) => &bytes[..usize::from(*len)],
            Self::Long(bytes) => bytes,
        }
    }

    /// Returns the word that begins at this byte.
    fn word(&self, start: usize) -> &str {
        let word = self.bytes()[start..].split(|byte| *byte == END).next().unwrap_or_default();
        str::from_utf8(word).expect("it was made from text")
    }

    pub(crate) fn service(&self) -> &str {
        self.word(0)
    }

    /// Returns the name without a check of its encoding, for comparisons.
    pub(crate) fn service_bytes(&self) -> &[u8] {
        self.bytes().split(|byte| *byte == END).next().unwrap_or_default()
    }

    pub(crate) fn tags(&self) -> impl Iterator<Item = &str> {
        let words = str::from_utf8(self.bytes()).expect("it was made from text");
        words.split_terminator(char::from(END)).skip(1)
    }

    /// Returns true if one of the tags is this one, in any case. It must not be empty.
    pub(crate) fn has_tag(&self, tag: &str) -> bool {
        let mut tags = self.bytes().split(|byte| *byte == END).skip(1);
        tags.any(|it| it.eq_ignore_ascii_case(tag.as_bytes()))
    }
}

/// Returns the distinct tags of many instances in order. It merges their lists, because a set of
/// short tags would take many times their size.
pub(crate) fn merge_tags<'a>(all: impl Iterator<Item = &'a Labels> + Clone) -> MergedTags {
    let first_tags = all.filter_map(|labels| Word { labels: labels.clone(), start: 0 }.next());
    let mut heap = BinaryHeap::with_capacity(first_tags.clone().count());
    heap.extend(first_tags.map(Reverse));
    MergedTags(heap)
}

/// The next tag of each instance.
pub(crate) struct MergedTags(BinaryHeap<Reverse<Word>>);

impl Iterator for MergedTags {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        let tag = self.0.peek()?.0.text().to_owned();
        while self.0.peek().is_some_and(|least| least.0.text() == tag) {
            let Reverse(word) = self.0.pop()?;
            self.0.extend(word.next().map(Reverse));
        }
        Some(tag)
    }
}

/// One word of the labels, ordered by its text.
struct Word {
    labels: Labels,
    start: usize,
}

impl Word {
    fn text(&self) -> &str {
        self.labels.word(self.start)
    }

    fn next(self) -> Option<Self> {
        let start = self.start + self.text().len() + 1;
        (start < self.labels.bytes().len()).then_some(Self { start, ..self })
    }
}

impl Ord for Word {
    fn cmp(&self, other: &Self) -> Ordering {
        self.text().cmp(other.text())
    }
}

impl PartialOrd for Word {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Word {
    fn eq(&self, other: &Self) -> bool {
        self.text() == other.text()
    }
}

impl Eq for Word {}
