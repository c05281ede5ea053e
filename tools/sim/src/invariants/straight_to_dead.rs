//! No member goes from Alive to Dead without a suspicion (SWIM, section 4.2).
//!
//! A failed probe makes a member Suspect, and only a suspicion expires. A gossiped death may come
//! without a local suspicion, but some node's suspicion has expired before, at that incarnation or
//! above.

use swim_core::{Change, Incarnation, MemberIdx, MemberState, Reason};

use super::views::PerNode;
use super::{Invariant, Violations};
use crate::node::{Io, Node};
use crate::world::{Moment, Observer};

/// Invariant of this module.
#[derive(Debug, Default)]
pub struct StraightToDead {
    /// Highest incarnation at which any node's suspicion of each member expired.
    expired: PerNode<Option<Incarnation>>,
    violations: Violations,
}

impl StraightToDead {
    fn check_death(&mut self, moment: Moment<'_>, at: MemberIdx, change: &Change) {
        let &Change { member: of, incarnation, old, .. } = change;
        let reason = change.cause.reason;
        let expired = self.expired.of(of);
        let wrong = match reason {
            Reason::SuspicionExpired | Reason::Crashed => {
                *expired = (*expired).max(Some(incarnation));
                (old != Some(MemberState::Suspect)).then_some("no suspicion came before")
            }
            Reason::ProbeFailed | Reason::FirstHand => Some("no suspicion came before"),
            _ => (*expired < Some(incarnation)).then_some("no suspicion had expired"),
        };
        if let Some(wrong) = wrong {
            self.violations.add(moment.now, at, of, || {
                format!("from {old:?} to Dead by {}: {wrong}", reason.as_str())
            });
        }
    }
}

impl<N: Node> Observer<N> for StraightToDead {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, _: &N, io: &Io<N::Packet>) {
        for change in &io.changes {
            if change.new == Some(MemberState::Dead) {
                self.check_death(moment, at, change);
            }
        }
    }
}

impl<N: Node> Invariant<N> for StraightToDead {
    fn name(&self) -> &'static str {
        "never straight to dead"
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }
}
