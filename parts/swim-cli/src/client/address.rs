//! Parses addresses of the command line.

use std::net::{IpAddr, SocketAddr};

use swim_admin::address::{HTTP_PORT, HttpAddr, UNIX_PREFIX};
use swim_cluster::swim_core::MemberId;
use ureq::http::Uri;

pub(super) const HTTPS_PREFIX: &str = "https://";

/// Checks the address of an HTTP API: `IP`, `HOST:PORT`, `http://HOST:PORT`, `unix:/PATH`, or the
/// URL of a TLS proxy.
pub(crate) fn admin(text: &str) -> Result<String, String> {
    if text == "none" {
        return Err("the agent has no HTTP API (its http_addr is none)".to_owned());
    }
    if text.starts_with(UNIX_PREFIX) {
        return text.parse::<HttpAddr>().map(|_| text.to_owned());
    }
    if text.starts_with(HTTPS_PREFIX) {
        return proxy(text);
    }
    if let Ok(ip) = text.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Ok(SocketAddr::new(ip, HTTP_PORT).to_string());
    }
    let text = text.strip_prefix("http://").unwrap_or(text).trim_end_matches('/');
    let (host, port) = text.rsplit_once(':').unwrap_or_default();
    match port.parse::<u16>() {
        Ok(1..) if !host.is_empty() => Ok(text.to_owned()),
        _ => Err(format!("expected HOST:PORT or unix:/PATH, such as localhost:{HTTP_PORT}")),
    }
}

/// Checks `https://HOST[:PORT][/PREFIX]`.
fn proxy(text: &str) -> Result<String, String> {
    if cfg!(not(feature = "catalog")) {
        return Err("this program has no TLS client: build it with the feature catalog".to_owned());
    }
    let authority = text.parse::<Uri>().ok().and_then(|uri| uri.into_parts().authority);
    let is_valid = authority.is_some_and(|it| {
        !it.host().is_empty() && (it.as_str() == it.host() || it.port_u16() > Some(0))
    });
    if !is_valid || text.contains(['@', '?', '#']) {
        return Err("expected https://HOST, with or without :PORT and /PATH".to_owned());
    }
    Ok(text.trim_end_matches('/').to_owned())
}

/// Returns whether a connection to this address stays on this host.
pub(super) fn is_of_this_host(ip: IpAddr) -> bool {
    let ip = ip.to_canonical();
    ip.is_loopback()
        || ip.is_unspecified()
        || if_addrs::get_if_addrs().is_ok_and(|all| all.iter().any(|it| it.ip() == ip))
}

/// Checks the length of a member's name.
pub(crate) fn member_name(text: &str) -> Result<String, String> {
    let length = text.len();
    let max = MemberId::MAX_LEN;
    if !(1..=max).contains(&length) {
        return Err(format!("a name of {length} bytes is not within 1 to {max} bytes"));
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::{admin, is_of_this_host};

    #[test]
    fn only_own_addresses_are_of_this_host() {
        let usual =
            ["127.0.1.1", "::1", "::ffff:127.0.0.1", "0.0.0.0"].map(|it| it.parse().unwrap());
        let interfaces = if_addrs::get_if_addrs().unwrap();
        assert!(interfaces.iter().map(|it| it.ip()).chain(usual).all(is_of_this_host));
        assert!(!is_of_this_host("2001:db8:dead::1".parse().unwrap()));
    }

    #[test]
    fn address_has_a_port_or_is_a_socket() {
        for (text, expected) in [
            ("http://node-1:80/", "node-1:80"),
            ("[::1]:80", "[::1]:80"),
            ("10.0.0.1", "10.0.0.1:7373"),
            ("[::1]", "[::1]:7373"),
        ] {
            assert_eq!(admin(text).unwrap(), expected);
        }
        for wrong in
            ["", "localhost", "7373", ":7373", "node-1:", "node-1:0", "node-1:70000", "/run/socket"]
        {
            assert!(admin(wrong).is_err_and(|why| why.contains(":7373")), "{wrong}");
        }
        let proxy = cfg!(feature = "catalog").then_some("https://node-1/swim");
        assert_eq!(admin("https://node-1/swim/").ok().as_deref(), proxy);
        for wrong in
            ["https://", "https://a:0", "https://a:70000", "https://user@a", "https://a/?b"]
        {
            assert!(admin(wrong).is_err(), "{wrong}");
        }
        assert_eq!(admin("unix:/run/swim.sock").is_ok(), cfg!(unix));
    }
}
