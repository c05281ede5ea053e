//! The settings of the members that divide work.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use swim_node::MemberInfo;
use swim_node::extension::hash_name;
use tokio::sync::watch;

use super::filtered::Filter;
use crate::context::group_calls::{Call, Kind};
use crate::util::panics::catch;

/// The members that share a [job](crate::Node::lead) or [shards](crate::Node::shards). Only
/// members with a live call get work. Each of them must pass the same group.
///
/// ```
/// # use swim_cluster::{Group, Node, Stopped};
/// # async fn send_reports() {}
/// # async fn example(node: Node) -> Result<(), Stopped> {
/// let reports = Group::of(5).named("reports");
/// let for_scaling = reports.clone(); // later, in another task: for_scaling.set_size(7)
/// node.lead(reports, send_reports).await
/// # }
/// ```
///
/// A member takes work once a quorum has answered it, after its call or the end of its standby.
/// That usually takes one round trip. Four answers are enough in any group.
///
/// The callers count for the quorum, also in [standby](crate::Node::set_standby). A group without a
/// name also counts members in standby that make no call, unless they are observers or make a
/// named call of the same kind. A member of 0.12.0 counts as a caller of each such group.
///
/// **Ownership is no lock.** A job is dropped at the first doubt, but its spawned tasks and its
/// requests go on, and so does a poll in which the process pauses. Two members can also work at
/// once while their member lists differ. If that would damage data, use versions, or the fencing
/// token of a database. `docs/tasks/leader-and-ring.md` has the measured times.
#[derive(Clone)]
#[must_use]
pub struct Group {
    pub(super) size: watch::Sender<usize>,
    pub(super) name: Option<Arc<str>>,
    pub(super) is_observer: bool,
    pub(super) filter: Option<Filter>,
    pub(super) stable_for: Duration,
}

impl Group {
    /// Creates a group that works while more than half of `size` members are live, so only on one
    /// side of a partition. Raise `size` before you add members: a node only logs a warning if
    /// the group has enough members for two quorums. With 1, each side works.
    pub fn of(size: usize) -> Self {
        let (size, stable_for) = (watch::Sender::new(size), Duration::from_secs(10));
        Self { size, name: None, is_observer: false, filter: None, stable_for }
    }

    /// Separates this group from all others. Only members that call with this name count, and a
    /// healthy leader keeps the lead when another member joins.
    ///
    /// A job and a set of shards may share a name. Two jobs or two sets may not: both calls get the
    /// same work, and the second one logs a warning.
    ///
    /// A node announces each call in its record. Eleven named sets of 1,024 shards or 15 named jobs
    /// fit beside the default [`metadata_limit`](crate::Options::metadata_limit), whatever the
    /// length of the names. A further call logs a warning, and gets no work until there is room.
    ///
    /// A new name makes a second group. `docs/tasks/leader-and-ring.md` says how to roll it out.
    pub fn named(self, name: impl Into<Arc<str>>) -> Self {
        Self { name: Some(name.into()), ..self }
    }

    /// Lets this node only find the owners, as a router does. It gets no work, and does not count
    /// for the quorum. Nor does its standby count in any unnamed group for which it makes no call.
    pub fn as_observer(self) -> Self {
        Self { is_observer: true, ..self }
    }

    /// Changes the size of this group and of all its clones, also in running calls. Other members
    /// do not learn of it, so call it on each of them.
    ///
    /// Raise the size before you add members, and lower it after you have removed them. In each
    /// step, the smaller number must be a majority of the larger one, or the work stops meanwhile.
    pub fn set_size(&self, size: usize) {
        self.size.send_replace(size);
    }

    /// Takes only the members that `keep` accepts, for example those of one role. The others own
    /// nothing and do not count for the quorum, and neither does a member for which `keep` panics.
    ///
    /// Let `keep` read metadata, and use [standby](crate::Node::set_standby) for a member that is
    /// not ready. A change of anything else can go unnoticed for the
    /// [tolerated pause](crate::NodeBuilder::tolerate_pause). `keep` must not block.
    pub fn among(self, keep: impl Fn(&MemberInfo) -> bool + Send + Sync + 'static) -> Self {
        let keep = move |member: &MemberInfo| catch(|| keep(member)).unwrap_or(false);
        Self { filter: Some(Arc::new(keep)), ..self }
    }

    /// Sets how long a member, and enough callers for a quorum, must have been live before that
    /// member leads. The default is ten seconds. Shards do not wait.
    ///
    /// The time counts from the join, and not from the call. So it keeps the lead from a member
    /// that crashes soon after each start. If your program makes its call later, start it in
    /// [standby](crate::Node::set_standby) or [name](Self::named) the group. It then does not take
    /// the lead from a healthy member at once.
    pub fn stable_for(self, stable_for: Duration) -> Self {
        Self { stable_for, ..self }
    }

    pub(super) fn call(&self, kind: Kind, count: u32) -> Call {
        Call { kind, name: self.name.as_deref().map(hash_name), count, is_active: false }
    }
}

impl fmt::Debug for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group")
            .field("size", &*self.size.borrow())
            .field("name", &self.name)
            .field("stable_for", &self.stable_for)
            .finish_non_exhaustive()
    }
}
