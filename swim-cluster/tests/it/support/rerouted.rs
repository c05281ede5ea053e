//! Transports behind a load balancer or a firewall, or with two addresses.

use std::io;
use std::net::{IpAddr, SocketAddr};

use bytes::BytesMut;
use swim_transport::{
    Connector, Direction, Faulty, Hooked, Hooks, MemoryStream, MemoryTransport, Network, Protocol,
    Transport,
};

use super::addr;

/// Number of the address of the load balancer.
pub(crate) const BALANCER: u8 = 99;

pub(crate) type Balanced = Hooked<MemoryTransport, Balancer>;

pub(crate) struct Balancer(Box<dyn Fn() -> u8 + Send + Sync>);

impl<T: Transport> Hooks<T> for Balancer {
    async fn connect(&self, inner: &mut Connector<'_, T>, to: SocketAddr) -> io::Result<T::Stream> {
        inner.connect(if to == addr(BALANCER) { addr(self.0()) } else { to }).await
    }
}

/// `backend` returns the agent to which the load balancer passes the next stream.
pub(crate) fn balanced(
    network: &Network,
    number: u8,
    backend: impl Fn() -> u8 + Send + Sync + 'static,
) -> Balanced {
    Hooked::new(bind(network, number), Balancer(Box::new(backend)))
}

/// Returns a transport whose firewall drops datagrams.
pub(crate) fn firewalled(
    network: &Network,
    number: u8,
    drops: Direction,
) -> Faulty<MemoryTransport> {
    let transport = Faulty::new(bind(network, number), 0);
    transport.faults().block_protocol(Protocol::Udp, drops);
    transport
}

pub(crate) struct OtherSource(MemoryTransport);

impl Hooks<MemoryTransport> for OtherSource {
    fn send(
        &self,
        _: &MemoryTransport,
        from: Option<IpAddr>,
        to: SocketAddr,
        datagram: &[u8],
    ) -> io::Result<()> {
        self.0.send_from(from, to, datagram)
    }

    async fn receive(
        &self,
        inner: &MemoryTransport,
        buf: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        let mut other = BytesMut::new();
        tokio::select! {
            received = inner.recv_with_destination(buf) => received,
            received = self.0.recv_with_destination(&mut other) => {
                *buf = other;
                received
            }
        }
    }

    async fn connect(
        &self,
        _: &mut Connector<'_, MemoryTransport>,
        to: SocketAddr,
    ) -> io::Result<MemoryStream> {
        self.0.connect(to).await
    }
}

/// Returns a transport that receives at two addresses, and sends from `source`.
pub(crate) fn two_addresses(
    network: &Network,
    advertised: u8,
    source: u8,
) -> Hooked<MemoryTransport, OtherSource> {
    Hooked::new(bind(network, advertised), OtherSource(bind(network, source)))
}

fn bind(network: &Network, number: u8) -> MemoryTransport {
    network.bind(addr(number)).expect("a free address")
}
