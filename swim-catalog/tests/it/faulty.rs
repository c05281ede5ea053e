//! Hooks that lose packets.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};

use rand::{RngExt as _, SeedableRng as _};
use rand_pcg::Pcg64;
use swim_cluster::swim_transport::{Connector, Hooks, Transport};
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

    pub(crate) fn set_seed(&self, seed: u64) {
        self.0.lock().unwrap().1 = Pcg64::seed_from_u64(seed);
    }

    /// `shares` gets the lower number first.
    pub(crate) fn set(&self, shares: Shares) {
        self.0.lock().unwrap().0 = shares;
    }

    fn loses(&self, ends: [SocketAddr; 2], is_stream: bool) -> bool {
        let mut pair = ends.map(|address| match address {
            SocketAddr::V4(address) => address.ip().octets()[3],
            SocketAddr::V6(_) => unreachable!(),
        });
        pair.sort_unstable();
        let (shares, random) = &mut *self.0.lock().unwrap();
        let (datagrams, segments) = shares(pair);
        random.random_bool(if is_stream { segments } else { datagrams })
    }
}

impl<T: Transport> Hooks<T> for Losses {
    fn send(
        &self,
        inner: &T,
        _: Option<IpAddr>,
        to: SocketAddr,
        datagram: &[u8],
    ) -> io::Result<()> {
        if self.loses([inner.local_addr(), to], false) {
            Ok(())
        } else {
            inner.send_to(to, datagram)
        }
    }

    async fn connect(&self, inner: &mut Connector<'_, T>, to: SocketAddr) -> io::Result<T::Stream> {
        // A handshake and an exchange take longer than a relay, and need four segments.
        sleep(SECOND / 100).await;
        while (0..4).any(|_| self.loses([inner.transport().local_addr(), to], true)) {
            sleep(SECOND).await;
        }
        inner.connect(to).await
    }
}
