//! The TCP half of a [`NetTransport`](crate::NetTransport).

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use socket2::{Domain, SockRef, Socket, Type};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::dual_stack::{canonical, enable_dual_stack};
use super::proxied::Proxied;
use crate::net_stats::Counters;
use crate::shortage::Shortage;
use crate::socket_errors;

/// Maximum number of streams that wait in the kernel to be accepted. The queue fills when many
/// members join or when this node is paused. Linux then ignores further handshakes, so that clients
/// repeat them, unless `tcp_abort_on_overflow` is set.
const BACKLOG: i32 = 1024;

/// Pause after a failed accept. Most causes, such as a lack of file descriptors, last for a while.
/// Without the pause, they would cause a busy loop.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Segments of this size pass an MTU of 1,280, as the datagrams do. A tunnel may drop larger ones
/// without notice, and its member would then look healthy but get no long message.
#[cfg(unix)]
const MAX_SEGMENT: u32 = 1_220;

#[derive(Debug)]
pub(crate) struct Tcp {
    listener: TcpListener,
    pub(super) proxied: Proxied,
}

impl Tcp {
    pub(crate) fn bind(addr: SocketAddr) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(addr), Type::STREAM, None)?;
        socket.set_nonblocking(true)?;
        enable_dual_stack(&socket, addr);
        // A restarted process can bind its port while old streams linger in TIME_WAIT. On Windows
        // the option has another meaning: two listeners can share a port.
        #[cfg(not(windows))]
        socket.set_reuse_address(true)?;
        socket.bind(&addr.into())?;
        socket.listen(BACKLOG)?;
        Ok(Self { listener: TcpListener::from_std(socket.into())?, proxied: Proxied::default() })
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    pub(crate) async fn connect(
        &self,
        to: SocketAddr,
        counters: &Counters,
    ) -> io::Result<TcpStream> {
        let to = canonical(to);
        let stream = self
            .socket_towards(to)?
            .connect(to)
            .await
            .and_then(refuse_self_connection)
            .map_err(|it| explain_connect_error(it, to))?;
        without_delay(&stream);
        counters.connected();
        Ok(stream)
    }

    /// Creates a socket for a stream to `to`.
    ///
    /// The stream must leave from the bound address, as datagrams do, because peers identify a host
    /// by its source address. The socket is bound only if the system would select another source
    /// address. A bound socket occupies a port of its own, which allows about 28,000 streams a
    /// minute. Other sockets share ports if their destinations differ.
    fn socket_towards(&self, to: SocketAddr) -> io::Result<TcpSocket> {
        let socket = if to.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // The limit holds for both directions. Some systems refuse it, and then use their own.
        #[cfg(unix)]
        let _ = SockRef::from(&socket).set_tcp_mss(MAX_SEGMENT);
        let mut from = canonical(self.local_addr()?);
        let alike =
            from.is_ipv4() == to.is_ipv4() && from.ip().is_loopback() == to.ip().is_loopback();
        if alike && !from.ip().is_unspecified() && source_towards(to).ok() != Some(from.ip()) {
            from.set_port(0);
            socket.bind(from).map_err(|error| match error.kind() {
                io::ErrorKind::AddrInUse => io::Error::new(error.kind(), Shortage::Ports),
                _ => error,
            })?;
        }
        Ok(socket)
    }

    pub(crate) async fn accept(&self, counters: &Counters) -> io::Result<(TcpStream, SocketAddr)> {
        loop {
            match self.listener.accept().await {
                Ok((stream, from)) => {
                    without_delay(&stream);
                    counters.accepted();
                    let from = canonical(from);
                    self.proxied.note(&stream, from);
                    return Ok((stream, from));
                }
                Err(error) if socket_errors::listener_is_broken(&error) => return Err(error),
                Err(error) => {
                    counters.accept_retried();
                    tracing::debug!(%error, "accept failed, trying again");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
}

/// Fails if a stream is connected to itself. That happens when nothing listens on a local port, and
/// the system selects the same port as the source.
pub fn refuse_self_connection(stream: TcpStream) -> io::Result<TcpStream> {
    if matches!((stream.local_addr(), stream.peer_addr()), (Ok(from), Ok(to)) if from == to) {
        // TIME_WAIT would keep the owner of the port from binding it.
        let _ = SockRef::from(&stream).set_linger(Some(Duration::ZERO));
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    Ok(stream)
}

/// Marks an error of `connect` that means that no port is free. The system has the same error for a
/// host without a source address.
pub fn explain_connect_error(error: io::Error, to: SocketAddr) -> io::Error {
    use io::ErrorKind::{AddrInUse, AddrNotAvailable};
    let lacks_port = matches!(error.kind(), AddrInUse | AddrNotAvailable)
        && to.port() != 0
        && source_towards(to).is_ok();
    if lacks_port { io::Error::new(error.kind(), Shortage::Ports) } else { error }
}

/// Returns the source address that the system selects for this destination. Nothing is sent.
fn source_towards(to: SocketAddr) -> io::Result<IpAddr> {
    let socket = Socket::new(Domain::for_address(to), Type::DGRAM, None)?;
    socket.connect(&to.into())?;
    let from = socket.local_addr()?.as_socket();
    from.map(|from| from.ip()).ok_or_else(|| io::ErrorKind::AddrNotAvailable.into())
}

/// Sets `TCP_NODELAY`, so that small answers do not wait for acknowledgements. It fails only on a
/// closed stream, where the next read reports the error.
pub fn without_delay(stream: &TcpStream) {
    let _ = stream.set_nodelay(true);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn segments_pass_wherever_datagrams_do() {
        let (tcp, counters) = (Tcp::bind(([127, 0, 0, 1], 0).into()).unwrap(), Counters::default());
        let opened = tcp.connect(tcp.local_addr().unwrap(), &counters).await.unwrap();
        for stream in [opened, tcp.accept(&counters).await.unwrap().0] {
            assert!(SockRef::from(&stream).tcp_mss().unwrap() <= 1_220);
        }
    }

    /// Whether a stream from `from` to `to` is bound before it connects.
    fn is_bound(from: &str, to: &str) -> bool {
        let [from, to] = [from, to].map(|at| at.parse().expect("an address"));
        let tcp = Tcp::bind(from).expect("a free port");
        let socket = tcp.socket_towards(to).expect("a socket");
        // Windows has no address for a socket that is not bound.
        socket.local_addr().is_ok_and(|address| address.port() != 0)
    }

    #[tokio::test]
    async fn stream_binds_only_to_select_the_source() {
        assert!(!is_bound("127.0.0.1:0", "127.0.0.1:9"));
        if !crate::skip::has_loopback_hosts() {
            return;
        }
        assert!(!is_bound("127.0.0.1:0", "127.71.8.1:9"));
        assert!(is_bound("127.71.8.2:0", "127.71.8.1:9"));
        assert!(!is_bound("0.0.0.0:0", "127.71.8.1:9"));
    }
}
