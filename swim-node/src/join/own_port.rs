//! Finds out that this node can send, but that the members do not reach its advertised port.
//!
//! Such a node finds each suspicion in the answers to its own packets, and would refute without
//! end. So it asks a member for a ping. If that fails, the node withholds its own record, and stays
//! dead for the others. A few members may be behind the same firewall, and their pings show
//! nothing.
//!
//! In a cluster of two, the outgoing firewall of the other member looks like a closed port too.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::env::Env;

/// Time for which a member's "no" counts. The node asks more often, but its members may be gone.
const CLOSED_LIFETIME: Duration = Duration::from_secs(60);
/// Time beyond the tolerated pause in which a node that withholds its record learns of its death.
const VERDICT_TIME: Duration = Duration::from_secs(15);
/// Number of members whose pings show an open port, unless half of the others are fewer.
const ENOUGH_MEMBERS: usize = 8;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum State {
    #[default]
    Open,
    /// This node has refuted once, which is normal after an outage.
    Accused,
    /// It has refuted again, and most pings of its monitors are missing.
    InDoubt,
    /// The member at this address has then pinged it in vain.
    Closed { member: SocketAddr, until: Instant },
}

/// The evidence about this node's port.
#[derive(Debug, Default)]
pub(crate) struct OwnPort {
    state: State,
    /// The members that have reached the port since it was last `Open`.
    reached_by: Vec<SocketAddr>,
    /// When the report of this node's death is due. If none comes, a *bridge* keeps the node alive:
    /// a member that reaches it, and answers for it to the others.
    verdict_due: Option<Instant>,
}

impl OwnPort {
    /// Counts a refutation of this node. The second one puts the port in doubt.
    pub(super) fn record_refutation(&mut self) {
        match self.state {
            State::Open => self.state = State::Accused,
            State::Accused => self.state = State::InDoubt,
            State::InDoubt | State::Closed { .. } => {}
        }
    }

    /// Records that a member gets no answer at the advertised address, and drops its earlier pings.
    /// A port that is in doubt or closed then counts as closed for [`CLOSED_LIFETIME`].
    pub(super) fn record_no_answer(&mut self, env: &Env, member: SocketAddr) {
        let now = env.now;
        if self.state == State::InDoubt {
            // The node withholds its record from now on, so the members should declare it dead.
            self.verdict_due = Some(now + env.protocol.tolerated_pause() + VERDICT_TIME);
        }
        self.reached_by.retain(|it| *it != member);
        if self.needs_question() {
            self.state = State::Closed { member, until: now + CLOSED_LIFETIME };
        }
    }

    pub(crate) fn record_own_death(&mut self) {
        self.verdict_due = None;
    }

    /// Records the ping of a member. Returns true if the port counts as open: this member found it
    /// closed before, enough members reach it, or this node's death is overdue.
    pub(super) fn record_ping(&mut self, env: &Env, member: SocketAddr) -> bool {
        if !self.reached_by.contains(&member) {
            self.reached_by.push(member);
        }
        let enough = (env.protocol.cluster_size() / 2).min(ENOUGH_MEMBERS);
        let was_blocked = self.blocked_member() == Some(member);
        let is_verdict_overdue = self.verdict_due.is_some_and(|due| due <= env.now);
        was_blocked || self.reached_by.len() >= enough || is_verdict_overdue
    }

    /// Returns the member that has last found the port closed.
    pub(super) fn blocked_member(&self) -> Option<SocketAddr> {
        if let State::Closed { member, .. } = self.state { Some(member) } else { None }
    }

    #[inline]
    pub(super) fn is_open(&self) -> bool {
        matches!(self.state, State::Open)
    }

    pub(super) fn needs_question(&self) -> bool {
        matches!(self.state, State::InDoubt | State::Closed { .. })
    }

    #[inline]
    pub(crate) fn is_closed(&self, now: Instant) -> bool {
        matches!(self.state, State::Closed { until, .. } if now < until)
    }
}
