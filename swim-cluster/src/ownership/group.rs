//! The settings of the members that divide work.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use swim_node::MemberInfo;

use crate::node::filtered::Filter;
use crate::util::panics::catch;

/// The members that share a [job](crate::Node::lead) or [shards](crate::Node::shards). Each of them
/// must make that call, with the same group.
///
/// **Ownership is no lock.** A job is dropped at the first doubt, but its spawned tasks and its
/// requests go on, and so does a poll in which the process pauses. Two members can also work at
/// once while their member lists differ. If that would damage data, use versions, or the fencing
/// token of a database. `docs/tasks/leader-and-ring.md` has the measured times.
#[derive(Clone)]
#[must_use]
pub struct Group {
    pub(super) size: usize,
    pub(super) filter: Option<Filter>,
    pub(super) stable_for: Duration,
}

impl Group {
    /// Creates a group that works while more than half of `size` members are live, so only on one
    /// side of a partition. Raise `size` before you add members. With 1, each side works.
    pub fn of(size: usize) -> Self {
        Self { size, filter: None, stable_for: Duration::from_secs(10) }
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

    /// Sets how long a member and the quorum must have been live before that member leads. The
    /// default of ten seconds keeps the lead from a member in a crash loop. Shards do not wait.
    pub fn stable_for(self, stable_for: Duration) -> Self {
        Self { stable_for, ..self }
    }
}

impl fmt::Debug for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { size, stable_for, .. } = self;
        let mut group = f.debug_struct("Group");
        group.field("size", size).field("stable_for", stable_for).finish_non_exhaustive()
    }
}
