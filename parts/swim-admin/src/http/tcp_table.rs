//! Finds one TCP socket of this network namespace in `/proc`, for kernels without sock_diag. See
//! proc_net(5).

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::net::{IpAddr, SocketAddr};

use super::sock_diag::Ownership;

/// Returns the socket with these addresses. O(n) in the sockets of the host.
pub(super) fn find(local: SocketAddr, peer: SocketAddr) -> Option<Ownership> {
    // A socket of IPv6 can have a connection of IPv4, with mapped addresses.
    let tables = ["/proc/self/net/tcp", "/proc/self/net/tcp6"].into_iter().flat_map(File::open);
    let mut lines = tables.flat_map(|table| BufReader::new(table).lines().map_while(Result::ok));
    let wanted = [local, peer].map(|it| (it.ip().to_canonical(), it.port()));
    lines.find_map(|line| parse(&line).filter(|(ends, _)| *ends == wanted)).map(|(_, it)| it)
}

/// Returns both ends of the socket in a line, and its owner.
fn parse(line: &str) -> Option<([(IpAddr, u16); 2], Ownership)> {
    let fields = Vec::from_iter(line.split_ascii_whitespace());
    let [_, local, peer, state, _, _, _, uid, _, inode, ..] = fields[..] else { return None };
    let state = u8::from_str_radix(state, 16).ok()?;
    let ownership = Ownership { state, uid: uid.parse().ok()?, is_open: inode != "0" };
    Some(([parse_end(local)?, parse_end(peer)?], ownership))
}

/// The kernel prints each four bytes of an address as a number, in the byte order of the host.
fn parse_end(text: &str) -> Option<(IpAddr, u16)> {
    let (ip, port) = text.split_once(':')?;
    let word = |at| Some(u32::from_str_radix(ip.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    let ip = match ip.len() {
        8 => IpAddr::from(word(0)?),
        _ => IpAddr::from(
            *[word(0)?, word(8)?, word(16)?, word(24)?].as_flattened().as_array::<16>()?,
        ),
    };
    Some((ip.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}
