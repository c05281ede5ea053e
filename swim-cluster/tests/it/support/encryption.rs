//! Agents that share encryption keys.

use std::collections::BTreeSet;

use crate::support::{builder, cluster_of};
use swim_cluster::diagnostics::Counters;
use swim_cluster::keys::{Algorithm, Key, Keyring, Keys, Mode};
use swim_cluster::{EventItem, EventKind, EventStream, Node};
use swim_transport::Network;

pub(crate) fn new_key() -> Key {
    Key::generate(Algorithm::default()).expect("a random source")
}

/// Returns keys that accept a rotation. No restart gets the changed ones.
pub(crate) fn changeable(ring: &Keyring) -> Keys {
    Keys::stored_by(ring.clone(), |_| Ok(()))
}

/// Starts agents 1 to `count` that share one key, and waits until they know each other.
pub(crate) async fn encrypted_cluster(network: &Network, ring: &Keyring, count: u8) -> Vec<Node> {
    cluster_of(1..=count, |number| builder(network, number).seal(changeable(ring), Mode::Require))
        .await
}

pub(crate) async fn counters(agent: &Node) -> Counters {
    agent.info().await.expect("a running agent").counters
}

/// Returns the members that any stream has reported as suspect or dead so far.
pub(crate) fn suspected_members(streams: &mut [EventStream]) -> BTreeSet<String> {
    let mut suspected = BTreeSet::new();
    for events in streams {
        while let Some(item) = events.try_next() {
            if let EventItem::Event(event) = item
                && matches!(event.kind, EventKind::Suspected | EventKind::Died)
            {
                suspected.insert(event.name);
            }
        }
    }
    suspected
}
