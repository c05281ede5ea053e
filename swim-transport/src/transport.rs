//! The trait [`Transport`].

use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::SystemTime;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::net_stats::NetStats;

use crate::error::CertificateProblem;

/// Datagrams and streams from one address.
///
/// Datagrams carry the protocol's small messages. They may be lost, duplicated or reordered.
/// Streams carry data that must arrive complete.
///
/// A transport needs six methods. They take `&self`, so tasks can share one transport, and `Arc<T>`
/// is a transport too.
///
/// | for | required methods |
/// |---|---|
/// | its limits and address | [`max_datagram`](Self::max_datagram), [`local_addr`](Self::local_addr) |
/// | datagrams | [`send_to`](Self::send_to), [`recv_from`](Self::recv_from) |
/// | streams | [`connect`](Self::connect), [`accept`](Self::accept) |
///
/// The other methods have defaults, which switch a feature off. **To wrap another transport, use
/// [`Hooked`](crate::Hooked)**, which forwards all of them.
///
/// | if your transport | start at | or else |
/// |---|---|---|
/// | has streams that end with their process | [`reports_crashes`](Self::reports_crashes), [`watch_port`](Self::watch_port) | a crash is reported after 5 s, and not within 1 s |
/// | keeps a connection to each peer | [`needs_handshakes`](Self::needs_handshakes), [`may_connect`](Self::may_connect), [`disconnect`](Self::disconnect) | all pairs of members connect |
/// | authenticates peers | [`authenticated_names`](Self::authenticated_names), [`has_validated`](Self::has_validated) | a member can use any name |
/// | has `authenticated_names` | [`sign`](Self::sign), [`verify`](Self::verify) | members drop all keys and events |
/// | sends unprotected bytes over a network | [`is_plaintext`](Self::is_plaintext) | a node without keys accepts any host |
/// | receives at several IPs | [`recv_with_destination`](Self::recv_with_destination) | QUIC over it may answer from the wrong IP |
/// | has counters or a certificate | [`net_stats`](Self::net_stats), [`certificate_expiry`](Self::certificate_expiry) | the metrics lack them |
///
/// # Exchanges, links and watches
///
/// A node uses streams in three ways. A join needs only the first, so test all of them.
///
/// - An **exchange** carries one request and its answer, such as the member list. The opener
///   writes, shuts down its write half and reads. The peer reads, may write, and drops the stream.
/// - A **link** carries the keys, requests and frames of extensions that do not fit into a
///   datagram. The opener writes packets while the peer writes acknowledgements. Neither shuts down
///   its half, so flushed bytes must arrive at once in both directions. A link stays open until it
///   has been idle for 15 seconds.
/// - A **watch** stays open and idle after one answer, usually for three minutes. Its end is a sign
///   of a [crash](Self::reports_crashes).
///
/// # Tests
///
/// `swim_transport::conformance` checks the rules of each method, and `swim_cluster::conformance`
/// runs a cluster over the transport. Each needs the feature `conformance` of its crate. The
/// [crate documentation](crate#writing-another-transport) has the limits and timeouts of nodes.
pub trait Transport: Send + Sync + 'static {
    /// A connection to one peer: bytes in both directions, without message boundaries.
    ///
    /// - A stream may buffer, as those of TLS and WebSocket do. Written bytes need not be sent
    ///   before a flush or a shutdown, so callers flush all bytes that a peer waits for.
    /// - Shutting down the write half leaves the read half open.
    /// - Bytes written before the shutdown arrive, even if the stream is then dropped. The peer's
    ///   bytes must have been read before.
    type Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static;

    /// Returns the bound address. If port 0 was requested, it has the actual port.
    ///
    /// The IP is the requested one, so it may be a wildcard such as `0.0.0.0`. Other hosts cannot
    /// send to a wildcard, so do not pass it to `swim-core` as the address of a member.
    fn local_addr(&self) -> SocketAddr;

    /// Returns the maximum size of a datagram in bytes. It does not change.
    ///
    /// A network path may carry less. Datagrams that are too large for it are lost. Without a
    /// limit, return 65,535.
    fn max_datagram(&self) -> usize;

    /// Sends one datagram without waiting. A datagram that cannot be sent now is lost.
    ///
    /// The first datagram to an address may start a handshake. Datagrams sent meanwhile wait in a
    /// bounded queue or are lost. `to` can be any address, because peers report addresses.
    ///
    /// A peer that does not receive must not hold up the datagrams to others. So do not let peers
    /// share a queue that only their reading empties, such as the buffer of a Unix datagram socket.
    ///
    /// # Errors
    ///
    /// Only if the transport itself is broken, or if the datagram is larger than
    /// [`max_datagram`](Self::max_datagram). The latter is [`io::ErrorKind::InvalidInput`], and the
    /// text has both sizes, as in [`Oversize`](crate::Oversize). A lost datagram is not an error.
    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()>;

    /// Waits for the next datagram, writes it to `buf`, and returns the address of its sender.
    /// `buf` is cleared first.
    ///
    /// The address is the [`local_addr`](Self::local_addr) of the sender, unless a NAT is between
    /// them. If that is a wildcard, it is the sender's IP with the same port. An answer to this
    /// address reaches the sender. IPv4 peers have IPv4 addresses, and not IPv4-mapped ones such as
    /// `::ffff:10.0.0.1`.
    ///
    /// Reuse the buffer: its capacity is kept, so receiving does not allocate. This method is
    /// cancel safe: a future that is dropped before it is ready has consumed no datagram.
    ///
    /// # Errors
    ///
    /// Only if the transport itself is broken. Errors that report a lost datagram are counted and
    /// not returned.
    fn recv_from(&self, buf: &mut BytesMut) -> impl Future<Output = io::Result<SocketAddr>> + Send;

    /// Opens a stream to `to`. The opener must write first.
    ///
    /// The peer may not see the stream before its first byte arrives, as in QUIC. Two peers that
    /// both wait for the other's first byte wait for ever.
    ///
    /// Callers use a timeout: the network's own timeout may be minutes.
    ///
    /// # Errors
    ///
    /// If no transport accepts streams at `to`, or `to` cannot be reached. This transport remains
    /// usable. Return [`BacklogFull`](crate::BacklogFull) if another attempt can succeed at once.
    ///
    /// A transport without streams returns [`Unsupported`](io::ErrorKind::Unsupported), and its
    /// `accept` waits for ever. Nodes can use it only inside `swim_quic::QuicTransport::over`.
    fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Waits for the next inbound stream, and returns it with its source address.
    ///
    /// A stream may be returned when it is opened, as in TCP, or when its first byte arrives, as in
    /// QUIC. A silent peer must not delay the streams of others. Callers limit how long an accepted
    /// stream may stay silent.
    ///
    /// The IP is that of the peer, and is never IPv4-mapped. The port may be an ephemeral one, as
    /// in TCP. This method is cancel safe: a future that is dropped before it is ready has consumed
    /// no stream.
    ///
    /// # Errors
    ///
    /// Only if the transport itself is broken. After a temporary error, the method pauses briefly
    /// and tries again. Examples are a lack of file descriptors and a peer that disconnected before
    /// its stream was accepted.
    fn accept(&self) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send;

    /// Like [`recv_from`](Self::recv_from), but also returns the local IP at which the datagram
    /// arrived, if this transport has several. QUIC must answer from that IP.
    ///
    /// The default returns no IP.
    ///
    /// # Errors
    ///
    /// Those of `recv_from`.
    fn recv_with_destination(
        &self,
        buf: &mut BytesMut,
    ) -> impl Future<Output = io::Result<(SocketAddr, Option<IpAddr>)>> + Send {
        async { Ok((self.recv_from(buf).await?, None)) }
    }

    /// Like [`send_to`](Self::send_to), but prefers a source that
    /// [`recv_with_destination`](Self::recv_with_destination) has returned.
    ///
    /// The default ignores the source.
    ///
    /// # Errors
    ///
    /// Those of `send_to`.
    fn send_from(&self, from: Option<IpAddr>, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        let _ = from;
        self.send_to(to, datagram)
    }

    /// Returns true if this transport uses a network, and neither encrypts nor authenticates. A
    /// node without keys then stays on loopback, unless it allows plaintext.
    ///
    /// The default returns false: the node uses this transport on any address.
    fn is_plaintext(&self) -> bool {
        false
    }

    /// Returns true if the first packet to each peer costs a handshake. Nodes then probe and gossip
    /// mostly among about log n members. They ask once, at their start.
    ///
    /// The default returns false: all peers cost the same.
    fn needs_handshakes(&self) -> bool {
        false
    }

    /// Returns true if a datagram that is not urgent may be sent to `to`. New connections for such
    /// datagrams are opened at intervals. If false, nodes drop gossip about members that have not
    /// left, and delay the pings of new addresses. Otherwise, hundreds of nodes that start together
    /// would open tens of thousands of connections at once.
    ///
    /// The default returns true: this transport has no connections.
    fn may_connect(&self, to: SocketAddr) -> bool {
        let _ = to;
        true
    }

    /// Frees the connections to `peer`, because its member has left or died. Close them only once
    /// they are silent: a member that leaves still exchanges packets for two seconds, and one that
    /// was reported dead may return.
    ///
    /// The default does nothing: this transport has no connections.
    fn disconnect(&self, peer: SocketAddr) {
        let _ = peer;
    }

    /// Gives up all connections and handshakes, because the host sends from another address now.
    /// A node calls it before it announces the new address, unless it has bound another transport.
    ///
    /// The default does nothing: this transport has no connections.
    fn reset_connections(&self) {}

    /// Returns true if this transport has validated `peer`: a peer receives at this address (RFC
    /// 9000, section 8). An example is a completed handshake.
    ///
    /// `peer` is the source of a packet, the address passed to [`connect`](Self::connect), or an
    /// address that another peer reported. Return false for an address without a connection, even
    /// if something was sent there.
    ///
    /// The default returns false, because the source of a UDP datagram can be forged. Nodes then
    /// limit the bytes that they send to unknown peers.
    fn has_validated(&self, peer: SocketAddr) -> bool {
        let _ = peer;
        false
    }

    /// Returns the names that the peer at this address has proved, for example with a certificate.
    /// The default returns `None`: this transport authenticates nobody.
    ///
    /// Nodes drop messages in which a peer uses another name for itself. Acks, events, answers and
    /// leaves that members pass on for each other need a signature, so implement
    /// [`sign`](Self::sign) and [`verify`](Self::verify) too. Nodes ping the new address of a
    /// member, unless the member has proved its name there and the address is
    /// [validated](Self::has_validated).
    ///
    /// `peer` is the source of a packet, the address passed to [`connect`](Self::connect), or an
    /// address that another peer reported. Nodes call this method several times for each packet, so
    /// keep the list in the `Arc`.
    ///
    /// - **Unknown address**: return `Some` with an empty list. `None` would turn the check off.
    /// - **Own address**: for [`local_addr`](Self::local_addr), return the names of this node. A
    ///   node whose name is not among them does not start.
    /// - **Closed connection**: keep its names for a few seconds. Nodes ask when they handle a
    ///   packet, and the peer may have disconnected since.
    /// - **New connection from the same address**: if its names differ, close the older one. Drop
    ///   the datagrams of the older one that were not received yet.
    /// - **Streams**: a peer has the same names at the address that [`accept`](Self::accept)
    ///   returns, even if the port is an ephemeral one.
    fn authenticated_names(&self, peer: SocketAddr) -> Option<Arc<[String]>> {
        let _ = peer;
        None
    }

    /// Returns true if a peer that has proved the name `proved` may be the member `name`. A proved
    /// name can so be a pattern, or be compared without case.
    ///
    /// The default compares both exactly.
    fn matches_name(&self, proved: &str, name: &str) -> bool {
        proved == name
    }

    /// Returns true if the host of a process that has ended closes its streams and refuses new ones
    /// with [`ConnectionRefused`](io::ErrorKind::ConnectionRefused), as with TCP. Nodes then keep
    /// two idle streams open, and report a crash within a second.
    ///
    /// The default returns false. A crashed member then looks like a paused one, and is reported
    /// after the tolerated pause.
    fn reports_crashes(&self) -> bool {
        false
    }

    /// Returns true if the stream that [`accept`](Self::accept) has just returned with this address
    /// has passed a proxy, although it has the IP of the peer. Nodes grant no watch on such a
    /// stream, because a restart of the proxy would look like a crash. A NAT is no proxy.
    ///
    /// The default returns false: only another source IP shows a proxy.
    fn is_proxied(&self, peer: SocketAddr) -> bool {
        let _ = peer;
        false
    }

    /// Returns the state of the port at which members watch this node. A transport has one if its
    /// own streams cannot [report crashes](Self::reports_crashes), as with QUIC. Nodes ask at their
    /// start, and then use [`open_watch`](Self::open_watch) if the port is open.
    ///
    /// The default returns `None`: there is no such port.
    fn watch_port(&self) -> Option<WatchPort> {
        None
    }

    /// Opens a stream to the [port for watches](Self::watch_port) of the member at `to`. Returns it
    /// with the names that the peer has proved there.
    ///
    /// The stream carries nothing. The peer leaves it open for an hour, or writes and flushes a
    /// byte before it closes it. So any other end without an error shows the end of its process.
    ///
    /// # Errors
    ///
    /// [`ConnectionRefused`](io::ErrorKind::ConnectionRefused) if nothing listens at the port.
    /// The default returns [`Unsupported`](io::ErrorKind::Unsupported).
    fn open_watch(
        &self,
        to: SocketAddr,
    ) -> impl Future<Output = io::Result<(Self::Stream, Arc<[String]>)>> + Send {
        let _ = to;
        async { Err(io::ErrorKind::Unsupported.into()) }
    }

    /// Makes the [port for watches](Self::watch_port) grant only direct ones: the peer must prove
    /// the name of a member that advertises the IP from which it connects. A proxy that restarts
    /// would otherwise look like a crash. A node calls this at its start.
    ///
    /// The default does nothing: this transport has no such port.
    fn restrict_watches(&self, members_at: MembersAt) {
        let _ = members_at;
    }

    /// Closes the watches at this transport's [own port](Self::watch_port) so that no peer takes that
    /// for a crash, and grants no further ones. A node calls it before it stops for a restart.
    ///
    /// The default does nothing: this transport has no such port.
    fn release_watches(&self) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Ends the work that would keep the address in use after this transport is dropped. A node
    /// calls it last when it stops, and waits for at most a second. An `Arc` forwards the call only
    /// if it has no clone, because the transport may still be in use.
    ///
    /// The default does nothing: the drop frees the address.
    fn shut_down(&self) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Returns counters of the network traffic. The default returns `None`: nothing is counted.
    fn net_stats(&self) -> Option<NetStats> {
        None
    }

    /// Returns when the certificate expires with which this node proves its names. The default
    /// returns `None`: it has none.
    fn certificate_expiry(&self) -> Option<SystemTime> {
        None
    }

    /// Returns what is wrong with the certificate of this node. The default returns `None`.
    fn certificate_problem(&self) -> Option<CertificateProblem> {
        None
    }

    /// Signs a text that other members pass on, so that its receivers can check who wrote it. The
    /// signature has everything that [`verify`](Self::verify) needs, such as a certificate. Nodes
    /// reject signatures of more than 16 KiB. Above about 900 bytes, events no longer fit into a
    /// datagram beside their signature, and are sent by stream.
    ///
    /// The default returns `None`: this transport authenticates nobody.
    fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        let _ = text;
        None
    }

    /// Returns the names that the author of a signature has proved. Returns `None` if a peer did
    /// not [`sign`](Self::sign) exactly this text, or if its certificate is not valid.
    fn verify(&self, text: &[u8], signature: &[u8]) -> Option<Arc<[String]>> {
        let _ = (text, signature);
        None
    }
}

/// Returns the names of the other live members that advertise an IP; for
/// [`Transport::restrict_watches`]. O(n).
pub type MembersAt = Arc<dyn Fn(IpAddr) -> Vec<String> + Send + Sync>;

/// The state of the port at which members watch a node; from [`Transport::watch_port`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum WatchPort {
    /// At least one member keeps a watch open.
    Watched,
    /// The port is open, and nobody watches.
    Unwatched,
    /// The port is not open, for this reason.
    Closed(String),
    /// Nobody watches. The last request came from this IP, and has passed a proxy or NAT.
    Indirect(IpAddr),
}

#[deny(clippy::missing_trait_methods, reason = "a wrapper must forward every method")]
impl<T: Transport> Transport for Arc<T> {
    type Stream = T::Stream;

    fn local_addr(&self) -> SocketAddr {
        (**self).local_addr()
    }

    fn max_datagram(&self) -> usize {
        (**self).max_datagram()
    }

    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        (**self).send_to(to, datagram)
    }

    fn recv_from(&self, buf: &mut BytesMut) -> impl Future<Output = io::Result<SocketAddr>> + Send {
        (**self).recv_from(buf)
    }

    fn recv_with_destination(
        &self,
        buf: &mut BytesMut,
    ) -> impl Future<Output = io::Result<(SocketAddr, Option<IpAddr>)>> + Send {
        (**self).recv_with_destination(buf)
    }

    fn send_from(&self, from: Option<IpAddr>, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        (**self).send_from(from, to, datagram)
    }

    fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        (**self).connect(to)
    }

    fn accept(&self) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send {
        (**self).accept()
    }

    fn may_connect(&self, to: SocketAddr) -> bool {
        (**self).may_connect(to)
    }

    fn disconnect(&self, peer: SocketAddr) {
        (**self).disconnect(peer);
    }

    fn reset_connections(&self) {
        (**self).reset_connections();
    }

    fn has_validated(&self, peer: SocketAddr) -> bool {
        (**self).has_validated(peer)
    }

    fn authenticated_names(&self, peer: SocketAddr) -> Option<Arc<[String]>> {
        (**self).authenticated_names(peer)
    }

    fn is_plaintext(&self) -> bool {
        (**self).is_plaintext()
    }

    fn needs_handshakes(&self) -> bool {
        (**self).needs_handshakes()
    }

    fn matches_name(&self, proved: &str, name: &str) -> bool {
        (**self).matches_name(proved, name)
    }

    fn reports_crashes(&self) -> bool {
        (**self).reports_crashes()
    }

    fn is_proxied(&self, peer: SocketAddr) -> bool {
        (**self).is_proxied(peer)
    }

    fn watch_port(&self) -> Option<WatchPort> {
        (**self).watch_port()
    }

    fn open_watch(
        &self,
        to: SocketAddr,
    ) -> impl Future<Output = io::Result<(Self::Stream, Arc<[String]>)>> + Send {
        (**self).open_watch(to)
    }

    fn restrict_watches(&self, members_at: MembersAt) {
        (**self).restrict_watches(members_at);
    }

    fn release_watches(&self) -> impl Future<Output = ()> + Send {
        (**self).release_watches()
    }

    async fn shut_down(&self) {
        if Arc::strong_count(self) == 1 {
            (**self).shut_down().await;
        }
    }

    fn net_stats(&self) -> Option<NetStats> {
        (**self).net_stats()
    }

    fn certificate_expiry(&self) -> Option<SystemTime> {
        (**self).certificate_expiry()
    }

    fn certificate_problem(&self) -> Option<CertificateProblem> {
        (**self).certificate_problem()
    }

    fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        (**self).sign(text)
    }

    fn verify(&self, text: &[u8], signature: &[u8]) -> Option<Arc<[String]>> {
        (**self).verify(text, signature)
    }
}
