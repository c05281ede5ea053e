//! Reads and chooses the local address of each datagram on a socket that is bound to all addresses.

use std::io;
use std::net::{IpAddr, SocketAddr};

use bytes::BytesMut;
use quinn_udp::{Transmit, UdpSocketState};
use socket_pktinfo::PktInfoUdpSocket;
use socket2::{Domain, Socket, Type};
use tokio::io::Interest;
use tokio::net::UdpSocket;

#[derive(Debug)]
pub(super) struct Wildcard {
    /// A second handle of the socket.
    receiver: PktInfoUdpSocket,
    sender: UdpSocketState,
}

impl Wildcard {
    /// Also returns the socket, which is not bound yet. Returns `None` if the system refuses.
    pub(super) fn open(family: Domain) -> Option<(Self, Socket)> {
        // quinn-udp forbids fragments on the socket that it starts with, so it gets another one.
        let spare = Socket::new(family, Type::DGRAM, None).ok()?;
        let sender = UdpSocketState::new((&spare).into()).ok()?;
        let receiver = PktInfoUdpSocket::new(family).ok()?;
        let socket = receiver.try_clone_std().ok()?.into();
        Some((Self { receiver, sender }, socket))
    }

    pub(super) fn send(
        &self,
        socket: &UdpSocket,
        from: IpAddr,
        destination: SocketAddr,
        contents: &[u8],
    ) -> io::Result<()> {
        let transmit =
            Transmit { destination, ecn: None, contents, segment_size: None, src_ip: Some(from) };
        self.sender.try_send(socket.into(), &transmit)
    }

    /// Receives into the capacity of `buf`. Returns the source and the destination.
    pub(super) async fn receive(
        &self,
        socket: &UdpSocket,
        buf: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        buf.resize(buf.capacity(), 0);
        let (len, info) = socket.async_io(Interest::READABLE, || self.receiver.recv(buf)).await?;
        buf.truncate(len);
        Ok((info.addr_src, Some(info.addr_dst.to_canonical())))
    }
}
