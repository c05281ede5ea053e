//! Limits the log lines about rejected peers: one per peer and reason.

use std::collections::VecDeque;
use std::hash::Hash;
use std::time::{Duration, Instant};

use crate::random::Secret;

/// Maximum remembered peers. The oldest one is dropped first.
const MAX_PEERS: usize = 256;
/// Time after which a peer is logged again.
const REPEAT_INTERVAL: Duration = Duration::from_secs(3_600);
/// Maximum lines per minute, because peers choose their names.
const MAX_PER_MINUTE: usize = 10;
const MINUTE: Duration = Duration::from_secs(60);

/// The peers that were logged.
#[derive(Debug, Default)]
pub(crate) struct PeerLog {
    /// Hashes of peers with their reasons, the oldest first.
    logged: VecDeque<(u64, Instant)>,
}

impl PeerLog {
    /// Returns true if this peer may be logged now. `peer` includes the reason. O(256).
    pub(crate) fn take_line(&mut self, peer: impl Hash, now: Instant) -> bool {
        // A collision would only hide a line, so the key need not be secret.
        let peer = Secret::default().hash(peer);
        let is_recent = |at: Instant, time: Duration| now.saturating_duration_since(at) < time;
        self.logged.retain(|(_, at)| is_recent(*at, REPEAT_INTERVAL));
        let last_minute = self.logged.iter().rev().take_while(|(_, at)| is_recent(*at, MINUTE));
        if last_minute.count() >= MAX_PER_MINUTE || self.logged.iter().any(|(it, _)| *it == peer) {
            return false;
        }
        if self.logged.len() == MAX_PEERS {
            self.logged.pop_front();
        }
        self.logged.push_back((peer, now));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_peer_is_logged_once() {
        let (mut log, mut now) = (PeerLog::default(), Instant::now());
        assert!(log.take_line("a", now) && !log.take_line("a", now) && log.take_line("b", now));
        now += REPEAT_INTERVAL;
        assert!(log.take_line("a", now));
    }

    #[test]
    fn forged_names_cannot_fill_the_log() {
        let (mut log, mut now) = (PeerLog::default(), Instant::now());
        let mut lines = 0;
        for minute in 0..100 {
            lines += (0..1_000).filter(|name| log.take_line((minute, *name), now)).count();
            assert!(log.logged.len() <= MAX_PEERS);
            now += MINUTE;
        }
        assert_eq!(lines, 100 * MAX_PER_MINUTE);
    }
}
