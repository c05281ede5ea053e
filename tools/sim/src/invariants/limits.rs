//! Limits computed from a configuration, and the invariants that nodes stay within them.

use std::collections::BTreeSet;
use std::time::Duration;

use swim_core::{MemberIdx, MemberState, Options};

use super::{Invariant, Violations, packets};
use crate::node::{Io, Node, Sent, Via};
use crate::nodes::swim::SwimPacket;
use crate::world::{Moment, Observer};

/// Bounds that follow from a configuration, by the formulas of docs/internals/protocol.md.
///
/// Times are true times, so nodes with a fast clock may stay below the minimum ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of members that one gossip round reaches.
    pub fanout: usize,
    /// Maximum number of updates in one `Gossip`.
    pub max_piggyback: usize,
    /// Maximum size of a datagram in bytes, envelope included.
    pub datagram_budget: usize,
    /// Factor of the retransmit limit, `retransmit_mult * ceil(log10(n + 1))`.
    pub retransmit_mult: u32,
    /// Maximum number of updates in the broadcast queue.
    pub queue: usize,
    /// Minimum length of a suspicion: in a small cluster, with all confirmations.
    pub least_suspicion: Duration,
    /// Minimum time that a probe waits for relays.
    pub indirect_wait: Duration,
}

impl Limits {
    /// Computes the limits of nodes with these options.
    pub fn of(options: &Options) -> Self {
        let options = options.clone().clamped();
        let base = &options.gossip.base;
        let timeout = Duration::from_millis(base.probe_timeout);
        let unconfirmed = timeout * base.suspicion_multiplier;
        let confirmed = if options.mechanisms.confirmations { options.suspicion_ratio } else { 1 };
        Self {
            fanout: base.fanout,
            max_piggyback: base.max_piggyback,
            datagram_budget: options.datagram_budget,
            retransmit_mult: options.gossip.retransmit_mult,
            queue: options.gossip.broadcast_queue_size,
            least_suspicion: unconfirmed / confirmed,
            indirect_wait: timeout / 2,
        }
    }
}

/// Time limits that depend on the run, so the caller sets them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeLimits {
    /// Time until a crashed node is dead at every healthy one.
    pub complete: Duration,
    /// Time until views agree after the last fault.
    pub converged: Duration,
}

/// Bounded fan-out: one gossip round reaches at most `fanout` members (docs/internals/protocol.md,
/// Gossip; the load of each node is constant, SWIM, section 2).
///
/// The check looks at one call of a node, which has at most one round: datagrams with nothing but
/// gossip. Updates on pings and acks are piggyback and do not count. Updates sent to the member
/// that they are about do not count either: every suspect or dead member is notified, however many
/// there are. Nor does a node's own leave, which also goes to the seeds that it has just asked.
/// A period can start in the same call, and its one datagram to a bridge is no part of the round.
#[derive(Debug)]
pub struct Fanout {
    max: usize,
    reached: BTreeSet<MemberIdx>,
    violations: Violations,
}

impl Fanout {
    /// Creates the invariant: a round may reach `max` members.
    pub fn new(max: usize) -> Self {
        Self { max, reached: BTreeSet::new(), violations: Violations::default() }
    }
}

/// Returns whether a packet of the node `at` counts.
fn is_gossip_to_others(at: MemberIdx, sent: &Sent<SwimPacket>) -> bool {
    let mut rumors = packets::rumors(&sent.packet);
    let counts = rumors.any(|rumor| {
        let is_own_leave = rumor.member == at && rumor.state == MemberState::Left;
        rumor.member != sent.to && !is_own_leave
    });
    packets::is_gossip(sent) && counts
}

/// Returns the position of the datagram that repeats the suspicions to a bridge, after a ping.
fn datagram_to_bridge(sent: &[Sent<SwimPacket>]) -> Option<usize> {
    let has_only_repetitions = |sent: &Sent<SwimPacket>| {
        let mut rumors = packets::rumors(&sent.packet);
        packets::is_gossip(sent)
            && rumors.all(|rumor| rumor.state == MemberState::Suspect && rumor.age.is_none())
    };
    (1..sent.len()).find(|&at| packets::is_ping(&sent[at - 1]) && has_only_repetitions(&sent[at]))
}

impl<N: Node<Packet = SwimPacket>> Observer<N> for Fanout {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, _: &N, io: &Io<SwimPacket>) {
        self.reached.clear();
        let to_bridge = datagram_to_bridge(&io.sent);
        for (position, sent) in io.sent.iter().enumerate() {
            if Some(position) != to_bridge && is_gossip_to_others(at, sent) {
                self.reached.insert(sent.to);
            }
        }
        let (reached, max) = (self.reached.len(), self.max);
        if reached > max {
            self.violations.add(moment.now, at, at, || {
                format!("gossiped to {reached} members at once, at most {max} allowed")
            });
        }
    }
}

impl<N: Node<Packet = SwimPacket>> Invariant<N> for Fanout {
    fn name(&self) -> &'static str {
        "bounded fan-out"
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }
}

/// Bounded piggyback (SWIM, section 4.1; docs/internals/protocol.md, Gossip): no `Gossip` has more
/// than `max_piggyback` updates, and no datagram is larger than its budget.
#[derive(Debug)]
pub struct Piggyback {
    updates: usize,
    bytes: usize,
    violations: Violations,
}

impl Piggyback {
    /// Creates the invariant with the maximum number of `updates` in a `Gossip` and of `bytes` in a
    /// datagram.
    pub fn new(updates: usize, bytes: usize) -> Self {
        Self { updates, bytes, violations: Violations::default() }
    }
}

impl<N: Node<Packet = SwimPacket>> Observer<N> for Piggyback {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, _: &N, io: &Io<SwimPacket>) {
        for sent in &io.sent {
            let longest = packets::gossips(&sent.packet).map(<[_]>::len).max().unwrap_or(0);
            if longest > self.updates {
                let max = self.updates;
                self.violations.add(moment.now, at, sent.to, || {
                    format!("{longest} updates in one gossip, at most {max} allowed")
                });
            }
            if sent.via == Via::Datagram && sent.bytes as usize > self.bytes {
                let (bytes, max) = (sent.bytes, self.bytes);
                self.violations.add(moment.now, at, sent.to, || {
                    format!("{bytes} bytes in one datagram, at most {max} allowed")
                });
            }
        }
    }
}

impl<N: Node<Packet = SwimPacket>> Invariant<N> for Piggyback {
    fn name(&self) -> &'static str {
        "bounded piggyback"
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }
}

/// Bounded broadcast queue: it never has more than `broadcast_queue_size` updates
/// (docs/internals/protocol.md, Gossip).
#[derive(Debug)]
pub struct Queue {
    max: usize,
    violations: Violations,
}

impl Queue {
    /// Creates the invariant with the maximum length of the queue.
    pub fn new(max: usize) -> Self {
        Self { max, violations: Violations::default() }
    }
}

impl<N: Node> Observer<N> for Queue {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N, _: &Io<N::Packet>) {
        let (waiting, max) = (node.queue_len(), self.max);
        if waiting > max {
            self.violations.add(moment.now, at, at, || {
                format!("{waiting} updates wait, at most {max} allowed")
            });
        }
    }
}

impl<N: Node> Invariant<N> for Queue {
    fn name(&self) -> &'static str {
        "bounded queue"
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }
}
