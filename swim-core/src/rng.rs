//! Random numbers: one seed, one algorithm.
//!
//! The seed in a bug report must still replay the run in ten years. `SmallRng` and `StdRng` do not
//! promise that.

use rand::{Rng as _, RngExt as _, SeedableRng as _};
use rand_pcg::Pcg32;

/// PCG32 (O'Neill 2014), seeded by a `u64`.
#[derive(Debug, Clone)]
pub(crate) struct SwimRng(Pcg32);

impl SwimRng {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Pcg32::seed_from_u64(seed))
    }

    /// Returns a number below `n`, or 0 if `n` is 0: a node that has left can have no live members.
    pub(crate) fn below(&mut self, n: usize) -> usize {
        let n = u32::try_from(n.max(1)).unwrap_or(u32::MAX);
        self.0.random_range(0..n) as usize
    }

    /// Returns 64 random bits.
    pub(crate) fn word(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number from 0 to 1.
    pub(crate) fn unit(&mut self) -> f64 {
        f64::from(self.0.next_u32()) / f64::from(u32::MAX)
    }
}
