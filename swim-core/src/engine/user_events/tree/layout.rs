//! This node's place in the tree. Members with the same live members compute the same tree.
//!
//! The members of each zone form a heap, whose root is the zone's *head*. An event goes up from its
//! origin to that head, from there to the other heads, and down from each of them. So one copy
//! enters each other zone.

use crate::engine::message::MemberIdx;
use crate::engine::table::tree_order::TreeOrder;

const CHILDREN: usize = 6;
/// With more zones, all members count as one zone, because a head sends to all other heads.
const MAX_ZONES: usize = 8;
/// Number of levels that an event climbs in one step. So at most 258 members send to one, even if
/// all send at once.
pub(super) const LEVELS: u32 = 3;
#[cfg(feature = "model")]
pub(super) const MAX_TARGETS: usize = CHILDREN + MAX_ZONES - 1;

/// What a member is to this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// Gets the events that go up.
    Ancestor,
    /// The head of another zone, if this node is a head. It gets the same events.
    OtherHead,
    /// Gets all events.
    Child,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Layout {
    /// See [`TreeOrder::hash`].
    pub(super) hash: u64,
    /// See [`TreeOrder::version`].
    pub(super) version: u64,
    pub(super) is_head: bool,
    /// A member beside this node in its zone. It gets a copy if the ancestor is slow to confirm.
    pub(super) deputy: Option<MemberIdx>,
    pub(super) targets: Vec<(MemberIdx, Role)>,
}

impl Layout {
    /// Returns the layout of the member at a `place` of the order.
    pub(super) fn new(order: &TreeOrder, place: usize, levels: u32) -> Self {
        let zones = order.zones(MAX_ZONES);
        let zone = zones.iter().find(|zone| zone.contains(&place)).cloned().unwrap_or_default();
        let own = place.saturating_sub(zone.start);
        let at = |place| order.member_at(zone.clone().nth(place)?);
        let mut targets = Vec::new();
        if own > 0 {
            let ancestor = (0..levels).fold(own, |place, _| place.saturating_sub(1) / CHILDREN);
            targets.extend(at(ancestor).map(|it| (it, Role::Ancestor)));
        } else {
            let others = zones.iter().filter(|other| **other != zone);
            let heads = others.filter_map(|other| order.member_at(other.start));
            targets.extend(heads.map(|it| (it, Role::OtherHead)));
        }
        let children = (1..=CHILDREN).map_while(|number| at(CHILDREN * own + number));
        targets.extend(children.map(|it| (it, Role::Child)));
        let deputy = at(own + 1).or_else(|| at(own.checked_sub(1).filter(|before| *before > 0)?));
        Self { hash: order.hash(), version: order.version(), is_head: own == 0, deputy, targets }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::table::tree_order::Entry;

    #[test]
    fn each_member_has_one_parent_and_few_senders() {
        for count in [1, 2, 7, 8, 300, 10_000] {
            let mut order = TreeOrder::default();
            (0..count).for_each(|it| order.insert(Entry::of(MemberIdx(it), &())));
            let (mut parents, mut senders) = (vec![0; count as usize], vec![0; count as usize]);
            for place in 0..count as usize {
                for (member, role) in Layout::new(&order, place, LEVELS).targets {
                    let counts = if role == Role::Child { &mut parents } else { &mut senders };
                    counts[member.0 as usize] += 1;
                }
            }
            parents[order.member_at(0).unwrap().0 as usize] += 1;
            assert!(parents.iter().all(|it| *it == 1) && senders.iter().all(|it| *it <= 258));
        }
    }
}
