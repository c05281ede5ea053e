//! A UDP socket that answers from the address that was asked.

use std::io;
use std::net::{IpAddr, SocketAddr};

use socket2::SockRef;
use swim_transport::internal::Wildcard;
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

impl BoundSocket {
    pub(super) fn new(address: SocketAddr) -> io::Result<Self> {
        let (socket, wildcard) = if address.ip().is_unspecified() {
            let (wildcard, socket) = Wildcard::open(address)?;
            socket.bind(&address.into())?;
            (socket.into(), Some(wildcard))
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
        let Some(wildcard) = &self.wildcard else {
            let (len, from) = self.socket.recv_from(buffer).await?;
            return Ok((len, from, self.bound));
        };
        self.socket.async_io(Interest::READABLE, || wildcard.try_receive(buffer)).await
    }

    /// Sends a datagram or fails at once. A wait for one slow path would delay all clients.
    pub(super) fn send(&self, bytes: &[u8], from: IpAddr, to: SocketAddr) -> io::Result<()> {
        let Some(wildcard) = &self.wildcard else {
            return SockRef::from(&self.socket).send_to(bytes, &to.into()).map(drop);
        };
        wildcard.send(&self.socket, from, to, bytes)
    }
}
