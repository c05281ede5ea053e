//! Finds out that this node can send, but that nobody reaches its advertised port.
//!
//! Such a node finds each suspicion in the answers to its own packets, and would refute without
//! end. So it asks a member for a ping. If that fails, the node withholds its own record, and stays
//! dead for the others until a ping arrives.

use std::time::{Duration, Instant};

/// Time for which a member's "no" counts. The node asks more often, but its members may be gone.
const CLOSED_LIFETIME: Duration = Duration::from_secs(60);

/// The events since the last ping at this node's port.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OwnPort {
    #[default]
    Open,
    /// This node has refuted once, which is normal after an outage.
    Accused,
    /// It has refuted again, and none of its accusers' pings has arrived.
    InDoubt,
    /// A member has then pinged it in vain.
    Closed { until: Instant },
}

impl OwnPort {
    pub(super) fn record_refutation(&mut self) {
        match self {
            Self::Open => *self = Self::Accused,
            Self::Accused => *self = Self::InDoubt,
            Self::InDoubt | Self::Closed { .. } => {}
        }
    }

    /// Records that a member gets no answer at the advertised address.
    pub(super) fn record_no_answer(&mut self, now: Instant) {
        if self.needs_question() {
            *self = Self::Closed { until: now + CLOSED_LIFETIME };
        }
    }

    pub(super) fn needs_question(self) -> bool {
        matches!(self, Self::InDoubt | Self::Closed { .. })
    }

    #[inline]
    pub(crate) fn is_closed(self, now: Instant) -> bool {
        matches!(self, Self::Closed { until } if now < until)
    }
}
