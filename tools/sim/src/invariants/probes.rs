//! Probes, reconstructed from the packets of a node.

use std::collections::BTreeMap;

use swim_core::{MemberIdx, Time};

use super::views::PerNode;
use crate::node::{Io, Sent, Via};
use crate::nodes::swim::{Item, SwimPacket};
use crate::world::Arrival;

/// Probe without an answer so far.
#[derive(Debug, Default)]
pub(super) struct Probe {
    /// Sequence numbers of its pings: direct, through relays, and by stream.
    seqs: Vec<u64>,
    /// The first of them, or the highest that was in a datagram to the member.
    latest: u64,
    /// Time at which relays were first asked, or a stream was tried.
    pub(super) indirect_since: Option<Time>,
}

impl Probe {
    /// Returns true if the ping belongs to this probe: its number is known or follows the latest
    /// one.
    fn continues_with(&self, seq: u64) -> bool {
        self.seqs.is_empty() || self.seqs.contains(&seq) || seq == self.latest + 1
    }
}

/// Latest probe of each member by each node.
///
/// A probe starts with a ping that no other node requested. It ends with an answer to one of its
/// pings, or when the next probe starts, because a failure is not always visible.
#[derive(Debug, Default)]
pub(super) struct Probes {
    open: PerNode<BTreeMap<MemberIdx, Probe>>,
    /// Members that the current packet asks the node to ping for its sender.
    relayed: Vec<MemberIdx>,
}

impl Probes {
    pub(super) fn record_received(&mut self, arrival: Arrival<'_, SwimPacket>) {
        for item in &arrival.packet.items {
            match item {
                Item::PingReq { target: Some(target), .. } => self.relayed.push(*target),
                Item::Ack { seq, member: Some(of) } => {
                    let open = self.open.of(arrival.at);
                    if open.get(of).is_some_and(|probe| probe.seqs.contains(seq)) {
                        open.remove(of);
                    }
                }
                _ => {}
            }
        }
    }

    /// Records the packets of a call. Calls `started` for each probe that starts.
    pub(super) fn record_sent(
        &mut self,
        now: Time,
        at: MemberIdx,
        io: &Io<SwimPacket>,
        mut started: impl FnMut(MemberIdx),
    ) {
        let open = self.open.of(at);
        for sent in io.sent.iter().filter(|sent| !is_from_monitor(sent)) {
            for (of, seq, direct) in pings(sent).filter(|(of, ..)| !self.relayed.contains(of)) {
                if !direct {
                    // The first ping was sent before, or this is a probe that begins by stream.
                    let probe =
                        open.entry(of).or_insert_with(|| Probe { latest: seq, ..Probe::default() });
                    probe.seqs.push(seq);
                    probe.indirect_since.get_or_insert(now);
                } else if let Some(probe) =
                    open.get_mut(&of).filter(|probe| probe.continues_with(seq))
                {
                    probe.seqs.push(seq);
                    probe.latest = seq.max(probe.latest);
                } else {
                    started(of);
                    open.insert(of, Probe { seqs: vec![seq], latest: seq, indirect_since: None });
                }
            }
        }
        self.relayed.clear();
    }

    /// Returns the open probe of a member.
    pub(super) fn get(&mut self, at: MemberIdx, of: MemberIdx) -> Option<&Probe> {
        self.open.of(at).get(&of)
    }

    /// Ends a probe that has failed.
    pub(super) fn close(&mut self, at: MemberIdx, of: MemberIdx) {
        self.open.of(at).remove(&of);
    }

    /// Deletes the probes of a node that restarts.
    pub(super) fn remove_node(&mut self, at: MemberIdx) {
        self.open.reset(at);
    }
}

/// Returns true for the ping of a monitor, which belongs to no probe. It has a bare suspicion.
fn is_from_monitor(sent: &Sent<SwimPacket>) -> bool {
    sent.packet.rumors.first().is_some_and(|it| it.member == sent.to && it.age.is_none())
}

/// Returns the pings that a packet sends or requests: member, sequence number, and true for a
/// datagram to the member itself.
fn pings(sent: &Sent<SwimPacket>) -> impl Iterator<Item = (MemberIdx, u64, bool)> {
    sent.packet.items.iter().filter_map(|item| match *item {
        Item::Ping { seq } => Some((sent.to, seq, sent.via == Via::Datagram)),
        Item::PingReq { seq, target: Some(target) } => Some((target, seq, false)),
        _ => None,
    })
}
