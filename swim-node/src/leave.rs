//! A graceful leave. The node runs until the leave message has spread. A node that leaves while it
//! joins waits for the answer first. A seed may already list the node, and would report it as
//! failed.

use std::time::{Duration, Instant};

use swim_core::MemberState;

use crate::env::Env;
use crate::event::Event;
use crate::join::Joiner;

/// Number of gossip rounds that the node still runs after two members have received the leave
/// message. These two may be leaving as well.
const LAST_ROUNDS: u32 = 2;
/// Longest time that a leave waits for the answer to a join request.
const JOIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Progress of a leave.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Leave {
    #[default]
    NotAsked,
    /// The leave waits for the answer to a join request, at most until this time.
    AwaitsJoin(Instant),
    Sent,
    /// Two members have received the leave message, and the node stops at this time.
    Confirmed(Instant),
    Stopped,
}

impl Leave {
    pub(crate) fn is_asked(self) -> bool {
        self != Self::NotAsked
    }

    /// Returns when the next step is due.
    pub(crate) fn next_timeout(self) -> Option<Instant> {
        match self {
            Self::AwaitsJoin(at) | Self::Confirmed(at) => Some(at),
            Self::NotAsked | Self::Sent | Self::Stopped => None,
        }
    }

    pub(crate) fn start(&mut self, now: Instant) {
        if !self.is_asked() {
            *self = Self::AwaitsJoin(now + JOIN_TIMEOUT);
        }
    }

    /// Sends the leave message once no join request waits for an answer.
    pub(crate) fn send_after_join(&mut self, env: &mut Env, joiner: &mut Joiner) {
        if let Self::AwaitsJoin(latest) = *self
            && (latest <= env.now || !joiner.delays_leave(env))
        {
            self.send(env, joiner);
        }
    }

    /// Sends the events that waited for the join, and the leave message, unless that is done.
    pub(crate) fn send(&mut self, env: &mut Env, joiner: &mut Joiner) {
        if matches!(self, Self::NotAsked | Self::AwaitsJoin(_)) {
            *self = Self::Sent;
            joiner.leave(env);
            env.actions.extend(env.protocol.leave());
            env.events.push_back(Event::Leaving);
        }
    }

    /// Stops the node [`LAST_ROUNDS`] gossip rounds after the confirmations. A node that no other
    /// member can list needs none, and a single-node cluster stops at once.
    pub(crate) fn stop_when_spread(&mut self, env: &mut Env, joiner: &Joiner) {
        if *self == Self::Sent {
            let is_listed = !env.is_single_node || joiner.may_be_listed();
            let is_left = env.protocol.local_member().state == MemberState::Left;
            if env.protocol.has_left() || is_left && !is_listed {
                let rounds = if env.is_single_node { 0 } else { LAST_ROUNDS };
                *self = Self::Confirmed(env.now + env.protocol.gossip_interval() * rounds);
            }
        }
        if matches!(*self, Self::Confirmed(at) if at <= env.now) {
            *self = Self::Stopped;
            env.events.push_back(Event::Stopped);
        }
    }
}
