//! An in-memory network for tests. It counts the traffic of each link and can cut links.
//!
//! It is deterministic in a single-threaded runtime, and works with paused time. Datagrams arrive
//! immediately and in order, or are lost and counted. For delay, random loss and reordering, wrap
//! the transport in [`Faulty`](crate::Faulty).
//!
//! ```
//! use bytes::BytesMut;
//! use swim_transport::{Transport, memory::Network};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let network = Network::new();
//! let a = network.bind("10.0.0.1:7946".parse()?)?;
//! let b = network.bind("10.0.0.2:7946".parse()?)?;
//!
//! network.cut(a.local_addr(), b.local_addr());
//! a.send_to(b.local_addr(), b"lost")?;
//! network.heal(a.local_addr(), b.local_addr());
//! a.send_to(b.local_addr(), b"hello")?;
//!
//! let mut buf = BytesMut::new();
//! b.recv_from(&mut buf).await?;
//! assert_eq!(&buf[..], b"hello");
//!
//! let traffic = network.traffic(a.local_addr(), b.local_addr());
//! assert_eq!((traffic.datagrams, traffic.bytes, traffic.lost_cut), (1, 5, 1));
//! # Ok(())
//! # }
//! ```

pub(crate) mod link;
mod mailbox;
pub(crate) mod stream;

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::{Bytes, BytesMut};

use crate::error::{BacklogFull, BindError, Oversize};
use crate::transport::Transport;
use link::{Link, Traffic};
use mailbox::Mailbox;
use stream::MemoryStream;

/// Default of [`Network::with_mtu`]: the maximum of UDP.
const DEFAULT_MTU: usize = 65_507;

/// Default of [`Network::with_queue`].
const DEFAULT_QUEUE: usize = 1024;

/// Maximum number of streams that wait to be accepted at one transport.
const BACKLOG: usize = 128;

/// First port for port 0: the start of the ephemeral range.
const FIRST_FREE_PORT: u16 = 49_152;

/// A network of [`MemoryTransport`]s. Clones are handles to the same network.
///
/// Addresses are only names: `0.0.0.0` is not a wildcard. The network keeps about 150 bytes for
/// each ordered pair of addresses that had traffic or was cut.
#[derive(Debug, Clone, Default)]
pub struct Network {
    state: Arc<Mutex<NetworkState>>,
}

#[derive(Debug)]
struct NetworkState {
    endpoints: HashMap<SocketAddr, Arc<Endpoint>>,
    /// By sender and receiver. Links outlive their endpoints, so a cut also applies to the next
    /// transport on the address.
    links: BTreeMap<(SocketAddr, SocketAddr), Arc<Link>>,
    mtu: usize,
    queue: usize,
    next_port: u16,
}

/// The queues of one bound address.
#[derive(Debug)]
struct Endpoint {
    datagrams: Mailbox<(SocketAddr, Bytes)>,
    streams: Mailbox<(SocketAddr, MemoryStream)>,
}

impl Default for NetworkState {
    fn default() -> Self {
        Self {
            endpoints: HashMap::new(),
            links: BTreeMap::new(),
            mtu: DEFAULT_MTU,
            queue: DEFAULT_QUEUE,
            next_port: FIRST_FREE_PORT,
        }
    }
}

impl NetworkState {
    fn link(&mut self, from: SocketAddr, to: SocketAddr) -> &Arc<Link> {
        self.links.entry((from, to)).or_default()
    }

    /// Returns a free port on `ip`. The search continues after the port that was tried last, so a
    /// freed port is not reused immediately.
    fn free_port(&mut self, ip: IpAddr) -> Option<SocketAddr> {
        for _ in FIRST_FREE_PORT..=u16::MAX {
            let addr = SocketAddr::new(ip, self.next_port);
            self.next_port = self.next_port.checked_add(1).unwrap_or(FIRST_FREE_PORT);
            if !self.endpoints.contains_key(&addr) {
                return Some(addr);
            }
        }
        None
    }
}

impl Network {
    /// Creates a network without transports and without cut links.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the maximum size of a datagram in bytes, for transports that are bound later. The
    /// default is 65,507, as in UDP.
    #[must_use]
    pub fn with_mtu(self, bytes: usize) -> Self {
        self.lock().mtu = bytes;
        self
    }

    /// Sets the number of datagrams that can wait at a transport, for transports that are bound
    /// later. The default is 1,024, the minimum is 1.
    ///
    /// Datagrams for a full queue are lost and counted in [`Traffic::lost_full`].
    #[must_use]
    pub fn with_queue(self, datagrams: usize) -> Self {
        self.lock().queue = datagrams.max(1);
        self
    }

    /// Binds `addr`. Port 0 selects a free port from 49,152 on.
    ///
    /// # Errors
    ///
    /// [`BindError::InUse`] if another transport has the address. [`BindError::NoFreePort`] for
    /// port 0 if all 16,384 ports are in use.
    pub fn bind(&self, addr: SocketAddr) -> Result<MemoryTransport, BindError> {
        let mut state = self.lock();
        let local = match addr.port() {
            0 => state.free_port(addr.ip()).ok_or(BindError::NoFreePort { ip: addr.ip() })?,
            _ if state.endpoints.contains_key(&addr) => return Err(BindError::InUse { addr }),
            _ => addr,
        };
        let endpoint = Arc::new(Endpoint {
            datagrams: Mailbox::new(state.queue),
            streams: Mailbox::new(BACKLOG),
        });
        state.endpoints.insert(local, Arc::clone(&endpoint));
        let mtu = state.mtu;
        Ok(MemoryTransport { network: self.clone(), endpoint, local, mtu })
    }

    /// Cuts both directions between `a` and `b`, whether or not they are bound. Datagrams are lost,
    /// `connect` fails, and writes to open streams fail.
    pub fn cut(&self, a: SocketAddr, b: SocketAddr) {
        self.set_cut(a, b, true);
        self.set_cut(b, a, true);
    }

    /// Cuts the direction from `from` to `to`. The other direction still carries datagrams, but no
    /// new streams, because these need both directions.
    pub fn cut_one_way(&self, from: SocketAddr, to: SocketAddr) {
        self.set_cut(from, to, true);
    }

    /// Restores both directions between `a` and `b`. It has no effect on a link that is not cut.
    pub fn heal(&self, a: SocketAddr, b: SocketAddr) {
        self.set_cut(a, b, false);
        self.set_cut(b, a, false);
    }

    /// Restores every link. O(links).
    pub fn heal_all(&self) {
        self.lock().links.values().for_each(|link| link.set_cut(false));
    }

    /// Returns the traffic from `from` to `to`; all zero if there was none.
    pub fn traffic(&self, from: SocketAddr, to: SocketAddr) -> Traffic {
        self.lock().links.get(&(from, to)).map_or_else(Traffic::default, |link| link.traffic())
    }

    /// Returns the traffic of all links together. O(links).
    pub fn total_traffic(&self) -> Traffic {
        let mut total = Traffic::default();
        for link in self.lock().links.values() {
            total.add(link.traffic());
        }
        total
    }

    fn set_cut(&self, from: SocketAddr, to: SocketAddr, cut: bool) {
        self.lock().link(from, to).set_cut(cut);
    }

    /// Ignores lock poisoning, because no method can panic while the state is half changed.
    fn lock(&self) -> MutexGuard<'_, NetworkState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One address on a [`Network`]. Dropping it frees the address and closes the streams that were not
/// accepted.
#[derive(Debug)]
pub struct MemoryTransport {
    network: Network,
    endpoint: Arc<Endpoint>,
    local: SocketAddr,
    mtu: usize,
}

impl Drop for MemoryTransport {
    fn drop(&mut self) {
        self.network.lock().endpoints.remove(&self.local);
    }
}

impl Transport for MemoryTransport {
    type Stream = MemoryStream;

    fn local_addr(&self) -> SocketAddr {
        self.local
    }

    fn max_datagram(&self) -> usize {
        self.mtu
    }

    fn reports_crashes(&self) -> bool {
        true
    }

    /// Copies the datagram once, into an allocation of its own.
    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        Oversize::check(datagram.len(), self.mtu)?;
        let mut state = self.network.lock();
        let link = Arc::clone(state.link(self.local, to));
        let Some(endpoint) = state.endpoints.get(&to) else {
            link.lost_nobody();
            return Ok(());
        };
        if link.is_cut() {
            link.lost_cut();
        } else if endpoint.datagrams.push((self.local, Bytes::copy_from_slice(datagram))).is_ok() {
            link.delivered(datagram.len());
        } else {
            link.lost_full();
        }
        Ok(())
    }

    async fn recv_from(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        let (from, datagram) = self.endpoint.datagrams.pop().await;
        buf.clear();
        buf.extend_from_slice(&datagram);
        Ok(from)
    }

    /// Never waits: the stream is open once it is in the queue of the peer.
    async fn connect(&self, to: SocketAddr) -> io::Result<MemoryStream> {
        let mut state = self.network.lock();
        let out = Arc::clone(state.link(self.local, to));
        let back = Arc::clone(state.link(to, self.local));
        if out.is_cut() || back.is_cut() {
            return Err(refused(io::ErrorKind::HostUnreachable, to, "the link is cut"));
        }
        let Some(endpoint) = state.endpoints.get(&to) else {
            return Err(refused(io::ErrorKind::ConnectionRefused, to, "nobody is bound there"));
        };
        let (ours, theirs) = MemoryStream::pair(Arc::clone(&out), back);
        if endpoint.streams.push((self.local, theirs)).is_err() {
            return Err(BacklogFull { to }.into());
        }
        out.opened();
        Ok(ours)
    }

    /// Returns the address to which the peer is bound, including its port.
    async fn accept(&self) -> io::Result<(MemoryStream, SocketAddr)> {
        let (from, stream) = self.endpoint.streams.pop().await;
        Ok((stream, from))
    }
}

fn refused(kind: io::ErrorKind, to: SocketAddr, why: &str) -> io::Error {
    io::Error::new(kind, format!("cannot open a stream to {to} in memory: {why}"))
}
