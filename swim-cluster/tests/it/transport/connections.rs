//! A cluster whose transport opens a connection for each pair of members. Virtual time.

use std::collections::HashSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::BytesMut;
use swim_transport::{Connector, Hooked, Hooks, Network, Transport};
use tokio::time::sleep;

use crate::support::{addr, alive, over};

/// Counts the peers with a connection. If it is busy, it opens a new one only for urgent datagrams.
struct Connecting {
    peers: Mutex<HashSet<SocketAddr>>,
    is_busy: bool,
}

impl Connecting {
    fn peers(&self) -> std::sync::MutexGuard<'_, HashSet<SocketAddr>> {
        self.peers.lock().expect("no panic")
    }
}

impl<T: Transport> Hooks<T> for Connecting {
    fn send(
        &self,
        inner: &T,
        from: Option<IpAddr>,
        to: SocketAddr,
        datagram: &[u8],
    ) -> io::Result<()> {
        self.peers().insert(to);
        inner.send_from(from, to, datagram)
    }

    async fn receive(
        &self,
        inner: &T,
        buf: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        let (from, destination) = inner.recv_with_destination(buf).await?;
        self.peers().insert(from);
        Ok((from, destination))
    }

    async fn connect(&self, inner: &mut Connector<'_, T>, to: SocketAddr) -> io::Result<T::Stream> {
        self.peers().insert(to);
        inner.connect(to).await
    }

    /// As with QUIC, watches use none of these connections.
    fn reports_crashes(&self, _: &T) -> bool {
        false
    }

    fn may_connect(&self, _: &T, to: SocketAddr) -> bool {
        !self.is_busy || self.peers().contains(&to)
    }
}

/// Starts 30 members at once. Returns the connections of all of them after a second.
async fn connections_after_start(is_busy: bool) -> usize {
    const MEMBERS: u8 = 30;
    let network = Network::new();
    let (mut transports, mut agents) = (Vec::new(), Vec::new());
    for number in 1..=MEMBERS {
        let inner = network.bind(addr(number)).expect("a free address");
        let transport =
            Arc::new(Hooked::new(inner, Connecting { peers: Mutex::default(), is_busy }));
        transports.push(Arc::clone(&transport));
        agents.push(over(transport, number).spawn().await.expect("an agent"));
    }
    sleep(Duration::from_secs(1)).await;
    let connections = transports.iter().map(|transport| transport.hooks().peers().len()).sum();
    for agent in &agents {
        alive(agent, MEMBERS.into()).await;
    }
    connections
}

#[tokio::test(start_paused = true)]
async fn busy_transport_opens_connections_for_pings_only() {
    let all = connections_after_start(false).await;
    assert!(all > 800, "nearly each pair: {all}");
    let urgent = connections_after_start(true).await;
    assert!(urgent < all / 2, "{urgent} of {all}");
}
