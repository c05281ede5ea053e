//! Decides when a check by HTTP, TCP or command runs.

use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until, timeout};

use super::capacity::Capacity;
use super::{Check, Outcome, command, http};

const DEFAULT_INTERVAL: Duration = Duration::from_secs(10);
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);

/// The runs of one check.
pub(super) struct Schedule {
    _capacity: Arc<Capacity>,
    next_start: Instant,
}

impl Schedule {
    pub(super) fn new(capacity: Arc<Capacity>) -> Self {
        Self { _capacity: capacity, next_start: Instant::now() }
    }

    /// Waits for the next result.
    pub(super) async fn next(&mut self, check: &Check) -> Outcome {
        let interval = check.interval.unwrap_or(DEFAULT_INTERVAL);
        let limit = check.timeout.unwrap_or(interval.min(DEFAULT_TIMEOUT));
        sleep_until(self.next_start).await;
        self.next_start = Instant::now() + interval;
        // An idle task should not have the memory of a TLS connection.
        let probed = timeout(limit, Box::pin(probe(check))).await;
        probed.unwrap_or_else(|_| Err(format!("no result within {limit:?}")))
    }
}

async fn probe(check: &Check) -> Outcome {
    match check {
        Check { http: Some(url), tls_skip_verify, .. } => http::get(url, *tls_skip_verify).await,
        Check { command: Some(command), .. } => command::run(command).await,
        Check { tcp, .. } => {
            let connected = TcpStream::connect(tcp.as_deref().unwrap_or_default()).await;
            connected.map(|_| "connected".to_owned()).map_err(|error| error.to_string())
        }
    }
}
