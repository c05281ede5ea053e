//! One hash over all live members and one per bucket, updated with each change.
//!
//! Each hash is the sum of the hashes of its members. So the order of changes does not matter, and
//! a change costs two additions. `identity` hashes a member's name, and `version` its record.

use crate::hash::mix;
use crate::member::Incarnation;

/// Number of buckets that are kept. Coarser digests add up neighbouring buckets.
pub(crate) const BUCKETS: usize = 128;

/// Sums of the versions of live members, by bucket.
#[derive(Debug, Clone)]
pub(crate) struct ViewHash {
    buckets: Box<[u64; BUCKETS]>,
    whole: u64,
}

impl Default for ViewHash {
    fn default() -> Self {
        Self { buckets: Box::new([0; BUCKETS]), whole: 0 }
    }
}

impl ViewHash {
    pub(crate) fn add(&mut self, identity: u64, version: u64) {
        let bucket = &mut self.buckets[bucket_of(identity, BUCKETS)];
        *bucket = bucket.wrapping_add(version);
        self.whole = self.whole.wrapping_add(version);
    }

    pub(crate) fn remove(&mut self, identity: u64, version: u64) {
        let bucket = &mut self.buckets[bucket_of(identity, BUCKETS)];
        *bucket = bucket.wrapping_sub(version);
        self.whole = self.whole.wrapping_sub(version);
    }

    pub(crate) fn whole(&self) -> u64 {
        self.whole
    }

    /// The hashes of `of` buckets, a power of two up to [`BUCKETS`].
    pub(crate) fn buckets(&self, of: usize) -> impl Iterator<Item = u64> + '_ {
        self.buckets
            .chunks(BUCKETS / of)
            .map(|part| part.iter().copied().fold(0, u64::wrapping_add))
    }
}

/// The bucket of a member among `of` buckets, a power of two: the top bits of a hash.
pub(crate) fn bucket_of(identity: u64, of: usize) -> usize {
    if of <= 1 { 0 } else { (mix(identity) >> (64 - of.trailing_zeros())) as usize }
}

/// Number of buckets in a digest of `n` members: about eight members in each.
pub(crate) fn buckets_for(n: usize) -> usize {
    (n / 8).next_power_of_two().clamp(1, BUCKETS)
}

/// The hash of one member in one version.
pub(crate) fn version(identity: u64, content: u64, incarnation: Incarnation) -> u64 {
    mix(mix(identity ^ mix(content)).wrapping_add(incarnation))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn view_hash_ignores_the_order_of_changes() {
        let (mut a, mut b) = (ViewHash::default(), ViewHash::default());
        (0..100).for_each(|i| a.add(i, version(i, 7, 1)));
        (0..100).rev().for_each(|i| b.add(i, version(i, 7, 1)));
        assert_eq!(a.whole(), b.whole());
        assert!(a.buckets(16).eq(b.buckets(16)));
        (0..100).for_each(|i| a.remove(i, version(i, 7, 1)));
        assert_eq!(a.whole(), 0);
    }

    #[test]
    fn coarse_bucket_is_sum_of_fine_ones() {
        let mut view = ViewHash::default();
        (0..1000).for_each(|i| view.add(i, version(i, 0, i)));
        let fine: Vec<_> = view.buckets(BUCKETS).collect();
        let coarse: Vec<_> = view.buckets(2).collect();
        assert_eq!(fine[..64].iter().fold(0u64, |sum, hash| sum.wrapping_add(*hash)), coarse[0]);
        assert_eq!(view.buckets(1).next(), Some(view.whole()));
    }

    #[test]
    fn buckets_fill_evenly() {
        let mut counts = [0; 16];
        (0..16_000).for_each(|i| counts[bucket_of(i, 16)] += 1);
        assert!(counts.iter().all(|&count| (850..1150).contains(&count)), "{counts:?}");
    }

    #[test]
    fn version_depends_on_identity_content_and_incarnation() {
        let base = version(1, 2, 3);
        assert!(![version(2, 2, 3), version(1, 3, 3), version(1, 2, 4)].contains(&base));
    }
}
