//! The transport for production: UDP and TCP on one port.

mod dual_stack;
mod polled_socket;
mod proxied;
mod tcp;
mod udp;
#[cfg(feature = "_wildcard")]
pub(crate) mod wildcard;

use std::io;
use std::net::{IpAddr, SocketAddr};

use bytes::BytesMut;
use tokio::net::TcpStream;
use tokio::runtime::Handle;

use crate::error::{BindError, Oversize, Protocol};
use crate::net_stats::{Counters, NetStats};
use crate::transport::Transport;
use tcp::Tcp;
use udp::Udp;

pub use dual_stack::canonical;
pub use tcp::{explain_connect_error, refuse_self_connection, without_delay};

/// Number of ports to try if port 0 is requested. On a busy machine, about one port in several
/// thousand is free for TCP but in use for UDP. Windows assigns ports in sequence, and reserves
/// blocks of some hundred for UDP. If all tries fail, there is another cause.
const PORT_ATTEMPTS: usize = 1_000;

/// Datagrams by UDP and streams by TCP, both on one port.
///
/// The address decides between IPv4 and IPv6. Bound to `[::]`, the transport uses both if the
/// operating system supports this, and reports IPv4 peers with their IPv4 address. Streams have
/// `TCP_NODELAY` set. A datagram has at most 65,507 bytes. Above about 1,400 bytes, most networks
/// fragment it.
///
/// ```
/// use swim_transport::{BytesMut, NetTransport, Transport};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let here = NetTransport::bind("127.0.0.1:0".parse()?)?;
/// let there = NetTransport::bind("127.0.0.1:0".parse()?)?;
///
/// here.send_to(there.local_addr(), b"hello")?;
///
/// let mut buf = BytesMut::new();
/// let from = there.recv_from(&mut buf).await?;
/// assert_eq!((from, &buf[..]), (here.local_addr(), &b"hello"[..]));
/// assert_eq!(there.stats().bytes_received, 5);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct NetTransport {
    udp: Udp,
    /// `None` if this transport has datagrams only.
    tcp: Option<Tcp>,
    local: SocketAddr,
    counters: Counters,
}

impl NetTransport {
    /// Binds UDP and TCP to `addr`, without blocking. Port 0 selects a port that is free for both.
    ///
    /// # Errors
    ///
    /// [`BindError`] names the address and the protocol that failed. No socket remains bound.
    /// Outside of a Tokio runtime, it returns [`BindError::NoRuntime`].
    ///
    /// # Panics
    ///
    /// If the Tokio runtime was built without I/O. If it was built without timers, the pause after
    /// a later socket error panics.
    pub fn bind(addr: SocketAddr) -> Result<Self, BindError> {
        if Handle::try_current().is_err() {
            return Err(BindError::NoRuntime { addr });
        }
        // An IPv4-mapped address is bound as IPv4. Otherwise IPv4 peers cannot be reached.
        let addr = canonical(addr);
        if addr.port() != 0 {
            return Self::bind_both(addr);
        }
        let mut attempts = 1;
        loop {
            match Self::bind_both(addr) {
                Err(BindError::Socket { protocol: Protocol::Udp, source, .. })
                    if is_taken(&source) =>
                {
                    if attempts == PORT_ATTEMPTS {
                        return Err(BindError::NoCommonPort { ip: addr.ip(), attempts, source });
                    }
                    attempts += 1;
                }
                done => return done,
            }
        }
    }

    /// Binds TCP first, because its ports are scarcer: outgoing connections use them too.
    fn bind_both(addr: SocketAddr) -> Result<Self, BindError> {
        let refused = |protocol, addr| move |source| BindError::Socket { protocol, addr, source };
        let tcp = Tcp::bind(addr).map_err(refused(Protocol::Tcp, addr))?;
        let local = tcp.local_addr().map_err(refused(Protocol::Tcp, addr))?;
        let udp = Udp::bind(local).map_err(refused(Protocol::Udp, local))?;
        Ok(Self { udp, tcp: Some(tcp), local, counters: Counters::default() })
    }

    /// Binds UDP only, for another transport that needs no more. `connect` fails, and `accept`
    /// waits for ever.
    ///
    /// # Errors
    /// [`BindError`] names the address.
    ///
    /// # Panics
    /// If the Tokio runtime was built without I/O.
    pub fn bind_udp(addr: SocketAddr) -> Result<Self, BindError> {
        if Handle::try_current().is_err() {
            return Err(BindError::NoRuntime { addr });
        }
        let addr = canonical(addr);
        let refused = |source| BindError::Socket { protocol: Protocol::Udp, addr, source };
        let udp = Udp::bind(addr).map_err(refused)?;
        let local = udp.local_addr().map_err(refused)?;
        Ok(Self { udp, tcp: None, local, counters: Counters::default() })
    }

    /// Returns the counters of this transport. This is cheap.
    pub fn stats(&self) -> NetStats {
        self.counters.snapshot()
    }
}

/// Whether the port is in use or, on Windows, reserved by the system. In both cases, another port
/// may be free.
fn is_taken(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::AddrInUse | io::ErrorKind::PermissionDenied)
}

impl Transport for NetTransport {
    type Stream = TcpStream;

    fn local_addr(&self) -> SocketAddr {
        self.local
    }

    fn max_datagram(&self) -> usize {
        udp::MAX_DATAGRAM
    }

    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        self.send_from(None, to, datagram)
    }

    fn send_from(&self, from: Option<IpAddr>, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        Oversize::check(datagram.len(), udp::MAX_DATAGRAM)?;
        self.udp.send(from, to, datagram, &self.counters)
    }

    async fn recv_from(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        Ok(self.udp.receive(buf, false, &self.counters).await?.0)
    }

    async fn recv_with_destination(
        &self,
        buf: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        self.udp.receive(buf, true, &self.counters).await
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<TcpStream> {
        let Some(tcp) = &self.tcp else {
            let text = "this transport has datagrams only";
            return Err(io::Error::new(io::ErrorKind::Unsupported, text));
        };
        tcp.connect(to, &self.counters).await
    }

    fn is_plaintext(&self) -> bool {
        true
    }

    fn is_proxied(&self, peer: SocketAddr) -> bool {
        self.tcp.as_ref().is_some_and(|tcp| tcp.proxied.contains(peer))
    }

    fn reports_crashes(&self) -> bool {
        self.tcp.is_some()
    }

    fn net_stats(&self) -> Option<NetStats> {
        Some(self.stats())
    }

    async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        match &self.tcp {
            Some(tcp) => tcp.accept(&self.counters).await,
            None => std::future::pending().await,
        }
    }
}
