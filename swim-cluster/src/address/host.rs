//! The name, the addresses and the routes of this host.
//!
//! Each question about them needs a socket. A [`Shortage`] means that the answer is unknown.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use if_addrs::{IfAddr, Interface};
use swim_transport::Shortage;

/// Returns the source address of the route to a destination, if there is a route.
pub(super) type Route = Box<dyn Fn(IpAddr) -> Result<Option<IpAddr>, Shortage> + Send>;

/// The name, the addresses and the routes of a host.
pub(crate) struct Host {
    pub(super) name: String,
    pub(super) addresses: Vec<Address>,
    pub(super) route: Route,
}

/// An address of a host.
pub(super) struct Address {
    pub(super) ip: IpAddr,
    pub(super) prefix: u8,
    pub(super) interface: String,
    /// The number of the interface.
    pub(super) index: Option<u32>,
}

impl Host {
    /// Describes this host.
    pub(crate) fn read() -> Result<Self, Shortage> {
        let address = |it: Interface| {
            let prefix = match &it.addr {
                IfAddr::V4(own) => own.prefixlen,
                IfAddr::V6(own) => own.prefixlen,
            };
            Address { ip: it.ip(), prefix, interface: it.name, index: it.index }
        };
        let addresses = interfaces()?.into_iter().map(address).collect();
        let name = host_name().unwrap_or_default();
        Ok(Self { name, addresses, route: Box::new(source_towards) })
    }

    pub(super) fn find(&self, ip: IpAddr) -> Option<&Address> {
        self.addresses.iter().find(|it| it.ip == ip)
    }

    pub(super) fn has(&self, ip: IpAddr) -> bool {
        ip.is_loopback() || self.find(ip).is_some()
    }
}

impl Address {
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

/// Checks that this process can open a socket now. It explains the failures of libraries that do
/// not pass on the error of the system.
pub(crate) fn check_sockets() -> Result<(), Shortage> {
    open_socket(Ipv4Addr::LOCALHOST.into()).map(drop)
}

fn open_socket(ip: IpAddr) -> Result<Option<UdpSocket>, Shortage> {
    match UdpSocket::bind((ip, 0)) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Err(Shortage::Ports),
        bound => unless_short(bound),
    }
}

/// Turns an error into `None`, unless it is a shortage.
fn unless_short<T>(result: io::Result<T>) -> Result<Option<T>, Shortage> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) => Shortage::of(&error).map_or(Ok(None), Err),
    }
}

/// Returns the name of this host, if it has one.
pub fn host_name() -> Option<String> {
    gethostname::gethostname().into_string().ok().filter(|name| !name.is_empty())
}
