//! The public types of requests.

use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Instant;

use swim_core::{Decline, MemberId, MemberState};

/// Size limit of the payload of a request and of its answer, in bytes.
pub const MAX_REQUEST_PAYLOAD: usize = 1024 * 1024;
/// Size limit of the message of a failure, in bytes. Such a failure fits into a datagram.
pub const MAX_FAILURE_MESSAGE: usize = 1_000;

/// Identifies a call of [`NodeCore::request`](crate::NodeCore::request).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub(crate) u64);

/// A request that this node has received.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct IncomingRequest {
    /// Member that waits for the answer.
    pub from: MemberId,
    /// Name of the request.
    pub name: String,
    /// Any bytes.
    pub payload: Vec<u8>,
    /// Time from which on the member waits no longer.
    pub deadline: Instant,
    pub(crate) id: u64,
    pub(crate) interest: Interest,
}

impl IncomingRequest {
    /// Returns true if the member waits no longer. Cancel the handler when you need its place.
    pub fn is_dropped(&self) -> bool {
        self.interest.0.load(Ordering::Relaxed) >= DROPPED
    }

    /// Returns true if the node has given the place of this dropped request to another one. Cancel
    /// the handler, because the request no longer counts against the node's limits.
    pub fn is_displaced(&self) -> bool {
        self.interest.0.load(Ordering::Relaxed) == DISPLACED
    }
}

/// Whether the answer to a request is still wanted. The node shares it with the request's handler.
#[derive(Debug, Clone, Default)]
pub(crate) struct Interest(Arc<AtomicU8>);

const DROPPED: u8 = 1;
const DISPLACED: u8 = 2;

impl Interest {
    pub(crate) fn mark_dropped(&self) {
        self.0.fetch_max(DROPPED, Ordering::Relaxed);
    }

    pub(crate) fn mark_displaced(&self) {
        self.0.store(DISPLACED, Ordering::Relaxed);
    }
}

/// Reason why a request got no answer. Only after [`Gone`](Self::Gone), [`Failed`](Self::Failed),
/// [`FailedWith`](Self::FailedWith), [`TimedOut`](Self::TimedOut) and [`Stopped`](Self::Stopped)
/// may the handler have run, unless the member has restarted meanwhile. Its new process can decline
/// a request that the old one has handled.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// This node knows no member of that name.
    #[error("the member is unknown")]
    UnknownMember,
    /// The member is dead or has left, or it became so before it answered. A restart counts as a
    /// death.
    #[error("the member is {}", .0.as_str())]
    Gone(MemberState),
    /// The member is the program `swim` or a bare core, or has requests turned off.
    #[error("the member takes no requests: it is an agent or a bare core, or has them turned off")]
    Unsupported,
    /// The member has no handler of that name.
    #[error("the member has no handler for the request")]
    NoHandler,
    /// This node or the member has too many open requests, or the member is leaving. Try again
    /// later, or at another member.
    #[error("too many requests are open, or the member is leaving")]
    Overloaded,
    /// The handler has failed or panicked, or its answer is too large.
    #[error("the handler of the request has failed")]
    Failed,
    /// The handler has failed with this message, of at most [`MAX_FAILURE_MESSAGE`] bytes.
    #[error("the handler of the request has failed: {}", escape(.0))]
    FailedWith(String),
    /// No answer has arrived in time.
    #[error("the request has timed out")]
    TimedOut,
    /// The payload is above [`MAX_REQUEST_PAYLOAD`].
    #[error("a payload of {len} bytes is above the limit of {MAX_REQUEST_PAYLOAD}")]
    TooLarge {
        /// Bytes of the payload.
        len: usize,
    },
    /// The name is empty or too long.
    #[error("the name of a request must have 1 to 255 bytes")]
    InvalidName,
    /// The timeout is too long.
    #[error("the timeout of a request must be at most an hour")]
    InvalidTimeout,
    /// This node cannot send requests.
    #[error(
        "this node has no requests: they are turned off, its codec has no frames, or \
         metadata_limit leaves no room to announce them"
    )]
    TurnedOff,
    /// This node has stopped.
    #[error("the node has stopped")]
    Stopped,
}

/// Escapes the characters of a peer's text that could forge a line of a log.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        let _ = match character {
            '"' | '\'' => escaped.write_char(character),
            _ => write!(escaped, "{}", character.escape_debug()),
        };
    }
    escaped
}

impl From<Decline> for RequestError {
    fn from(why: Decline) -> Self {
        match why {
            Decline::NoHandler => Self::NoHandler,
            Decline::Busy => Self::Overloaded,
            _ => Self::Failed,
        }
    }
}
