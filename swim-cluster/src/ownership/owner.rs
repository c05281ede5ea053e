//! The owners of shards, and the ways in which ownership ends.

use std::fmt;
use std::sync::Arc;

use swim_core::{Incarnation, MemberState};
use swim_node::internal::first_incarnation;
use swim_node::{MemberView, Members};

/// One process of a member. After a restart, the same name is an unequal `Owner`, which has none of
/// the data in memory. Compare only values that come from the same node.
///
/// A dead member that returns after this node has reaped it can be unequal without a restart.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Owner {
    name: Arc<str>,
    first_incarnation: Incarnation,
}

impl Owner {
    pub(super) fn of(member: &MemberView) -> Self {
        Self { name: member.shared_name(), first_incarnation: first_incarnation(member) }
    }

    /// Returns the name of the member, to which you can send a [request](crate::Node::request).
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn fate(&self, members: &Members) -> Fate {
        match members.views().get(&self.name) {
            Some(it) if it.has_restarted_since(self.first_incarnation) => Fate::Restarted,
            Some(it) if it.state().is_live() => Fate::Running,
            Some(it) if it.state() == MemberState::Left => Fate::Left,
            _ => Fate::Dead,
        }
    }
}

/// Writes the name.
impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.name)
    }
}

/// The present state of a [previous owner](crate::Shard::previous).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fate {
    /// The same process is live, and may still have the data.
    Running,
    /// Another process has its name.
    Restarted,
    /// It has left the cluster.
    Left,
    /// It was declared dead, or is no longer listed. It may still run.
    Dead,
}

/// Reason why this node no longer owns a [`Shard`](crate::Shard).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Lost {
    /// The ring gives the shard to this member, or to none.
    #[error("the shard has moved to {}", .0.as_ref().map_or("nobody", Owner::name).escape_debug())]
    Moved(Option<Owner>),
    /// This node does not reach a majority of the group.
    #[error("the node does not reach a majority of the group")]
    NoQuorum,
    /// This node was declared dead, or was paused or cut off for long enough.
    #[error("the node was declared dead, or was away for long enough")]
    Absent,
    /// This node has stopped.
    #[error("the node has stopped")]
    Stopped,
    /// The group works with this other count of shards, which more of its members serve.
    #[error("the group works with {0} shards, and this node has another count")]
    OtherCount(u32),
}
