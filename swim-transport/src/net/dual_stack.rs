//! Lets IPv6 sockets carry IPv4 traffic too.

use std::net::{IpAddr, SocketAddr};

use socket2::Socket;

/// Converts an IPv4-mapped IPv6 address to IPv4, so that each peer has only one address.
pub fn canonical(addr: SocketAddr) -> SocketAddr {
    match addr {
        SocketAddr::V6(v6) => match v6.ip().to_ipv4_mapped() {
            Some(v4) => (v4, v6.port()).into(),
            None => addr,
        },
        SocketAddr::V4(_) => addr,
    }
}

/// Lets an IPv6 socket on the wildcard address use IPv4 too. Returns whether it does.
pub(crate) fn enable_dual_stack(socket: &Socket, addr: SocketAddr) -> bool {
    if addr.ip() != IpAddr::from([0; 16]) {
        return false;
    }
    // Some systems do not support this. The next call checks whether it worked.
    let _ = socket.set_only_v6(false);
    socket.only_v6().is_ok_and(|only| !only)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(text: &str) -> SocketAddr {
        text.parse().expect("a literal address")
    }

    #[test]
    fn ipv4_mapped_address_is_converted() {
        assert_eq!(canonical(addr("[::ffff:10.0.0.1]:7")), addr("10.0.0.1:7"));
        assert_eq!(canonical(addr("[::1]:7")), addr("[::1]:7"));
        assert_eq!(canonical(addr("10.0.0.1:7")), addr("10.0.0.1:7"));
    }
}
