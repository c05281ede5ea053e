//! A UDP socket that answers from the address that was asked.
//!
//! On `0.0.0.0` or `[::]`, the system would choose the source by its routes, and a client discards
//! an answer from another address than it has asked.

use std::io;
use std::net::{IpAddr, SocketAddr};

use quinn_udp::{Transmit, UdpSocketState};
use socket_pktinfo::PktInfoUdpSocket;
use socket2::{Domain, SockRef, Type};
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Room for several large answers. macOS refuses a datagram above this size, by default 9 KiB.
const SEND_BUFFER: usize = 1 << 20;

/// A socket that belongs to no runtime yet.
#[derive(Debug)]
pub(super) struct BoundSocket {
    socket: std::net::UdpSocket,
    wildcard: Option<Wildcard>,
}

/// The means of a socket that is bound to all addresses.
#[derive(Debug)]
struct Wildcard {
    /// A second handle of the socket.
    receiver: PktInfoUdpSocket,
    sender: UdpSocketState,
}

impl Wildcard {
    fn bind(address: SocketAddr) -> io::Result<Self> {
        let family = Domain::for_address(address);
        let receiver = PktInfoUdpSocket::new(family)?;
        receiver.bind(&address.into())?;
        // quinn-udp forbids fragments on the socket that it starts with, and large answers need
        // them. So it starts with another one.
        let spare = socket2::Socket::new(family, Type::DGRAM, None)?;
        spare.bind(&SocketAddr::new(address.ip(), 0).into())?;
        Ok(Self { receiver, sender: UdpSocketState::new((&spare).into())? })
    }
}

impl BoundSocket {
    pub(super) fn new(address: SocketAddr) -> io::Result<Self> {
        let (socket, wildcard) = if address.ip().is_unspecified() {
            let wildcard = Wildcard::bind(address)?;
            wildcard.receiver.set_nonblocking(true)?;
            (wildcard.receiver.try_clone_std()?, Some(wildcard))
        } else {
            (std::net::UdpSocket::bind(address)?, None)
        };
        socket.set_nonblocking(true)?;
        // A smaller buffer works too.
        let _ = SockRef::from(&socket).set_send_buffer_size(SEND_BUFFER);
        Ok(Self { socket, wildcard })
    }

    pub(super) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Hands the socket to the current runtime.
    pub(super) fn register(self) -> io::Result<Socket> {
        let bound = self.local_addr()?.ip();
        Ok(Socket { socket: UdpSocket::from_std(self.socket)?, bound, wildcard: self.wildcard })
    }
}

pub(super) struct Socket {
    socket: UdpSocket,
    bound: IpAddr,
    wildcard: Option<Wildcard>,
}

impl Socket {
    /// Returns the length, the source and the destination of the next datagram.
    pub(super) async fn receive(
        &self,
        buffer: &mut [u8],
    ) -> io::Result<(usize, SocketAddr, IpAddr)> {
        let Some(Wildcard { receiver, .. }) = &self.wildcard else {
            let (len, from) = self.socket.recv_from(buffer).await?;
            return Ok((len, from, self.bound));
        };
        let (len, info) =
            self.socket.async_io(Interest::READABLE, || receiver.recv(buffer)).await?;
        Ok((len, info.addr_src, info.addr_dst))
    }

    /// Sends a datagram or fails at once. A wait for one slow path would delay all clients.
    pub(super) fn send(&self, bytes: &[u8], from: IpAddr, to: SocketAddr) -> io::Result<()> {
        let Some(Wildcard { sender, .. }) = &self.wildcard else {
            return SockRef::from(&self.socket).send_to(bytes, &to.into()).map(drop);
        };
        let transmit = Transmit {
            destination: to,
            ecn: None,
            contents: bytes,
            segment_size: None,
            src_ip: Some(from),
        };
        sender.try_send((&self.socket).into(), &transmit)
    }
}
