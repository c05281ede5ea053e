//! The setting `bind`: an IP address, an interface or a network, each with or without a port.

use std::net::SocketAddr;

use swim_cluster::NodeBuilder;
use swim_cluster::access::Subnet;
use swim_cluster::internal::DEFAULT_PORT;

use crate::settings::values::listen_address;

/// Longest name of an interface on Linux and the BSDs.
const MAX_INTERFACE_LEN: usize = 15;

#[derive(Debug, Clone, PartialEq)]
pub enum Bind {
    Address(SocketAddr),
    Interface(String, u16),
    Network(Subnet, u16),
}

impl Bind {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        // The colons of an IPv6 network come before its slash.
        let (name, port) = match text.rsplit_once(':').filter(|(_, port)| !port.contains('/')) {
            Some((name, port)) => (name, port.parse().ok()),
            None => (text, Some(DEFAULT_PORT)),
        };
        if let Some(port) = port {
            if name.contains('/') {
                let network = name.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
                return Ok(Self::Network(network.unwrap_or(name).parse()?, port));
            }
            if is_usual_interface(name) {
                // An alias, such as `eth0:1`, looks like an interface with a port.
                let is_alias = name != text && has_address(|it| it.name == text);
                let (name, port) = if is_alias { (text, DEFAULT_PORT) } else { (name, port) };
                return Ok(Self::Interface(name.to_owned(), port));
            }
        }
        match (listen_address(text, DEFAULT_PORT), port) {
            (Ok(address), _) => Ok(Self::Address(address)),
            (Err(_), Some(port)) if has_address(|it| it.name == name) => {
                Ok(Self::Interface(name.to_owned(), port))
            }
            (Err(why), _) if why.starts_with("expected") => {
                Err(format!("{why}, or an interface or a network, such as eth0 or 10.8.0.0/24"))
            }
            (Err(why), _) => Err(why),
        }
    }

    /// Returns `None` if the agent chooses the IP address.
    pub(crate) fn address(&self) -> Option<SocketAddr> {
        if let Self::Address(address) = self { Some(*address) } else { None }
    }

    pub(crate) fn port(&self) -> u16 {
        match self {
            Self::Address(address) => address.port(),
            Self::Interface(_, port) | Self::Network(_, port) => *port,
        }
    }

    pub(crate) fn apply(&self, builder: NodeBuilder) -> NodeBuilder {
        match self {
            Self::Address(address) => builder.bind(*address),
            Self::Interface(name, port) => builder.bind_interface(name, *port),
            Self::Network(network, port) => builder.bind_network(*network, *port),
        }
    }

    /// Warns if this host lacks the interface or the network. The file may be meant for another.
    pub(crate) fn absence_warning(&self) -> Option<String> {
        let place = match self {
            Self::Interface(name, _) if !has_address(|it| it.name == *name) => {
                format!("on the interface {name:?}")
            }
            Self::Network(network, _) if !has_address(|it| network.contains(it.ip())) => {
                format!("in the network {network}")
            }
            _ => return None,
        };
        Some(format!("bind: this host has no address {place} now, so an agent would not start"))
    }
}

fn has_address(is_wanted: impl Fn(&if_addrs::Interface) -> bool) -> bool {
    if_addrs::get_if_addrs().is_ok_and(|all| all.iter().any(is_wanted))
}

/// Returns whether a name may be that of an interface that comes later. A mistyped IP address or a
/// host name must not pass for one. A VLAN has a dot and a number, as in `eth0.100`.
fn is_usual_interface(name: &str) -> bool {
    let mut parts = name.splitn(3, '.');
    let device = parts.next().unwrap_or_default();
    let begins_ipv6 =
        device.len() == 4 && device.starts_with('f') && u16::from_str_radix(device, 16).is_ok();
    name.len() <= MAX_INTERFACE_LEN
        && name != "localhost"
        && !begins_ipv6
        && device.starts_with(|first: char| first.is_ascii_alphabetic())
        && device.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        && parts.all(|number| number.parse::<u16>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_takes_a_port() {
        let interface = |name: &str, port| Bind::Interface(name.to_owned(), port);
        let network = |text: &str, port| Bind::Network(text.parse().unwrap(), port);
        for (text, expected) in [
            ("10.0.0.1", Bind::Address(([10, 0, 0, 1], 7946).into())),
            ("fd00::1", Bind::Address("[fd00::1]:7946".parse().unwrap())),
            ("eth0", interface("eth0", 7946)),
            ("bond0.100:0", interface("bond0.100", 0)),
            ("br-lan:7000", interface("br-lan", 7000)),
            ("10.8.0.0/24", network("10.8.0.0/24", 7946)),
            ("10.8.0.0/24:7000", network("10.8.0.0/24", 7000)),
            ("fd00::/64", network("fd00::/64", 7946)),
            ("fd00::/64:7000", network("fd00::/64", 7000)),
            ("[fd00::/64]:7000", network("fd00::/64", 7000)),
        ] {
            assert_eq!(Bind::parse(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn mistyped_address_is_no_interface() {
        for wrong in [
            "",
            "10.0.0",
            "10.0.0.256",
            "l0.0.0.1",
            "fd00:1",
            "fd00::g",
            "localhost",
            "localhost:1",
            "node.example",
            "node.example:7946",
            "eth0:",
            "eth0:70000",
            "eth 0",
            "10.8.0.0/33",
            "10.8.0.0/24:port",
            "eth0/24",
        ] {
            assert!(Bind::parse(wrong).unwrap_err().starts_with("expected "), "{wrong}");
        }
        assert!(Bind::parse("10.8.0.5/24").unwrap_err().contains("write 10.8.0.0/24"));
    }
}
