//! Remembers the last few members that have probed this node, and so list it.

use std::time::Instant;

/// Number of members that are remembered.
pub(super) const MAX_PROBERS: usize = 6;

/// A hash of a member's name, which costs a probe neither a lookup nor an allocation. Two names
/// with the same hash count as one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct NameHash(u64);

impl NameHash {
    #[inline]
    pub(super) fn of(name: &str) -> Self {
        let mix = |hash: u64, word: u64| {
            (hash.rotate_left(23) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15)
        };
        let (mut hash, mut rest) = (1, name.as_bytes());
        while let Some((word, tail)) = rest.split_first_chunk() {
            hash = mix(hash, u64::from_le_bytes(*word));
            rest = tail;
        }
        let last_word = rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
        Self(mix(hash, last_word))
    }
}

/// Each member with the time of its last probe, the latest first.
#[derive(Debug)]
pub(super) struct Probers([(NameHash, Instant); MAX_PROBERS]);

impl Probers {
    pub(super) fn new(start: Instant) -> Self {
        Self([(NameHash(0), start); MAX_PROBERS])
    }

    #[inline]
    pub(super) fn record(&mut self, name: NameHash, now: Instant) {
        // The member moves to the front. A new one displaces the last.
        let place = self.0.iter().position(|(known, _)| *known == name);
        self.0.copy_within(..place.unwrap_or(MAX_PROBERS - 1), 1);
        self.0[0] = (name, now);
    }

    /// Returns the members that have probed after `time`, which must not be before the start.
    pub(super) fn after(&self, time: Instant) -> impl Iterator<Item = NameHash> {
        self.0.iter().take_while(move |(_, at)| *at > time).map(|(name, _)| *name)
    }
}
