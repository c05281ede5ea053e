//! The name, the addresses and the routes of this host.
//!
//! Each question about them needs a socket. A [`Shortage`] means that the answer is unknown.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use if_addrs::Interface;
use swim_transport::Shortage;

/// Returns whether this host has the address.
pub(crate) fn is_local(ip: IpAddr) -> Result<bool, Shortage> {
    Ok(ip.is_loopback() || interfaces()?.iter().any(|it| it.ip() == ip))
}

/// Returns the addresses of the host with their interfaces. A sandbox may hide them all.
pub(crate) fn interfaces() -> Result<Vec<Interface>, Shortage> {
    Ok(unless_short(if_addrs::get_if_addrs())?.unwrap_or_default())
}

/// Returns the source address of datagrams to `to`. Connecting a UDP socket sends nothing.
pub(crate) fn source_towards(to: IpAddr) -> Result<Option<IpAddr>, Shortage> {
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
