//! Logs and remembers what the process of a node has run out of.
//!
//! During a shortage, the node keeps using the sockets that are open, and so stays a member. Joins,
//! writes to the data directory and readings of certificates are repeated until they work. Members
//! whose UDP is blocked need a stream, so the node does not reach them without descriptors or
//! ports. A process that cannot allocate memory at all ends, and is reported as crashed.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use swim_transport::Shortage;
use tokio::time::Instant;

use crate::internal::lock;

/// Shortest time between two log lines about the same resource.
const LOG_PAUSE: Duration = Duration::from_secs(60);

/// The last time that a node lacked a resource of its process or host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct LastShortage {
    /// The resource that was lacking.
    pub shortage: Shortage,
    /// Time since a call last failed for that reason.
    pub ago: Duration,
}

/// The shortages of one node. Its tasks share clones.
#[derive(Debug, Clone, Default)]
pub struct ShortageLog(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    last: Option<(Shortage, Instant)>,
    count: u64,
    /// The recent log lines.
    logged: Vec<(Shortage, Instant)>,
}

impl ShortageLog {
    /// Notes that a call has failed.
    pub fn note(&self, shortage: Shortage) {
        if lock(&self.0).add(shortage, Instant::now()) {
            tracing::warn!("{shortage}: the agent goes on with what it has, and tries again");
        }
    }

    /// Returns the last shortage, if there was one.
    pub fn last(&self) -> Option<LastShortage> {
        let (shortage, at) = lock(&self.0).last?;
        Some(LastShortage { shortage, ago: at.elapsed() })
    }

    /// Returns the number of calls that have failed.
    pub(crate) fn count(&self) -> u64 {
        lock(&self.0).count
    }
}

impl State {
    /// Returns true if a log line is due.
    fn add(&mut self, shortage: Shortage, now: Instant) -> bool {
        self.last = Some((shortage, now));
        self.count += 1;
        self.logged.retain(|(_, at)| now < *at + LOG_PAUSE);
        let is_due = self.logged.iter().all(|(logged, _)| *logged != shortage);
        if is_due {
            self.logged.push((shortage, now));
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_resource_is_logged_once_a_minute() {
        let (mut state, now) = (State::default(), Instant::now());
        assert!(state.add(Shortage::Descriptors, now) && state.add(Shortage::Threads, now));
        assert!(!state.add(Shortage::Descriptors, now + LOG_PAUSE / 2));
        assert!(state.add(Shortage::Descriptors, now + LOG_PAUSE));
    }
}
