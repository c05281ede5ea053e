//! Hosts whose address changes, or that have several.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::BytesMut;
use swim_quic::{Mode, QuicTransport};
use swim_transport::{Connector, Hooked, Hooks, MemoryStream, MemoryTransport, Network, Transport};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, sleep, timeout};

use crate::connections::{PATH_MTU, SOON, addr, quic};
use crate::support::Authority;

/// A network in memory behind NAT, which gives the host another public address when it forgets the
/// first one.
struct Nat {
    second: MemoryTransport,
    has_changed: AtomicBool,
}

impl Nat {
    fn bind(network: &Network) -> Arc<Hooked<MemoryTransport, Self>> {
        let [first, second] =
            [1, 9].map(|number| network.bind(addr(number)).expect("a free address"));
        Arc::new(Hooked::new(first, Self { second, has_changed: AtomicBool::new(false) }))
    }

    fn current<'a>(&'a self, first: &'a MemoryTransport) -> &'a MemoryTransport {
        if self.has_changed.load(Relaxed) { &self.second } else { first }
    }
}

impl Hooks<MemoryTransport> for Nat {
    fn send(
        &self,
        inner: &MemoryTransport,
        from: Option<IpAddr>,
        to: SocketAddr,
        datagram: &[u8],
    ) -> io::Result<()> {
        self.current(inner).send_from(from, to, datagram)
    }

    async fn receive(
        &self,
        inner: &MemoryTransport,
        buf: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        let (mut old, mut new) = (BytesMut::new(), BytesMut::new());
        loop {
            let (from, received, is_new) = tokio::select! {
                from = inner.recv_from(&mut old) => (from?, &old, false),
                from = self.second.recv_from(&mut new) => (from?, &new, true),
            };
            if is_new == self.has_changed.load(Relaxed) {
                buf.clear();
                buf.extend_from_slice(received);
                return Ok((from, None));
            }
        }
    }

    async fn connect(
        &self,
        inner: &mut Connector<'_, MemoryTransport>,
        to: SocketAddr,
    ) -> io::Result<MemoryStream> {
        self.current(inner.transport()).connect(to).await
    }

    async fn accept(&self, inner: &MemoryTransport) -> io::Result<(MemoryStream, SocketAddr)> {
        self.current(inner).accept().await
    }
}

#[tokio::test(start_paused = true)]
async fn peer_behind_nat_is_heard_from_its_new_address() {
    let (network, authority) = (Network::new().with_mtu(PATH_MTU), Authority::new());
    let nat = Nat::bind(&network);
    let a = QuicTransport::over(Arc::clone(&nat), authority.identity("a"), Mode::Require);
    let b = quic(&network, 2, authority.identity("b"));
    let mut buf = BytesMut::new();
    for public in [addr(1), addr(9)] {
        let start = Instant::now();
        let from = loop {
            a.send_to(addr(2), b"ping").expect("a datagram may be lost");
            let received = timeout(Duration::from_millis(50), b.recv_from(&mut buf)).await;
            if let Ok(from) = received {
                break from.expect("a working transport");
            }
            assert!(start.elapsed() < SOON, "nothing arrives from {public}");
        };
        assert_eq!(from, public);
        assert_eq!(b.authenticated_names(public).as_deref(), Some(&["a".to_owned()][..]));
        b.send_to(public, b"ack").expect("a datagram may be lost");
        assert_eq!(a.recv_from(&mut buf).await.expect("a working transport"), addr(2));
        nat.hooks().has_changed.store(true, Relaxed);
    }
}

#[tokio::test(start_paused = true)]
async fn streams_fail_once_lost_connection_is_replaced() {
    let (network, authority) = (Network::new().with_mtu(PATH_MTU), Authority::new());
    let nat = Nat::bind(&network);
    let a = QuicTransport::over(Arc::clone(&nat), authority.identity("a"), Mode::Require);
    let _b = quic(&network, 2, authority.identity("b"));
    let mut stream = a.connect(addr(2)).await.expect("a connection");
    sleep(SOON).await;
    nat.hooks().has_changed.store(true, Relaxed);
    stream.write_u8(1).await.expect("room in the window");
    for _ in 0..2 {
        a.send_to(addr(2), b"ping").expect("a datagram may be lost");
        sleep(Duration::from_millis(200)).await;
    }
    let read = timeout(Duration::from_millis(500), stream.read_u8()).await;
    read.expect("no wait for a timeout").expect_err("a lost connection");
}

#[tokio::test(start_paused = true)]
async fn first_datagram_after_a_move_arrives() {
    let (network, authority) = (Network::new().with_mtu(PATH_MTU), Authority::new());
    let host = Nat::bind(&network);
    let a = QuicTransport::over(Arc::clone(&host), authority.identity("a"), Mode::Require);
    let [server, client, unanswered] = [(2, "b"), (3, "c"), (4, "d")]
        .map(|(at, name)| quic(&network, at, authority.identity(name)));
    a.connect(server.local_addr()).await.expect("a connection");
    client.connect(addr(1)).await.expect("a connection");
    network.cut(addr(1), unanswered.local_addr());
    a.send_to(unanswered.local_addr(), b"ping").expect("a datagram may be lost");
    sleep(SOON).await;

    host.hooks().has_changed.store(true, Relaxed);
    a.reset_connections();
    for peer in [server, client, unanswered] {
        let (to, mut buf) = (peer.local_addr(), BytesMut::new());
        assert!(a.may_connect(to), "gossip to {to} is withheld");
        a.send_to(to, b"moved").expect("a datagram may be lost");
        let received = timeout(Duration::from_millis(100), peer.recv_from(&mut buf)).await;
        let from = received.unwrap_or_else(|_| panic!("nothing arrives at {to}"));
        assert_eq!((from.expect("a working transport"), &buf[..]), (addr(9), &b"moved"[..]));
    }
}

/// With real sockets. By its routes, the system would answer from 127.0.0.1.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn wildcard_answers_from_the_contacted_address() {
    let authority = Authority::new();
    let bind = |ip: [u8; 4], name| {
        QuicTransport::bind(SocketAddr::from((ip, 0)), authority.identity(name), Mode::Require)
    };
    let a = bind([127, 0, 0, 1], "a").await.expect("a free port");
    let b = bind([0; 4], "b").await.expect("a free port");
    for host in [2, 3] {
        a.connect(([127, 0, 0, host], b.local_addr().port()).into()).await.expect("a connection");
    }
}
