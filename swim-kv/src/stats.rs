//! Sizes and counters, for metrics.

use std::time::Duration;

use crate::limits::WriteError;

/// The state of the replication; from [`Replicator::stats`](crate::Replicator::stats).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// Members whose data this node holds, itself included.
    pub members: usize,
    /// Keys of all these members.
    pub keys: usize,
    /// Their bytes, as the limit counts them.
    pub bytes: usize,
    /// Bytes of this node's own keys and values.
    pub own_bytes: usize,
    /// Members of which a newer version is being fetched.
    pub members_behind: usize,
    /// How long the oldest of these versions has been missing.
    pub lag: Duration,
    /// Live members whose copy [is stale](crate::Copies::is_stale).
    pub members_stale: usize,
    /// Live members whose copy is old or missing because of a limit.
    pub members_over_limit: usize,
    /// Versions of other members that were applied.
    pub versions_received: u64,
    /// Versions without a valid signature, and frames that could not be read.
    pub frames_refused: u64,
    /// Writes with an invalid key.
    pub refused_key: u64,
    /// Writes with a value that is too long.
    pub refused_value: u64,
    /// Own writes and versions of others above the limit for one member.
    pub refused_member_limit: u64,
    /// Own writes and versions of others above the limit for all members.
    pub refused_total_limit: u64,
}

impl Stats {
    pub(crate) fn count(&mut self, error: WriteError) {
        match error {
            WriteError::Key { .. } => self.refused_key += 1,
            WriteError::Value { .. } => self.refused_value += 1,
            WriteError::MemberLimit { .. } => self.refused_member_limit += 1,
            WriteError::TotalLimit { .. } => self.refused_total_limit += 1,
            WriteError::Leaving => {}
        }
    }
}
