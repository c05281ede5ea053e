//! The name, the addresses and the routes of this host.
//!
//! Each question about them needs a socket. A [`Shortage`] means that the answer is unknown.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use if_addrs::{IfAddr, Interface};
use swim_transport::Shortage;

use crate::diagnostics::shortage::{open_socket, unless_short};

/// Flags in `/proc/net/if_inet6`: temporary or deprecated.
const PASSING: u32 = 0x01 | 0x20;
/// Tentative or a duplicate. Such an address cannot be bound, unless it is optimistic.
const UNUSABLE: u32 = 0x40 | 0x08;
const OPTIMISTIC: u32 = 0x04;
/// Most addresses that an error lists.
const LISTED_ADDRESSES: usize = 16;

/// Returns the source address of the route to a destination, if there is a route.
pub(super) type Route = Box<dyn Fn(IpAddr) -> Result<Option<IpAddr>, Shortage> + Send>;

/// The name, the addresses and the routes of a host.
pub(super) struct Host {
    pub(super) name: String,
    pub(super) addresses: Vec<Address>,
    pub(super) route: Route,
}

/// An address of a host.
#[derive(Clone)]
pub(super) struct Address {
    pub(super) ip: IpAddr,
    pub(super) prefix: u8,
    pub(super) interface: String,
    /// The number of the interface.
    pub(super) index: Option<u32>,
    /// Whether it is a temporary or a deprecated IPv6 address. Only Linux reports that.
    pub(super) is_passing: bool,
    /// Whether the interface is switched on, and has a carrier.
    pub(super) is_up: bool,
}

impl Host {
    /// Describes this host.
    pub(super) fn read() -> Result<Self, Shortage> {
        let all = interfaces()?;
        let mut table = String::new();
        if all.iter().any(|it| it.ip().is_ipv6() && is_reachable(it.ip())) {
            let read = std::fs::read_to_string("/proc/net/if_inet6");
            table = unless_short(read)?.unwrap_or_default();
        }
        let addresses = all.into_iter().filter_map(|it| Address::new(it, &table)).collect();
        let name = host_name().unwrap_or_default();
        Ok(Self { name, addresses, route: Box::new(source_towards) })
    }

    /// Returns the source address of the route to `to`, once for each interface that has it. A
    /// sandbox may hide the interfaces.
    pub(super) fn source_towards(&self, to: IpAddr) -> Result<Vec<Address>, Shortage> {
        let Some(ip) = (self.route)(to)? else { return Ok(Vec::new()) };
        let mut found = Vec::from_iter(self.addresses.iter().filter(|it| it.ip == ip).cloned());
        if found.is_empty() {
            let (prefix, interface) = (u8::MAX, String::new());
            found.push(Address {
                ip,
                prefix,
                interface,
                index: None,
                is_passing: false,
                is_up: true,
            });
        }
        Ok(found)
    }

    pub(super) fn find(&self, ip: IpAddr) -> Option<&Address> {
        self.addresses.iter().find(|it| it.ip == ip)
    }

    pub(super) fn has(&self, ip: IpAddr) -> bool {
        ip.is_loopback() || self.find(ip).is_some()
    }

    /// Lists the addresses that other hosts may reach.
    pub(super) fn describe(&self) -> String {
        let reachable = self.addresses.iter().filter(|it| is_reachable(it.ip));
        let text =
            |it: &Address| format!("{}/{} on {}", it.ip, it.prefix, it.interface.escape_debug());
        let mut all = Vec::from_iter(reachable.map(text));
        if all.len() > LISTED_ADDRESSES {
            let further = all.split_off(LISTED_ADDRESSES).len();
            all.push(format!("and {further} more"));
        }
        if all.is_empty() {
            "only loopback and link-local addresses".to_owned()
        } else {
            all.join(", ")
        }
    }
}

impl Address {
    /// Returns `None` for an address that cannot be bound. `table` is `/proc/net/if_inet6`.
    fn new(found: Interface, table: &str) -> Option<Self> {
        let (prefix, flags) = match &found.addr {
            IfAddr::V4(own) => (own.prefixlen, 0),
            IfAddr::V6(own) => (own.prefixlen, ipv6_flags(own.ip, table).unwrap_or(0)),
        };
        let (ip, is_passing, is_up) = (found.ip(), flags & PASSING != 0, found.is_oper_up());
        let address =
            Self { ip, prefix, interface: found.name, index: found.index, is_passing, is_up };
        (flags & UNUSABLE == 0 || flags & OPTIMISTIC != 0).then_some(address)
    }

    /// Returns whether `ip` is in the network of this address.
    pub(super) fn is_near(&self, ip: IpAddr) -> bool {
        let equal_bits = match (self.ip, ip) {
            (IpAddr::V4(own), IpAddr::V4(ip)) => (own.to_bits() ^ ip.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(ip)) => (own.to_bits() ^ ip.to_bits()).leading_zeros(),
            _ => return false,
        };
        equal_bits >= self.prefix.into()
    }

    pub(super) fn has_network(&self) -> bool {
        self.prefix < if self.ip.is_ipv4() { 32 } else { 128 }
    }

    /// Dummy interfaces have such addresses, as in the manual's recipe for systemd-resolved.
    pub(super) fn is_dummy(&self) -> bool {
        matches!(self.ip, IpAddr::V4(ip) if ip.is_documentation()) && !self.has_network()
    }
}

fn ipv6_flags(ip: Ipv6Addr, table: &str) -> Option<u32> {
    let start = format!("{:032x}", ip.to_bits());
    let line = table.lines().find(|line| line.starts_with(&start))?;
    u32::from_str_radix(line.split_whitespace().nth(4)?, 16).ok()
}

/// Returns whether other hosts may reach this address. Link-local IPv6 addresses are useless
/// without an interface name.
pub(super) fn is_reachable(ip: IpAddr) -> bool {
    let is_link_local = match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    !ip.is_loopback() && !ip.is_unspecified() && !is_link_local
}

/// Like [`is_local`], but asks for the route first. That costs less if the host has the address.
pub(super) fn has_address(ip: IpAddr) -> Result<bool, Shortage> {
    let ip = ip.to_canonical();
    Ok(source_towards(ip)? == Some(ip) || is_local(ip)?)
}

/// Returns whether this host has the address together with a network, unlike most floating ones.
pub(super) fn has_network(ip: IpAddr) -> bool {
    Host::read().is_ok_and(|host| host.find(ip).is_some_and(Address::has_network))
}

/// Returns whether this host has the address.
pub(crate) fn is_local(ip: IpAddr) -> Result<bool, Shortage> {
    Ok(ip.is_loopback() || interfaces()?.iter().any(|it| it.ip() == ip))
}

/// Returns the addresses of the host with their interfaces. A sandbox may hide them all.
fn interfaces() -> Result<Vec<Interface>, Shortage> {
    Ok(unless_short(if_addrs::get_if_addrs())?.unwrap_or_default())
}

/// Returns the source address of datagrams to `to`. Connecting a UDP socket sends nothing.
fn source_towards(to: IpAddr) -> Result<Option<IpAddr>, Shortage> {
    let any: IpAddr = match to {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let Some(socket) = open_socket(any)? else { return Ok(None) };
    let local = socket.connect((to, 9)).and_then(|()| socket.local_addr());
    Ok(unless_short(local)?.map(|local| local.ip()))
}

/// Returns the name of this host, if it has one.
pub fn host_name() -> Option<String> {
    gethostname::gethostname().into_string().ok().filter(|name| !name.is_empty())
}
