//! Properties of every state, and of the end of each run without faults.

use swim_core::engine::MemberIdx;

/// Observations so far. A flag that was set stays set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Observations {
    /// A node changed a member from dead to live without a higher incarnation (SWIM, section 4.2:
    /// only an Alive with a higher incarnation overrides).
    pub(crate) resurrected: bool,
    /// A node received an Alive update, but kept a record with a lower incarnation (the same
    /// section: refutation wins).
    pub(crate) unrefuted: bool,
    /// A node has an incarnation in its view that the owner never had.
    pub(crate) invented: bool,
    /// A node reported a silent member dead before its own tolerated pause was over.
    pub(crate) early_verdict: bool,
    /// A bit for each member that a node has declared crashed by its own verdict.
    pub(crate) crash_verdicts: u8,
    /// A live member was dead in some view. This is no fault, but the search must reach it.
    pub(crate) accused: bool,
    /// A live member refuted an accusation.
    pub(crate) refuted: bool,
    /// A crashed member was dead in all views.
    pub(crate) detected: bool,
}

impl Observations {
    /// Returns true if a member other than the crashed one was declared crashed.
    pub(crate) fn has_false_crash(&self, crashed: Option<MemberIdx>) -> bool {
        self.crash_verdicts & !crashed.map_or(0, |member| 1 << member.0) != 0
    }
}

/// Remaining errors at the end of the run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct ConvergenceResult {
    /// A live member is not Alive in some view.
    pub(crate) accused: bool,
    /// The crashed member is live in some view.
    pub(crate) undetected: bool,
    /// Views differ.
    pub(crate) differ: bool,
    /// The packets caused so many others that the run was stopped.
    pub(crate) storm: bool,
    /// Observations during the run.
    pub(crate) observations: Observations,
}

impl ConvergenceResult {
    /// Returns true if there is no error.
    pub(crate) fn is_converged(&self) -> bool {
        !(self.accused || self.undetected || self.differ || self.storm)
    }
}
