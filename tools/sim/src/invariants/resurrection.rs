//! Outdated updates resurrect no member (SWIM, section 4.2; docs/internals/protocol.md, Member
//! records and incarnations).
//!
//! A member that is Dead or Left becomes live only at a higher incarnation. After it is reaped, any
//! update about it is accepted. But a crashed member does not come back at an incarnation at which
//! this node has already recorded its death, because tombstones outlast outdated updates. It may
//! come back at a higher one: that is an update from before the crash which arrives late.

use std::collections::BTreeMap;

use swim_core::{Change, Incarnation, MemberIdx, MemberState};

use super::views::{PerNode, Record, Views};
use super::{Invariant, Observed, Violations};
use crate::node::Io;
use crate::nodes::swim::SwimPacket;
use crate::world::{Moment, Observer};

/// Invariant of this module.
#[derive(Debug, Default)]
pub struct Resurrection {
    views: Views,
    /// Highest incarnation at which each node has recorded each member as Dead or Left.
    tombstones: PerNode<BTreeMap<MemberIdx, Incarnation>>,
    violations: Violations,
}

impl Resurrection {
    fn check_revival(
        &mut self,
        moment: Moment<'_>,
        at: MemberIdx,
        change: &Change,
        before: Option<Record>,
    ) {
        let &Change { member: of, incarnation, .. } = change;
        let dead = before.filter(|before| !before.state.is_live());
        let is_crashed = !moment.truth.is_running(of);
        let tombstone = self.tombstones.of(at).get(&of).filter(|_| is_crashed && before.is_none());
        if let Some(Record { state, incarnation: died, .. }) = dead
            && incarnation <= died
        {
            self.violations.add(moment.now, at, of, || {
                format!("was {state} at {died:#x}, live again at {incarnation:#x}")
            });
        } else if let Some(&died) = tombstone.filter(|&&died| incarnation <= died) {
            self.violations.add(moment.now, at, of, || {
                format!("crashed and recorded dead at {died:#x}, live again at {incarnation:#x}")
            });
        }
    }
}

impl<N: Observed> Observer<N> for Resurrection {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N, io: &Io<SwimPacket>) {
        for change in &io.changes {
            let before = self.views.apply(moment.now, at, change);
            match change.new {
                Some(MemberState::Dead | MemberState::Left) => {
                    let tombstone = self.tombstones.of(at).entry(change.member).or_default();
                    *tombstone = change.incarnation.max(*tombstone);
                }
                Some(MemberState::Alive | MemberState::Suspect) if change.member != at => {
                    self.check_revival(moment, at, change, before);
                }
                _ => {}
            }
        }
        self.views.add_preloaded(moment, at, node);
    }

    fn condition_changed(&mut self, moment: Moment<'_>, node: MemberIdx) {
        if !moment.truth.is_running(node) {
            self.views.remove_node(node);
            self.tombstones.reset(node);
        }
    }
}

impl<N: Observed> Invariant<N> for Resurrection {
    fn name(&self) -> &'static str {
        "no resurrection"
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }
}
