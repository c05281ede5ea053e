//! Decides which addresses of a listener must be bound at the start.

use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};

use swim_admin::unbound::{UnboundAddress, UnboundAddresses};
use tracing::warn;

/// Splits the addresses of the setting `key` into those to bind now, and those that the host does
/// not have yet. If it has none, all are to be bound now, so that the start fails.
pub(super) fn split<'a, A>(
    key: &'static str,
    addresses: &'a [A],
    socket_address: fn(&A) -> Option<SocketAddr>,
    unbound: &UnboundAddresses,
) -> (Vec<&'a A>, Vec<UnboundAddress>) {
    let (missing, present): (Vec<_>, Vec<_>) =
        addresses.iter().partition(|it| socket_address(it).is_some_and(is_missing));
    if present.is_empty() {
        return (missing, Vec::new());
    }
    let mut later = Vec::new();
    for address in missing.into_iter().filter_map(socket_address) {
        warn!("{key}: this host does not have {address}: it is served as soon as it exists");
        later.push(unbound.add(key, address));
    }
    (present, later)
}

fn is_missing(mut address: SocketAddr) -> bool {
    address.set_port(0);
    UdpSocket::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
}
