//! The live members in the order of the tree for user events: by zone, and then by a hash of the
//! name. Members with the same live members have the same order.
//!
//! The list is split into short parts, so that a change moves few entries.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::engine::message::MemberIdx;
use crate::engine::output::Profile;
use crate::hash::mix;

/// Length at which a part is split.
const MAX_PART: usize = 256;

/// A member with its place in the order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    zone: u32,
    hash: u64,
    member: MemberIdx,
}

impl Entry {
    pub(crate) fn of<P: Profile>(member: MemberIdx, profile: &P) -> Self {
        Self { zone: profile.zone(), hash: mix(profile.identity(member)), member }
    }

    fn fingerprint(self) -> u64 {
        mix(self.hash ^ u64::from(self.zone))
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct TreeOrder {
    /// Sorted, and none is empty.
    parts: Vec<Vec<Entry>>,
    /// The number of members in each zone.
    zones: BTreeMap<u32, usize>,
    hash: u64,
    version: u64,
}

impl TreeOrder {
    /// Returns a hash of the names and the zones. It survives all other changes of the members.
    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    /// Returns a number that each change raises. The hash can return to its former value although
    /// members have other indices.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// Returns the index of the part to which an entry belongs.
    fn part_of(&self, entry: Entry) -> usize {
        self.parts.partition_point(|part| part[0] <= entry).saturating_sub(1)
    }

    pub(crate) fn insert(&mut self, entry: Entry) {
        let index = self.part_of(entry);
        let part = match self.parts.get_mut(index) {
            Some(part) => part,
            None => self.parts.push_mut(Vec::new()),
        };
        let Err(place) = part.binary_search(&entry) else { return };
        part.insert(place, entry);
        if part.len() == MAX_PART {
            let upper = part.split_off(MAX_PART / 2);
            self.parts.insert(index + 1, upper);
        }
        *self.zones.entry(entry.zone).or_default() += 1;
        self.hash = self.hash.wrapping_add(entry.fingerprint());
        self.version += 1;
    }

    pub(crate) fn remove(&mut self, entry: Entry) {
        let index = self.part_of(entry);
        let Some(part) = self.parts.get_mut(index) else { return };
        let Ok(place) = part.binary_search(&entry) else { return };
        part.remove(place);
        if part.is_empty() {
            self.parts.remove(index);
        }
        match self.zones.get_mut(&entry.zone) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(self.zones.remove(&entry.zone)),
        }
        self.hash = self.hash.wrapping_sub(entry.fingerprint());
        self.version += 1;
    }

    /// Returns the number of members before an entry.
    pub(crate) fn place_of(&self, entry: Entry) -> usize {
        let index = self.part_of(entry);
        let within = self.parts.get(index).map_or(0, |part| part.partition_point(|it| *it < entry));
        self.parts[..index].iter().map(Vec::len).sum::<usize>() + within
    }

    pub(crate) fn member_at(&self, mut place: usize) -> Option<MemberIdx> {
        for part in &self.parts {
            match part.get(place) {
                Some(entry) => return Some(entry.member),
                None => place -= part.len(),
            }
        }
        None
    }

    /// Returns the places of each zone. With more than `max` zones, all members count as one.
    pub(crate) fn zones(&self, max: usize) -> Vec<Range<usize>> {
        let mut end = 0;
        let next = |count| {
            end += count;
            end - count..end
        };
        match self.zones.len() > max {
            true => [self.parts.iter().map(Vec::len).sum()].into_iter().map(next).collect(),
            false => self.zones.values().copied().map(next).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(number: u32) -> Entry {
        Entry { zone: number % 3, ..Entry::of(MemberIdx(number), &()) }
    }

    #[test]
    fn order_ignores_the_history_of_the_view() {
        let (mut fresh, mut changed) = (TreeOrder::default(), TreeOrder::default());
        (0..900).for_each(|number| fresh.insert(entry(number)));
        (0..5_000).rev().for_each(|number| changed.insert(entry(number)));
        (900..5_000).for_each(|number| changed.remove(entry(number)));
        assert_eq!(
            (changed.hash(), changed.zones(8)),
            (fresh.hash(), vec![0..300, 300..600, 600..900])
        );
        for number in 0..900 {
            let place = fresh.place_of(entry(number));
            assert_eq!(
                (changed.member_at(place), place / 300),
                (Some(MemberIdx(number)), number as usize % 3)
            );
        }
        assert!(matches!(&changed.zones(2)[..], [all] if *all == (0..900)));
    }
}
