//! Keeps the seeds of a node without keys on loopback.

use std::net::SocketAddr;

use swim_node::Lookup;

/// Fails the lookup of a seed that such a node must not contact. Its streams would leave the host
/// from any address, and carry the member list.
pub(super) fn check_seed(lookup: Lookup) -> Lookup {
    if lookup.addresses.iter().flatten().all(is_loopback) {
        return lookup;
    }
    let why = "it is not on loopback, where this agent stays until it is restarted with a key or \
        `allow_plaintext`";
    Lookup::new(&lookup.seed, Err(why.to_owned()))
}

pub(crate) fn is_loopback(address: &SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}
