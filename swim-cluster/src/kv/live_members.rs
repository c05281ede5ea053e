//! The live members with their keys, as one snapshot that a program can wait for.

use std::fmt;

use swim_kv::{Copies, Snapshot};
use swim_node::{MemberView, Members, Stopped};
use tokio::sync::watch;

use crate::driver::kv_view::KvView;

/// The live members with their keys, this node included; from a [`LiveMembersWatch`].
///
/// Both are of the same moment, so a member never has the keys of another of its processes. A
/// snapshot does not change, and holding it never blocks the node. Cloning is O(1).
#[derive(Clone)]
pub struct LiveMembers {
    members: Members,
    copies: Copies,
    no_keys: Snapshot,
}

impl LiveMembers {
    /// Returns each live member with its keys, sorted by name. The keys can arrive a moment after a
    /// join or a restart, and are empty until then. Members in [standby](MemberView::is_standby)
    /// are included.
    pub fn iter(&self) -> impl Iterator<Item = (&MemberView, &Snapshot)> {
        self.members.views().live().map(|member| self.with_keys(member))
    }

    /// Returns the live member of that name with its keys. O(log n).
    pub fn get(&self, name: &str) -> Option<(&MemberView, &Snapshot)> {
        let member = self.members.views().get(name).filter(|it| it.state().is_live())?;
        Some(self.with_keys(member))
    }

    /// Returns the member list of the same moment, for its ring, its quorum and its counts.
    pub fn members(&self) -> &Members {
        &self.members
    }

    fn with_keys<'a>(&'a self, member: &'a MemberView) -> (&'a MemberView, &'a Snapshot) {
        (member, self.copies.of(member.name()).unwrap_or(&self.no_keys))
    }
}

impl fmt::Debug for LiveMembers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter().map(|(member, keys)| (member.name(), keys))).finish()
    }
}

/// Follows the [`LiveMembers`]; from [`Kv::watch_live`](super::Kv::watch_live). It does not keep the
/// node running. A slow reader skips snapshots, and always gets the latest.
#[derive(Clone)]
pub struct LiveMembersWatch(pub(super) watch::Receiver<KvView>);

impl LiveMembersWatch {
    /// Returns the snapshot of this moment, or the last one of a node that has stopped. O(1).
    pub fn current(&mut self) -> LiveMembers {
        let view = self.0.borrow_and_update();
        let (members, copies) = (view.members.clone(), view.copies.clone());
        LiveMembers { members, copies, no_keys: Snapshot::default() }
    }

    /// Waits for a snapshot that this watch has not returned yet. The first call returns at once. A
    /// change can be one that your program does not care about, such as a suspicion. Cancel safe.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn changed(&mut self) -> Result<LiveMembers, Stopped> {
        self.0.changed().await.map_err(|_| Stopped)?;
        Ok(self.current())
    }

    /// Waits until `is_wanted` accepts a snapshot, which may be at once. Cancel safe.
    ///
    /// # Errors
    /// The node has stopped, and its last snapshot is not accepted.
    pub async fn wait_for(
        &mut self,
        mut is_wanted: impl FnMut(&LiveMembers) -> bool,
    ) -> Result<LiveMembers, Stopped> {
        let mut live = self.current();
        while !is_wanted(&live) {
            live = self.changed().await?;
        }
        Ok(live)
    }
}

impl fmt::Debug for LiveMembersWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LiveMembersWatch").finish_non_exhaustive()
    }
}
