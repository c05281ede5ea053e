//! The facts about other live members that all mechanisms read. Only the view changes them.

use std::sync::Arc;
use std::time::Instant;

use crate::guard::member_hosts::Hosts;

/// The other live members, as of the last snapshot.
#[derive(Default)]
pub(crate) struct OtherMembers {
    pub(super) hosts: Arc<Hosts>,
    pub(super) has_any: bool,
    /// When this node joined a cluster that had several members.
    pub(super) joined: Option<Instant>,
}

impl OtherMembers {
    pub(crate) fn hosts(&self) -> &Arc<Hosts> {
        &self.hosts
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.has_any
    }

    pub(crate) fn joined(&self) -> Option<Instant> {
        self.joined
    }
}
