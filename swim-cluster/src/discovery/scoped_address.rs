//! IPv6 addresses with an interface, such as `[fe80::1%eth0]:7946`. Every link has link-local
//! addresses, so only the interface shows which link is meant. Its index, the scope, is valid on
//! this host only and is never sent.

use std::net::{Ipv6Addr, SocketAddr, SocketAddrV6};

/// Parses `IP:PORT`, also with the name of an interface: `[fe80::1%eth0]:7946`.
///
/// # Errors
/// The text has another format, or this host has no such interface. The reason is returned as text.
pub fn parse_socket_addr(text: &str) -> Result<SocketAddr, String> {
    if let Some((address, interface)) = parse(text) {
        return with_scope(address, interface);
    }
    let expected = "expected IP:PORT, such as 127.0.0.1:7946 or [::1]:7946";
    text.parse().map_err(|_| expected.to_owned())
}

/// Splits `[IP%INTERFACE]:PORT` into address and interface. Returns `None` for other formats, also
/// for the index of an interface, which the standard library parses.
pub(crate) fn parse(text: &str) -> Option<(SocketAddrV6, &str)> {
    if text.parse::<SocketAddr>().is_ok() {
        return None;
    }
    let (ip, rest) = text.strip_prefix('[')?.split_once('%')?;
    let (interface, port) = rest.split_once("]:")?;
    let (ip, port) = (ip.parse::<Ipv6Addr>().ok()?, port.parse().ok()?);
    let is_name = !interface.is_empty() && interface.bytes().all(|byte| byte.is_ascii_graphic());
    is_name.then(|| (SocketAddrV6::new(ip, port, 0, 0), interface))
}

/// Adds the index of the interface to a link-local address. Other addresses need none.
///
/// # Errors
/// This host has no such interface. The reason is returned as text.
pub(crate) fn with_scope(mut address: SocketAddrV6, interface: &str) -> Result<SocketAddr, String> {
    let interfaces = if_addrs::get_if_addrs().map_err(|error| error.to_string())?;
    let named = interfaces.iter().find(|it| it.name == interface);
    let index = named.and_then(|it| it.index);
    let index =
        index.ok_or_else(|| format!("this host has no interface {interface:?} with an address"))?;
    if address.ip().is_unicast_link_local() {
        address.set_scope_id(index);
    }
    Ok(address.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interface_name_becomes_scope() {
        let interfaces = if_addrs::get_if_addrs().unwrap();
        let loopback = interfaces.iter().find(|it| it.is_loopback()).expect("loopback");
        let (name, index) = (&loopback.name, loopback.index.expect("an index"));
        let parsed = |ip: &str| parse_socket_addr(&format!("[{ip}%{name}]:0")).unwrap();
        assert_eq!(parsed("fe80::1").to_string(), format!("[fe80::1%{index}]:0"));
        assert_eq!(parsed("::1").to_string(), "[::1]:0");
        let error = parse_socket_addr("[fe80::1%no-such]:1").unwrap_err();
        assert!(error.contains("no interface \"no-such\""), "{error}");
        for wrong in ["fe80::1%lo", "[fe80::1%lo]", "localhost:1"] {
            assert!(parse_socket_addr(wrong).unwrap_err().contains("IP:PORT"), "{wrong}");
        }
    }
}
