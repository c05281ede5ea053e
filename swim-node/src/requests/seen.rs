//! The IDs of the requests that one member has sent. They are consecutive, so few ranges hold them.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

/// Maximum number of ranges. A request that is lost starts a new one.
const MAX_RANGES: usize = 1_024;

#[derive(Debug, Default)]
pub(super) struct SeenIds {
    /// The range that has grown last is at the back.
    ranges: VecDeque<RangeInclusive<u64>>,
}

impl SeenIds {
    /// Adds an ID. Returns false if it was there. A full list drops its least recent range.
    pub(super) fn insert(&mut self, id: u64) -> bool {
        if self.ranges.iter().any(|range| range.contains(&id)) {
            return false;
        }
        // The ID is merged with the ranges that end just before it and start just after it.
        let before = self.ranges.iter().rposition(|range| range.end().checked_add(1) == Some(id));
        let start = before.and_then(|at| self.ranges.remove(at)).map_or(id, |it| *it.start());
        let after = self.ranges.iter().rposition(|range| range.start().checked_sub(1) == Some(id));
        let end = after.and_then(|at| self.ranges.remove(at)).map_or(id, |it| *it.end());
        if self.ranges.len() == MAX_RANGES {
            self.ranges.pop_front();
        }
        self.ranges.push_back(start..=end);
        true
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables<'a>(
        members: impl Iterator<Item = &'a Self>,
        visit: &mut dyn FnMut(&'static str, usize, usize),
    ) {
        let ranges = members.map(|it| it.ranges.len());
        visit("request ID ranges per member", ranges.max().unwrap_or(0), MAX_RANGES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_id_is_new_once() {
        let mut seen = SeenIds::default();
        let ids = || (0..100_000).chain([u64::MAX, 200_002, 200_000, 200_001]);
        assert!(ids().all(|id| seen.insert(id)));
        assert!(!ids().any(|id| seen.insert(id)));
        assert_eq!(seen.ranges.len(), 3);
    }
}
