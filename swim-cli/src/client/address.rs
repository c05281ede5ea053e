//! Parses addresses of the command line.

use std::net::SocketAddr;

use swim_admin::address::{HttpAddr, UNIX_PREFIX};
use swim_cluster::Seed;
use swim_cluster::swim_core::MemberId;

/// Checks `HOST:PORT`, without resolving the host name.
pub fn host_port(text: &str) -> Result<String, String> {
    match text.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && port.parse().is_ok_and(|port: u16| port > 0) => {
            Ok(text.to_owned())
        }
        _ => Err("expected HOST:PORT, such as node-1:7946".to_owned()),
    }
}

/// Checks the address of a seed, without resolving its host name.
pub fn seed(text: &str) -> Result<String, String> {
    text.parse::<Seed>().map(|_| text.to_owned())
}

/// Checks the name of an mDNS group.
pub fn mdns_group(text: &str) -> Result<String, String> {
    match format!("mdns:{text}").parse::<Seed>() {
        Ok(_) => Ok(text.to_owned()),
        Err(_) => Err("expected 1 to 63 letters, digits, - and _".to_owned()),
    }
}

/// Parses `IP:PORT`, or `[IP%INTERFACE]:PORT`.
fn ip_port(text: &str) -> Result<SocketAddr, String> {
    swim_cluster::parse_socket_addr(text)
}

/// Parses the bind address of an agent: `IP:PORT` of one host, or a wildcard.
pub fn bind(text: &str) -> Result<SocketAddr, String> {
    let address = ip_port(text)?;
    match swim_cluster::no_host(address.ip()) {
        Some(why) if !address.ip().is_unspecified() => Err(why.to_owned()),
        _ => Ok(address),
    }
}

/// Parses the address of a DNS server. The resolver cannot use an interface.
pub fn dns_server(text: &str) -> Result<SocketAddr, String> {
    match ip_port(text)? {
        SocketAddr::V6(address) if address.ip().is_unicast_link_local() => {
            Err("expected an IP:PORT that is not link-local".to_owned())
        }
        address => Ok(address),
    }
}

/// Checks the address of an HTTP API: `HOST:PORT`, `http://HOST:PORT` or `unix:/PATH`.
pub fn admin(text: &str) -> Result<String, String> {
    if text == "none" {
        return Err("the agent has no HTTP API (its http_addr is none)".to_owned());
    }
    if text.starts_with(UNIX_PREFIX) {
        return text.parse::<HttpAddr>().map(|_| text.to_owned());
    }
    host_port(text.strip_prefix("http://").unwrap_or(text).trim_end_matches('/'))
}

/// Checks the length of a member's name.
pub fn member_name(text: &str) -> Result<String, String> {
    let length = text.len();
    let max = MemberId::MAX_LEN;
    if !(1..=max).contains(&length) {
        return Err(format!("a name of {length} bytes is not within 1 to {max} bytes"));
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::{HttpAddr, admin, host_port};

    #[test]
    fn admin_address_may_be_a_url() {
        assert_eq!(admin("http://node-1:80/").unwrap(), "node-1:80");
        assert_eq!(admin("[::1]:7373").unwrap(), "[::1]:7373");
    }

    #[test]
    fn address_without_a_port_is_rejected() {
        for wrong in ["", "node-1", ":7373", "node-1:", "node-1:0", "node-1:70000"] {
            assert!(host_port(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn admin_endpoint_can_be_disabled() {
        assert_eq!("none".parse(), Ok(HttpAddr::None));
        assert!(matches!("127.0.0.1:0".parse(), Ok(HttpAddr::Tcp(_))));
        for wrong in ["localhost:1", "unix:", "unix:socket", "/socket"] {
            assert!(wrong.parse::<HttpAddr>().is_err(), "{wrong}");
        }
    }

    #[test]
    #[cfg(unix)]
    fn admin_address_may_be_a_socket() {
        for text in ["unix:/run/swim.sock", "127.0.0.1:7373"] {
            assert_eq!(text.parse::<HttpAddr>().unwrap().to_string(), text);
            assert_eq!(admin(text).unwrap(), text);
        }
    }
}
