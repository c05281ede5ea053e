//! The copies by their owners, grouped by the buckets of `repair`.
//!
//! In a large cluster some version is always on its way, so nearly every comparison finds a
//! difference. With [`MAX_BUCKETS`], a comparison therefore reads only the buckets that differ.

use std::sync::Arc;

use crate::frame::MAX_BUCKETS;
use crate::hash::hash_name;
use crate::replica::Replica;
use swim_node::internal::{Position, SharedList};

/// The hash of a name, after its bucket among [`MAX_BUCKETS`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place(u8, u32);

impl Place {
    fn of(member: &str) -> Self {
        let hash = (hash_name(member) >> 32) as u32;
        Self((hash as usize % MAX_BUCKETS) as u8, hash)
    }

    fn bucket(self, buckets: usize) -> usize {
        self.1 as usize % buckets
    }
}

pub(crate) fn bucket(member: &str, buckets: usize) -> usize {
    Place::of(member).bucket(buckets)
}

#[derive(Debug, Clone)]
pub(crate) struct Row {
    place: Place,
    pub(crate) member: Arc<str>,
    pub(crate) replica: Replica,
}

#[derive(Debug)]
pub(crate) struct Table {
    /// Sorted by place and member.
    rows: SharedList<Row>,
    /// The sum of the hashes of the versions in each bucket.
    sums: [u32; MAX_BUCKETS],
}

impl Default for Table {
    fn default() -> Self {
        Self { rows: SharedList::default(), sums: [0; MAX_BUCKETS] }
    }
}

impl Table {
    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn get(&self, member: &str) -> Option<&Row> {
        self.rows.get(self.search(member).ok()?)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Row> {
        self.rows.iter()
    }

    /// Changes a copy, which is empty at first. Returns the shared name of its owner.
    pub(crate) fn change(&mut self, member: &str, change: impl FnOnce(&mut Replica)) -> Arc<str> {
        let apply = |row: &mut Row| {
            // The stamp of an empty copy has the hash zero.
            let before = row.replica.stamp.hash();
            change(&mut row.replica);
            (row.place, row.replica.stamp.hash().wrapping_sub(before), Arc::clone(&row.member))
        };
        let (place, difference, name) = match self.search(member) {
            Ok(at) => apply(self.rows.get_mut(at)),
            Err(at) => {
                let (place, replica) = (Place::of(member), Replica::default());
                let mut row = Row { place, member: member.into(), replica };
                let applied = apply(&mut row);
                self.rows.insert(at, row);
                applied
            }
        };
        add(&mut self.sums, place, difference);
        name
    }

    pub(crate) fn remove(&mut self, member: &str) -> Option<Row> {
        let row = self.rows.remove(self.search(member).ok()?);
        add(&mut self.sums, row.place, row.replica.stamp.hash().wrapping_neg());
        Some(row)
    }

    /// Returns the hash of each bucket. O(n) unless there are [`MAX_BUCKETS`].
    pub(crate) fn bucket_hashes(&self, buckets: usize) -> Vec<u32> {
        if buckets == MAX_BUCKETS {
            return self.sums.to_vec();
        }
        let mut sums = vec![0; buckets];
        self.rows.iter().for_each(|row| add(&mut sums, row.place, row.replica.stamp.hash()));
        sums
    }

    /// Returns the rows in the marked buckets, beginning in the `first` of [`MAX_BUCKETS`] parts of
    /// the table. O(n) unless there are as many marks.
    pub(crate) fn marked(&self, marks: &[u8], first: usize) -> impl Iterator<Item = &Row> {
        let start = |part| self.rows.partition_point(|row| usize::from(row.place.0) < part);
        let parts = (first..MAX_BUCKETS).chain(0..first);
        let ranges: Vec<_> = match marks.len() {
            MAX_BUCKETS => parts.filter(|part| marks[*part] != 0).map(|it| (it, it + 1)).collect(),
            _ => vec![(first, MAX_BUCKETS), (0, first)],
        };
        let rows =
            ranges.into_iter().flat_map(move |(from, to)| self.rows.range(start(from), start(to)));
        rows.filter(|row| marks[row.place.bucket(marks.len())] != 0)
    }

    fn search(&self, member: &str) -> Result<Position, Position> {
        let place = Place::of(member);
        self.rows.search(|row| (row.place, &*row.member).cmp(&(place, member)))
    }
}

fn add(sums: &mut [u32], place: Place, hash: u64) {
    let sum = &mut sums[place.bucket(sums.len())];
    *sum = sum.wrapping_add(hash as u32);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_follow_every_change() {
        let mut table = Table::default();
        for step in 1..3_000 {
            table.change(&(step % 700).to_string(), |replica| replica.stamp.version = step);
            table.remove(&(step * 7 % 1_900).to_string());
        }
        for buckets in [1, 50, MAX_BUCKETS, MAX_BUCKETS + 1] {
            for (number, hash) in table.bucket_hashes(buckets).into_iter().enumerate() {
                let marks = Vec::from_iter((0..buckets).map(|it| u8::from(it == number)));
                let hashes = table.marked(&marks, 77).map(|row| row.replica.stamp.hash() as u32);
                assert_eq!(hashes.fold(0, u32::wrapping_add), hash);
            }
            assert_eq!(table.marked(&vec![1; buckets], 77).count(), table.len());
        }
    }
}
