//! Recognizes seeds that lead to this node itself.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// The addresses and the host name of this node.
#[derive(Debug, Clone)]
pub(crate) struct OwnAddress {
    pub(crate) advertised: SocketAddr,
    pub(crate) bound: SocketAddr,
    pub(crate) host_name: Option<String>,
    /// Returns whether this host has an address.
    pub(crate) is_local: fn(IpAddr) -> bool,
}

impl OwnAddress {
    /// Returns whether packets to `address` always reach this node.
    pub(crate) fn is_reached_at(&self, address: &SocketAddr) -> bool {
        let is_loopback = address.ip().to_canonical().is_loopback();
        let listens_on_all_interfaces = self.bound.ip().is_unspecified();
        let is_own_loopback =
            listens_on_all_interfaces && is_loopback && address.port() == self.bound.port();
        *address == self.advertised || *address == self.bound || is_own_loopback
    }

    /// Returns whether packets to `address` may reach this node, because this host has the address.
    /// They can also reach another agent or a tunnel on this host. A virtual address can move to
    /// another host.
    ///
    /// Some systems resolve their own host name to a loopback address such as 127.0.1.1. It counts
    /// even if the node is bound to another address, unless the node advertises a loopback address:
    /// then several nodes share this host, each with a loopback address of its own.
    pub(crate) fn can_be_reached_at(&self, address: &SocketAddr) -> bool {
        let ip = address.ip().to_canonical();
        let is_on_host = if self.bound.ip().is_unspecified() {
            (self.is_local)(ip)
        } else {
            ip.is_loopback() && !self.advertised.ip().is_loopback()
        };
        self.is_reached_at(address) || (address.port() == self.bound.port() && is_on_host)
    }

    /// Returns whether a seed has this host's name, and `address` is only the 127.0.1.1 that Debian
    /// writes for that name into the hosts file. False if the node is bound to a loopback address
    /// other than 127.0.0.1: other nodes share this host then, and one may listen there.
    pub(crate) fn is_own_hosts_entry(&self, seed: &str, address: &SocketAddr) -> bool {
        let bound = self.bound.ip().to_canonical();
        address.ip() == Ipv4Addr::new(127, 0, 1, 1)
            && (bound == Ipv4Addr::LOCALHOST || !bound.is_loopback())
            && self.is_named_by(seed)
    }

    /// Returns whether a seed has the name of this host. Such a name may have no address until the
    /// node is ready, for example in Kubernetes.
    pub(crate) fn is_named_by(&self, seed: &str) -> bool {
        let (Some((host, port)), Some(own)) = (seed.rsplit_once(':'), &self.host_name) else {
            return false;
        };
        port.parse() == Ok(self.advertised.port()) && is_host_name(host, own)
    }
}

/// Returns whether `name` is the host name `own`, with or without a domain.
pub fn is_host_name(name: &str, own: &str) -> bool {
    let rest = name.strip_prefix(own);
    rest.is_some_and(|domain| domain.is_empty() || domain.starts_with('.'))
}

/// Returns the reason why an address cannot be advertised, or `None` if it can belong to a single
/// host.
pub fn no_host(ip: IpAddr) -> Option<&'static str> {
    match ip.to_canonical() {
        ip if ip.is_unspecified() => {
            Some("it means all addresses of this host, so other hosts cannot use it")
        }
        ip if ip.is_multicast() => Some("it is a multicast address, which no host has by itself"),
        IpAddr::V4(ip) if ip.is_broadcast() => {
            Some("it is the broadcast address, which no host has")
        }
        _ => None,
    }
}

/// Removes the index of the interface. The addresses of members have none.
pub(crate) fn without_scope(mut address: SocketAddr) -> SocketAddr {
    if let SocketAddr::V6(address) = &mut address {
        address.set_scope_id(0);
    }
    address
}

/// Returns true if a member can have this address, and a ping to it reaches one host.
pub(crate) fn is_host_address(address: &SocketAddr) -> bool {
    address.port() != 0 && no_host(address.ip()).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own(bound: &str, advertised: &str) -> OwnAddress {
        let [bound, advertised] = [bound, advertised].map(|text| text.parse().unwrap());
        let is_local = |ip: IpAddr| ip.is_loopback() || ip == IpAddr::from([10, 0, 0, 9]);
        OwnAddress { advertised, bound, host_name: Some("swim-0".to_owned()), is_local }
    }

    #[test]
    fn wildcard_is_reached_at_loopback_addresses() {
        let own = own("0.0.0.0:7946", "10.0.0.1:7946");
        for (address, is_own) in [
            ("10.0.0.1:7946", true),
            ("127.0.0.1:7946", true),
            ("127.0.1.1:7946", true),
            ("127.0.1.1:7947", false),
            ("192.0.2.1:7946", false),
        ] {
            let address = address.parse().unwrap();
            let reached = (own.is_reached_at(&address), own.can_be_reached_at(&address));
            assert_eq!(reached, (is_own, is_own), "{address}");
        }
    }

    #[test]
    fn other_local_address_can_move_to_another_host() {
        let own = own("0.0.0.0:7946", "192.0.2.1:7946");
        let address = "10.0.0.9:7946".parse().unwrap();
        assert!(own.can_be_reached_at(&address) && !own.is_reached_at(&address));
    }

    #[test]
    fn loopback_seed_can_be_another_node() {
        let address = "127.0.1.1:7946".parse().unwrap();
        for (bound, can_be_own) in
            [("10.0.0.1:7946", true), ("127.0.0.1:7946", false), ("10.0.0.1:7947", false)]
        {
            let own = own(bound, bound);
            assert!(!own.is_reached_at(&address), "{bound}");
            assert_eq!(own.can_be_reached_at(&address), can_be_own, "{bound}");
        }
    }

    #[test]
    fn own_name_may_lead_to_debians_loopback_address() {
        let address = "127.0.1.1:7946".parse().unwrap();
        for (bound, seed, is_own) in [
            ("127.0.0.1:7946", "swim-0:7946", true),
            ("10.0.0.1:7946", "swim-0.example:7946", true),
            ("127.0.0.1:7946", "swim-1:7946", false),
            ("127.0.0.1:7947", "swim-0:7946", false),
            ("127.0.0.2:7946", "swim-0:7946", false),
        ] {
            assert_eq!(own(bound, bound).is_own_hosts_entry(seed, &address), is_own, "{bound}");
        }
    }

    #[test]
    fn own_host_name_is_recognized_without_address() {
        let own = own("10.0.0.1:7946", "10.0.0.1:7946");
        for (seed, is_own) in [
            ("swim-0:7946", true),
            ("swim-0.swim.default.svc:7946", true),
            ("swim-01:7946", false),
            ("swim-1.swim:7946", false),
            ("swim-0:7947", false),
            ("srv:swim-0", false),
        ] {
            assert_eq!(own.is_named_by(seed), is_own, "{seed}");
        }
    }
}
