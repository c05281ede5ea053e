//! Random numbers from one seed, and hashes that peers cannot predict.

use std::hash::{BuildHasher as _, Hash, Hasher as _, RandomState};
use std::time::Duration;

use rand::{Rng as _, RngExt as _, SeedableRng as _};
use rand_pcg::Pcg32;
use siphasher::sip::SipHasher13;

/// The key of hashes that peers must not predict, such as cookies.
#[derive(Clone, Copy, Default)]
pub(crate) struct Secret([u8; 16]);

impl Secret {
    pub(crate) fn new(key: [u8; 16]) -> Self {
        Self(key)
    }

    /// Returns a secret that differs on each start.
    #[cfg_attr(not(test), expect(clippy::disallowed_methods, reason = "the exempt file"))]
    pub(crate) fn random() -> Self {
        let state = RandomState::new();
        let [high, low] = [0, 1].map(|half| u128::from(state.hash_one(half)));
        Self((high << 64 | low).to_le_bytes())
    }

    /// Returns the secret for one purpose, whose hashes reveal nothing about those of others.
    pub(crate) fn derive(self, purpose: &str) -> Self {
        let [high, low] = [0, 1].map(|half| u128::from(self.hash((purpose, half))));
        Self((high << 64 | low).to_le_bytes())
    }

    pub(crate) fn hash(self, value: impl Hash) -> u64 {
        let mut hasher = SipHasher13::new_with_key(&self.0);
        value.hash(&mut hasher);
        hasher.finish()
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret")
    }
}

/// Random numbers that equal seeds repeat.
#[derive(Debug)]
pub(crate) struct Random(Pcg32);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Pcg32::seed_from_u64(seed))
    }

    /// Returns a generator for a mechanism that owns one.
    pub(crate) fn fork(&mut self) -> Self {
        Self::new(self.word())
    }

    pub(crate) fn word(&mut self) -> u64 {
        self.0.next_u64()
    }

    pub(crate) fn choose<'a, T>(&mut self, all: &'a [T]) -> Option<&'a T> {
        all.get(self.0.random_range(0..all.len().max(1) as u64) as usize)
    }

    /// Returns a time from zero to `longest`.
    pub(crate) fn part_of(&mut self, longest: Duration) -> Duration {
        longest.mul_f64(f64::from(self.0.next_u32()) / f64::from(u32::MAX))
    }

    /// Returns a time from `shortest` to its double, so that not all nodes act at the same time.
    pub(crate) fn delay(&mut self, shortest: Duration) -> Duration {
        shortest + self.part_of(shortest)
    }
}
