//! Decides which live members may not receive from this node, so that a quorum can leave them out.
//!
//! New metadata or a restart ends a suspicion, but does not show that the member receives. It
//! would revive a minority that cannot send. The majority suspects such a node too, and the node
//! learns that. So a node that nobody has suspected takes each return at once.

use std::time::{Duration, Instant};

use swim_core::engine::MemberIdx;
use swim_core::{Incarnation, MemberState};

use super::Members;
use crate::members::member_view::MemberView;

/// Time by which a suspicion of this node can precede its own ones in the same fault.
const SAME_FAULT: Duration = Duration::from_secs(30);

impl Members {
    /// Returns for how long a live member has been in doubt, if it is.
    #[doc(hidden)]
    pub fn doubted_for(&self, member: &MemberView) -> Option<Duration> {
        let time = member.unanswered_for()?;
        let refuted = self.refuted.zip(self.lease.as_ref());
        let since_refutation = refuted.map(|(at, lease)| lease.now().saturating_duration_since(at));
        let was_suspected_too = since_refutation.is_some_and(|age| age <= time + SAME_FAULT);
        (member.state != MemberState::Alive || was_suspected_too).then_some(time)
    }

    /// Notes that this node has refuted a suspicion or its death.
    pub(crate) fn record_refutation(&mut self, now: Instant) {
        self.refuted = Some(now);
    }

    /// Notes that this node sends its record of this incarnation to a member, with a ping.
    pub(crate) fn await_ack(&mut self, at: MemberIdx, name: &str, incarnation: Incarnation) {
        self.change(at, name, |member| member.presence.await_ack(incarnation));
    }

    /// Notes that a member has answered a probe. Returns true if that changes the snapshot.
    pub(crate) fn record_ack(&mut self, at: MemberIdx, name: &str) -> bool {
        let ends_doubt =
            |it: &MemberView| it.state == MemberState::Alive && it.unanswered_for().is_some();
        let record = |member: &mut MemberView| {
            if ends_doubt(member) {
                member.presence.set_unanswered(None);
            }
            member.presence.record_ack();
        };
        self.at(at).is_some_and(|it| ends_doubt(it) || it.presence.is_ack_awaited())
            && self.change(at, name, record).is_some()
    }
}
