//! Since when each member has been silent for a node, as an observer of its packets sees it.

use std::hash::{Hash, Hasher};
use std::time::Duration;

use swim_core::engine::MemberIdx;
use swim_core::{MemberState, Reason, Seq, Time};
use swim_sim::node::Io;
use swim_sim::nodes::swim::{Item, SwimPacket};

/// For each member, the time and the sequence number of its first unanswered ping. A gossiped
/// suspicion counts as such a ping.
#[derive(Debug, Clone)]
pub(crate) struct Silences {
    tolerated: Duration,
    since: Vec<Option<(Time, u64)>>,
}

impl Silences {
    pub(crate) fn new(tolerated: Duration, members: u32) -> Self {
        Self { tolerated, since: vec![None; members as usize] }
    }

    /// Ends the silence of the members that answer in this packet and are not suspect.
    pub(crate) fn record_acks(
        &mut self,
        packet: &SwimPacket,
        is_alive: impl Fn(MemberIdx) -> bool,
    ) {
        for item in &packet.items {
            if let Item::Ack { seq, member: Some(member) } = *item
                && let Seq::Probe(number) | Seq::TryStream(number) = Seq::read(seq)
                && is_alive(member)
            {
                self.since[member.0 as usize].take_if(|&mut (_, first)| number >= first);
            }
        }
    }

    /// Records the results of a call. Returns true if a silent member has died within the pause,
    /// whether by the node's own timer or by the verdict of another member.
    pub(crate) fn record_results(&mut self, now: Time, io: &Io<SwimPacket>) -> bool {
        for sent in &io.sent {
            for item in &sent.packet.items {
                if let Item::Ping { seq } = *item {
                    self.since[sent.to.0 as usize].get_or_insert((now, seq));
                }
            }
        }
        let mut is_early = false;
        for change in &io.changes {
            let since = &mut self.since[change.member.0 as usize];
            let is_death = change.new == Some(MemberState::Dead)
                && change.old.is_some_and(MemberState::is_live);
            if change.new == Some(MemberState::Suspect) {
                since.get_or_insert((now, 0));
            } else if is_death && change.cause.reason != Reason::Crashed {
                is_early |= since.is_none_or(|(since, _)| now.since(since) < self.tolerated);
            }
        }
        is_early && !self.tolerated.is_zero()
    }

    /// Hashes the rest of each member's tolerated pause.
    pub(crate) fn fingerprint(&self, now: Time, to: &mut impl Hasher) {
        for since in self.since.iter().filter(|_| !self.tolerated.is_zero()) {
            since.map(|(since, _)| (since + self.tolerated).since(now)).hash(to);
        }
    }
}
