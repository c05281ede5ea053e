//! The name and the addresses of this host.

use std::net::IpAddr;

/// Returns whether this host has the address.
pub(crate) fn is_local(ip: IpAddr) -> bool {
    ip.is_loopback() || interfaces().iter().any(|(_, it)| *it == ip)
}

/// Returns the addresses of the host with the names of their interfaces.
pub(crate) fn interfaces() -> Vec<(String, IpAddr)> {
    let all = if_addrs::get_if_addrs().unwrap_or_default();
    all.into_iter().map(|it| (it.name.clone(), it.ip())).collect()
}

/// Returns the name of this host, if it has one.
pub fn host_name() -> Option<String> {
    gethostname::gethostname().into_string().ok().filter(|name| !name.is_empty())
}
