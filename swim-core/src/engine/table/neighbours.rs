//! Neighbours: the few members that a node talks to, if each new peer costs a handshake.
//!
//! Random targets would soon connect every pair. So the node probes and gossips among about log n
//! members. It chooses some at random, and adopts those that send to it. A new member is therefore
//! probed as often as any other. Some probes still follow the probe order of all members. They mix
//! the neighbours, and find a failed member whose neighbours have failed too.

use crate::engine::message::MemberIdx;
use crate::rng::SwimRng;

/// One in this many probes goes to the next of all members.
const WIDE_PROBES: u32 = 8;

/// Live members that this node has recently exchanged messages with.
#[derive(Debug, Default, Clone)]
pub(crate) struct Neighbours {
    members: Vec<MemberIdx>,
    /// The place of the neighbour that was probed last.
    cursor: usize,
    /// Number of probes of neighbours since the last probe of another member.
    probes: u32,
}

/// Returns the number of neighbours that a node looks for. It keeps up to twice as many.
fn wanted_count(others: usize) -> usize {
    others.max(1).ilog2() as usize + 3
}

impl Neighbours {
    /// Returns true if all `others` can be neighbours at once, as in clusters of up to 13 members.
    pub(crate) fn can_hold(others: usize) -> bool {
        others <= 2 * wanted_count(others)
    }

    pub(crate) fn members(&self) -> &[MemberIdx] {
        &self.members
    }

    /// Adds one of the `others`. It replaces a random neighbour if there are enough.
    pub(crate) fn add(&mut self, member: MemberIdx, others: usize, rng: &mut SwimRng) {
        if self.members.contains(&member) {
            return;
        }
        if self.members.len() < 2 * wanted_count(others) {
            self.members.push(member);
        } else {
            let replaced = rng.below(self.members.len());
            self.members[replaced] = member;
        }
    }

    pub(crate) fn remove(&mut self, member: MemberIdx) {
        self.members.retain(|neighbour| *neighbour != member);
    }

    /// Returns the next neighbour in turn. Returns `None` for one in [`WIDE_PROBES`] probes, and
    /// while there are too few neighbours. The caller then probes the next of all members.
    pub(crate) fn next_target(&mut self, others: usize) -> Option<MemberIdx> {
        self.probes += 1;
        if self.members.len() < wanted_count(others) || self.probes == WIDE_PROBES {
            self.probes = 0;
            return None;
        }
        self.cursor = (self.cursor + 1) % self.members.len();
        Some(self.members[self.cursor])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_of_neighbours_is_logarithmic() {
        for (others, kept) in [(31, 14), (199, 20), (9_999, 32)] {
            let (mut neighbours, mut rng) = (Neighbours::default(), SwimRng::new(1));
            (0..others).for_each(|at| neighbours.add(MemberIdx(at), others as usize, &mut rng));
            assert_eq!(neighbours.members().len(), kept);
            assert!(neighbours.members().contains(&MemberIdx(others - 1)));
        }
    }

    #[test]
    fn every_eighth_probe_leaves_the_neighbours() {
        let (mut neighbours, mut rng) = (Neighbours::default(), SwimRng::new(1));
        for member in 0..10 {
            assert_eq!(neighbours.next_target(199), None, "too few neighbours");
            neighbours.add(MemberIdx(member), 199, &mut rng);
        }
        let targets: Vec<_> = (0..80).filter_map(|_| neighbours.next_target(199)).collect();
        assert_eq!(targets.len(), 70);
        assert_eq!(targets.iter().filter(|target| **target == MemberIdx(3)).count(), 7);
    }
}
