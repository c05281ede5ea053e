//! Corrections: decides which members get a record at once, because they lack it or must refute it.

use super::merge::Origin;
use crate::engine::Merger;
use crate::engine::message::{Dest, MemberIdx, Removal, Rumor, Source};
use crate::engine::output::{Output, Profile};
use crate::member::MemberState;
use crate::time::Time;

/// Average number of members that send a leave back to its subject after they received it from
/// another member. The subject can then refute a forged leave. For an honest leave, the cost is
/// small.
const LEAVE_NOTIFIERS: usize = 3;

impl<P: Profile, O: Output<P>> Merger<'_, P, O> {
    /// Returns true if the sender of an outdated suspicion may get the refutation only from this
    /// node. That is so if this node is a *bridge* between two groups that cannot reach each other.
    /// Its gossip of the refutation may have gone only to the suspect's group.
    pub(super) fn missed_refutation(&self, now: Time, rumor: &Rumor) -> bool {
        rumor.state == MemberState::Suspect
            && rumor.member != self.cx.table.me
            && self.detection.contacts.is_bridge(now, self.cx.config.probe_interval)
    }

    /// Returns true if a live sender gossips Alive about a member that has left by itself. The
    /// sender ignored the leave because it did not know that member yet, and would see a failure.
    pub(super) fn missed_leave(&self, source: &Source<P::Address>, rumor: &Rumor) -> bool {
        let Some(record) = self.cx.table.get(rumor.member) else { return false };
        let was_forced = self.membership.forced_leaves.removal_of(rumor.member) != Removal::No;
        rumor.state == MemberState::Alive
            && record.state() == MemberState::Left
            && !was_forced
            && record.incarnation == rumor.incarnation
            && source.member.is_some_and(|sender| self.cx.table.is_live(sender))
    }

    /// Returns true if this node must notify the subject of an accusation at once. The subject can
    /// then refute the accusation before the next gossip round.
    ///
    /// The subject is notified of updates that honest members rarely send. These are updates at an
    /// unknown incarnation, and a death or forced leave without a suspicion before it. If a leave
    /// comes from others, a few random members notify the subject.
    pub(super) fn decide_notification(&mut self, origin: &Origin<P>, rumor: &Rumor) -> bool {
        let Some(record) = self.cx.table.get(rumor.member) else { return false };
        if rumor.member == self.cx.table.me || !record.is_live() {
            return false;
        }
        let forced_out = rumor.removed() != Removal::No;
        let ended = rumor.state == MemberState::Dead || forced_out;
        let without_suspicion = ended && record.state() == MemberState::Alive;
        if rumor.incarnation > record.incarnation || without_suspicion {
            return true;
        }
        let left = rumor.state == MemberState::Left && !forced_out;
        let from_others = origin.source.member != Some(rumor.member);
        // The subject counts the notification as a confirmation of its leave. A node that is
        // leaving must not confirm another leave.
        let may_notify = left && from_others && self.membership.leave.is_none();
        may_notify && self.cx.rng.below(self.cx.table.n()) < LEAVE_NOTIFIERS
    }

    /// Records the sender of a ping as a contact. The sender receives its own record if it is dead
    /// or has left here, if this node accuses it, or if it pings from a former address. An unknown
    /// sender at an address that this node reconnects to receives a view hash. Returns the sender
    /// if it is a member and gossip may follow the ack.
    #[inline]
    pub(crate) fn check_prober(&mut self, source: &Source<P::Address>) -> Option<MemberIdx> {
        let back = Dest::Address(source.address);
        let Some(member) = source.member.filter(|&member| self.cx.table.get(member).is_some())
        else {
            let may_be_reaped = self.membership.reconnect.is_lost(source.address);
            if may_be_reaped && self.cx.take_correction() {
                self.cx.send_view_hash(back, self.out);
            }
            return None;
        };
        self.detection.contacts.record_sender(member);
        // The short list of moves is checked first, because reading an address costs a cache miss.
        let is_former_address =
            self.membership.name_conflicts.moved_away(member, source.address).is_some()
                && source.address != self.cx.table.address(member);
        let is_alive = self.cx.table.state(member) == Some(MemberState::Alive);
        let must_refute =
            !is_alive && (!self.cx.table.is_live(member) || self.suspector().is_accuser_of(member));
        if (is_former_address || must_refute) && self.membership.leave.is_none() {
            self.gossiper().send_correction(member, back);
            return None;
        }
        Some(member)
    }
}
