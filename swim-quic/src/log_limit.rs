//! Limits log lines about peers to one a minute for each address.
//!
//! `swim-node` has a limiter too, but a transport must not depend on it.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

const PERIOD: Duration = Duration::from_secs(60);
/// Addresses that are logged in one period. Further ones are not.
const MAX_PEERS: usize = 16;

/// The addresses that were logged in this period.
#[derive(Debug, Default)]
pub(crate) struct LogLimit(Mutex<(Option<Instant>, HashSet<SocketAddr>)>);

impl LogLimit {
    /// Returns true if a line about this peer may be logged.
    pub(crate) fn take_line(&self, peer: SocketAddr) -> bool {
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (since, peers) = &mut *logged;
        if since.is_none_or(|since| since.elapsed() >= PERIOD) {
            *since = Some(Instant::now());
            peers.clear();
        }
        peers.len() < MAX_PEERS && peers.insert(peer)
    }
}
