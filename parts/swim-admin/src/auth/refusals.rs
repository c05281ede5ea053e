//! Counts and logs the requests that have a wrong token. This module never sees a token.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use swim_cluster::internal::lock;
use tokio::time::Instant;

const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of clients that are logged in one interval, each of them once.
const MAX_LOGGED: usize = 10;

/// The refused tokens of both HTTP listeners. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Refusals(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    count: u64,
    logged: Vec<(Option<IpAddr>, Instant)>,
}

impl Refusals {
    /// Records a request. A client has no address on a Unix socket, or in a service's own server.
    pub(super) fn record(&self, client: Option<IpAddr>) {
        if self.count_and_take_line(client) {
            let client = client.map(|ip| tracing::field::display(ip.to_canonical()));
            tracing::warn!(client, total = self.count(), "refused a request with a wrong token");
        }
    }

    pub(crate) fn count(&self) -> u64 {
        lock(&self.0).count
    }

    /// Returns true if the request may be logged.
    fn count_and_take_line(&self, client: Option<IpAddr>) -> bool {
        let State { count, logged } = &mut *lock(&self.0);
        *count += 1;
        logged.retain(|(_, at)| at.elapsed() < LOG_INTERVAL);
        if logged.len() == MAX_LOGGED || logged.iter().any(|(it, _)| *it == client) {
            return false;
        }
        logged.push((client, Instant::now()));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn all_are_counted_and_few_are_logged() {
        let refusals = Refusals::default();
        let is_logged = |host: &u8| refusals.count_and_take_line(Some([10, 0, 0, *host].into()));
        assert_eq!([1, 1, 2].each_ref().map(is_logged), [true, false, true]);
        tokio::time::advance(LOG_INTERVAL).await;
        assert_eq!((1..=100).filter(is_logged).count(), MAX_LOGGED);
        assert_eq!(refusals.count(), 103);
    }
}
