//! Waits for changes of the leader.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use swim_node::{MemberInfo, Members};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::error::Stopped;
use crate::node::Node;
use crate::shared::NodeContext;
use crate::tasks::sleep_until;

/// Time between two checks while the members do not change. A member can become stable meanwhile,
/// and a blocked node cannot report that it is blocked.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

type Filter = Arc<dyn Fn(&MemberInfo) -> bool + Send + Sync>;

/// The leader in the view of one node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Leadership {
    /// The name of the [leader](Members::leader), if there is one.
    pub leader: Option<String>,
    /// Whether this node [leads](Members::is_leader), with a quorum.
    pub is_leader: bool,
}

/// Follows the leader; from [`Node::watch_leader`]. It does not keep the node running.
#[derive(Clone)]
pub struct LeaderWatch {
    source: watch::Receiver<Members>,
    filter: Option<Filter>,
    /// The latest snapshot with the filter applied, which is too slow for each check.
    filtered: Option<Members>,
    stable_for: Duration,
    expected: usize,
    reported: Leadership,
    node: Arc<NodeContext>,
}

impl Node {
    /// Follows the results of [`Members::leader`] and [`Members::is_leader`], which also change
    /// with time alone.
    ///
    /// ```
    /// # async fn send_reports() {}
    /// # async fn example(node: swim_cluster::Node) -> Result<(), swim_cluster::Stopped> {
    /// let mut leader = node.watch_leader(std::time::Duration::from_secs(10), 3);
    /// loop {
    ///     leader.wait_for(|it| it.is_leader).await?;
    ///     tokio::select! {
    ///         () = send_reports() => {}
    ///         lost = leader.wait_for(|it| !it.is_leader) => drop(lost?),
    ///     }
    /// }
    /// # }
    /// ```
    pub fn watch_leader(&self, stable_for: Duration, expected: usize) -> LeaderWatch {
        LeaderWatch {
            source: self.outputs.members.clone(),
            filter: None,
            filtered: None,
            stable_for,
            expected,
            reported: Leadership::default(),
            node: Arc::clone(&self.context),
        }
    }
}

impl LeaderWatch {
    /// Follows the leader of the members that `keep` accepts, as [`Members::filter`] does.
    #[must_use]
    pub fn among(self, keep: impl Fn(&MemberInfo) -> bool + Send + Sync + 'static) -> Self {
        Self { filter: Some(Arc::new(keep)), filtered: None, ..self }
    }

    /// Returns the state at this moment. O(n).
    pub fn current(&mut self) -> Leadership {
        if self.source.has_changed().unwrap_or(true) {
            self.filtered = None;
        }
        let members = self.filtered.get_or_insert_with(|| {
            let members = self.source.borrow_and_update().clone();
            self.filter.as_ref().map(|keep| members.filter(&**keep)).unwrap_or(members)
        });
        let leader = members.leader(self.stable_for).map(|leader| leader.name.clone());
        self.reported =
            Leadership { leader, is_leader: members.is_leader(self.stable_for, self.expected) };
        self.reported.clone()
    }

    /// Waits until the state differs from the one that this watch has returned last. Before the
    /// first call, that is the state without a leader. Cancel safe.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn changed(&mut self) -> Result<Leadership, Stopped> {
        let before = self.reported.clone();
        self.wait_for(|now| *now != before).await
    }

    /// Waits until `is_wanted` accepts the state, which may be at once. Cancel safe.
    ///
    /// # Errors
    /// The node has stopped, and its last state is not accepted.
    pub async fn wait_for(
        &mut self,
        mut is_wanted: impl FnMut(&Leadership) -> bool,
    ) -> Result<Leadership, Stopped> {
        loop {
            let has_stopped = self.source.has_changed().is_err();
            let current = self.current();
            if is_wanted(&current) {
                return Ok(current);
            }
            if has_stopped {
                return Err(Stopped);
            }
            tokio::select! {
                biased;
                _ = self.source.changed() => self.filtered = None,
                () = sleep_until(&self.node, Instant::now() + CHECK_INTERVAL) => {}
            }
        }
    }
}

impl fmt::Debug for LeaderWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LeaderWatch").field("reported", &self.reported).finish_non_exhaustive()
    }
}
