//! Nodes with a mistake. The engine is correct, but its input is changed. If the checker found
//! nothing in these nodes, it would find nothing in a wrong engine either.

use swim_core::engine::{Accusers, MemberIdx, Removal, Rumor};
use swim_core::{Incarnation, MemberState, Time};
use swim_sim::node::{Io, Node, Via};
use swim_sim::nodes::swim::{Item, Mark, SwimNode, SwimPacket};

/// Mistake of all nodes in a cluster.
#[cfg_attr(not(test), allow(dead_code, reason = "only tests make mistakes"))]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Mistake {
    /// No mistake.
    #[default]
    None,
    /// A node ignores accusations against itself, so it never refutes.
    NoRefutation,
    /// A member that was declared dead stays dead, whatever it sends.
    DeathIsFinal,
    /// A late answer of a dead member makes it alive again, at the incarnation at which it died.
    AnswersRevive,
    /// Each ping counts as answered, so no member is ever suspected.
    NoSuspicion,
    /// A node is configured without the tolerated pause.
    IgnoresPause,
    /// A node is configured to accept the verdicts of others.
    AcceptsVerdicts,
    /// The first refusal by a firewall counts like the close of an idle stream.
    TrustsRefusal,
}

impl Mistake {
    /// Changes a packet before the engine receives it.
    pub(crate) fn change_packet(self, node: &SwimNode, me: MemberIdx, packet: &mut SwimPacket) {
        for rumor in &mut packet.rumors {
            let Some((state, held)) = record_of(node, rumor.member) else { continue };
            let own = rumor.member == me;
            match self {
                Self::NoRefutation if own => {
                    (rumor.state, rumor.incarnation) = (MemberState::Alive, held);
                }
                Self::DeathIsFinal if !own && !state.is_live() => {
                    rumor.incarnation = rumor.incarnation.min(held);
                }
                _ => {}
            }
        }
        if self == Self::AnswersRevive {
            revive(node, packet);
        }
    }

    /// Returns the incarnation that a node reports where its engine has `incarnation`.
    pub(crate) fn reported_incarnation(self, incarnation: Incarnation) -> Incarnation {
        match self {
            // The engine accepts a dead member only with a higher incarnation. Boot epochs have no
            // lower half, so this hides the increment.
            Self::AnswersRevive => incarnation >> u32::BITS << u32::BITS,
            _ => incarnation,
        }
    }

    /// Changes the results of a timeout.
    pub(crate) fn change_results(self, node: &mut SwimNode, now: Time, io: &mut Io<SwimPacket>) {
        if self != Self::NoSuspicion {
            return;
        }
        for (to, seq) in pings(io) {
            let mut packet = SwimPacket::default();
            packet.items.push(Item::Ack { seq, member: Some(to) });
            node.handle_packet(now, to, Via::Datagram, &mut packet, io);
        }
    }
}

fn record_of(node: &SwimNode, member: MemberIdx) -> Option<(MemberState, Incarnation)> {
    node.state(member).zip(node.engine().incarnation_of(member))
}

fn pings(io: &Io<SwimPacket>) -> Vec<(MemberIdx, u64)> {
    let seq_of = |item: &Item| match *item {
        Item::Ping { seq } => Some(seq),
        _ => None,
    };
    let all = io.sent.iter();
    all.flat_map(|sent| sent.packet.items.iter().filter_map(seq_of).map(|seq| (sent.to, seq)))
        .collect()
}

/// Adds an Alive update for each dead member that answers.
fn revive(node: &SwimNode, packet: &mut SwimPacket) {
    for at in 0..packet.items.len() {
        let Item::Ack { member: Some(member), .. } = packet.items[at] else { continue };
        let Some((state, held)) = record_of(node, member) else { continue };
        if state.is_live() {
            continue;
        }
        add_update(packet, member, MemberState::Alive, held + 1);
    }
}

/// Adds gossip about a member to a packet.
pub(crate) fn add_update(
    packet: &mut SwimPacket,
    member: MemberIdx,
    state: MemberState,
    incarnation: Incarnation,
) {
    let accusers = Accusers::default();
    let removal = Removal::No;
    let rumor =
        Rumor { member, state, incarnation, age: None, with_profile: false, removal, accusers };
    packet.items.push(Item::Gossip(packet.rumors.len()..packet.rumors.len() + 1));
    packet.rumors.push(rumor);
    packet.marks.push(Mark::default());
}
