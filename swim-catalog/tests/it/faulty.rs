//! A transport that loses packets.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bytes::BytesMut;
use rand::{RngExt as _, SeedableRng as _};
use rand_pcg::Pcg64;
use swim_cluster::swim_transport::{MemoryStream, MemoryTransport, Transport};
use tokio::time::sleep;

use crate::support::SECOND;

/// Returns the shares of the datagrams and of the segments that are lost between two members.
type Shares = fn([u8; 2]) -> (f64, f64);

/// The losses of a whole network.
#[derive(Clone)]
pub(crate) struct Losses(Arc<Mutex<(Shares, Pcg64)>>);

impl Losses {
    pub(crate) fn none() -> Self {
        Self(Arc::new(Mutex::new((|_| (0.0, 0.0), Pcg64::seed_from_u64(1)))))
    }

    /// `shares` gets the lower number first.
    pub(crate) fn set(&self, shares: Shares) {
        self.0.lock().unwrap().0 = shares;
    }
}

pub(crate) struct Faulty(pub(crate) MemoryTransport, pub(crate) Losses);

impl Faulty {
    fn loses(&self, to: SocketAddr, is_stream: bool) -> bool {
        let mut pair = [self.local_addr(), to].map(|address| match address {
            SocketAddr::V4(address) => address.ip().octets()[3],
            SocketAddr::V6(_) => unreachable!(),
        });
        pair.sort_unstable();
        let (shares, random) = &mut *self.1.0.lock().unwrap();
        let (datagrams, segments) = shares(pair);
        random.random_bool(if is_stream { segments } else { datagrams })
    }
}

impl Transport for Faulty {
    type Stream = MemoryStream;

    fn local_addr(&self) -> SocketAddr {
        self.0.local_addr()
    }

    fn max_datagram(&self) -> usize {
        self.0.max_datagram()
    }

    fn reports_crashes(&self) -> bool {
        true
    }

    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        if self.loses(to, false) { Ok(()) } else { self.0.send_to(to, datagram) }
    }

    async fn recv_from(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        self.0.recv_from(buf).await
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<MemoryStream> {
        // A handshake and an exchange take longer than a relay, and need four segments.
        sleep(SECOND / 100).await;
        while (0..4).any(|_| self.loses(to, true)) {
            sleep(SECOND).await;
        }
        self.0.connect(to).await
    }

    async fn accept(&self) -> io::Result<(MemoryStream, SocketAddr)> {
        self.0.accept().await
    }
}
