//! Waits for changes of the leader.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use swim_node::{MemberInfo, Members};
use tokio::sync::watch;

use super::announcement::Announcement;
use super::filtered::FilteredMembers;
use super::group::Group;
use super::roster::{Roster, leader_by_name};
use crate::context::NodeContext;
use crate::context::group_calls::{Call, Kind};
use crate::context::tasks::wait_for_change;
use crate::error::Stopped;
use crate::node::Node;

/// Time between two checks while the members do not change. A member can become stable meanwhile,
/// and a blocked node cannot report that it is blocked.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The leader in the view of one node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Leadership {
    /// The name of the leader. `None` if there is none, or if this node can see
    /// that it does not lead, as without a quorum.
    pub leader: Option<String>,
    /// Whether this node leads, with a quorum.
    pub is_leader: bool,
}

/// Follows the leader; from [`Node::watch_leader_of`] or [`Node::watch_leader`]. It does not keep
/// the node running.
#[derive(Clone)]
pub struct LeaderWatch {
    changes: watch::Receiver<Members>,
    source: Source,
    /// Set if the node is an observer of the group.
    _observer: Option<Arc<Announcement>>,
    reported: Leadership,
    node: Arc<NodeContext>,
}

#[derive(Clone)]
enum Source {
    All { members: Box<FilteredMembers>, stable_for: Duration, expected: usize },
    Callers(Box<Roster>),
}

/// # Follow the leader
impl Node {
    /// Follows the member that runs the job of [`lead`](Self::lead) for `group`. Use it to show the
    /// leader, or to forward work to it. It works on any node, and gets that node no work.
    ///
    /// ```
    /// # use swim_cluster::{Group, Node, Stopped};
    /// # async fn example(node: Node) -> Result<(), Stopped> {
    /// let mut leader = node.watch_leader_of(Group::of(5).named("reports"));
    /// loop {
    ///     println!("the leader is {:?}", leader.changed().await?.leader);
    /// }
    /// # }
    /// ```
    ///
    /// **Run a job with [`lead`](Self::lead), and not beside this watch.** After a pause of the
    /// process, the job could go on before the watch reports that the lead is lost.
    pub fn watch_leader_of(&self, group: Group) -> LeaderWatch {
        let observe = || Arc::new(Announcement::new(self, Call::OBSERVE, None));
        let observer = group.is_observer.then(observe);
        let call = group.call(Kind::Lead, 0);
        let source = Source::Callers(Box::new(Roster::new(self, group, call)));
        LeaderWatch { _observer: observer, ..LeaderWatch::new(self, source) }
    }

    /// Follows the results of [`Members::leader`] and [`Members::is_leader`], which also change
    /// with time alone. **It counts all members**, also those that do not call
    /// [`lead`](Self::lead). To find the one that runs a job, use
    /// [`watch_leader_of`](Self::watch_leader_of).
    ///
    /// ```
    /// # async fn example(node: swim_cluster::Node) -> Result<(), swim_cluster::Stopped> {
    /// let mut leader = node.watch_leader(std::time::Duration::from_secs(10), 3);
    /// println!("the leader is {:?}", leader.changed().await?.leader);
    /// # Ok(())
    /// # }
    /// ```
    pub fn watch_leader(&self, stable_for: Duration, expected: usize) -> LeaderWatch {
        let members = Box::new(FilteredMembers::new(self.outputs.members.clone(), None));
        LeaderWatch::new(self, Source::All { members, stable_for, expected })
    }
}

impl LeaderWatch {
    fn new(node: &Node, source: Source) -> Self {
        Self {
            changes: node.outputs.members.clone(),
            source,
            _observer: None,
            reported: Leadership::default(),
            node: Arc::clone(&node.context),
        }
    }

    /// Follows the leader of the members that `keep` accepts, as [`Members::filter`] does. It
    /// replaces an earlier filter, also that of a group.
    ///
    /// Let `keep` read metadata, and use [standby](Node::set_standby) for a member that is not
    /// ready. A rejected member does not count for the quorum, and a restarted one has no keys at
    /// first. So with a filter on keys, restarts of other members can interrupt the lead for up to
    /// `stable_for`. A change of a key can also leave two leaders for a second.
    ///
    /// The watch asks `keep` again for each member when the members change, and when its results
    /// are a second old. The lead follows its results without a wait for `stable_for`. If `keep`
    /// owns a [`Node`] or its `Kv`, the watch keeps that node running.
    #[must_use]
    pub fn among(mut self, keep: impl Fn(&MemberInfo) -> bool + Send + Sync + 'static) -> Self {
        let filtered = FilteredMembers::new(self.changes.clone(), Some(Arc::new(keep)));
        match &mut self.source {
            Source::All { members, .. } => **members = filtered,
            Source::Callers(roster) => roster.set_source(filtered),
        }
        self
    }

    /// Returns the state at this moment. O(n).
    pub fn current(&mut self) -> Leadership {
        let leader = match &mut self.source {
            Source::All { members, stable_for, expected } => {
                members.refresh();
                leader_by_name(members.kept(), *stable_for, *expected)
            }
            Source::Callers(roster) => {
                roster.refresh();
                roster.leader(false)
            }
        };
        let is_leader = leader == Some(&*self.node.name);
        self.reported = Leadership { leader: leader.map(str::to_owned), is_leader };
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
            let has_stopped = self.changes.has_changed().is_err();
            let current = self.current();
            if is_wanted(&current) {
                return Ok(current);
            }
            if has_stopped {
                return Err(Stopped);
            }
            // After a stop, the next round checks the last state.
            let _ = wait_for_change(&self.node, &mut self.changes, CHECK_INTERVAL).await;
        }
    }
}

impl fmt::Debug for LeaderWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LeaderWatch").field("reported", &self.reported).finish_non_exhaustive()
    }
}
