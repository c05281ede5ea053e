//! The state of a question to the agent at an address.

use std::time::{Duration, Instant};

use swim_core::MemberId;

/// Time after which an answer no longer counts.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);
/// Time before the same question is sent again.
pub(crate) const PAUSE: Duration = Duration::from_millis(300);

/// A question to the agent at an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Question {
    /// Asks for the name of the member at this address.
    Name,
    /// Asks whether the agent knows this node as a member. Otherwise there is no answer.
    Membership,
    /// Asks whether the peer joins by datagram. Otherwise there is no answer.
    Join,
}

/// A question that was sent.
#[derive(Debug)]
pub(crate) struct OpenQuestion {
    /// Name under which the agent sent a packet; `?` if it is not known.
    pub(crate) name: MemberId,
    pub(crate) asked: Instant,
    /// Repeats that are left without a further packet from the address.
    pub(crate) repeats_left: u32,
    pub(crate) is_answered: bool,
}

impl OpenQuestion {
    /// Returns when the question is repeated, or ends.
    pub(crate) fn due(&self) -> Instant {
        self.asked + if self.repeats_left > 0 { PAUSE } else { TIMEOUT }
    }

    /// Uses up a repeat, and notes that the question is asked now. Returns false if none is left.
    pub(crate) fn take_repeat(&mut self, now: Instant) -> bool {
        if self.repeats_left == 0 {
            return false;
        }
        self.repeats_left -= 1;
        self.asked = now;
        true
    }
}
