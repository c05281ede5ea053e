//! A model of QUIC's connections: the first packet to a member waits for a handshake.
//!
//! It has the limits of `swim-quic`: 1,024 connections, and pauses between handshakes that are not
//! urgent. Handshake packets are not sent, so they are neither lost nor counted as traffic.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use swim_core::engine::MemberIdx;
use swim_node::TransportInfo;

use crate::nodes::identity::{member_at, name};

/// Time of a handshake in a local network, with the signatures of both peers.
const HANDSHAKE_TIME: Duration = Duration::from_millis(5);
/// Pause between two handshakes that are not urgent.
const PAUSE: Duration = Duration::from_millis(80);
const MAX_CONNECTIONS: usize = 1_024;

/// The connections of one node.
#[derive(Debug)]
pub(super) struct Connections {
    me: MemberIdx,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    now: Instant,
    /// When each connection is ready, and when it was last used.
    open: BTreeMap<MemberIdx, (Instant, Instant)>,
    next_not_urgent: Instant,
    handshakes: u64,
}

impl Connections {
    pub(super) fn new(me: MemberIdx, now: Instant) -> Self {
        let state = State { now, open: BTreeMap::new(), next_not_urgent: now, handshakes: 0 };
        Self { me, state: Mutex::new(state) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_time(&self, now: Instant) {
        self.state().now = now;
    }

    /// Returns the time for which a packet to this member waits.
    pub(super) fn send(&self, to: MemberIdx) -> Duration {
        let mut state = self.state();
        state.handshakes += u64::from(!state.open.contains_key(&to));
        state.use_connection(to, HANDSHAKE_TIME)
    }

    pub(super) fn receive(&self, from: MemberIdx) {
        self.state().use_connection(from, Duration::ZERO);
    }

    /// Returns the number of handshakes that this node has started.
    pub(super) fn handshakes(&self) -> u64 {
        self.state().handshakes
    }
}

impl State {
    fn use_connection(&mut self, peer: MemberIdx, time_to_open: Duration) -> Duration {
        let now = self.now;
        let (ready, used) = self.open.entry(peer).or_insert((now + time_to_open, now));
        *used = now;
        let wait = ready.saturating_duration_since(now);
        if self.open.len() > MAX_CONNECTIONS
            && let Some((&oldest, _)) = self.open.iter().min_by_key(|(_, (_, used))| *used)
        {
            self.open.remove(&oldest);
        }
        wait
    }
}

impl TransportInfo for Connections {
    fn needs_handshakes(&self) -> bool {
        true
    }

    fn may_connect(&self, to: SocketAddr) -> bool {
        if self.has_validated(to) {
            return true;
        }
        let mut state = self.state();
        let is_due = state.next_not_urgent <= state.now;
        if is_due {
            state.next_not_urgent = state.now + PAUSE;
        }
        is_due
    }

    fn has_validated(&self, peer: SocketAddr) -> bool {
        self.state().open.contains_key(&member_at(peer))
    }

    fn reports_crashes(&self) -> bool {
        false
    }

    fn authenticated_names(&self, peer: SocketAddr) -> Option<Arc<[String]>> {
        let is_known = member_at(peer) == self.me || self.has_validated(peer);
        Some(is_known.then(|| name(member_at(peer))).into_iter().collect())
    }

    /// A signature is the name of its author, padded to the usual length.
    fn sign(&self, _: &[u8]) -> Option<Vec<u8>> {
        Some(format!("{:400}", name(self.me)).into_bytes())
    }

    fn verify(&self, _: &[u8], signature: &[u8]) -> Option<Arc<[String]>> {
        Some([std::str::from_utf8(signature).ok()?.trim_end().to_owned()].into())
    }
}
