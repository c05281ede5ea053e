//! The copies by their owners, grouped by the buckets of `repair`.
//!
//! In a large cluster some version is always on its way, so nearly every comparison finds a
//! difference. With [`MAX_BUCKETS`], a comparison therefore reads only the buckets that differ.

use std::sync::Arc;

use crate::frame::{Check, MAX_BUCKETS, Scope};
use crate::hash::hash_name;
use crate::replica::Replica;
use swim_node::internal::{Position, SharedList};

/// The hash of a name.
#[derive(Debug, Clone, Copy)]
struct Place(u32);

impl Place {
    fn of(member: &str) -> Self {
        Self((hash_name(member) >> 32) as u32)
    }

    /// Returns the key by which rows are sorted, so that those of a bucket lie together.
    fn order(self) -> (usize, u32) {
        (self.bucket(MAX_BUCKETS), self.0)
    }

    fn bucket(self, buckets: usize) -> usize {
        self.0 as usize % buckets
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
    is_settled: bool,
    /// Whether the ordinary keys of the copy are old or gone.
    pub(crate) is_partial: bool,
}

impl Row {
    /// Returns the part of this copy in the sums of a scope. An empty copy has the hash zero.
    fn hash(&self, scope: Scope) -> u64 {
        if self.is_settled && scope == Scope::Unsettled {
            return 0;
        }
        // A partial copy differs from a whole one, so that comparisons bring the size of the map.
        self.replica.stamp.hash().rotate_left(self.is_partial.into())
    }
}

/// The sums of the hashes of the versions in one scope.
#[derive(Debug)]
struct Sums {
    scope: Scope,
    total: u64,
    buckets: [u32; MAX_BUCKETS],
}

impl Sums {
    fn new(scope: Scope) -> Self {
        Self { scope, total: 0, buckets: [0; MAX_BUCKETS] }
    }

    fn add(&mut self, row: &Row) {
        self.shift(row.place, row.hash(self.scope));
    }

    fn subtract(&mut self, row: &Row) {
        self.shift(row.place, row.hash(self.scope).wrapping_neg());
    }

    fn shift(&mut self, place: Place, hash: u64) {
        self.total = self.total.wrapping_add(hash);
        add(&mut self.buckets, place, hash);
    }
}

#[derive(Debug)]
pub(crate) struct Table {
    /// Sorted by place and member.
    rows: SharedList<Row>,
    all: Sums,
    unsettled: Sums,
}

impl Default for Table {
    fn default() -> Self {
        let (all, unsettled) = (Sums::new(Scope::All), Sums::new(Scope::Unsettled));
        Self { rows: SharedList::default(), all, unsettled }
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

    /// Changes a copy, if there is one. Returns the shared name of its owner.
    pub(crate) fn change(
        &mut self,
        member: &str,
        change: impl FnOnce(&mut Replica),
    ) -> Option<Arc<str>> {
        let at = self.search(member).ok()?;
        Some(self.change_row(at, |row| change(&mut row.replica)))
    }

    /// Like [`change`](Self::change), and notes whether the copy is partial afterwards.
    pub(crate) fn change_keys(
        &mut self,
        member: &str,
        is_partial: bool,
        change: impl FnOnce(&mut Replica),
    ) -> Option<Arc<str>> {
        let at = self.search(member).ok()?;
        Some(self.change_row(at, |row| {
            row.is_partial = is_partial;
            change(&mut row.replica);
        }))
    }

    /// Adds an empty copy, unless the member has one.
    pub(crate) fn add(&mut self, member: Arc<str>) {
        if let Err(at) = self.search(&member) {
            let (place, replica) = (Place::of(&member), Replica::default());
            self.rows
                .insert(at, Row { place, member, replica, is_settled: false, is_partial: false });
        }
    }

    /// Takes a copy out of [`Scope::Unsettled`], or puts it back.
    pub(crate) fn set_settled(&mut self, member: &str, is_settled: bool) {
        if let Ok(at) = self.search(member) {
            self.change_row(at, |row| row.is_settled = is_settled);
        }
    }

    fn change_row(&mut self, at: Position, change: impl FnOnce(&mut Row)) -> Arc<str> {
        let row = self.rows.get_mut(at);
        self.all.subtract(row);
        self.unsettled.subtract(row);
        change(row);
        self.all.add(row);
        self.unsettled.add(row);
        Arc::clone(&row.member)
    }

    pub(crate) fn remove(&mut self, member: &str) -> Option<Row> {
        let row = self.rows.remove(self.search(member).ok()?);
        self.all.subtract(&row);
        self.unsettled.subtract(&row);
        Some(row)
    }

    /// Returns the check of a node that compares this scope.
    pub(crate) fn check(&self, scope: Scope) -> Check {
        let settled = self.all.total.wrapping_sub(self.unsettled.total) as u32;
        Check { hash: self.all.total, settled: (scope == Scope::Unsettled).then_some(settled) }
    }

    /// Returns the hash of each bucket. O(n) unless there are [`MAX_BUCKETS`].
    pub(crate) fn bucket_hashes(&self, scope: Scope, buckets: usize) -> Vec<u32> {
        if buckets == MAX_BUCKETS {
            let sums = if scope == Scope::All { &self.all } else { &self.unsettled };
            return sums.buckets.to_vec();
        }
        let mut sums = vec![0; buckets];
        self.rows.iter().for_each(|row| add(&mut sums, row.place, row.hash(scope)));
        sums
    }

    /// Returns the rows in the marked buckets, beginning in the `first` of [`MAX_BUCKETS`] parts of
    /// the table. O(n) unless there are as many marks.
    pub(crate) fn marked(&self, marks: &[u8], first: usize) -> impl Iterator<Item = &Row> {
        let start = |part| self.rows.partition_point(|row| row.place.bucket(MAX_BUCKETS) < part);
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
        let order = Place::of(member).order();
        self.rows.search(|row| (row.place.order(), &*row.member).cmp(&(order, member)))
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
            table.add((step % 700).to_string().into());
            table.change(&(step % 700).to_string(), |replica| replica.stamp.version = step);
            table.set_settled(&(step * 3 % 700).to_string(), step % 3 == 0);
            table.remove(&(step * 7 % 1_900).to_string());
        }
        for scope in [Scope::All, Scope::Unsettled] {
            for buckets in [1, 50, MAX_BUCKETS, MAX_BUCKETS + 1] {
                for (number, hash) in table.bucket_hashes(scope, buckets).into_iter().enumerate() {
                    let marks = Vec::from_iter((0..buckets).map(|it| u8::from(it == number)));
                    let hashes = table.marked(&marks, 77).map(|row| row.hash(scope) as u32);
                    assert_eq!(hashes.fold(0, u32::wrapping_add), hash);
                }
                assert_eq!(table.marked(&vec![1; buckets], 77).count(), table.len());
            }
        }
        let sum = |scope| table.iter().map(|row| row.hash(scope)).fold(0, u64::wrapping_add);
        let settled = sum(Scope::All).wrapping_sub(sum(Scope::Unsettled)) as u32;
        assert_eq!(
            table.check(Scope::Unsettled),
            Check { hash: sum(Scope::All), settled: Some(settled) }
        );
        assert_ne!(settled, 0);
    }
}
