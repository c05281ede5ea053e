//! Observers see every call of every node and its results.

use swim_core::Time;
use swim_core::engine::MemberIdx;

use super::truth::Truth;
use crate::node::{Io, Node};

/// Time of an observation, and the true condition of the nodes.
#[derive(Debug, Clone, Copy)]
pub struct Moment<'a> {
    /// True time.
    pub now: Time,
    /// True condition of all nodes.
    pub truth: &'a Truth,
}

/// Observer of a world.
pub trait Observer<N: Node> {
    /// Called after each call of a node; `io` has its packets and the changes of its view.
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N, io: &Io<N::Packet>);
}

impl<N: Node> Observer<N> for () {
    fn node_called(&mut self, _: Moment<'_>, _: MemberIdx, _: &N, _: &Io<N::Packet>) {}
}

impl<N: Node, A: Observer<N>, B: Observer<N>> Observer<N> for (A, B) {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N, io: &Io<N::Packet>) {
        self.0.node_called(moment, at, node, io);
        self.1.node_called(moment, at, node, io);
    }
}
