//! The state of the pings to a joining node that asks whether this node reaches it.

use std::time::{Duration, Instant};

/// Times of the pings since the question.
const PINGS: [Duration; 3] =
    [Duration::ZERO, Duration::from_millis(300), Duration::from_millis(900)];
/// Time after which a check without an answer has failed. A later ack still counts.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Time after which a question starts another check. Longer than the pause between two questions.
const VALIDITY: Duration = Duration::from_secs(8);

/// A joining node that is being pinged, or has been.
#[derive(Debug)]
pub(crate) struct Check {
    started: Instant,
    /// Whether the question has come from the host that is pinged.
    pub(crate) is_to_asking_host: bool,
    /// Number of pings that were sent.
    pings: usize,
    /// Whether the node itself answered, or another member; `None` without an answer.
    is_answered: Option<bool>,
}

/// Result of the pings to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PingResult {
    Pending,
    Answered {
        /// Whether the node had enough time to become a member.
        is_late: bool,
    },
    Unanswered,
}

impl Check {
    pub(crate) fn new(is_to_asking_host: bool, now: Instant) -> Self {
        Self { started: now, is_to_asking_host, pings: 0, is_answered: None }
    }

    /// Takes the step that is due. Returns the number of the ping to send, from 1, unless an ack
    /// has arrived. Also returns the time of the next step, or `None` if the check has expired.
    pub(crate) fn advance(&mut self, now: Instant) -> (Option<usize>, Option<Instant>) {
        let end = self.started + VALIDITY;
        if now >= end {
            return (None, None);
        }
        if self.is_answered.is_some() {
            return (None, Some(end));
        }
        self.pings += 1;
        let next_ping = PINGS.get(self.pings).map(|after| self.started + *after);
        (Some(self.pings), Some(next_ping.unwrap_or(end)))
    }

    /// Records an ack. The ack of another member at the address never replaces the joining node's.
    pub(crate) fn handle_ack(&mut self, is_joining_node: bool) {
        self.is_answered = Some(is_joining_node || self.is_answered == Some(true));
    }

    pub(crate) fn result(&self, now: Instant) -> PingResult {
        let is_late = now.duration_since(self.started) >= TIMEOUT;
        match self.is_answered {
            Some(true) => PingResult::Answered { is_late },
            None if !is_late => PingResult::Pending,
            Some(false) | None => PingResult::Unanswered,
        }
    }
}
