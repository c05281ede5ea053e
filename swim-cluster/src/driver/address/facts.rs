//! All that decides the address of a node, other than its host.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use crate::access::Subnet;
use crate::discovery::Lookup;
use crate::driver::address::host::{Address, is_reachable};

/// Time that a new node gives DHCP before it takes an IPv6 address. IPv6 is often up first.
pub(super) const IPV4_WAIT: Duration = Duration::from_secs(15);

/// The setting `bind`.
#[derive(Debug, Clone)]
pub(crate) enum Bind {
    Given(SocketAddr),
    /// The node chooses the IP address for this port.
    Chosen(Scope, u16),
}

/// The addresses among which a node may choose.
#[derive(Debug, Clone, Default)]
pub(crate) enum Scope {
    #[default]
    Unset,
    Wildcard(IpAddr),
    Interface(String),
    Network(Subnet),
}

impl Scope {
    pub(super) fn is_named(&self) -> bool {
        matches!(self, Self::Interface(_) | Self::Network(_))
    }

    /// A loopback address is in a scope only if the user has asked for nothing else.
    pub(super) fn contains(&self, address: &Address) -> bool {
        let ip = address.ip;
        match self {
            Self::Unset => is_reachable(ip),
            // A socket on `[::]` usually carries IPv4 too.
            Self::Wildcard(any) => is_reachable(ip) && (any.is_ipv6() || ip.is_ipv4()),
            Self::Interface(name) => {
                address.interface == *name && (is_reachable(ip) || ip.is_loopback())
            }
            Self::Network(network) => {
                let is_wide = network.contains(Ipv4Addr::UNSPECIFIED.into())
                    || network.contains(Ipv6Addr::UNSPECIFIED.into());
                network.contains(ip) && (is_reachable(ip) || ip.is_loopback() && !is_wide)
            }
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Interface(name) => write!(f, "on the interface {name:?}"),
            Self::Network(network) => write!(f, "in the network {network}"),
            Self::Unset | Self::Wildcard(_) => f.write_str("on this host"),
        }
    }
}

/// The settings, the peers and the past of a node. The default is a start without any.
#[derive(Debug, Clone, Default)]
pub(super) struct Facts {
    pub(super) scope: Scope,
    /// The networks that the address must be in, unless there are none.
    pub(super) allow: Vec<Subnet>,
    pub(super) seeds: Vec<Lookup>,
    /// The other live members.
    pub(super) live: Vec<SocketAddr>,
    /// The members in the data directory. After a loss, some of those in the member table.
    pub(super) remembered: Vec<SocketAddr>,
    /// `None` at the start.
    pub(super) current: Option<IpAddr>,
    /// The address of the start. A node without peers may return to it even if it is public.
    pub(super) first: Option<IpAddr>,
    /// Whether the current address has proved itself. Only a former one can then replace it.
    pub(super) is_final: bool,
    /// The address that the host has lost last, until the node has a final one again.
    pub(super) lost: Option<IpAddr>,
    /// The final addresses that the host has lost, the oldest one first.
    pub(super) former: Vec<IpAddr>,
    /// Whether the node can move, and is younger than [`IPV4_WAIT`].
    pub(super) can_wait_for_ipv4: bool,
}

impl Facts {
    /// Returns whether a seed may be on another host.
    pub(super) fn has_remote_seed(&self) -> bool {
        self.seeds.iter().any(may_be_elsewhere)
    }
}

/// Returns false if a seed has only loopback addresses.
pub(super) fn may_be_elsewhere(seed: &Lookup) -> bool {
    match &seed.addresses {
        Ok(addresses) => addresses.iter().any(|seed| !seed.ip().to_canonical().is_loopback()),
        Err(_) => true,
    }
}
