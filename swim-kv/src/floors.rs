//! The last stamps of dropped copies.
//!
//! A reaped member may return, and another member may still have an older version of its data.

use std::collections::{HashMap, VecDeque};
use std::hash::BuildHasher as _;

use crate::replica::Stamp;

/// Number of members whose stamps are remembered.
const MAX_FLOORS: usize = 65_536;

/// Stamps by a keyed hash of their member's name. Most of these members never return, and their
/// names would take most of the memory.
#[derive(Debug, Default)]
pub(crate) struct Floors {
    stamps: HashMap<u64, Stamp>,
    /// The oldest first.
    order: VecDeque<u64>,
}

impl Floors {
    fn key(&self, member: &str) -> u64 {
        self.stamps.hasher().hash_one(member)
    }

    pub(crate) fn get(&self, member: &str) -> Option<Stamp> {
        if self.stamps.is_empty() {
            return None;
        }
        self.stamps.get(&self.key(member)).copied()
    }

    pub(crate) fn insert(&mut self, member: &str, stamp: Stamp) {
        let key = self.key(member);
        if self.stamps.insert(key, stamp).is_some() {
            return;
        }
        if self.order.len() == MAX_FLOORS
            && let Some(oldest) = self.order.pop_front()
        {
            self.stamps.remove(&oldest);
        }
        self.order.push_back(key);
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("kv version floors", self.order.len(), MAX_FLOORS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_member_is_forgotten() {
        let (mut floors, stamp) = (Floors::default(), Stamp { version: 7, ..Stamp::default() });
        (0..=MAX_FLOORS).for_each(|number| floors.insert(&number.to_string(), Stamp::default()));
        floors.insert("2", stamp);
        let found = ["0", "1", "2"].map(|member| floors.get(member));
        assert_eq!(found, [None, Some(Stamp::default()), Some(stamp)]);
    }
}
