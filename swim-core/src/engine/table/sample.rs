//! Random samples of live members: targets of gossip, relays, partners of anti-entropy.

use std::ops::Deref;

use crate::config::MAX_FANOUT;
use crate::engine::message::MemberIdx;
use crate::rng::SwimRng;

/// Number of members that are checked in order when random picks did not complete a sample. This
/// covers all of a small cluster, and a small part of a large one.
const SCAN: usize = 64;

/// Distinct members, at most [`MAX_FANOUT`]. They are stored in place, so that a sample does not
/// allocate.
#[derive(Debug, Clone)]
pub(crate) struct Sample {
    members: [MemberIdx; MAX_FANOUT],
    len: usize,
}

impl Sample {
    pub(crate) fn new() -> Self {
        Self { members: [MemberIdx(0); MAX_FANOUT], len: 0 }
    }

    /// Adds a member. Does nothing when the sample is full.
    pub(crate) fn push(&mut self, member: MemberIdx) {
        if let Some(place) = self.members.get_mut(self.len) {
            *place = member;
            self.len += 1;
        }
    }

    /// Adds random members of `live` that `fit`, until the sample has `k`. The search is bounded,
    /// so the sample may stay smaller.
    pub(crate) fn fill(
        &mut self,
        k: usize,
        live: &[MemberIdx],
        rng: &mut SwimRng,
        fits: impl Fn(MemberIdx) -> bool,
    ) {
        let n = live.len();
        if n == 0 {
            return;
        }
        let start = rng.below(n);
        // Random picks come first. They are skipped if the sample needs all members anyway.
        let steps = if n > k { 8 * k } else { 0 };
        for _ in 0..steps {
            if self.len() == k {
                return;
            }
            let candidate = live[rng.below(n)];
            if !self.contains(&candidate) && fits(candidate) {
                self.push(candidate);
            }
        }
        // A scan fills the rest. `live` is shuffled, so consecutive members are random too.
        for step in 0..n.min(SCAN) {
            if self.len() >= k {
                return;
            }
            let candidate = live[(start + step) % n];
            if !self.contains(&candidate) && fits(candidate) {
                self.push(candidate);
            }
        }
    }
}

impl Deref for Sample {
    type Target = [MemberIdx];

    #[inline]
    fn deref(&self) -> &[MemberIdx] {
        &self.members[..self.len]
    }
}
