//! Observers for experiments: how updates reach the members, and how views grow and agree.

use swim_core::engine::{Change, MemberIdx};
use swim_core::{MemberState, Time};

use crate::node::{Io, Node};
use crate::world::{Moment, Observer, World};

/// Returns true if all running nodes have the same live members, and this number of them.
pub(super) fn agree<N: Node, W: Observer<N>>(world: &World<N, W>, live: usize) -> bool {
    let Some((_, first)) = world.running().next() else { return live == 0 };
    let hash = first.view_hash();
    world.running().all(|(_, node)| node.live_count() == live && node.view_hash() == hash)
}

/// Records when the view of one node has grown to half of a size, and to all of it.
#[derive(Debug, Default)]
pub(super) struct Growth {
    of: Option<MemberIdx>,
    size: usize,
    since: Time,
    /// Seconds until the view had half of the members.
    pub(super) half: Option<f64>,
    /// Seconds until it had all of them.
    pub(super) all: Option<f64>,
}

impl Growth {
    /// Starts to follow the view of this node, up to `size` members.
    pub(super) fn follow(&mut self, of: MemberIdx, size: usize, now: Time) {
        *self = Self { of: Some(of), size, since: now, ..Self::default() };
    }
}

impl<N: Node> Observer<N> for Growth {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N, _: &Io<N::Packet>) {
        if self.of != Some(at) || self.all.is_some() {
            return;
        }
        let passed = moment.now.since(self.since).as_secs_f64();
        let live = node.live_count();
        if 2 * live >= self.size {
            self.half.get_or_insert(passed);
        }
        if live >= self.size {
            self.all = Some(passed);
        }
    }
}

/// Counts the pairs of members that know each other.
#[derive(Debug, Default)]
pub(super) struct Pairs {
    views: Vec<usize>,
    known: usize,
    nodes: usize,
    /// Times at which half of all pairs knew each other, 99 % of them, and all.
    pub(super) reached: [Option<Time>; 3],
}

impl Pairs {
    /// Creates a counter for a cluster that will have `nodes` nodes.
    pub(super) fn of(nodes: u32) -> Self {
        Self { nodes: nodes as usize, ..Self::default() }
    }

    /// Returns the share of all ordered pairs in which the first knows the second.
    pub(super) fn share(&self) -> f64 {
        self.known as f64 / (self.nodes * (self.nodes - 1)) as f64
    }
}

impl<N: Node> Observer<N> for Pairs {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N, _: &Io<N::Packet>) {
        let index = at.0 as usize;
        if self.views.len() <= index {
            self.views.resize(index + 1, 0);
        }
        // A node always knows itself, so it does not count.
        let others = node.live_count().saturating_sub(1);
        let before = std::mem::replace(&mut self.views[index], others);
        if before == others {
            return;
        }
        self.known = self.known + others - before;
        let all = self.nodes * (self.nodes - 1);
        let goals = [all.div_ceil(2), (all * 99).div_ceil(100), all];
        for (reached, goal) in self.reached.iter_mut().zip(goals) {
            if self.known >= goal {
                reached.get_or_insert(moment.now);
            }
        }
    }
}

/// Kind of update.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Kind {
    /// The member joined or came back.
    #[default]
    Alive,
    /// The member is suspected.
    Suspected,
    /// The member is dead or has left.
    Gone,
}

impl Kind {
    fn is_reported_by(self, change: &Change) -> bool {
        match self {
            Self::Alive => change.new == Some(MemberState::Alive),
            Self::Suspected => change.new == Some(MemberState::Suspect),
            Self::Gone => !change.new.is_some_and(MemberState::is_live),
        }
    }
}

/// Records when each node first receives an update about one member.
#[derive(Debug, Default)]
pub(super) struct UpdateReach {
    subject: Option<MemberIdx>,
    kind: Kind,
    since: Time,
    has_received: Vec<bool>,
    seconds: Vec<f64>,
}

impl UpdateReach {
    /// Starts to follow this kind of update about this member.
    pub(super) fn follow(&mut self, subject: MemberIdx, kind: Kind, now: Time) {
        *self = Self { subject: Some(subject), kind, since: now, ..Self::default() };
    }

    /// Returns the seconds after which each node first received it, ascending.
    pub(super) fn seconds(&self) -> &[f64] {
        &self.seconds
    }

    /// Returns the seconds after which this percentage of `others` had received it, if they have.
    pub(super) fn seconds_until(&self, percent: usize, others: usize) -> Option<f64> {
        let count = (others * percent).div_ceil(100);
        self.seconds.get(count.max(1) - 1).copied()
    }
}

impl<N: Node> Observer<N> for UpdateReach {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, _: &N, io: &Io<N::Packet>) {
        let Some(subject) = self.subject.filter(|subject| *subject != at) else { return };
        if !io.changes.iter().any(|it| it.member == subject && self.kind.is_reported_by(it)) {
            return;
        }
        let index = at.0 as usize;
        if self.has_received.len() <= index {
            self.has_received.resize(index + 1, false);
        }
        if !std::mem::replace(&mut self.has_received[index], true) {
            self.seconds.push(moment.now.since(self.since).as_secs_f64());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_of_the_others_is_rounded_up() {
        let reach = UpdateReach { seconds: vec![0.1, 0.2, 0.3], ..UpdateReach::default() };
        assert_eq!(reach.seconds_until(50, 3), Some(0.2));
        assert_eq!(reach.seconds_until(99, 3), Some(0.3));
        assert_eq!(reach.seconds_until(99, 4), None);
        assert_eq!(UpdateReach::default().seconds_until(50, 3), None);
    }
}
