//! Errors of joins, answers and round trips.

use std::{fmt, io};

/// The node has stopped: it left, was shut down, or its last handle was dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the node has stopped")]
pub struct Stopped;

/// Reason why a join failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// The list of addresses is empty.
    #[error("no address to join through")]
    NoAddress,
    /// No address answered in time.
    #[error("no answer to the join: {}", describe_seeds(.0))]
    Unanswered(Vec<Unanswered>),
    /// The node has left the cluster or is leaving it.
    #[error("the node is leaving its cluster")]
    Leaving,
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// A join that succeeded.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Joined {
    /// Number of addresses that have answered; at least one.
    pub answered: usize,
    /// Addresses that have not answered, with reasons.
    pub unanswered: Vec<Unanswered>,
}

/// An address that did not answer a join.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unanswered {
    /// Address as it was given: `host:port`.
    pub address: String,
    /// Reason, as text.
    pub why: String,
    /// Kind of the network error, such as `ConnectionRefused`, `HostUnreachable` or `TimedOut`.
    /// `None` for other reasons, and if several addresses of a name have different ones.
    pub kind: Option<io::ErrorKind>,
}

/// Reason why an address does not answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NoAnswer {
    pub(crate) why: String,
    /// As in [`Unanswered`].
    pub(crate) kind: Option<io::ErrorKind>,
}

impl<T: Into<String>> From<T> for NoAnswer {
    /// A reason that is no network error.
    fn from(why: T) -> Self {
        Self { why: why.into(), kind: None }
    }
}

impl Unanswered {
    pub(crate) fn new(address: &str, NoAnswer { why, kind }: NoAnswer) -> Self {
        Self { address: address.to_owned(), why, kind }
    }
}

/// The address with its special characters escaped, and the reason.
impl fmt::Display for Unanswered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.address.escape_debug(), self.why)
    }
}

fn describe_seeds(seeds: &[Unanswered]) -> String {
    let seeds: Vec<_> = seeds.iter().map(|it| format!("{} ({})", it.address, it.why)).collect();
    seeds.join("; ")
}

/// Reason why an answer was not sent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RespondError {
    /// This program has already answered.
    #[error("the query was already answered")]
    Answered,
    /// The timeout has passed.
    #[error("the timeout of the query has passed")]
    Late,
    /// The member that asked has left or failed.
    #[error("the member that asked has left or failed")]
    Gone,
    /// The payload is too large. The error has both sizes.
    #[error(transparent)]
    Refused(swim_core::EventError),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Reason why a round-trip time is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RoundTripError {
    /// No member has this name.
    #[error("no member {name:?}")]
    Unknown {
        /// Given name.
        name: String,
    },
    /// Both names are the same.
    #[error("no round trip from {name:?} to itself")]
    Itself {
        /// Given name.
        name: String,
    },
    /// There is no measurement, and no coordinate of the member has arrived so far.
    #[error(
        "no coordinate of {name:?} received yet: each member sends its own with one ack in \
         eight"
    )]
    NoCoordinate {
        /// The member, or this node if it has no measurement of its own.
        name: String,
    },
    /// There is no measurement, and coordinates are switched off.
    #[error("not measured, and network coordinates are switched off")]
    Off,
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}
