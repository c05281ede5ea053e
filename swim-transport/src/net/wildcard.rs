//! Reads and chooses the local address of each datagram on a socket that is bound to all addresses.

use std::io;
use std::net::{IpAddr, SocketAddr};

use quinn_udp::{Transmit, UdpSockRef, UdpSocketState};
use socket_pktinfo::PktInfoUdpSocket;
use socket2::{Domain, Socket, Type};

/// The means of such a socket. Without them, the system chooses the source of an answer by its
/// routes, and a peer discards an answer from another address than it has asked.
#[derive(Debug)]
pub struct Wildcard {
    /// A second handle of the socket.
    receiver: PktInfoUdpSocket,
    sender: UdpSocketState,
}

impl Wildcard {
    /// Also returns the socket, which the caller must bind to `address`.
    pub fn open(address: SocketAddr) -> io::Result<(Self, Socket)> {
        let family = Domain::for_address(address);
        // quinn-udp forbids fragments on the socket that it starts with, and large datagrams need
        // them. So it starts with another one.
        let spare = Socket::new(family, Type::DGRAM, None)?;
        spare.bind(&SocketAddr::new(address.ip(), 0).into())?;
        let sender = UdpSocketState::new((&spare).into())?;
        let receiver = PktInfoUdpSocket::new(family)?;
        receiver.set_nonblocking(true)?;
        let socket = receiver.try_clone_std()?.into();
        Ok((Self { receiver, sender }, socket))
    }

    /// Sends a datagram from a local address, or fails at once.
    pub fn send<'a>(
        &self,
        socket: impl Into<UdpSockRef<'a>>,
        from: IpAddr,
        destination: SocketAddr,
        contents: &[u8],
    ) -> io::Result<()> {
        let transmit =
            Transmit { destination, ecn: None, contents, segment_size: None, src_ip: Some(from) };
        self.sender.try_send(socket.into(), &transmit)
    }

    /// Returns the length, the source and the destination of a datagram, or fails at once.
    pub fn try_receive(&self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr, IpAddr)> {
        let (len, info) = self.receiver.recv(buf)?;
        Ok((len, info.addr_src, info.addr_dst))
    }
}
