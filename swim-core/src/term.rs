//! The value of the metadata key [`Member::TERM`]: the count of steps back, and a mark for standby.
//!
//! That both share one key is part of the wire format.

use std::collections::HashMap;

use crate::member::Member;

/// The count wraps here, so that the value has at most five bytes.
const MAX_COUNT: u16 = 10_000;

/// The last byte of a term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum StandbyMark {
    /// The member is not in standby.
    #[default]
    None,
    /// The member is in standby.
    On,
    /// A standby has ended so soon that some members may have missed it. The number is below
    /// [`ENDINGS`](Self::ENDINGS), and differs between consecutive ends.
    Ended(u8),
}

impl StandbyMark {
    /// Each end has one of the letters before the `s` of a standby.
    pub const ENDINGS: u8 = b's' - b'a';
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Term<'a> {
    pub(crate) count: &'a str,
    pub(crate) mark: StandbyMark,
}

impl<'a> Term<'a> {
    #[inline]
    pub(crate) fn parse(value: Option<&'a str>) -> Self {
        let value = value.unwrap_or_default();
        let mark = match value.bytes().last() {
            Some(b's') => StandbyMark::On,
            Some(letter @ b'a'..b's') => StandbyMark::Ended(letter - b'a'),
            _ => return Self { count: value, mark: StandbyMark::None },
        };
        Self { count: &value[..value.len() - 1], mark }
    }
}

/// Raises the count.
pub(crate) fn step_back(metadata: &mut HashMap<String, String>) {
    let Term { count, mark } = Term::parse(metadata.get(Member::TERM).map(String::as_str));
    let count = count.parse::<u16>().unwrap_or(0).wrapping_add(1) % MAX_COUNT;
    write(metadata, count.to_string(), mark);
}

pub(crate) fn set_mark(metadata: &mut HashMap<String, String>, mark: StandbyMark) {
    let count = Term::parse(metadata.get(Member::TERM).map(String::as_str)).count.to_owned();
    write(metadata, count, mark);
}

fn write(metadata: &mut HashMap<String, String>, mut value: String, mark: StandbyMark) {
    match mark {
        StandbyMark::None => {}
        StandbyMark::On => value.push('s'),
        StandbyMark::Ended(number) => value.push((b'a' + number % StandbyMark::ENDINGS).into()),
    }
    if value.is_empty() {
        metadata.remove(Member::TERM);
    } else {
        metadata.insert(Member::TERM.to_owned(), value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn count_and_mark_change_independently() {
        let mut metadata = HashMap::new();
        set_mark(&mut metadata, StandbyMark::On);
        assert_eq!(metadata[Member::TERM], "s");
        set_mark(&mut metadata, StandbyMark::None);
        assert!(metadata.is_empty());
        set_mark(&mut metadata, StandbyMark::Ended(1));
        for count in (1..MAX_COUNT).chain([0]) {
            step_back(&mut metadata);
            assert_eq!(metadata[Member::TERM], format!("{count}b"));
        }
    }
}
