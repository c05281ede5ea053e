//! The shuffled round robin over live members (SWIM, section 4.3).
//!
//! Each pass is a new permutation, drawn step by step: the next member is a random one of those
//! that this pass has not probed. So a new member gets a random place wherever it is inserted,
//! except before the few that a long list draws in advance. No step costs O(n).
//!
//! A caller with a schedule proposes each next member instead. The passes then only make sure that
//! no member is left out for long.

use crate::engine::message::MemberIdx;
use crate::engine::vec_growth::make_room;
use crate::rng::SwimRng;

/// The order in which members are probed. Those before `cursor` were already probed in this pass.
/// Every member is probed within 2n - 1 steps, or 4n - 1 with any proposals. Methods pass each
/// member that changes its place to `moved`.
#[derive(Debug, Default, Clone)]
pub(crate) struct ProbeOrder {
    order: Vec<MemberIdx>,
    cursor: usize,
    /// Number of members directly after `cursor` that were promoted. They are probed next, in this
    /// order.
    promoted: usize,
    /// Number of members after these that were drawn in advance.
    drawn: usize,
    /// Number of proposals of members that this pass had already probed.
    repeats: usize,
}

/// Number of members drawn at once from a long list. Each is at a random place in memory, and the
/// processor loads several such places at a time.
const AT_ONCE: usize = 16;
/// A shorter list fits into the processor's cache. Its members are drawn one by one, so that a new
/// one can be the next.
const LONG: usize = 1_024;

impl ProbeOrder {
    pub(crate) fn len(&self) -> usize {
        self.order.len()
    }

    pub(crate) fn members(&self) -> &[MemberIdx] {
        &self.order
    }

    /// Returns true if a member was promoted, and is not probed yet.
    pub(crate) fn has_promoted(&self) -> bool {
        self.promoted > 0
    }

    /// Makes room for so many members.
    pub(crate) fn reserve(&mut self, members: usize) {
        make_room(&mut self.order, members);
    }

    /// Adds a member among those still to be probed in this pass.
    pub(crate) fn insert(&mut self, member: MemberIdx, moved: &mut impl FnMut(MemberIdx, u32)) {
        moved(member, self.order.len() as u32);
        self.order.push(member);
    }

    /// Removes the member at `place`.
    pub(crate) fn remove(&mut self, place: u32, moved: &mut impl FnMut(MemberIdx, u32)) {
        let mut hole = place as usize;
        if hole >= self.order.len() {
            return;
        }
        // The list has three parts: probed, promoted and the rest. The member is swapped across
        // each border to the end, so that all others stay in their parts.
        if hole < self.cursor {
            self.cursor -= 1;
            self.swap(hole, self.cursor, moved);
            self.swap(self.cursor, self.cursor + self.promoted, moved);
            hole = self.cursor + self.promoted;
        } else if hole < self.cursor + self.promoted {
            self.promoted -= 1;
            self.swap(hole, self.cursor + self.promoted, moved);
            hole = self.cursor + self.promoted;
        }
        let last = self.order.len() - 1;
        self.swap(hole, last, moved);
        self.order.pop();
    }

    /// Returns the next member to probe: a promoted one, or else a random one of those that this
    /// pass has not probed yet.
    pub(crate) fn next(
        &mut self,
        rng: &mut SwimRng,
        moved: &mut impl FnMut(MemberIdx, u32),
    ) -> Option<MemberIdx> {
        self.start_pass_if_due();
        let left = self.order.len() - self.cursor;
        if left == 0 {
            return None;
        }
        if self.promoted > 0 {
            self.promoted -= 1;
        } else {
            if self.drawn == 0 {
                self.drawn = if left < LONG { 1 } else { AT_ONCE };
                // The next steps of a Fisher-Yates shuffle.
                for i in 0..self.drawn {
                    self.swap(self.cursor + i, self.cursor + i + rng.below(left - i), moved);
                }
            }
            self.drawn -= 1;
        }
        self.cursor += 1;
        Some(self.order[self.cursor - 1])
    }

    /// Takes the member at `place`, which the caller's schedule proposes, as the next one to probe.
    /// Returns false if the caller must use [`next`](Self::next) instead: a promoted member waits,
    /// or this pass has had too many repeats.
    ///
    /// A schedule skips members when the view changes or a period is late. Until it comes round to
    /// them again, it repeats members that this pass has probed. A pass accepts one lap of repeats.
    pub(crate) fn propose(&mut self, place: u32, moved: &mut impl FnMut(MemberIdx, u32)) -> bool {
        if self.has_promoted() {
            return false;
        }
        self.start_pass_if_due();
        if (place as usize) < self.cursor {
            self.repeats += 1;
            return self.repeats <= self.order.len();
        }
        self.swap(place as usize, self.cursor, moved);
        self.cursor += 1;
        self.drawn = self.drawn.saturating_sub(1);
        true
    }

    fn start_pass_if_due(&mut self) {
        if self.cursor >= self.order.len() {
            (self.cursor, self.drawn, self.repeats) = (0, 0, 0);
        }
    }

    /// Promotes the member at `place`, unless this pass has promoted or probed it already.
    pub(crate) fn promote(&mut self, place: u32, moved: &mut impl FnMut(MemberIdx, u32)) {
        let place = place as usize;
        let front = self.cursor + self.promoted;
        if place >= front && place < self.order.len() {
            self.swap(place, front, moved);
            self.promoted += 1;
            self.drawn = self.drawn.saturating_sub(1);
        }
    }

    #[inline]
    fn swap(&mut self, a: usize, b: usize, moved: &mut impl FnMut(MemberIdx, u32)) {
        self.order.swap(a, b);
        moved(self.order[a], a as u32);
        moved(self.order[b], b as u32);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::{BTreeMap, BTreeSet};

    /// A probe order with the places of its members.
    #[derive(Default)]
    struct Owned {
        ring: ProbeOrder,
        places: BTreeMap<MemberIdx, u32>,
    }

    impl Owned {
        fn insert(&mut self, member: u32) {
            let places = &mut self.places;
            self.ring.insert(MemberIdx(member), &mut |m, p| _ = places.insert(m, p));
        }

        fn remove(&mut self, member: u32) {
            let place = self.places[&MemberIdx(member)];
            let places = &mut self.places;
            self.ring.remove(place, &mut |m, p| _ = places.insert(m, p));
            self.places.remove(&MemberIdx(member));
        }

        fn next(&mut self, rng: &mut SwimRng) -> Option<u32> {
            let places = &mut self.places;
            self.ring.next(rng, &mut |m, p| _ = places.insert(m, p)).map(|m| m.0)
        }

        fn promote(&mut self, member: u32) {
            let place = self.places[&MemberIdx(member)];
            let places = &mut self.places;
            self.ring.promote(place, &mut |m, p| _ = places.insert(m, p));
        }

        /// Returns the member that is probed after `member` was proposed.
        fn propose(&mut self, member: u32, rng: &mut SwimRng) -> u32 {
            let place = self.places[&MemberIdx(member)];
            let places = &mut self.places;
            let is_accepted = self.ring.propose(place, &mut |m, p| _ = places.insert(m, p));
            if is_accepted { member } else { self.next(rng).unwrap() }
        }

        fn check(&self) {
            for (place, member) in self.ring.members().iter().enumerate() {
                assert_eq!(self.places[member], place as u32);
            }
            assert_eq!(self.places.len(), self.ring.len());
        }
    }

    #[test]
    fn each_pass_probes_all_members_once() {
        let mut owned = Owned::default();
        (0..20).for_each(|member| owned.insert(member));
        let mut rng = SwimRng::new(1);
        let mut orders = BTreeSet::new();
        for _ in 0..10 {
            let pass: Vec<_> = (0..20).map(|_| owned.next(&mut rng).unwrap()).collect();
            assert_eq!(pass.iter().collect::<BTreeSet<_>>().len(), 20);
            orders.insert(pass);
        }
        assert_eq!(orders.len(), 10);
    }

    #[test]
    fn schedule_that_jumps_once_is_followed() {
        for jump in 0..20 {
            let (mut owned, mut rng) = (Owned::default(), SwimRng::new(1));
            (0..20).for_each(|member| owned.insert(member));
            for member in (0..27).chain(27 + jump..100).map(|step| step % 20) {
                assert_eq!(owned.propose(member, &mut rng), member);
            }
        }
    }

    #[test]
    fn no_proposals_starve_a_member() {
        for stride in [0, 2, 5, 10] {
            let (mut owned, mut rng) = (Owned::default(), SwimRng::new(1));
            (0..20).for_each(|member| owned.insert(member));
            let mut last_probed = [0; 20];
            for step in 1..2_000 {
                last_probed[owned.propose(step * stride % 20, &mut rng) as usize] = step;
                owned.check();
                assert!(last_probed.iter().all(|last| step - last < 4 * 20), "stride {stride}");
            }
        }
    }

    #[test]
    fn promoted_member_precedes_a_proposal() {
        let (mut owned, mut rng) = (Owned::default(), SwimRng::new(1));
        (0..20).for_each(|member| owned.insert(member));
        owned.promote(7);
        assert_eq!([3, 4].map(|member| owned.propose(member, &mut rng)), [7, 4]);
    }

    #[test]
    fn promoted_member_comes_next() {
        for members in [50, 2 * LONG as u32] {
            let mut owned = Owned::default();
            (0..members).for_each(|member| owned.insert(member));
            let mut rng = SwimRng::new(2);
            let first = owned.next(&mut rng).unwrap();
            let promoted = [41, 17].map(|member| if member == first { 5 } else { member });
            promoted.iter().for_each(|&member| owned.promote(member));
            assert_eq!([(); 2].map(|()| owned.next(&mut rng).unwrap()), promoted);
            let rest: BTreeSet<_> = (3..members).map(|_| owned.next(&mut rng).unwrap()).collect();
            assert_eq!(rest.len(), members as usize - 3, "each member once");
        }
    }

    #[test]
    fn churn_delays_probes_by_two_passes_at_most() {
        let mut rng = SwimRng::new(3);
        let mut owned = Owned::default();
        (0..10).for_each(|member| owned.insert(member));
        let mut waited = BTreeMap::from_iter((0..10u32).map(|member| (member, 0usize)));
        let mut newest = 10;
        for step in 0..5_000 {
            if step % 7 == 0 && owned.ring.len() < 40 {
                owned.insert(newest);
                waited.insert(newest, 0);
                newest += 1;
            }
            if step % 11 == 0 && owned.ring.len() > 5 {
                let at = rng.below(owned.ring.len());
                let member = owned.ring.members()[at].0;
                owned.remove(member);
                waited.remove(&member);
            }
            if step % 13 == 0 {
                let at = rng.below(owned.ring.len());
                let member = owned.ring.members()[at].0;
                owned.promote(member);
            }
            owned.check();
            let next = owned.next(&mut rng).unwrap();
            waited.values_mut().for_each(|steps| *steps += 1);
            waited.insert(next, 0);
            // A pass grows by the members that join while it lasts, here one every seven steps.
            assert!(waited.values().all(|&steps| steps < 2 * 40 * 7 / 6), "step {step}");
        }
    }

    #[test]
    fn removal_keeps_promoted_members_in_front() {
        for (begun, gone) in (0..12).flat_map(|begun| [41, 17, 5, 50].map(|gone| (begun, gone))) {
            let mut owned = Owned::default();
            (0..50).for_each(|member| owned.insert(member));
            let mut rng = SwimRng::new(4);
            let mut seen: Vec<_> = (0..begun).map(|_| owned.next(&mut rng).unwrap()).collect();
            let promoted: Vec<_> =
                [41, 17, 5].into_iter().filter(|it| !seen.contains(it)).collect();
            promoted.iter().for_each(|&member| owned.promote(member));
            // Remove a promoted member, or one that was already probed.
            let gone = if gone == 50 { seen.first().copied() } else { Some(gone) };
            let Some(gone) = gone.filter(|it| promoted.contains(it) || seen.contains(it)) else {
                continue;
            };
            owned.remove(gone);
            owned.check();
            seen.retain(|it| *it != gone);
            let left = 49 - seen.len();
            let rest: Vec<_> = (0..left).map(|_| owned.next(&mut rng).unwrap()).collect();
            let first: BTreeSet<_> = promoted.into_iter().filter(|it| *it != gone).collect();
            let next: BTreeSet<_> = rest[..first.len()].iter().copied().collect();
            assert_eq!(next, first, "{begun} probed before, {gone} removed");
            seen.extend(rest);
            assert_eq!(seen.iter().collect::<BTreeSet<_>>().len(), 49, "each member once");
        }
    }
}
