//! Lets the head of a member's last version travel with the gossip of its leave.
//!
//! That gossip can overtake the tree. With the head in the same datagram, a node knows at once
//! whether a last write is on its way, and readers wait only then.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use swim_node::swim_core::MemberId;

use crate::fetch::Fetcher;
use crate::frame::{Frame, Heads};
use crate::store::Store;

/// Time for which a node gossips a leave.
const GOSSIP_TIME: Duration = Duration::from_secs(2);
/// More heads fit into no datagram beside their leaves.
const MAX_LEAVES: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct LastHeads {
    /// The members that have just left, this node included, with the end of that. The latest is first.
    leaves: VecDeque<(MemberId, Instant)>,
}

impl LastHeads {
    pub(crate) fn add(&mut self, member: &str, now: Instant) {
        self.leaves.truncate(MAX_LEAVES - 1);
        self.leaves.push_front((member.into(), now + GOSSIP_TIME));
    }

    /// Returns `None` if no leave is gossiped.
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.leaves.back().map(|(_, end)| *end)
    }

    pub(crate) fn run(&mut self, now: Instant) {
        self.leaves.retain(|(_, end)| now < *end);
    }

    /// Returns a frame of at most `room` bytes, if there is a head to send.
    pub(crate) fn fill(&self, store: &Store, fetcher: &Fetcher, room: usize) -> Option<Vec<u8>> {
        let mut frame = Frame::Heads(Heads::default()).encode();
        let empty = frame.len();
        for member in self.leaves.iter().map(|(member, _)| member.as_str()) {
            let head = fetcher.wanted_head(member).or_else(|| store.head(member));
            if let Some(head) = head.filter(|head| frame.len() + head.max_len() <= room) {
                head.encode(&mut frame);
            }
        }
        (frame.len() > empty).then_some(frame)
    }
}
