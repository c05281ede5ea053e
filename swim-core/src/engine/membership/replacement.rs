//! A process that was replaced leaves its name to the replacement.
//!
//! A host freezes, and another one joins under its name. When the first host resumes, it receives
//! its own name with another address and a later boot time. A forged record looks the same, and so
//! does a namesake in a merged cluster, but this node must contest those two.
//!
//! Members give a name away only while its owner does not answer. So a node takes such a record for
//! its replacement only after it was out of touch, and until members probe it again.

use super::incarnation::{RESTART, boot_epoch};
use super::merge::UpdateOrigin;
use crate::engine::Merger;
use crate::engine::message::{Rumor, Update};
use crate::engine::output::{Output, Profile};
use crate::time::Time;

/// Number of periods with a probe that show that this node still has its name. The first probes may
/// have waited in a socket, or come from members that were cut off with this node.
const PROBED_PERIODS: u8 = 10;

/// Whether the members may have given this node's name away.
#[derive(Debug, Clone, Default)]
pub(crate) struct OwnName {
    /// Whether a member has probed this node in this period.
    pub(crate) is_probed: bool,
    /// The periods with a probe that are still needed. `None` until the first one: a new process
    /// must override its earlier run, even if the clock was ahead then.
    missing_periods: Option<u8>,
}

impl OwnName {
    pub(super) fn start_period(&mut self) {
        if std::mem::take(&mut self.is_probed) {
            self.missing_periods = Some(self.missing_periods.unwrap_or(0).saturating_sub(1));
        }
    }

    /// Notes that some members may not have reached this node until now.
    pub(super) fn record_lost_contact(&mut self) {
        self.missing_periods = self.missing_periods.and(Some(PROBED_PERIODS));
    }

    fn may_be_taken(&self) -> bool {
        self.missing_periods.is_some_and(|periods| periods > 0)
    }
}

impl<P: Profile, O: Output<P>> Merger<'_, P, O> {
    /// Returns true if an update about this node describes its live replacement, and reports that.
    pub(super) fn yield_to_replacement(
        &mut self,
        now: Time,
        origin: &UpdateOrigin<P::Address>,
        update: &Update<P>,
    ) -> bool {
        let (me, own) = (self.cx.table.me, self.cx.table.own_incarnation());
        let Rumor { state, incarnation, .. } = update.rumor;
        let address = update.profile.as_ref().map(|it| it.address(me));
        // With a clock that is behind, the replacement is `RESTART` above an earlier value of `own`.
        let is_later = boot_epoch(own) > 0 && incarnation.saturating_sub(own) >= RESTART / 2;
        if !state.is_live() || !is_later || address == Some(self.cx.table.address(me)) {
            return false;
        }
        // This can be the first packet after a standstill or a split.
        if self.membership.absence.lacks_acks(now, &self.cx.config)
            || self.membership.reconnect.has_failed(origin.source.address)
        {
            self.membership.own_name.record_lost_contact();
        }
        let is_replacement = self.membership.own_name.may_be_taken();
        if is_replacement && let Some(address) = address {
            self.report_rival(address, incarnation, origin.source.member);
        }
        is_replacement
    }
}
