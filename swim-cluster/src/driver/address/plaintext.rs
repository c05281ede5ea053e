//! Keeps a node without keys on loopback, because any host that reaches it could join.
//!
//! Such a node binds once and never moves, so [`check_bind`] sees each address that it ever has.

use std::net::SocketAddr;

use swim_node::stored::{Place, Standing, Stored};

use crate::discovery::loopback::is_loopback;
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
