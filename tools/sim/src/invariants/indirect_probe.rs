//! Indirect probe before suspicion: no member is suspected before others tried to reach it (SWIM,
//! section 3.1; docs/internals/protocol.md, A probe).
//!
//! When a failed probe makes a member Suspect, that probe must have asked relays or pinged the
//! member by stream, and must have waited for them. A node without another Alive member is exempt.

use std::time::Duration;

use swim_core::{MemberIdx, MemberState, Reason};

use super::probes::Probes;
use super::views::PerNode;
use super::{Invariant, Violations};
use crate::node::{Io, Node};
use crate::nodes::swim::SwimPacket;
use crate::world::{Arrival, Condition, Moment, Observer};

/// Invariant of this module.
#[derive(Debug)]
pub struct IndirectProbe {
    wait: Duration,
    probes: Probes,
    /// Nodes that are or just were blocked. Their loops see probes as failed although no one waited
    /// for the answers (Lifeguard, section 5.1).
    blocked: PerNode<bool>,
    violations: Violations,
}

impl IndirectProbe {
    /// Creates the invariant: relays and streams must have had `wait` before a probe fails.
    pub fn new(wait: Duration) -> Self {
        let (probes, blocked) = (Probes::default(), PerNode::default());
        Self { wait, probes, blocked, violations: Violations::default() }
    }

    fn check_failed_probe<N: Node>(
        &mut self,
        moment: Moment<'_>,
        at: MemberIdx,
        node: &N,
        of: MemberIdx,
    ) {
        let indirect_since = self.probes.get(at, of).and_then(|probe| probe.indirect_since);
        let is_alone = || {
            let alive = |member| node.state(member) == Some(MemberState::Alive);
            let mut others = moment.truth.iter().map(|(m, _)| m).filter(|&m| m != at && m != of);
            others.all(|member| !alive(member))
        };
        match indirect_since.map(|indirect_since| moment.now.since(indirect_since)) {
            None if !is_alone() => self
                .violations
                .add(moment.now, at, of, || "suspected without an indirect probe".to_owned()),
            Some(waited) if waited < self.wait => {
                let wait = self.wait;
                self.violations.add(moment.now, at, of, || {
                    format!("suspected {waited:?} after the indirect probe, minimum {wait:?}")
                });
            }
            _ => {}
        }
    }
}

impl<N: Node<Packet = SwimPacket>> Observer<N> for IndirectProbe {
    fn packet_arrived(&mut self, _: Moment<'_>, arrival: Arrival<'_, SwimPacket>) {
        self.probes.record_received(arrival);
    }

    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N, io: &Io<SwimPacket>) {
        let blocked = self.blocked.of(at);
        let was_blocked = *blocked;
        *blocked &= moment.truth.of(at).condition != Condition::Up;
        // Failed probes come first, because packets of this call may belong to the next probe.
        for change in &io.changes {
            let suspect = change.new == Some(MemberState::Suspect);
            if suspect && change.cause.reason == Reason::ProbeFailed {
                if !was_blocked {
                    self.check_failed_probe(moment, at, node, change.member);
                }
                self.probes.close(at, change.member);
            }
        }
        self.probes.record_sent(moment.now, at, io, |_| {});
    }

    fn condition_changed(&mut self, moment: Moment<'_>, node: MemberIdx) {
        match moment.truth.of(node).condition {
            Condition::Blocked => *self.blocked.of(node) = true,
            Condition::Down => {
                self.blocked.reset(node);
                self.probes.remove_node(node);
            }
            _ => {}
        }
    }
}

impl<N: Node<Packet = SwimPacket>> Invariant<N> for IndirectProbe {
    fn name(&self) -> &'static str {
        "indirect probe"
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }
}
