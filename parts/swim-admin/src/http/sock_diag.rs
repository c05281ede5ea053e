//! Asks Linux about one TCP socket of this network namespace, by netlink. See sock_diag(7).

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;

use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with,
};

/// Sizes of `nlmsghdr`, `inet_diag_req_v2` and `inet_diag_msg`.
const HEADER_LEN: usize = 16;
const REQUEST_LEN: usize = 56;
const ANSWER_LEN: usize = 72;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const INET_DIAG_INFO: u16 = 2;
/// The index of the loopback interface in each network namespace.
const LOOPBACK: u32 = 1;

/// A netlink socket.
pub(super) struct SockDiag(OwnedFd);

/// The kernel's description of a socket.
pub(super) struct Description {
    pub(super) ownership: Ownership,
    attributes: Vec<u8>,
}

/// The facts that show whose socket it is.
pub(super) struct Ownership {
    /// One of the states of TCP, such as `TCP_ESTABLISHED`.
    pub(super) state: u8,
    /// The user who has created the socket. The kernel shows a closed socket as root's.
    pub(super) uid: u32,
    /// Whether a process has the socket open.
    pub(super) is_open: bool,
}

impl SockDiag {
    pub(super) fn open() -> io::Result<Self> {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let protocol = Some(netlink::SOCK_DIAG);
        Ok(Self(socket_with(AddressFamily::NETLINK, SocketType::DGRAM, flags, protocol)?))
    }

    /// Describes the socket with these addresses, or else one that listens at `local`. The kernel
    /// answers within the call, so this does not block.
    pub(super) fn find(&self, local: SocketAddr, peer: SocketAddr) -> io::Result<Description> {
        send(&self.0, &request(local, peer), SendFlags::empty())?;
        let mut answer = [0; 1_024];
        let (len, _) = recv(&self.0, &mut answer, RecvFlags::empty())?;
        Description::parse(&answer[..len]).ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

fn bytes_at<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

impl Description {
    fn parse(answer: &[u8]) -> Option<Self> {
        if u16::from_ne_bytes(bytes_at(answer, 4)?) != SOCK_DIAG_BY_FAMILY {
            return None;
        }
        let (fields, attributes) = answer.get(HEADER_LEN..)?.split_at_checked(ANSWER_LEN)?;
        let uid = u32::from_ne_bytes(bytes_at(fields, 64)?);
        let inode = u32::from_ne_bytes(bytes_at(fields, 68)?);
        let ownership = Ownership { state: fields[1], uid, is_open: inode != 0 };
        Some(Self { ownership, attributes: attributes.to_vec() })
    }

    /// Returns the bytes of `tcp_info`.
    pub(super) fn tcp_info(&self) -> Option<&[u8]> {
        // Each attribute begins with its length and its type.
        let mut attributes = &self.attributes[..];
        while u16::from_ne_bytes(bytes_at(attributes, 2)?) != INET_DIAG_INFO {
            let len = usize::from(u16::from_ne_bytes(bytes_at(attributes, 0)?)).max(4);
            attributes = attributes.get(len.next_multiple_of(4)..)?;
        }
        attributes.get(4..)
    }
}

/// The kernel finds a connection with mapped addresses by either family.
fn request(local: SocketAddr, peer: SocketAddr) -> Vec<u8> {
    const NLM_F_REQUEST: u16 = 1;
    const IPPROTO_TCP: u8 = 6;
    let family = if local.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let octets = |address: SocketAddr| match address.ip() {
        IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(ip) => ip.octets(),
    };
    // A socket that is bound to an interface is found only with its index.
    let interface = match peer {
        _ if peer.ip().to_canonical().is_loopback() => LOOPBACK,
        SocketAddr::V6(peer) => peer.scope_id(),
        SocketAddr::V4(_) => 0,
    };
    [
        &((HEADER_LEN + REQUEST_LEN) as u32).to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        // The sequence number and the sender.
        &[0; 8],
        &[family.as_raw() as u8, IPPROTO_TCP, 1 << (INET_DIAG_INFO - 1), 0],
        // All states.
        &[0xff; 4],
        &local.port().to_be_bytes(),
        &peer.port().to_be_bytes(),
        &octets(local),
        &octets(peer),
        &interface.to_ne_bytes(),
        // Any cookie.
        &[0xff; 8],
    ]
    .concat()
}

/// Returns whether the kernel answers. Otherwise it reports the test as skipped.
#[cfg(test)]
pub(super) fn is_available() -> bool {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let is_available = SockDiag::open().and_then(|it| it.find(address, address)).is_ok();
    if !is_available {
        skipped("there is no sock_diag");
    }
    is_available
}

/// The test harness would hide the output of `eprintln!`.
#[cfg(test)]
pub(super) fn skipped(why: &str) {
    let line = format!("SKIPPED: {}: {why}\n", std::thread::current().name().unwrap());
    io::Write::write_all(&mut io::stderr(), line.as_bytes()).unwrap();
    assert_ne!(std::env::var("SWIM_REQUIRE").as_deref(), Ok("1"));
}
