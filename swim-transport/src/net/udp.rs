//! The UDP half of a [`NetTransport`](crate::NetTransport).

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::BytesMut;
use socket2::{Domain, SockAddr, Socket, Type};

use super::dual_stack::{canonical, enable_dual_stack};
use super::polled_socket::PolledSocket;
#[cfg(all(feature = "pktinfo", target_os = "linux"))]
use super::wildcard::Wildcard;
use crate::net_stats::Counters;
use crate::socket_errors::{self, Loss};

/// Maximum payload for both IP versions: 65,535 less 20 bytes of IPv4 header and 8 bytes of UDP
/// header. IPv6 allows 20 bytes more, but then the limit would depend on the destination.
pub(crate) const MAX_DATAGRAM: usize = 65_507;

/// Requested size of the kernel's receive buffer in bytes. This is enough for about one second of
/// gossip while the process is not scheduled. The kernel may grant less (`net.core.rmem_max` on
/// Linux).
///
/// If a flood fills the buffer, the kernel drops datagrams of all senders. Members stay alive even
/// then, because probes are repeated by TCP.
const RECEIVE_BUFFER: usize = 1 << 20;

/// Requested size of the kernel's send buffer in bytes: two datagrams of the maximum size. Some
/// systems start with 9 KiB and refuse larger datagrams.
const SEND_BUFFER: usize = 1 << 17;

/// After this many successive receive errors, [`RECEIVE_PAUSE`] follows each error. One error
/// reports one lost datagram. Many errors mean that an interface is down, which must not cause a
/// busy loop.
const RECEIVE_STREAK: u32 = 16;
const RECEIVE_PAUSE: Duration = Duration::from_millis(10);

#[derive(Debug)]
pub(crate) struct Udp {
    socket: PolledSocket,
    reach: Reach,
    #[cfg(all(feature = "pktinfo", target_os = "linux"))]
    wildcard: Option<Wildcard>,
}

/// The IP versions that the socket can send to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reach {
    V4,
    V6,
    /// An IPv6 socket on the wildcard address, which represents IPv4 addresses as `::ffff:a.b.c.d`.
    Both,
}

impl Reach {
    /// Returns `to` in the form that this socket needs, or `None` if the socket cannot reach it.
    fn written(self, to: SocketAddr) -> Option<SocketAddr> {
        match (self, canonical(to)) {
            (Self::V4, to @ SocketAddr::V4(_))
            | (Self::V6 | Self::Both, to @ SocketAddr::V6(_)) => Some(to),
            (Self::Both, SocketAddr::V4(to)) => Some((to.ip().to_ipv6_mapped(), to.port()).into()),
            (Self::V4, SocketAddr::V6(_)) | (Self::V6, SocketAddr::V4(_)) => None,
        }
    }
}

#[cfg_attr(
    not(all(feature = "pktinfo", target_os = "linux")),
    allow(unused_variables, reason = "only pktinfo knows local addresses")
)]
impl Udp {
    pub(crate) fn bind(addr: SocketAddr) -> io::Result<Self> {
        let family = Domain::for_address(addr);
        #[cfg(all(feature = "pktinfo", target_os = "linux"))]
        if addr.ip().is_unspecified()
            && let Ok((wildcard, socket)) = Wildcard::open(addr)
        {
            return Ok(Self { wildcard: Some(wildcard), ..Self::bind_socket(socket, addr)? });
        }
        Self::bind_socket(Socket::new(family, Type::DGRAM, None)?, addr)
    }

    fn bind_socket(socket: Socket, addr: SocketAddr) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        let reach = match (addr, enable_dual_stack(&socket, addr)) {
            (SocketAddr::V4(_), _) => Reach::V4,
            (SocketAddr::V6(_), true) => Reach::Both,
            (SocketAddr::V6(_), false) => Reach::V6,
        };
        // Errors are ignored: smaller buffers only lose more datagrams in pauses and bursts.
        if socket.recv_buffer_size().is_ok_and(|now| now < RECEIVE_BUFFER) {
            let _ = socket.set_recv_buffer_size(RECEIVE_BUFFER);
        }
        if socket.send_buffer_size().is_ok_and(|now| now < SEND_BUFFER) {
            let _ = socket.set_send_buffer_size(SEND_BUFFER);
        }
        socket.bind(&addr.into())?;
        Ok(Self {
            socket: PolledSocket::new(socket)?,
            reach,
            #[cfg(all(feature = "pktinfo", target_os = "linux"))]
            wildcard: None,
        })
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.get().local_addr()?.as_socket().ok_or(io::ErrorKind::InvalidData.into())
    }

    /// Sends without waiting. Returns an error only if the socket is broken.
    pub(crate) fn send(
        &self,
        from: Option<IpAddr>,
        to: SocketAddr,
        datagram: &[u8],
        counters: &Counters,
    ) -> io::Result<()> {
        let Some(written) = self.reach.written(to) else {
            counters.lost(Loss::Unreachable);
            return Ok(());
        };
        // The host may have lost that address. The system then chooses the source.
        #[cfg(all(feature = "pktinfo", target_os = "linux"))]
        if let (Some(wildcard), Some(from)) = (&self.wildcard, from)
            && wildcard.send(&*self.socket.get(), from, written, datagram).is_ok()
        {
            counters.sent(datagram.len());
            return Ok(());
        }
        match self.socket.get().send_to(datagram, &SockAddr::from(written)) {
            Ok(_) => counters.sent(datagram.len()),
            Err(error) => {
                let Some(loss) = socket_errors::classify(&error) else { return Err(error) };
                tracing::trace!(%to, %error, ?loss, "datagram lost");
                if counters.lost(loss) == 0 && loss == Loss::TooLarge {
                    let bytes = datagram.len();
                    tracing::warn!(%to, bytes, "datagram above the MTU: lower `datagram_budget`");
                }
            }
        }
        Ok(())
    }

    async fn receive_once(
        &self,
        buf: &mut BytesMut,
        with_destination: bool,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        #[cfg(all(feature = "pktinfo", target_os = "linux"))]
        if with_destination && let Some(wildcard) = &self.wildcard {
            buf.resize(super::polled_socket::RECEIVE_ROOM, 0);
            let (len, from, to) = self.socket.receive_with(|| wildcard.try_receive(buf)).await?;
            buf.truncate(len);
            return Ok((from, Some(to.to_canonical())));
        }
        Ok((self.socket.receive_with(|| self.socket.try_receive(buf)).await?, None))
    }

    pub(crate) async fn receive(
        &self,
        buf: &mut BytesMut,
        with_destination: bool,
        counters: &Counters,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        let mut streak = 0;
        loop {
            buf.clear();
            let error = match self.receive_once(buf, with_destination).await {
                Ok((from, destination)) => {
                    counters.received(buf.len());
                    return Ok((canonical(from), destination));
                }
                Err(error) => error,
            };
            let Some(loss) = socket_errors::classify(&error) else { return Err(error) };
            tracing::trace!(%error, ?loss, "receive reported a lost datagram");
            counters.lost(loss);
            streak += 1;
            if streak > RECEIVE_STREAK {
                tokio::time::sleep(RECEIVE_PAUSE).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(text: &str) -> SocketAddr {
        text.parse().expect("a literal address")
    }

    #[test]
    fn socket_rejects_unreachable_ip_versions() {
        let (v4, v6, mapped) =
            (addr("10.0.0.1:7"), addr("[fd00::1]:7"), addr("[::ffff:10.0.0.1]:7"));
        assert_eq!(Reach::V4.written(v4), Some(v4));
        assert_eq!(Reach::V4.written(mapped), Some(v4));
        assert_eq!(Reach::V4.written(v6), None);
        assert_eq!(Reach::V6.written(v6), Some(v6));
        assert_eq!(Reach::V6.written(v4), None);
        assert_eq!(Reach::Both.written(v4), Some(mapped));
        assert_eq!(Reach::Both.written(v6), Some(v6));
    }
}
