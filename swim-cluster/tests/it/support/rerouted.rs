//! A transport behind a load balancer or a firewall.

use std::io;
use std::net::SocketAddr;

use bytes::BytesMut;
use swim_transport::{MemoryStream, MemoryTransport, Network, Transport};

use super::addr;

/// Number of the address of the load balancer.
pub(crate) const BALANCER: u8 = 99;

pub(crate) struct Rerouted {
    inner: MemoryTransport,
    /// Returns the agent to which the load balancer passes the next stream.
    backend: Box<dyn Fn() -> u8 + Send + Sync>,
    /// Whether the firewall drops inbound and outbound datagrams.
    pub(crate) drops: (bool, bool),
}

impl Rerouted {
    pub(crate) fn balanced(
        network: &Network,
        number: u8,
        backend: impl Fn() -> u8 + Send + Sync + 'static,
    ) -> Self {
        let inner = network.bind(addr(number)).expect("a free address");
        Self { inner, backend: Box::new(backend), drops: (false, false) }
    }

    pub(crate) fn firewalled(network: &Network, number: u8, drops: (bool, bool)) -> Self {
        Self { drops, ..Self::balanced(network, number, || BALANCER) }
    }
}

impl Transport for Rerouted {
    type Stream = MemoryStream;

    fn local_addr(&self) -> SocketAddr {
        self.inner.local_addr()
    }

    fn max_datagram(&self) -> usize {
        self.inner.max_datagram()
    }

    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        if self.drops.1 { Ok(()) } else { self.inner.send_to(to, datagram) }
    }

    async fn recv_from(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        loop {
            let from = self.inner.recv_from(buf).await?;
            if !self.drops.0 {
                return Ok(from);
            }
        }
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Self::Stream> {
        self.inner.connect(if to == addr(BALANCER) { addr((self.backend)()) } else { to }).await
    }

    async fn accept(&self) -> io::Result<(Self::Stream, SocketAddr)> {
        self.inner.accept().await
    }
}
