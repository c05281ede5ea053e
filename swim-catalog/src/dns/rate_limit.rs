//! Limits the bytes that UDP sends to other hosts, because a question can have a forged source.
//!
//! A token bucket is the time at which it is full again (GCRA). Sources share a fixed table through
//! a secret hash, so forged ones take no memory and push out no others. Each source has two buckets
//! and needs room in one, so a victim rarely shares its limit with a real client.

use std::hash::{BuildHasher as _, RandomState};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use tokio::time::Instant;

/// Bytes per second for one address. HAProxy needs a seventh of that for 500 instances.
const ADDRESS_RATE: u64 = 512 << 10;
/// The same for a /24 or /64 network, all of whose addresses an attacker can forge.
const NETWORK_RATE: u64 = 32 * ADDRESS_RATE;
/// A source may draw the bytes of this time at once.
const BURST: Duration = Duration::from_secs(2);
const BUCKETS: usize = 1_024;
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct RateLimit {
    addresses: Buckets,
    networks: Buckets,
    next_warning: Instant,
}

impl RateLimit {
    pub(super) fn new(now: Instant) -> Self {
        let [addresses, networks] = [ADDRESS_RATE, NETWORK_RATE].map(|rate| Buckets {
            rate,
            full_at: vec![now; BUCKETS],
            secret: RandomState::new(),
        });
        Self { addresses, networks, next_warning: now }
    }

    pub(super) fn is_exceeded(&self, source: IpAddr, now: Instant) -> bool {
        self.addresses.is_empty(source, now) || self.networks.is_empty(network(source), now)
    }

    /// Counts an answer.
    pub(super) fn charge(&mut self, source: IpAddr, bytes: usize, now: Instant) {
        self.addresses.take(source, bytes, now);
        self.networks.take(network(source), bytes, now);
    }

    /// Logs a source that has exceeded its rate, unless one was logged a short time ago.
    pub(super) fn warn(&mut self, source: IpAddr, now: Instant) {
        if now >= self.next_warning {
            self.next_warning = now + WARNING_INTERVAL;
            tracing::warn!("DNS answers by UDP to {source} exceed their rate, and are truncated");
        }
    }
}

fn network(source: IpAddr) -> IpAddr {
    match source {
        IpAddr::V4(ip) => Ipv4Addr::from_bits(ip.to_bits() >> 8 << 8).into(),
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64).into(),
    }
}

struct Buckets {
    /// Bytes per second.
    rate: u64,
    full_at: Vec<Instant>,
    secret: RandomState,
}

impl Buckets {
    fn places(&self, source: IpAddr) -> [usize; 2] {
        let hash = self.secret.hash_one(source) as usize;
        let (first, distance) = (hash % BUCKETS, 1 + hash / BUCKETS % (BUCKETS - 1));
        [first, (first + distance) % BUCKETS]
    }

    /// Returns when the fuller bucket of a source is full. The other one may be shared.
    fn full_at(&self, source: IpAddr) -> Instant {
        let [first, second] = self.places(source);
        self.full_at[first].min(self.full_at[second])
    }

    fn is_empty(&self, source: IpAddr, now: Instant) -> bool {
        self.full_at(source) > now + BURST
    }

    fn take(&mut self, source: IpAddr, bytes: usize, now: Instant) {
        let cost = Duration::from_nanos(bytes as u64 * 1_000_000_000 / self.rate);
        let full_at = self.full_at(source).max(now) + cost;
        for at in self.places(source) {
            self.full_at[at] = self.full_at[at].max(full_at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const ANSWER: usize = 1 << 16;

    /// Returns the number of large answers that these questions get.
    fn answered(
        limit: &mut RateLimit,
        sources: impl IntoIterator<Item = IpAddr>,
        now: Instant,
    ) -> usize {
        let mut count = 0;
        for source in sources {
            if !limit.is_exceeded(source, now) {
                limit.charge(source, ANSWER, now);
                count += 1;
            }
        }
        count
    }

    #[test]
    fn source_gets_its_burst_and_then_its_rate() {
        let (start, flood) = (Instant::now(), [IpAddr::from([10, 0, 0, 1]); 100]);
        let mut limit = RateLimit::new(start);
        for (seconds, expected) in [(0, 17), (1, 8), (2, 8), (60, 17)] {
            assert_eq!(answered(&mut limit, flood, start + seconds * SECOND), expected);
        }
    }

    #[test]
    fn shared_bucket_neither_blocks_nor_adds_rate() {
        let (start, victim) = (Instant::now(), IpAddr::from([10, 0, 0, 1]));
        let mut limit = RateLimit::new(start);
        let places = limit.addresses.places(victim);
        let shared = |ip| limit.addresses.places(ip).into_iter().filter(|at| places.contains(at));
        let mut others = (0x0a00_0002..).map(|bits| IpAddr::from(Ipv4Addr::from_bits(bits)));
        let balancer = others.find(|ip| shared(*ip).count() == 1).unwrap();
        let mut drawn = 0;
        for round in 0..=1_000 {
            let now = start + round * SECOND / 100;
            if round % 50 == 0 {
                assert_eq!(answered(&mut limit, [balancer], now), 1);
            }
            drawn += answered(&mut limit, [victim; 20], now);
        }
        assert_eq!(drawn, 17 + 10 * 8);
    }

    #[test]
    fn addresses_of_one_network_share_a_rate() {
        let now = Instant::now();
        let v4 = |number: u32| IpAddr::from([10, 0, 0, number as u8]);
        let v6 = |number: u32| IpAddr::from([0xfd00, 0, 0, 0, 0, 0, 0, number as u16]);
        assert_eq!(answered(&mut RateLimit::new(now), (0..5_000).map(v4), now), 513);
        assert_eq!(answered(&mut RateLimit::new(now), (0..5_000).map(v6), now), 513);
    }
}
