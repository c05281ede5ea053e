//! Incarnations only grow, and only their owner raises them (SWIM, section 4.2;
//! docs/internals/protocol.md, Member records and incarnations).
//!
//! At each node, a member's incarnation never decreases until the member is reaped. No node stores
//! or sends an incarnation that its owner has not had.

use swim_core::{Incarnation, MemberIdx};

use super::views::{PerNode, Views};
use super::{Invariant, Observed, Violations, packets};
use crate::node::Io;
use crate::nodes::swim::SwimPacket;
use crate::world::{Moment, Observer};

/// Invariant of this module.
#[derive(Debug, Default)]
pub struct OwnIncarnation {
    views: Views,
    /// Highest incarnation that each member has had, restarts included.
    own: PerNode<Incarnation>,
    violations: Violations,
}

impl OwnIncarnation {
    fn check_owner(&mut self, moment: Moment<'_>, at: MemberIdx, now: Incarnation) {
        let own = self.own.of(at);
        if now < *own {
            let before = *own;
            self.violations.add(moment.now, at, at, || {
                format!("its own incarnation fell from {before:#x} to {now:#x}")
            });
        }
        *own = now.max(*own);
    }

    fn check_other(
        &mut self,
        moment: Moment<'_>,
        at: MemberIdx,
        of: MemberIdx,
        incarnation: Incarnation,
        verb: &str,
    ) {
        let own = *self.own.of(of);
        if incarnation > own {
            self.violations.add(moment.now, at, of, || {
                format!("{verb} incarnation {incarnation:#x}, its owner never had above {own:#x}")
            });
        }
    }
}

impl<N: Observed> Observer<N> for OwnIncarnation {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N, io: &Io<SwimPacket>) {
        if let Some(own) = node.incarnation_of(at) {
            self.check_owner(moment, at, own);
        }
        for change in &io.changes {
            let (of, now) = (change.member, change.incarnation);
            let before = self.views.apply(moment.now, at, change).map(|record| record.incarnation);
            if let Some(before) = before.filter(|&before| now < before) {
                self.violations.add(moment.now, at, of, || {
                    format!("had incarnation {before:#x}, now {now:#x}")
                });
            }
            self.check_other(moment, at, of, now, "has");
        }
        for rumor in io.sent.iter().flat_map(|sent| packets::rumors(&sent.packet)) {
            self.check_other(moment, at, rumor.member, rumor.incarnation, "sends");
        }
        self.views.add_preloaded(moment, at, node);
    }

    fn condition_changed(&mut self, moment: Moment<'_>, node: MemberIdx) {
        if !moment.truth.is_running(node) {
            self.views.remove_node(node);
        }
    }
}

impl<N: Observed> Invariant<N> for OwnIncarnation {
    fn name(&self) -> &'static str {
        "own incarnation"
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }
}
