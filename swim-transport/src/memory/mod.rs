//! An in-memory network for tests. It counts the traffic of each link, and can cut links, slow
//! them down and freeze processes.
//!
//! It is deterministic in a single-threaded runtime, and works with paused time. By default,
//! datagrams arrive immediately and in order, or are lost and counted. For random loss, jitter and
//! reordering, wrap the transport in [`Faulty`](crate::Faulty).
//!
//! ```
//! use swim_transport::{BytesMut, Transport, memory::Network};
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
mod process;
pub(crate) mod stream;
mod uplink;

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::{Bytes, BytesMut};

use crate::error::{BacklogFull, BindError, Oversize};
use crate::transport::Transport;
use link::{Link, Traffic};
use mailbox::Mailbox;
use process::Process;
use stream::MemoryStream;
use uplink::Uplink;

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
/// Addresses are only names: `0.0.0.0` is not a wildcard. The network keeps about 180 bytes for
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
    /// By sender. They outlive their endpoints too.
    uplinks: HashMap<SocketAddr, Arc<Uplink>>,
    mtu: usize,
    queue: usize,
    next_port: u16,
}

/// The queues of one bound address.
#[derive(Debug)]
struct Endpoint {
    datagrams: Mailbox<(SocketAddr, Bytes)>,
    streams: Mailbox<(SocketAddr, MemoryStream)>,
    process: Arc<Process>,
}

impl Default for NetworkState {
    fn default() -> Self {
        Self {
            endpoints: HashMap::new(),
            links: BTreeMap::new(),
            uplinks: HashMap::new(),
            mtu: DEFAULT_MTU,
            queue: DEFAULT_QUEUE,
            next_port: FIRST_FREE_PORT,
        }
    }
}

impl NetworkState {
    fn link(&mut self, from: SocketAddr, to: SocketAddr) -> &Arc<Link> {
        let link = || Arc::new(Link::new(Arc::clone(self.uplinks.entry(from).or_default())));
        self.links.entry((from, to)).or_insert_with(link)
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
            process: Arc::default(),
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

    /// Limits the rate at which `from` sends, in bits per second and at least 1. `None`, the
    /// default, removes the limit. The rate also applies to the next transport on the address.
    ///
    /// Datagrams and streams to all peers share one queue. Streams take turns, and their writers
    /// wait. A datagram that would wait for a second or more is lost, and counted in
    /// [`Traffic::lost_congested`]. Only payload counts, and queued bytes keep their time.
    pub fn set_rate(&self, from: SocketAddr, bits_per_second: Option<u64>) {
        self.lock().uplinks.entry(from).or_default().set_rate(bits_per_second);
    }

    /// Delays all that `from` sends by at most an hour: datagrams, the bytes of streams and their
    /// end. The default is zero. The delay also applies to the next transport on the address.
    ///
    /// `connect` takes the delays of both ends. A stream has at most 64 KiB on their way, like the
    /// window of TCP. A datagram is counted when it is sent, and takes its place in the receiver's
    /// [queue](Self::with_queue) from then on. A later cut does not stop it.
    pub fn set_delay(&self, from: SocketAddr, delay: Duration) {
        self.lock().uplinks.entry(from).or_default().set_delay(delay);
    }

    /// Freezes the process that is bound to `addr`, until [`thaw`](Self::thaw) or until its
    /// transport is dropped. It has no effect on a free address.
    ///
    /// Peers see what SIGSTOP would show them. The host still accepts streams, and buffers their
    /// bytes and the datagrams up to the usual limits. The process receives, accepts, connects,
    /// reads and writes nothing: these calls wait. A stream that it drops stays open.
    ///
    /// **Its tasks and timers keep running**, unlike after SIGSTOP, because they belong to the
    /// runtime. So its timeouts expire on time, and a node sees silent peers and no jump of the
    /// clock. The datagrams that it sends meanwhile are lost, and counted in
    /// [`Traffic::lost_frozen`].
    pub fn freeze(&self, addr: SocketAddr) {
        if let Some(endpoint) = self.lock().endpoints.get(&addr) {
            endpoint.process.freeze();
        }
    }

    /// Lets a [frozen](Self::freeze) process continue. It receives what its host has buffered.
    pub fn thaw(&self, addr: SocketAddr) {
        if let Some(endpoint) = self.lock().endpoints.get(&addr) {
            endpoint.process.thaw();
        }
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
        self.endpoint.process.thaw();
    }
}

impl MemoryTransport {
    async fn open(&self, to: SocketAddr) -> io::Result<MemoryStream> {
        let out = Arc::clone(self.network.lock().link(self.local, to));
        let back = Arc::clone(self.network.lock().link(to, self.local));
        let round_trip = out.uplink.delay() + back.uplink.delay();
        if !round_trip.is_zero() {
            tokio::time::sleep(round_trip).await;
        }
        if out.is_cut() || back.is_cut() {
            return Err(refused(io::ErrorKind::HostUnreachable, to, "the link is cut"));
        }
        let state = self.network.lock();
        let Some(endpoint) = state.endpoints.get(&to) else {
            return Err(refused(io::ErrorKind::ConnectionRefused, to, "nobody is bound there"));
        };
        let (ours, theirs) = MemoryStream::pair(
            (Arc::clone(&self.endpoint.process), Arc::clone(&out)),
            (Arc::clone(&endpoint.process), back),
        );
        if endpoint.streams.push((self.local, theirs), None).is_err() {
            return Err(BacklogFull { to }.into());
        }
        out.opened();
        Ok(ours)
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
        link.sent(datagram.len());
        if self.endpoint.process.is_frozen() {
            link.lost_frozen();
            return Ok(());
        }
        if link.uplink.is_congested() {
            link.lost_congested();
            return Ok(());
        }
        let arrival = link.uplink.book(datagram.len()).map(|booking| booking.arrival);
        let Some(endpoint) = state.endpoints.get(&to) else {
            link.lost_nobody();
            return Ok(());
        };
        if link.is_cut() {
            link.lost_cut();
        } else if endpoint
            .datagrams
            .push((self.local, Bytes::copy_from_slice(datagram)), arrival)
            .is_ok()
        {
            link.delivered(datagram.len());
        } else {
            link.lost_full();
        }
        Ok(())
    }

    async fn recv_from(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        let (from, datagram) = self.endpoint.process.run(self.endpoint.datagrams.pop()).await;
        buf.clear();
        buf.extend_from_slice(&datagram);
        Ok(from)
    }

    /// Waits only for the [delays](Network::set_delay), and while this process is
    /// [frozen](Network::freeze). The stream is open once it is in the queue of the peer.
    async fn connect(&self, to: SocketAddr) -> io::Result<MemoryStream> {
        self.endpoint.process.run(self.open(to)).await
    }

    /// Returns the address to which the peer is bound, including its port.
    async fn accept(&self) -> io::Result<(MemoryStream, SocketAddr)> {
        let (from, stream) = self.endpoint.process.run(self.endpoint.streams.pop()).await;
        Ok((stream, from))
    }
}

fn refused(kind: io::ErrorKind, to: SocketAddr, why: &str) -> io::Error {
    io::Error::new(kind, format!("cannot open a stream to {to} in memory: {why}"))
}
