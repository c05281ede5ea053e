//! Logs the requests that are refused for a wrong token or an unknown user, and counts the former.
//! This module never sees a token.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use swim_cluster::internal::lock;
use swim_util::right::Obstacle;
use tokio::time::Instant;

const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of clients that are logged in one interval, each of them once.
const MAX_LOGGED: usize = 10;

/// The refusals of both HTTP listeners. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Refusals(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    count: u64,
    logged: Vec<(Option<IpAddr>, Instant)>,
    logged_obstacles: Vec<(Obstacle, Instant)>,
}

impl Refusals {
    /// Records a request. A client has no address on a Unix socket, or in a service's own server.
    pub(super) fn record(&self, client: Option<IpAddr>) {
        if self.count_and_take_line(client) {
            let client = client.map(|ip| tracing::field::display(ip.to_canonical()));
            tracing::warn!(client, total = self.count(), "refused a request with a wrong token");
        }
    }

    /// Logs a request that its user might have been allowed to send. A client that has hung up gets
    /// no answer, so only the log shows its refusal.
    pub(super) fn record_unknown_user(&self, obstacle: Obstacle) {
        let logged = &mut lock(&self.0).logged_obstacles;
        logged.retain(|(_, at)| at.elapsed() < LOG_INTERVAL);
        if !logged.iter().any(|(it, _)| *it == obstacle) {
            logged.push((obstacle, Instant::now()));
            tracing::warn!("refused a request: {}", obstacle.refusal());
        }
    }

    pub(crate) fn count(&self) -> u64 {
        lock(&self.0).count
    }

    /// Returns true if the request may be logged.
    fn count_and_take_line(&self, client: Option<IpAddr>) -> bool {
        let State { count, logged, .. } = &mut *lock(&self.0);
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
