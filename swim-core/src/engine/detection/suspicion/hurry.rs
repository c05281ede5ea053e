//! Decides when a node *hurries*: after a mass failure it searches and gossips faster.
//!
//! Each member starts its own clock when it learns of a suspicion. So the last report of a failed
//! zone is as late as the last suspicion that reaches a member.
//!
//! An overload or a bad network makes many suspects too, and more work would prolong an overload.
//! Those suspects refute, and failed hosts do not. So their refutation ends the hurry, and so does
//! the throttle.

/// Number of suspects that show a mass failure.
const MANY_SUSPECTS: usize = 4;
/// Number of protocol periods after a sign of an overload in which a node does not hurry.
const WARY_PERIODS: u8 = 10;

/// The recent signs that suspects may only be slow.
#[derive(Debug, Default, Clone)]
pub(crate) struct Hurry {
    wary_periods: u8,
}

impl Hurry {
    /// Records that an accused member was alive, or that this node lacks CPU time.
    pub(crate) fn hold_back(&mut self) {
        self.wary_periods = WARY_PERIODS;
    }

    #[inline]
    pub(crate) fn start_period(&mut self) {
        self.wary_periods = self.wary_periods.saturating_sub(1);
    }

    #[inline]
    pub(super) fn is_needed(&self, suspects: usize) -> bool {
        suspects >= MANY_SUSPECTS && self.wary_periods == 0
    }

    /// The state as a model checker compares it. It has no effect among few other members.
    #[cfg(feature = "model")]
    pub(crate) fn fingerprint(&self, others: usize) -> Option<u8> {
        (others >= MANY_SUSPECTS).then_some(self.wary_periods)
    }
}
