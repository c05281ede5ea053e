//! Decides whether this node may act on its view of a group.

use std::sync::Arc;
use std::time::Duration;

use swim_core::MemberState;
use swim_node::{MemberView, Members};
use tokio::sync::watch;

use super::group::Group;
use super::guard::CHECK_INTERVAL;
use super::owner::Lost;
use crate::context::NodeContext;
use crate::node::Node;
use crate::node::filtered::FilteredMembers;

/// Time for which a suspect counts for the quorum. The other side of a partition needs the
/// tolerated pause for its verdicts, so a minority stops before its work is taken over.
const SUSPECT_GRACE: Duration = Duration::from_secs(1);

/// A group as this node sees it. It does not keep the node running.
pub(super) struct GroupView {
    size: usize,
    members: FilteredMembers,
    /// This node's own record at the last check.
    local: MemberView,
    ready: watch::Receiver<bool>,
    has_joined: bool,
    node: Arc<NodeContext>,
}

impl GroupView {
    pub(super) fn new(node: &Node, group: Group) -> Self {
        let members = FilteredMembers::new(node.outputs.members.clone(), group.filter);
        Self {
            size: group.size,
            local: members.all().views().local().clone(),
            members,
            ready: node.outputs.ready.clone(),
            has_joined: false,
            node: Arc::clone(&node.context),
        }
    }

    /// Returns the members of the group at the last check.
    pub(super) fn members(&self) -> &Members {
        self.members.kept()
    }

    /// Returns the members of the whole cluster at the last check.
    pub(super) fn cluster(&self) -> &Members {
        self.members.all()
    }

    /// Reads the latest snapshot. Returns whether it may differ from the last one, or else why this
    /// node must own nothing now. O(1) while nothing changes and most members are alive.
    pub(super) fn check(&mut self) -> Result<bool, Lost> {
        // Read before the members, which the node publishes first.
        self.has_joined = self.has_joined || *self.ready.borrow();
        let has_changed = self.members.refresh();
        // Read before the cause of a stop, because a stop also ends the validity.
        let is_outdated = self.members().valid_for().is_none();
        if self.node.stop_cause.get().is_some() || self.ready.has_changed().is_err() {
            return Err(Lost::Stopped);
        }
        if (has_changed && self.note_step_back()) || is_outdated {
            return Err(Lost::Absent);
        }
        if !self.has_joined || !self.has_quorum() {
            return Err(Lost::NoQuorum);
        }
        Ok(has_changed)
    }

    /// Returns the time for which the result of a check holds, unless the members change.
    pub(super) fn time_to_next_check(&self) -> Duration {
        if self.needs_suspects() {
            return CHECK_INTERVAL;
        }
        self.members().valid_for().unwrap_or_default().max(CHECK_INTERVAL)
    }

    /// Returns true if a majority of the group is live and out of standby.
    pub(super) fn has_serving_majority(&self) -> bool {
        self.members().views().live().filter(|it| !it.is_standby()).count() > self.size / 2
    }

    /// Returns true if this node has learned since the last call that it was taken for dead. Its
    /// time of being live then starts again, while that of its earlier record goes on.
    fn note_step_back(&mut self) -> bool {
        let without_break = self.local.live_for();
        self.local = self.cluster().views().local().clone();
        self.local.state().is_live() && self.local.live_for() < without_break
    }

    fn has_quorum(&self) -> bool {
        let counts =
            |it: &&MemberView| it.state() == MemberState::Alive || it.age() < SUSPECT_GRACE;
        let answering = || self.members().views().live().filter(counts).count();
        self.members().has_quorum(self.size)
            && (!self.needs_suspects() || answering() > self.size / 2)
    }

    /// Returns true if the live members are a majority only with the suspects.
    fn needs_suspects(&self) -> bool {
        let members = self.members();
        members.has_quorum(self.size) && members.count(MemberState::Alive) <= self.size / 2
    }
}
