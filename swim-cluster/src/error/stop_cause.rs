//! Why a node has stopped.

use std::fmt;

/// Why a node has stopped; from [`Node::stop_cause`](crate::Node::stop_cause).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum StopCause {
    /// The node has [left](crate::Node::leave) the cluster.
    Left,
    /// It has [stopped for a restart](crate::Node::stop_for_restart).
    Restart,
    /// It was [aborted](crate::Node::abort).
    Aborted,
    /// A part that it needs has [panicked](crate#your-code-in-the-node), such as the codec or the
    /// transport. The panic hook has reported the message.
    Panicked,
    /// Its runtime has shut down.
    RuntimeEnded,
}

impl StopCause {
    /// Returns true after a leave, and after a stop for a restart.
    pub fn is_orderly(self) -> bool {
        matches!(self, Self::Left | Self::Restart)
    }
}

impl fmt::Display for StopCause {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Left => "the node has left the cluster",
            Self::Restart => "the node has stopped for a restart",
            Self::Aborted => "the node was aborted",
            Self::Panicked => "a task of the node has panicked",
            Self::RuntimeEnded => "the runtime of the node has shut down",
        })
    }
}
