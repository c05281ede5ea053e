//! Logs and remembers what the process of a node has run out of.
//!
//! During a shortage, the node keeps using the sockets that are open, and so stays a member. Joins,
//! writes to the data directory and readings of certificates are repeated until they work. Members
//! whose UDP is blocked need a stream, so the node does not reach them without descriptors or
//! ports. A process that cannot allocate memory at all ends, and is reported as crashed.

use std::io;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use swim_transport::Shortage;
use tokio::time::Instant;

use crate::util::lock;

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
    pub(crate) fn last(&self) -> Option<LastShortage> {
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

/// Checks that this process can open a socket now. It explains the failures of libraries that do
/// not pass on the error of the system.
pub(crate) fn check_sockets() -> Result<(), Shortage> {
    open_socket(Ipv4Addr::LOCALHOST.into()).map(drop)
}

/// Returns `None` if the host has no such address or family.
pub(crate) fn open_socket(ip: IpAddr) -> Result<Option<UdpSocket>, Shortage> {
    match UdpSocket::bind((ip, 0)) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Err(Shortage::Ports),
        bound => unless_short(bound),
    }
}

/// Turns an error into `None`, unless it is a shortage.
pub(crate) fn unless_short<T>(result: io::Result<T>) -> Result<Option<T>, Shortage> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) => Shortage::of(&error).map_or(Ok(None), Err),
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
