//! Finds the members that went while this agent was down. The cluster sends no event about them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use swim_cluster::{MemberState, Node};
use tokio::time::sleep;

use crate::agent::handlers::trigger::Trigger;

/// Time after the join in which further members may appear. The seed may have just started too.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// The members that were live before the restart, and have caused no event since.
pub(super) struct FormerMembers(BTreeMap<String, SocketAddr>);

impl FormerMembers {
    pub(super) fn new(members: Vec<(String, SocketAddr)>) -> Self {
        Self(members.into_iter().collect())
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn remove(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// Returns an event for each member. Those that are not `missing` are known to have left.
    pub(super) fn take_gone<'a>(
        &mut self,
        missing: &'a BTreeSet<String>,
    ) -> impl Iterator<Item = Trigger> + use<'a> {
        std::mem::take(&mut self.0).into_iter().map(|(name, address)| {
            let state = if missing.contains(&name) { MemberState::Dead } else { MemberState::Left };
            Trigger::before_start((name, address), state, BTreeMap::new())
        })
    }
}

/// Waits for the join, and returns those of the members that the node still expects. Never returns
/// if the node stops first.
pub(super) async fn missing(node: &Node, names: Vec<String>) -> BTreeSet<String> {
    let find = async {
        node.joined().await.ok()?;
        sleep(SETTLE_TIME).await;
        let (members, mut missing) = (node.members(), BTreeSet::new());
        for name in names.into_iter().filter(|name| members.get(name).is_none()) {
            if node.missing(name.as_str()).await.ok()?.is_some() {
                missing.insert(name);
            }
        }
        Some(missing)
    };
    match find.await {
        Some(missing) => missing,
        None => std::future::pending().await,
    }
}
