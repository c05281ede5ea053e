//! Bounded retransmission: a node gossips each update at most `retransmit_mult * ceil(log10(n +
//! 1))` times (SWIM, section 4.1; docs/internals/protocol.md, Gossip).
//!
//! An update consists of a member's state and incarnation, and for a suspicion also of its
//! accusers. The count restarts when the node's record changes, or when an accuser is added:
//! another confirmation is a new update. Two cases look different than they are. A suspicion raised
//! again after a first-hand answer looks like the one before, and an added accuser may be one that
//! was removed before. An update of a node about itself goes to `fanout` members at once, even if
//! that is above the limit.
//!
//! Only gossip datagrams to random members count. The limit does not apply to updates sent to the
//! member that they are about, nor to a node's own Alive next to a view hash, which is a reconnect
//! attempt. Nor does it apply to a node's own leave, which is gossiped until members have confirmed
//! it, nor to a suspicion that goes with a ping, or at the same time to a relay that has passed on
//! an ack. Direct answers are no gossip either: a leave for an outdated Alive, a refutation for a
//! suspicion, and the record of a member that is to be pinged.
//!
//! The limit uses the largest n since the update was new, because it follows the view.

use std::collections::{BTreeMap, BTreeSet};

use swim_core::MemberState::{self, Alive, Dead, Left, Suspect};
use swim_core::{Accusers, Change, Incarnation, MemberIdx, Rumor};

use super::views::PerNode;
use super::{Invariant, Observed, Violations, packets};
use crate::node::{Io, Sent, Via};
use crate::nodes::swim::{Item, SwimPacket};
use crate::world::{Arrival, Moment, Observer};

type Content = (MemberState, Incarnation, Accusers);

/// Number of times that a node has sent its current update about a member.
#[derive(Debug)]
struct Transmissions {
    update: Content,
    times: u32,
    /// Largest cluster size while it was sent.
    n: usize,
    /// Accusers of the member after the node's last call.
    accusers: Accusers,
}

/// Invariant of this module.
#[derive(Debug)]
pub struct Retransmission {
    mult: u32,
    fanout: usize,
    sent_updates: PerNode<BTreeMap<MemberIdx, Transmissions>>,
    /// Number of live members in each node's view after its last call.
    live: PerNode<usize>,
    /// The relays that have passed on an ack to each node.
    bridges: PerNode<BTreeSet<MemberIdx>>,
    /// The direct answers that the packet at hand may get: their receiver, member and state.
    answers: Vec<(MemberIdx, MemberIdx, MemberState)>,
    violations: Violations,
}

impl Retransmission {
    /// Creates the invariant with the factor of the limit and the fan-out.
    pub fn new(mult: u32, fanout: usize) -> Self {
        Self {
            mult,
            fanout,
            sent_updates: PerNode::default(),
            live: PerNode::default(),
            bridges: PerNode::default(),
            answers: Vec::new(),
            violations: Violations::default(),
        }
    }

    fn limit(&self, n: usize) -> u32 {
        // Number of decimal digits of n: the exponent of the smallest power of ten above n.
        self.mult * (n.max(1).ilog10() + 1)
    }

    /// Resets the count of updates that are new since the last call of `at`.
    fn reset_changed<N: Observed>(&mut self, at: MemberIdx, node: &N, changes: &[Change]) {
        let sent_updates = self.sent_updates.of(at);
        for change in changes {
            sent_updates.remove(&change.member);
        }
        for (&member, sent) in sent_updates.iter_mut().filter(|(_, sent)| sent.update.0 == Suspect)
        {
            let accusers = node.accusers(member);
            if accusers.iter().any(|(accuser, _)| !sent.accusers.contains(accuser)) {
                sent.times = 0;
            }
            sent.accusers = accusers;
        }
    }

    fn count_update<N: Observed>(
        &mut self,
        moment: Moment<'_>,
        at: MemberIdx,
        node: &N,
        n: usize,
        rumor: &Rumor,
    ) {
        let update = (rumor.state, rumor.incarnation, rumor.accusers);
        let accusers = || node.accusers(rumor.member);
        let fresh = || Transmissions { update, times: 0, n, accusers: accusers() };
        let sent = self.sent_updates.of(at).entry(rumor.member).or_insert_with(fresh);
        if sent.update != update {
            *sent = fresh();
        }
        sent.times += 1;
        sent.n = sent.n.max(n);
        let (times, n) = (sent.times, sent.n);
        let at_once = if rumor.member == at { self.fanout as u32 } else { 0 };
        let max = self.limit(n).max(at_once);
        if times > max {
            let (state, incarnation, _) = update;
            self.violations.add(moment.now, at, rumor.member, || {
                format!("sent {state} at {incarnation:#x} {times} times, {max} allowed among {n}")
            });
        }
    }
}

/// Returns the updates in a packet of the node `at` that count.
fn gossiped_updates(at: MemberIdx, sent: &Sent<SwimPacket>) -> impl Iterator<Item = &Rumor> {
    let is_reconnect = sent.packet.items.iter().any(|item| matches!(item, Item::View(_)));
    let is_gossip = sent.via == Via::Datagram && !is_reconnect;
    packets::gossips(&sent.packet).flatten().filter(move |rumor| {
        let is_own_leave = rumor.member == at && rumor.state == Left;
        is_gossip && rumor.member != sent.to && !is_own_leave
    })
}

impl<N: Observed> Observer<N> for Retransmission {
    fn packet_arrived(&mut self, _: Moment<'_>, arrival: Arrival<'_, SwimPacket>) {
        let mut allow = |member, state| self.answers.push((arrival.from, member, state));
        for rumor in packets::gossips(arrival.packet).flatten() {
            match rumor.state {
                Alive => allow(rumor.member, Left),
                Suspect if rumor.member == arrival.at => allow(rumor.member, Alive),
                _ => {}
            }
        }
        for item in &arrival.packet.items {
            if matches!(*item, Item::Ack { member, .. } if member != Some(arrival.from)) {
                self.bridges.of(arrival.at).insert(arrival.from);
            }
            if let Item::PingReq { target: Some(target), .. } = *item {
                [Alive, Suspect, Dead, Left].into_iter().for_each(|state| allow(target, state));
            }
        }
    }

    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N, io: &Io<SwimPacket>) {
        // An update sent before it became new in this call counts too, with its former accusers.
        self.reset_changed(at, node, &io.changes);
        let live = self.live.of(at);
        let n = (*live).max(node.live_count()) + io.changes.len();
        *live = node.live_count();
        let answers = std::mem::take(&mut self.answers);
        let has_ping = |sent: &&Sent<SwimPacket>| {
            sent.packet.items.iter().any(|it| matches!(it, Item::Ping { .. }))
        };
        let pinged = Vec::from_iter(io.sent.iter().filter(has_ping).map(|sent| sent.to));
        for sent in &io.sent {
            let is_bridge = !pinged.is_empty() && self.bridges.of(at).contains(&sent.to);
            for rumor in gossiped_updates(at, sent) {
                let goes_with_ping =
                    rumor.state == Suspect && (pinged.contains(&sent.to) || is_bridge);
                if !goes_with_ping && !answers.contains(&(sent.to, rumor.member, rumor.state)) {
                    self.count_update(moment, at, node, n, rumor);
                }
            }
        }
    }

    fn condition_changed(&mut self, moment: Moment<'_>, node: MemberIdx) {
        if !moment.truth.is_running(node) {
            self.sent_updates.reset(node);
        }
    }
}

impl<N: Observed> Invariant<N> for Retransmission {
    fn name(&self) -> &'static str {
        "bounded retransmission"
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_counts_decimal_digits() {
        let invariant = Retransmission::new(4, 3);
        for (n, limit) in [(0, 4), (1, 4), (9, 4), (10, 8), (99, 8), (100, 12), (1_000, 16)] {
            assert_eq!(invariant.limit(n), limit, "n = {n}");
        }
    }
}
