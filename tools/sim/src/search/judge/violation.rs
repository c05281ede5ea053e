//! A broken promise.

use swim_core::{MemberIdx, Time};

/// The promise that is broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::search) enum Kind {
    /// A running member was reported dead, although the two were not apart for the tolerated pause.
    FalseDeath,
    /// The same after a proxy has closed the watch. The manual allows this coincidence.
    ProxyLikeCrash,
    /// The same after a firewall began to reject during a crash. The manual allows this too.
    FirewallLikeCrash,
    /// A failed member stayed in a list for too long.
    LateReport,
    /// A member was listed as dead after it had left.
    DeadAfterLeave,
    /// The lists of members differ after the last fault.
    ListsDiffer,
    /// The keys differ after the last fault.
    KeysDiffer,
    /// A process received a request or an event twice.
    RanTwice,
    /// A member ran a request for another one.
    WrongReceiver,
    /// A request had no result or a wrong one, or timed out without any fault on its way.
    WrongResult,
    /// A member panicked, or was in a busy loop.
    Panic,
}

impl Kind {
    pub(in crate::search) fn is_coincidence(self) -> bool {
        matches!(self, Self::ProxyLikeCrash | Self::FirewallLikeCrash)
    }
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
