//! True condition of all nodes, for comparison with their views.

use swim_core::Time;
use swim_core::engine::MemberIdx;

/// Condition of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Condition {
    /// Not started, or crashed.
    Down,
    /// Running without a fault of its own.
    Up,
    /// The process is stopped (SIGSTOP): packets wait in its sockets.
    Frozen,
    /// The process runs with its timers, but packets in both directions wait.
    Held,
    /// As held, and the node stops at its first send while suspicion timers go on. This is the
    /// anomaly of the Lifeguard paper (section 5.1).
    Blocked,
}

/// True condition of one node.
#[derive(Debug, Clone, Copy)]
pub struct TruthOf {
    /// Current condition.
    pub condition: Condition,
    /// Time of the last change.
    pub since: Time,
    /// Number of starts.
    pub boot: u32,
    /// True if the node has left gracefully.
    pub left: bool,
}

/// True condition of all nodes.
#[derive(Debug, Clone, Default)]
pub struct Truth {
    nodes: Vec<TruthOf>,
}

impl Truth {
    /// Returns the true condition of one node.
    pub fn of(&self, node: MemberIdx) -> TruthOf {
        self.nodes[node.0 as usize]
    }

    /// Returns true if the node's process exists.
    pub fn is_running(&self, node: MemberIdx) -> bool {
        self.of(node).condition != Condition::Down
    }

    /// Returns true if the node runs without a fault and has not left.
    pub fn is_healthy(&self, node: MemberIdx) -> bool {
        let of = self.of(node);
        of.condition == Condition::Up && !of.left
    }

    /// Returns the number of all nodes, including crashed ones.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Returns true if there has never been a node.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Returns all nodes by index.
    pub fn iter(&self) -> impl Iterator<Item = (MemberIdx, &TruthOf)> {
        self.nodes.iter().enumerate().map(|(i, of)| (MemberIdx(i as u32), of))
    }

    pub(super) fn add(&mut self, now: Time) {
        let condition = Condition::Down;
        self.nodes.push(TruthOf { condition, since: now, boot: 0, left: false });
    }

    pub(super) fn of_mut(&mut self, node: MemberIdx) -> &mut TruthOf {
        &mut self.nodes[node.0 as usize]
    }
}
