//! Properties of member lists that hold even if packets are lost, delayed or duplicated (SWIM,
//! section 4.2).

use super::node::{Node, name};
use super::packets::gossip_address;

/// Checks the member list of the node that was called.
pub(super) fn check(nodes: &mut [Node], at: usize) {
    for subject in 0..nodes.len() {
        let highest = nodes[subject].highest;
        let node = &mut nodes[at];
        let listed =
            node.protocol.member(&name(subject)).map(|listed| (listed.state, listed.incarnation));
        let Some((state, incarnation)) = listed else {
            // A pruned member leaves a tombstone that is not listed.
            if !node.protocol.remembers(&gossip_address(subject)) {
                node.tombstones[subject] = None;
            }
            continue;
        };
        assert!(incarnation <= highest, "{at} has an incarnation that {subject} never had");
        let tombstone = &mut node.tombstones[subject];
        if state.is_live() {
            let stale = tombstone.is_some_and(|tombstone| incarnation <= tombstone);
            assert!(
                !stale,
                "an old update revives {subject} at {at}: {tombstone:?}, {incarnation}"
            );
        } else {
            *tombstone = (*tombstone).max(Some(incarnation));
        }
    }
}
