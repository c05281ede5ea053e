//! Membership: this node's record of each member, and everything that changes a record.

pub(crate) mod absence;
mod corrections;
pub(crate) mod force_leave;
pub(crate) mod incarnation;
pub(crate) mod incarnation_limit;
pub(crate) mod join;
pub(crate) mod leave;
pub(crate) mod local_profile;
pub(crate) mod merge;
pub(crate) mod name_conflict;
mod precedence;
pub(crate) mod reconnect;
pub(crate) mod records;
pub(crate) mod refutation;
mod replacement;
pub(crate) mod restarts;
pub(crate) mod tombstones;

use absence::Absence;
use force_leave::ForcedLeaves;
use incarnation_limit::IncarnationLimit;
use join::Join;
use leave::Leave;
use name_conflict::NameConflicts;
use reconnect::Reconnect;
use replacement::OwnName;
use restarts::Restarts;
use tombstones::Tombstones;

use super::context::Context;
use super::output::Profile;
use crate::time::Time;

/// The state of membership at one node, apart from the member table.
#[derive(Debug, Clone)]
pub(crate) struct Membership<A> {
    pub(crate) join: Join<A>,
    /// Set once this node has left.
    pub(crate) leave: Option<Leave<A>>,
    pub(crate) forced_leaves: ForcedLeaves,
    pub(crate) tombstones: Tombstones,
    pub(crate) reconnect: Reconnect<A>,
    pub(crate) name_conflicts: NameConflicts<A>,
    pub(crate) own_name: OwnName,
    pub(crate) restarts: Restarts,
    pub(crate) incarnation_limit: IncarnationLimit,
    pub(crate) last_refutation: Time,
    pub(crate) absence: Absence,
    /// Whether most members do not list this node as live, although it reaches them.
    pub(crate) is_excluded: bool,
}

impl<A: Copy + PartialEq> Membership<A> {
    pub(crate) fn new(boot_epoch: u32) -> Self {
        Self {
            join: Join::new(),
            leave: None,
            last_refutation: Time::ZERO,
            absence: Absence::new(),
            is_excluded: false,
            forced_leaves: ForcedLeaves::default(),
            tombstones: Tombstones::default(),
            reconnect: Reconnect::new(),
            name_conflicts: NameConflicts::new(),
            own_name: OwnName::default(),
            restarts: Restarts::default(),
            incarnation_limit: IncarnationLimit::new(boot_epoch),
        }
    }

    /// Returns true from this node's leave until the leave is complete.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leave.as_ref().is_some_and(|leave| !leave.complete)
    }
}

/// The handler that writes records and reports each change. Its callers decide what to write.
pub(crate) struct Records<'a, P: Profile, O> {
    pub(crate) cx: &'a mut Context<P>,
    pub(crate) membership: &'a mut Membership<P::Address>,
    pub(crate) out: &'a mut O,
}
