//! Keeps the owner of each shard, which is `ring.owner(id.to_be_bytes())`.
//!
//! A lookup in the ring is O(n). But a member that has not changed can lose a shard only to one
//! that has. So each shard keeps the cost of its owner, and only changed members are compared.

use std::collections::{BTreeMap, BTreeSet};

use swim_core::coordination::{Ring, RingMember};
use swim_core::internal::owner_with_cost;
use swim_node::Members;

use super::owner::Owner;

pub(super) struct Placement {
    /// The members of the ring, with their weights.
    weights: BTreeSet<(Owner, u32)>,
    /// The owner of each shard, after its cost.
    owners: Vec<Option<(f64, Owner)>>,
}

impl Placement {
    pub(super) fn new(count: u32) -> Self {
        Self { weights: BTreeSet::new(), owners: vec![None; count as usize] }
    }

    pub(super) fn owner(&self, id: u32) -> Option<&Owner> {
        self.owners.get(id as usize)?.as_ref().map(|(_, owner)| owner)
    }

    /// Follows the ring of `members`. Returns the shards that have another owner, each with the
    /// one before.
    pub(super) fn update(&mut self, members: &Members) -> BTreeMap<u32, Option<Owner>> {
        let (ring, mut moves) = (members.ring(), BTreeMap::new());
        let process = |name: &str| members.views().get(name).map(Owner::of);
        let weights = ring.members().filter_map(|it| Some((process(&it.name)?, it.weight)));
        let weights = BTreeSet::from_iter(weights);
        if weights == self.weights {
            return moves;
        }
        let removed = BTreeSet::from_iter(self.weights.difference(&weights).map(|(it, _)| it));
        let added = Ring::new(weights.difference(&self.weights).map(to_ring_member));
        for (id, current) in (0_u32..).zip(&mut self.owners) {
            let key = id.to_be_bytes();
            let winner = match &*current {
                Some((cost, owner)) if !removed.contains(owner) => {
                    match owner_with_cost(&added, &key) {
                        Some(rival) if rival < (*cost, owner.name()) => {
                            debug_assert_eq!(
                                Some(rival),
                                owner_with_cost(&ring, &key),
                                "the winner among the changed members wins in the whole ring"
                            );
                            Some(rival)
                        }
                        _ => continue,
                    }
                }
                _ => owner_with_cost(&ring, &key),
            };
            let next = winner.and_then(|(cost, name)| Some((cost, process(name)?)));
            debug_assert_eq!(
                next.is_none(),
                weights.is_empty(),
                "only an empty ring leaves a shard without an owner"
            );
            let before = std::mem::replace(current, next).map(|(_, owner)| owner);
            if before.as_ref() != current.as_ref().map(|(_, owner)| owner) {
                moves.insert(id, before);
            }
        }
        self.weights = weights;
        moves
    }

    /// Returns the ring that the others have while this member is away.
    pub(super) fn ring_without(&self, name: &str) -> Ring {
        Ring::new(self.weights.iter().filter(|(it, _)| it.name() != name).map(to_ring_member))
    }
}

/// Zones have no effect on the first owner of a key.
fn to_ring_member((owner, weight): &(Owner, u32)) -> RingMember {
    RingMember { weight: *weight, ..RingMember::new(owner.name()) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use swim_node::MemberInfo;

    use super::*;

    const COUNT: u32 = 64;

    fn owners(placement: &Placement) -> Vec<Option<Owner>> {
        (0..COUNT).map(|id| placement.owner(id).cloned()).collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn updates_equal_the_ring(
            steps in prop::collection::vec(prop::collection::vec((0..8_usize, 0..6_u32), 0..6), 20),
        ) {
            let mut all = Vec::from_iter((0..8).map(|it| MemberInfo::for_tests(format!("n{it}"))));
            let mut placement = Placement::new(COUNT);
            for changes in steps {
                for (at, change) in changes {
                    match change {
                        5 => all[at].is_standby ^= true,
                        4 => drop(all[at].metadata.insert("zone".into(), at.to_string())),
                        _ => drop(all[at].metadata.insert("weight".into(), change.to_string())),
                    }
                }
                let (members, before) = (Members::for_tests(all.clone()), owners(&placement));
                let (mut moves, ring) = (placement.update(&members), members.ring());
                for ((id, before), now) in (0..COUNT).zip(before).zip(owners(&placement)) {
                    assert_eq!(now.as_ref().map(Owner::name), ring.owner(id.to_be_bytes()));
                    assert_eq!(moves.remove(&id), (before != now).then_some(before));
                }
            }
        }
    }
}
