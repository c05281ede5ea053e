//! Keeps a node without keys on loopback, because any host that reaches it could join.
//!
//! Such a node binds once and never moves, so [`check_bind`] sees each address that it ever has.

use std::net::SocketAddr;

use swim_node::stored::{Place, Standing, Stored};

use crate::discovery::Lookup;
use crate::error::SpawnError;

/// Checks an address that such a node would bind.
pub(crate) fn check_bind(address: SocketAddr) -> Result<(), SpawnError> {
    if is_loopback(&address) { Ok(()) } else { Err(SpawnError::Plaintext) }
}

/// Checks the members that such a node would contact after its restart.
pub(crate) fn check_stored(stored: &Stored) -> Result<(), SpawnError> {
    let expected = |it: &&Place| matches!(it.standing, Standing::Live | Standing::Dead);
    stored.members.values().filter(expected).try_for_each(|it| check_bind(it.address))
}

/// Fails the lookup of a seed that such a node must not contact. Its streams would leave the host
/// from any address, and carry the member list.
pub(crate) fn check_seed(lookup: Lookup) -> Lookup {
    if lookup.addresses.iter().flatten().all(is_loopback) {
        return lookup;
    }
    let why = "it is not on loopback, where this agent stays until it is restarted with a key or \
        `allow_plaintext`";
    Lookup::new(&lookup.seed, Err(why.to_owned()))
}

fn is_loopback(address: &SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}
