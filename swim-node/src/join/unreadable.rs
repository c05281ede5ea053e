//! The former members that cannot read the packets of this node, which probably has a wrong key.
//!
//! A seed that cannot read a join request keeps a node unready. The first host of a cluster has no
//! seed, so its former members take that role. They drop its datagrams in silence, but the question
//! before a rejoin is repeated by stream, and there they show the rejection.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::env::unlisted::Unlisted;

/// The names of the members, by their addresses. Only remembered members are added.
#[derive(Debug, Default)]
pub(super) struct UnreadableBy(BTreeMap<SocketAddr, String>);

impl UnreadableBy {
    /// Returns false if the address is known already.
    pub(super) fn add(&mut self, address: SocketAddr, name: &str) -> bool {
        self.0.insert(address, name.to_owned()).is_none()
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns false if the address is not known.
    pub(super) fn remove(&mut self, address: &SocketAddr) -> bool {
        self.0.remove(address).is_some()
    }

    /// Returns the members that are still unseen. So a forced leave ends the rejection by an agent
    /// of another cluster that has taken a member's address.
    pub(super) fn names<'a>(&'a self, unlisted: &'a Unlisted) -> impl Iterator<Item = &'a String> {
        self.0.values().filter(|name| unlisted.unseen_address(name).is_some())
    }
}
