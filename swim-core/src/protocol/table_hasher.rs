//! Hashes names and addresses for the tables that each packet looks into.
//!
//! SipHash would take a fifth of a packet's work. The price is that foldhash is no cryptographic
//! function. Its random keys defeat a prepared list of colliding names, but not an attacker who can
//! study the hashes. So neither a hash nor the order of a table may leave the process.

use std::fmt;
use std::hash::Hasher as _;
use std::net::SocketAddr;

use foldhash::SharedSeed;
use foldhash::quality::FoldHasher;

use crate::clock::random_seed;

/// A hash function with random keys of its own.
pub struct TableHasher {
    seed: u64,
    keys: SharedSeed,
}

impl Default for TableHasher {
    fn default() -> Self {
        Self { seed: random_seed(), keys: SharedSeed::from_u64(random_seed()) }
    }
}

impl TableHasher {
    /// Returns the hash of a member's name.
    #[inline]
    pub fn name(&self, name: &str) -> u64 {
        self.bytes(name.as_bytes())
    }

    #[inline]
    pub(super) fn bytes(&self, bytes: &[u8]) -> u64 {
        let mut hasher = FoldHasher::with_seed(self.seed, &self.keys);
        hasher.write(bytes);
        hasher.finish()
    }

    /// Returns the hash of an IP address and its port.
    #[inline]
    pub fn address(&self, address: &SocketAddr) -> u64 {
        let mut hasher = FoldHasher::with_seed(self.seed, &self.keys);
        match address {
            SocketAddr::V4(address) => hasher.write_u32(address.ip().to_bits()),
            SocketAddr::V6(address) => hasher.write(&address.ip().octets()),
        }
        hasher.write_u16(address.port());
        hasher.finish()
    }
}

impl fmt::Debug for TableHasher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TableHasher").finish_non_exhaustive()
    }
}
