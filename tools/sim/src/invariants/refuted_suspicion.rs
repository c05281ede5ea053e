//! A refuted suspicion causes no death (SWIM, section 4.2; Lifeguard, section 4.2 for the minimum
//! time).
//!
//! A member that dies of a suspicion was Suspect at the same incarnation until then, for at least
//! the minimum time of a suspicion. Once a node has received Alive at a higher incarnation, from
//! any sender, no suspicion at a lower one expires there.

use std::collections::BTreeMap;
use std::time::Duration;

use swim_core::{Change, Incarnation, MemberIdx, MemberState, Reason};

use super::views::{PerNode, Record, Views};
use super::{Invariant, Observed, Violations, packets};
use crate::node::Io;
use crate::nodes::swim::SwimPacket;
use crate::world::{Arrival, Moment, Observer};

/// Invariant of this module.
#[derive(Debug)]
pub struct RefutedSuspicion {
    min: Duration,
    views: Views,
    /// Highest incarnation of an Alive update that each node has received about each member it
    /// knows.
    alive: PerNode<BTreeMap<MemberIdx, Incarnation>>,
    /// Alive updates in the current packet.
    alive_updates: Vec<(MemberIdx, Incarnation)>,
    violations: Violations,
}

impl RefutedSuspicion {
    /// Creates the invariant: no suspicion may end in death before `min` has passed.
    pub fn new(min: Duration) -> Self {
        Self {
            min,
            views: Views::default(),
            alive: PerNode::default(),
            alive_updates: Vec::new(),
            violations: Violations::default(),
        }
    }

    fn check_expiry(
        &mut self,
        moment: Moment<'_>,
        at: MemberIdx,
        change: &Change,
        before: Option<Record>,
    ) {
        let &Change { member: of, incarnation, .. } = change;
        let alive = self.alive.of(at).get(&of).copied().unwrap_or(0);
        let suspect = before.filter(|before| {
            before.state == MemberState::Suspect && before.incarnation == incarnation
        });
        let lasted = suspect.map(|suspect| moment.now.since(suspect.since));
        if alive > incarnation {
            self.violations.add(moment.now, at, of, || {
                format!("a suspicion at {incarnation:#x} expired, refuted at {alive:#x}")
            });
        } else if lasted.is_none() {
            self.violations.add(moment.now, at, of, || {
                format!("a suspicion at {incarnation:#x} expired, but the record was {before:?}")
            });
        } else if let Some(lasted) = lasted.filter(|&lasted| lasted < self.min) {
            let min = self.min;
            self.violations.add(moment.now, at, of, || {
                format!("a suspicion expired after {lasted:?}, minimum {min:?}")
            });
        }
    }
}

impl<N: Observed> Observer<N> for RefutedSuspicion {
    fn packet_arrived(&mut self, _: Moment<'_>, arrival: Arrival<'_, SwimPacket>) {
        let alive = packets::rumors(arrival.packet)
            .filter(|rumor| rumor.state == MemberState::Alive && rumor.member != arrival.at);
        self.alive_updates.extend(alive.map(|rumor| (rumor.member, rumor.incarnation)));
    }

    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N, io: &Io<SwimPacket>) {
        for (of, incarnation) in self.alive_updates.drain(..) {
            if node.state(of).is_some() {
                let alive = self.alive.of(at).entry(of).or_default();
                *alive = incarnation.max(*alive);
            }
        }
        for change in &io.changes {
            let before = self.views.apply(moment.now, at, change);
            if change.cause.reason == Reason::SuspicionExpired {
                self.check_expiry(moment, at, change, before);
            }
            if change.new.is_none() {
                self.alive.of(at).remove(&change.member);
            }
        }
        self.views.add_preloaded(moment, at, node);
    }

    fn condition_changed(&mut self, moment: Moment<'_>, node: MemberIdx) {
        if !moment.truth.is_running(node) {
            self.views.remove_node(node);
            self.alive.reset(node);
        }
    }
}

impl<N: Observed> Invariant<N> for RefutedSuspicion {
    fn name(&self) -> &'static str {
        "refuted suspicion"
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }
}
