//! A process that was replaced leaves its name to the replacement.
//!
//! A host freezes, and another one joins under its name. When the first host resumes, it receives
//! its own name with another address and a later boot time. A forged record looks the same, and so
//! does a namesake in a merged cluster, but this node must contest those two.
//!
//! Members give a name away only while its owner does not answer. So a node takes such a record for
//! its replacement only after it was out of touch, and until members probe it again. Once it has
//! given way, it does so for as long as the replacement's record keeps arriving.
//!
//! A forged record that arrives in that time is not refuted either. It stands until the members
//! declare its address dead.

use super::Membership;
use super::incarnation::{RESTART, boot_epoch};
use super::merge::Origin;
use crate::engine::message::{Rumor, Update};
use crate::engine::output::{Output, Profile};
use crate::engine::{Engine, Merger};
use crate::time::Time;

/// Number of periods with a probe that show that this node still has its name. The first probes may
/// have waited in a socket, or come from members that were cut off with this node.
const PROBED_PERIODS: u8 = 10;
/// Number of periods after which a record that has not arrived again was forged. A replaced process
/// gets its replacement's record in each comparison of views.
const YIELD_PERIODS: u32 = 300;

/// Whether the members may have given this node's name away.
#[derive(Debug, Clone, Default)]
pub(crate) struct OwnName {
    /// Whether a member has probed this node in this period.
    pub(crate) is_probed: bool,
    /// The periods with a probe that this node still needs to be in touch again; 0 if it is.
    missing_periods: u8,
    /// The number of live members when this node was last in touch with them.
    former_size: usize,
    /// When this node last gave way, and its boot epoch then. Taking the name back raises that.
    yielded: Option<(Time, u64)>,
}

impl<P: Profile> Engine<P> {
    /// Updates whether this node is in touch with its members. After missing acks or a possible
    /// split, it is out of touch until the periods in which it is probed outnumber the others by
    /// [`PROBED_PERIODS`]. Call it at the start of a period.
    pub(super) fn note_contact(&mut self, now: Time) {
        let Membership { own_name, absence, reconnect, is_excluded, .. } = &mut self.membership;
        let live = self.cx.table.n();
        // Only failed members can be behind a split, so the former size shrinks when others leave.
        own_name.former_size = own_name.former_size.clamp(live, live + reconnect.len());
        // A group that is cut off together still has acks and probes. So the loss of more than a
        // third of the members counts as being out of touch too.
        let may_be_split = 3 * self.cx.table.alive() < 2 * own_name.former_size;
        let was_probed = std::mem::take(&mut own_name.is_probed);
        if may_be_split || absence.lacks_acks(now, &self.cx.config) {
            own_name.missing_periods = PROBED_PERIODS;
        } else if own_name.missing_periods == 0 {
            own_name.former_size = live;
        } else if was_probed && !*is_excluded {
            own_name.missing_periods -= 1;
        } else {
            // Any other period takes one back. Processes that were replaced together probe each
            // other now and then. Only a node that has its name is probed in most periods.
            own_name.missing_periods = PROBED_PERIODS.min(own_name.missing_periods + 1);
        }
    }

    /// Returns true if over half of the members have failed since this node was last in touch.
    pub(crate) fn has_lost_majority(&self) -> bool {
        2 * self.cx.table.n() < self.membership.own_name.former_size
    }

    /// Returns true if fewer members are live than when this node was last in touch.
    pub(crate) fn has_recent_loss(&self) -> bool {
        self.cx.table.n() < self.membership.own_name.former_size
    }
}

impl<P: Profile, O: Output<P>> Merger<'_, P, O> {
    /// Gives way if an update describes a later process with this node's name at another address,
    /// and this node was out of touch or has lately given way. Then records the time, reports the
    /// conflict, and returns true: the caller must not refute the update.
    pub(super) fn yield_to_replacement(&mut self, origin: &Origin<P>, update: &Update<P>) -> bool {
        let me = self.cx.table.me;
        let own = self.cx.table.own_incarnation();
        let Rumor { state, incarnation, .. } = update.rumor;
        let address = update.profile.as_ref().map(|it| it.address(me));
        // The incarnation of a later process is higher by `RESTART` or more, even if its clock is
        // behind. This node may have raised its own since then, so half of that is enough.
        let is_later = boot_epoch(own) > 0 && incarnation.saturating_sub(own) >= RESTART / 2;
        let has_own_address = address == Some(self.cx.table.address(me));
        if !state.is_live() || !is_later || has_own_address {
            return false;
        }
        let Membership { own_name, absence, .. } = &mut *self.membership;
        // A frozen process can get this packet before its next period notices the missing acks.
        let was_away =
            own_name.missing_periods > 0 || absence.lacks_acks(origin.now, &self.cx.config);
        // A node that has recently given way does so again, even if it seems to be in touch. Its
        // probes may come from other processes that were replaced with it.
        let memory = self.cx.config.probe_interval * YIELD_PERIODS;
        let has_yielded = own_name
            .yielded
            .is_some_and(|(at, epoch)| epoch == boot_epoch(own) && origin.now.since(at) < memory);
        if !was_away && !has_yielded {
            return false;
        }
        own_name.yielded = Some((origin.now, boot_epoch(own)));
        if let Some(address) = address {
            self.report_rival(address, incarnation, origin.source.member);
        }
        true
    }
}
