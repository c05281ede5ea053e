//! A broken promise.

use swim_core::Time;
use swim_core::engine::MemberIdx;

/// The promise that is broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::search) enum Kind {
    /// A running member was reported dead, although the two were not apart for the tolerated pause.
    FalseDeath,
    /// A failed member stayed in a list for too long.
    LateReport,
    /// A process that had ended long ago became live in a list.
    Revival,
    /// A member was listed as dead after it had left.
    DeadAfterLeave,
    /// A member stayed listed as dead, although a running one had seen it leave.
    MissedLeave,
    /// A member was listed as left, although it had neither left nor been removed.
    FalseLeave,
    /// An agent that its cluster rejects stayed ready, or did not mark its answers as stale.
    HiddenRejection,
    /// An agent was not ready and gave stale answers, although its cluster accepts it.
    FalseRejection,
    /// A process took its name back from its live replacement.
    EvictedReplacement,
    /// A rejected agent changed a record of a member that rejects it.
    ChangeByRejected,
    /// A rejected agent learned of a member from those that reject it.
    LeakedList,
    /// The lists of members differ after the last fault.
    ListsDiffer,
    /// The keys differ after the last fault.
    KeysDiffer,
    /// A process received a request or an event twice.
    RanTwice,
    /// A member ran a request for another one.
    WrongReceiver,
    /// A request had no result or a wrong one, or failed between members that were well.
    WrongResult,
    /// An event did not arrive, although its sender and its receiver were well.
    LostEvent,
    /// A query lacked an answer, although the two members were well.
    LostAnswer,
    /// Nobody led, or several members did.
    WrongLead,
    /// A member panicked, or was in a busy loop.
    Panic,
}

/// A broken promise, with the members that it concerns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::search) struct Violation {
    /// The promise.
    pub(in crate::search) kind: Kind,
    /// When it was broken.
    pub(in crate::search) at: Time,
    /// The host whose user has seen it.
    pub(in crate::search) observer: MemberIdx,
    /// The host that it is about.
    pub(in crate::search) subject: MemberIdx,
    /// One sentence for the timeline.
    pub(in crate::search) text: String,
}
