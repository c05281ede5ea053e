//! Convergence: when no fault is active, all healthy nodes agree on the live members within a bound
//! (SWIM, section 4.1; docs/internals/protocol.md, Anti-entropy, Reconnect after a split).
//!
//! The caller says when the last fault has ended, and sets the bound. A later fault of a node
//! restarts the time. Views agree if their hashes are equal: same members at the same incarnations.

use std::collections::BTreeMap;
use std::time::Duration;

use swim_core::{MemberIdx, Time};

use super::{EndOfRun, Invariant, Violations};
use crate::node::{Io, Node};
use crate::world::{Moment, Observer, Truth};

/// Invariant of this module.
#[derive(Debug)]
pub struct Convergence {
    within: Duration,
    fault_free_since: Option<Time>,
    checked: bool,
    /// Hash of each node's view after its last call.
    hashes: BTreeMap<MemberIdx, u64>,
    violations: Violations,
}

impl Convergence {
    /// Creates the invariant: views must agree `within` this time after the last fault.
    pub fn new(within: Duration) -> Self {
        let (hashes, violations) = (BTreeMap::new(), Violations::default());
        Self { within, fault_free_since: None, checked: false, hashes, violations }
    }

    fn is_due(&self, now: Time) -> bool {
        !self.checked
            && self
                .fault_free_since
                .is_some_and(|fault_free_since| now > fault_free_since + self.within)
    }

    fn check(&mut self, now: Time, truth: &Truth) {
        self.checked = true;
        let mut node_counts: BTreeMap<u64, usize> = BTreeMap::new();
        let healthy = || self.hashes.iter().filter(|(node, _)| truth.is_healthy(**node));
        healthy().for_each(|(_, hash)| *node_counts.entry(*hash).or_default() += 1);
        let most_common =
            node_counts.iter().max_by_key(|(_, nodes)| **nodes).map(|(hash, _)| *hash);
        let differing: Vec<MemberIdx> = healthy()
            .filter(|(_, hash)| Some(**hash) != most_common)
            .map(|(node, _)| *node)
            .collect();
        for at in differing {
            let views = node_counts.len();
            self.violations.add(now, at, at, || {
                format!("its view differs from most; there are {views} different views")
            });
        }
    }
}

impl<N: Node> Observer<N> for Convergence {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N, _: &Io<N::Packet>) {
        if self.is_due(moment.now) {
            self.check(moment.now, moment.truth);
        }
        self.hashes.insert(at, node.view_hash());
    }

    fn condition_changed(&mut self, moment: Moment<'_>, node: MemberIdx) {
        self.fault_free_since = self.fault_free_since.map(|_| moment.now);
        self.checked = false;
        if !moment.truth.is_running(node) {
            self.hashes.remove(&node);
        }
    }
}

impl<N: Node> Invariant<N> for Convergence {
    fn name(&self) -> &'static str {
        "convergence"
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }

    fn faults_ended(&mut self, now: Time) {
        self.fault_free_since = Some(now);
        self.checked = false;
    }

    fn finish(&mut self, last: &EndOfRun<'_, N>) {
        self.hashes = last.nodes.iter().map(|(at, node)| (*at, node.view_hash())).collect();
        self.checked = false;
        if self.is_due(last.now) {
            self.check(last.now, last.truth);
        }
    }
}
