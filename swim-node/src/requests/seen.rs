//! The IDs of the requests that one member has sent. They are consecutive, so few ranges hold them.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

/// Maximum number of ranges. A request that is lost or overtaken starts a new one.
const MAX_RANGES: usize = 1_024;

#[derive(Debug, Default)]
pub(super) struct SeenIds {
    /// The range that was started last is at the back.
    ranges: VecDeque<RangeInclusive<u64>>,
}

impl SeenIds {
    /// Adds an ID. Returns false if it was there.
    pub(super) fn insert(&mut self, id: u64) -> bool {
        if self.ranges.iter().any(|range| range.contains(&id)) {
            return false;
        }
        let is_before = |range: &&mut RangeInclusive<u64>| range.end().checked_add(1) == Some(id);
        if let Some(range) = self.ranges.iter_mut().rev().find(is_before) {
            *range = *range.start()..=id;
            return true;
        }
        if self.ranges.len() == MAX_RANGES {
            self.ranges.pop_front();
        }
        self.ranges.push_back(id..=id);
        true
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
        assert_eq!(seen.ranges.len(), 4);
    }
}
