//! Applies the state of a data directory that was hanging when the node started.

use std::time::Instant;

use swim_node::stored::Standing;
use swim_node::{Lookup, NodeCore};

use crate::state::State;

/// Restores the metadata, except for keys that were changed since the start. A node that has found
/// no other member joins through the stored ones.
pub(super) fn apply(core: &mut NodeCore, state: &State, now: Instant) {
    let changed = core.status(now).overlay;
    let (changed_set, changed_removed) = changed.parts();
    let is_unchanged =
        |key: &String| !changed_set.contains_key(key) && !changed_removed.contains_key(key);
    let (mut set, removed) = (state.overlay.parts().0.clone(), state.overlay.parts().1);
    set.retain(|key, _| is_unchanged(key));
    let removed: Vec<String> = removed.keys().filter(|key| is_unchanged(key)).cloned().collect();
    if let Err(error) = core.change_metadata(now, set, &removed) {
        tracing::warn!("the metadata in the data directory is not restored: {error}");
    }
    if core.members().len() == 1 {
        let places = state.members.values().filter(|place| place.standing == Standing::Live);
        let lookup = |at: std::net::SocketAddr| Lookup::new(&at.to_string(), Ok(vec![at]));
        core.join(now, places.map(|place| lookup(place.address)).collect());
    }
}
