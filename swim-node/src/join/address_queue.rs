//! A queue of distinct addresses, any of which can leave early. Each operation is O(log n).

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::SocketAddr;

#[derive(Debug, Default)]
pub(super) struct AddressQueue {
    by_turn: BTreeMap<u64, SocketAddr>,
    turns: BTreeMap<SocketAddr, u64>,
}

impl AddressQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.turns.is_empty()
    }

    pub(super) fn contains(&self, address: &SocketAddr) -> bool {
        self.turns.contains_key(address)
    }

    /// Returns the address that has waited longest.
    pub(super) fn first(&self) -> Option<SocketAddr> {
        self.by_turn.values().next().copied()
    }

    /// Appends an address. One that waits already keeps its turn.
    pub(super) fn push(&mut self, address: SocketAddr) {
        if let Entry::Vacant(entry) = self.turns.entry(address) {
            let turn = self.by_turn.last_key_value().map_or(0, |(last, _)| last + 1);
            self.by_turn.insert(*entry.insert(turn), address);
        }
    }

    /// Returns whether the address has waited.
    pub(super) fn remove(&mut self, address: &SocketAddr) -> bool {
        self.turns.remove(address).and_then(|turn| self.by_turn.remove(&turn)).is_some()
    }
}
