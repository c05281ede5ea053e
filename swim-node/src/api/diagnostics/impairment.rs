//! Why a live member's host is a poor target for requests.

use std::fmt;

/// Why a live member's host is a poor target for requests from this node; from
/// [`Members::impairment`](crate::Members::impairment).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Impairment {
    /// Many pings to the member are lost.
    Lossy,
    /// This node reaches the member neither by datagram nor by stream, although others may.
    Unreachable,
    /// The member has died more than once, and has returned only recently.
    Flapping,
}

impl Impairment {
    /// Returns the name in lower case, as interfaces print it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Lossy => "lossy",
            Self::Unreachable => "unreachable",
            Self::Flapping => "flapping",
        }
    }
}

impl fmt::Display for Impairment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}
