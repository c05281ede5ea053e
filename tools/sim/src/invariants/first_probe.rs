//! Time-bounded completeness: with round robin, each observer pings every live member at least once
//! in 2n - 1 protocol periods (SWIM, section 4.3).
//!
//! A period counts when the node starts a probe of an Alive member by itself. Local health makes
//! periods longer, but not more. These pings do not count as a period: answers to a packet,
//! repeated pings of an open probe, and pings of a suspect, which may verify the suspicion. So the
//! count may be too low, but never too high. Any ping of a member counts as its probe.
//!
//! The check restarts when the observer's set of live members changes, because a new member
//! lengthens a pass.

use std::collections::BTreeMap;

use swim_core::{MemberIdx, MemberState};

use super::probes::Probes;
use super::views::PerNode;
use super::{Invariant, Violations, packets};
use crate::node::{Io, Node, Via};
use crate::nodes::swim::SwimPacket;
use crate::world::{Arrival, Moment, Observer};

/// Probes of one observer since its set of live members last changed.
#[derive(Debug, Default)]
struct Rounds {
    periods: usize,
    /// Period in which each live member was last pinged.
    pinged: BTreeMap<MemberIdx, usize>,
}

/// Invariant of this module.
#[derive(Debug, Default)]
pub struct FirstProbe {
    rounds: PerNode<Rounds>,
    probes: Probes,
    handles_packet: bool,
    violations: Violations,
}

impl FirstProbe {
    fn check_periods<N: Node>(
        &mut self,
        moment: Moment<'_>,
        at: MemberIdx,
        node: &N,
        started: usize,
    ) {
        let rounds = self.rounds.of(at);
        rounds.periods += started;
        let max = (2 * node.live_count()).saturating_sub(1);
        for (&of, last) in &mut rounds.pinged {
            let waited = rounds.periods - *last;
            if waited > max {
                *last = rounds.periods;
                self.violations.add(moment.now, at, of, || {
                    format!("not pinged for {waited} periods, at most {max} of them allowed")
                });
            }
        }
    }

    fn restart<N: Node>(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N) {
        let live = |&member: &MemberIdx| node.state(member).is_some_and(MemberState::is_live);
        let others = moment.truth.iter().map(|(member, _)| member).filter(|&member| member != at);
        let pinged = others.filter(live).map(|member| (member, 0)).collect();
        *self.rounds.of(at) = Rounds { periods: 0, pinged };
    }
}

/// Returns true if the node's set of live members has changed.
fn live_members_changed<N: Node>(rounds: &Rounds, node: &N, io: &Io<SwimPacket>) -> bool {
    let live = |state: Option<MemberState>| state.is_some_and(MemberState::is_live);
    let changed = io.changes.iter().any(|change| live(change.old) != live(change.new));
    // Preloaded members do not appear in any change.
    changed || rounds.pinged.len() + 1 != node.live_count()
}

impl<N: Node<Packet = SwimPacket>> Observer<N> for FirstProbe {
    fn packet_arrived(&mut self, _: Moment<'_>, arrival: Arrival<'_, SwimPacket>) {
        self.handles_packet = true;
        self.probes.record_received(arrival);
    }

    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N, io: &Io<SwimPacket>) {
        let own = !std::mem::take(&mut self.handles_packet);
        let mut started = 0;
        self.probes.record_sent(moment.now, at, io, |of| {
            started += usize::from(own && node.state(of) == Some(MemberState::Alive));
        });
        if live_members_changed(self.rounds.of(at), node, io) {
            return self.restart(moment, at, node);
        }
        let pings = io.sent.iter().filter(|sent| packets::is_ping(sent));
        for sent in pings.filter(|sent| sent.via == Via::Datagram) {
            let rounds = self.rounds.of(at);
            // A relay also pings members that are dead in its view.
            if let Some(last) = rounds.pinged.get_mut(&sent.to) {
                *last = rounds.periods + started;
            }
        }
        if started > 0 {
            self.check_periods(moment, at, node, started);
        }
    }

    fn condition_changed(&mut self, moment: Moment<'_>, node: MemberIdx) {
        self.rounds.reset(node);
        if !moment.truth.is_running(node) {
            self.probes.remove_node(node);
        }
    }
}

impl<N: Node<Packet = SwimPacket>> Invariant<N> for FirstProbe {
    fn name(&self) -> &'static str {
        "first probe"
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }
}
