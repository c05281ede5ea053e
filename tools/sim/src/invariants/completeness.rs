//! Strong completeness: every crashed member is dead or reaped at every healthy node within a bound
//! (SWIM, sections 3 and 4.2).
//!
//! The caller sets the bound, because it grows with cluster, loss and partitions. The time starts
//! at the latest of three moments: the crash, the return of the observer to health, and the last
//! Alive update that the observer accepted. An update from before the crash may arrive late, and no
//! node can know that it is outdated. Such updates end, because none has an incarnation that the
//! member never had; see [`Resurrection`](super::Resurrection) and
//! [`OwnIncarnation`](super::OwnIncarnation). A first-hand answer does not restart the time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swim_core::{MemberIdx, MemberState, Reason, Time};

use super::views::PerNode;
use super::{EndOfRun, Invariant, Violations};
use crate::node::{Io, Node};
use crate::world::{Condition, Moment, Observer};

/// Invariant of this module.
#[derive(Debug)]
pub struct Completeness {
    within: Duration,
    crashed: BTreeMap<MemberIdx, Time>,
    /// Time at which each node accepted the last Alive update about each member.
    last_alive: PerNode<BTreeMap<MemberIdx, Time>>,
    reported: BTreeSet<(MemberIdx, MemberIdx)>,
    violations: Violations,
}

impl Completeness {
    /// Creates the invariant: crashed members must be dead everywhere `within` this time.
    pub fn new(within: Duration) -> Self {
        Self {
            within,
            crashed: BTreeMap::new(),
            last_alive: PerNode::default(),
            reported: BTreeSet::new(),
            violations: Violations::default(),
        }
    }

    fn check<N: Node>(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N) {
        if self.crashed.is_empty() || !moment.truth.is_healthy(at) {
            return;
        }
        let healthy = moment.truth.of(at).since;
        let last_alive = self.last_alive.of(at);
        for (&of, &crash) in &self.crashed {
            let since = last_alive.get(&of).map_or(healthy, |at| healthy.max(*at)).max(crash);
            let Some(state) = node.state(of).filter(|state| state.is_live()) else { continue };
            if moment.now > since + self.within && self.reported.insert((at, of)) {
                self.violations.add(moment.now, at, of, || {
                    format!("still {state}, crashed at {crash}, no Alive update since {since}")
                });
            }
        }
    }
}

impl<N: Node> Observer<N> for Completeness {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N, io: &Io<N::Packet>) {
        for change in &io.changes {
            if change.new == Some(MemberState::Alive) && change.cause.reason != Reason::FirstHand {
                self.last_alive.of(at).insert(change.member, moment.now);
            }
        }
        self.check(moment, at, node);
    }

    fn condition_changed(&mut self, moment: Moment<'_>, node: MemberIdx) {
        if moment.truth.of(node).condition == Condition::Down {
            self.crashed.insert(node, moment.now);
            self.last_alive.reset(node);
        } else {
            self.crashed.remove(&node);
        }
        self.reported.retain(|&(at, of)| at != node && of != node);
    }
}

impl<N: Node> Invariant<N> for Completeness {
    fn name(&self) -> &'static str {
        "completeness"
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }

    fn finish(&mut self, last: &EndOfRun<'_, N>) {
        let moment = Moment { now: last.now, truth: last.truth };
        for &(at, node) in last.nodes {
            self.check(moment, at, node);
        }
    }
}
