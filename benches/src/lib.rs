//! Shared code of the benchmarks and the table of figures: prepared instances of `swim`, and every
//! operation written once for any implementation of [`Node`].
//!
//! Other implementations are in `benches/common`, so that they stay dev-dependencies.
#![forbid(unsafe_code)]

mod cpu_time;
pub mod engine;
pub mod hot;
pub mod loopback;
pub mod member;
mod node;
mod operation;
pub mod packets;
pub mod protocol;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

pub use cpu_time::cpu_time;
pub use node::{MemberVersion, Node, Wire};
pub use operation::{Harness, Operation};

/// Cluster sizes at which growth is measured. The last is near the default limit of a node.
pub const SIZES: [usize; 5] = [10, 100, 1_000, 10_000, 65_000];

/// Returns the address of a node.
pub fn address(node: usize) -> SocketAddr {
    let [_, a, b, c] = (node as u32).to_be_bytes();
    SocketAddr::from(([10, a, b, c], 7946))
}

/// Returns the node at an address.
pub fn node_at(address: SocketAddr) -> usize {
    let SocketAddr::V4(address) = address else { unreachable!("all addresses are of version 4") };
    (address.ip().to_bits() & 0x00ff_ffff) as usize
}

/// Returns the name of a node, which has 11 bytes.
pub fn name(node: usize) -> String {
    format!("node-{node:06}")
}

/// Random members, the same in every run (xorshift64*, Vigna 2016).
#[derive(Debug)]
pub struct RandomMembers(u64);

impl Default for RandomMembers {
    fn default() -> Self {
        Self(7)
    }
}

impl RandomMembers {
    /// Returns one of the members 1 to `n`.
    pub fn member(&mut self, n: usize) -> usize {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        let drawn = self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 32;
        1 + ((drawn * n as u64) >> 32) as usize
    }

    /// Returns `N` different members.
    pub fn members<const N: usize>(&mut self, n: usize) -> [usize; N] {
        let mut drawn = [0; N];
        for i in 0..N {
            drawn[i] = self.member(n);
            while drawn[..i].contains(&drawn[i]) {
                drawn[i] = self.member(n);
            }
        }
        drawn
    }
}

/// Stopwatch that measures the time of reading the clock once, and subtracts it from each result.
#[derive(Debug)]
pub struct Stopwatch {
    reading: Duration,
}

const READINGS: usize = 1_001;

impl Default for Stopwatch {
    fn default() -> Self {
        let mut readings: Vec<_> = (0..READINGS).map(|_| Instant::now().elapsed()).collect();
        readings.sort_unstable();
        Self { reading: readings[READINGS / 2] }
    }
}

impl Stopwatch {
    /// Returns the time that some work takes. `.ci/budgets/instructions` counts the instructions in
    /// this function.
    #[inline(never)]
    pub fn time(&self, work: impl FnOnce()) -> Duration {
        let start = Instant::now();
        work();
        start.elapsed().saturating_sub(self.reading)
    }
}
