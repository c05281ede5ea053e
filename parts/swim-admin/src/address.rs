//! Addresses as operators write them: that of the HTTP API, and those of seeds.

use std::fmt;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;

use swim_cluster::Seed;
use swim_cluster::internal::DEFAULT_PORT;

/// Default port of the HTTP API.
pub const HTTP_PORT: u16 = 7373;
/// Prefix of the path of a Unix socket.
pub const UNIX_PREFIX: &str = "unix:";

/// Adds a port to a host or an IP address that has none. Other texts stay as they are.
pub fn with_port(text: &str, port: u16) -> String {
    let ip = text.split('%').next().unwrap_or(text);
    // Resolvers read a number such as `7946` or `10.0.1` as a short form of an IP address.
    let is_number = text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.')
        && text.parse::<std::net::Ipv4Addr>().is_err();
    // `::1:7946` is a valid IP address, but probably one with a port that lacks its brackets.
    let (rest, last) = text.rsplit_once(':').unwrap_or_default();
    let is_rest_ip = rest.split('%').next().is_some_and(|ip| ip.parse::<Ipv6Addr>().is_ok());
    let may_have_port = is_rest_ip && (last.len() >= 4 || rest.contains('%'));
    let may_have_port = may_have_port && last.parse::<u16>().is_ok();
    if ip.parse::<Ipv6Addr>().is_ok() && !may_have_port {
        format!("[{text}]:{port}")
    } else if (text.contains(':') && !text.ends_with(']')) || is_number {
        text.to_owned()
    } else {
        format!("{text}:{port}")
    }
}

/// Checks a seed without resolving it, and adds the default port. SRV records have their own.
pub fn seed(text: &str) -> Result<String, String> {
    match text.parse::<Seed>() {
        Ok(_) => Ok(text.to_owned()),
        Err(why) => {
            let completed = with_port(text, DEFAULT_PORT);
            completed.parse::<Seed>().map(|_| completed).map_err(|_| match text.contains("::") {
                true => format!("{why}; write an IPv6 address in brackets"),
                false if text.contains(',') => {
                    format!("{why}; give each seed separately, such as by repeating --join")
                }
                false => why,
            })
        }
    }
}

/// The users who may connect to a Unix socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SocketMode {
    /// The agent's user.
    Owner,
    /// The agent's user and group.
    Group,
}

/// Address of the HTTP API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HttpAddr {
    /// The agent has no HTTP API.
    None,
    /// A TCP port.
    Tcp(SocketAddr),
    /// A Unix socket.
    Unix(PathBuf),
}

impl HttpAddr {
    /// Returns the address of a TCP port.
    pub fn tcp(&self) -> Option<SocketAddr> {
        if let Self::Tcp(address) = self { Some(*address) } else { None }
    }

    /// Returns the address at which commands on this host reach the endpoint.
    pub fn for_commands(&self) -> String {
        match self {
            Self::Tcp(address) if address.ip().is_unspecified() => {
                let host = if address.is_ipv4() { "127.0.0.1" } else { "[::1]" };
                format!("{host}:{}", address.port())
            }
            other => other.to_string(),
        }
    }
}

impl FromStr for HttpAddr {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "none" {
            return Ok(Self::None);
        }
        match text.strip_prefix(UNIX_PREFIX) {
            Some(_) if cfg!(not(unix)) => Err("this system has no Unix sockets".to_owned()),
            Some(path) if path.starts_with('/') => Ok(Self::Unix(path.into())),
            Some(_) => Err("expected unix: and an absolute path".to_owned()),
            None => match with_port(text, HTTP_PORT).parse() {
                Ok(address) => Ok(Self::Tcp(address)),
                Err(_) => Err("expected IP:PORT, unix:/PATH or none".to_owned()),
            },
        }
    }
}

impl fmt::Display for HttpAddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("none"),
            Self::Tcp(address) => address.fmt(f),
            Self::Unix(path) => write!(f, "{UNIX_PREFIX}{}", path.display()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_without_a_port_gets_the_default() {
        for (text, expected) in [
            ("node-1", "node-1:7946"),
            ("10.0.0.1", "10.0.0.1:7946"),
            ("fd00::1", "[fd00::1]:7946"),
            ("[fd00::1]", "[fd00::1]:7946"),
            ("fe80::1%eth0", "[fe80::1%eth0]:7946"),
        ] {
            assert_eq!(seed(text).unwrap(), expected);
        }
        for text in ["node-1:80", "[::1]:1", "_swim._udp.example", "srv:example", "mdns:lab"] {
            assert_eq!(seed(text).unwrap(), text);
        }
        for wrong in [
            "",
            "7946",
            "10.0.1",
            ":7946",
            "node-1:",
            "node-1:0",
            "a b",
            "srv:",
            "::1:7946",
            "fe80::1%lo:1",
        ] {
            assert!(seed(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn api_has_a_port_a_socket_or_nothing() {
        let socket = cfg!(unix).then_some(("unix:/run/swim.sock", "unix:/run/swim.sock"));
        let others = [("none", "none"), ("127.0.0.1:0", "127.0.0.1:0"), ("::1", "[::1]:7373")];
        for (text, expected) in others.into_iter().chain(socket) {
            assert_eq!(text.parse::<HttpAddr>().unwrap().to_string(), expected);
        }
        for wrong in ["localhost:1", "7373", "unix:", "unix:socket", "/socket"] {
            assert!(wrong.parse::<HttpAddr>().is_err(), "{wrong}");
        }
    }
}
