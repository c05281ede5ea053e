//! Hosts of the nodes: they deliver packets, refuse connections, or are silent.

use swim_core::engine::MemberIdx;
use swim_core::{Connection, Incarnation, MemberState};
use swim_sim::node::{Sent, Via};
use swim_sim::nodes::swim::SwimPacket;

use crate::mistake::add_update;

/// The node that keeps an idle stream to each member without a firewall.
pub(crate) const WATCHER: MemberIdx = MemberIdx(0);

/// Packet in flight, or the report of a connection.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Flight {
    pub(crate) from: MemberIdx,
    pub(crate) to: MemberIdx,
    pub(crate) content: Content,
}

impl Flight {
    /// Returns the gossip that a member is dead, on its way from the second node to the first one.
    pub(crate) fn verdict_on(member: MemberIdx, incarnation: Incarnation) -> Self {
        let mut packet = SwimPacket::default();
        add_update(&mut packet, member, MemberState::Dead, incarnation);
        Self {
            from: MemberIdx(1),
            to: MemberIdx(0),
            content: Content::Packet(Via::Datagram, packet),
        }
    }
}

/// Content of a [`Flight`].
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Content {
    Packet(Via, SwimPacket),
    Connection(Connection),
}

/// Behaviour of all hosts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Hosts {
    /// The member that has crashed.
    pub(crate) crashed: Option<MemberIdx>,
    /// True if the host of a crashed member lives on, so that it closes and refuses connections.
    pub(crate) survive_crashes: bool,
    /// A member whose host has always rejected connections.
    pub(crate) firewall: Option<MemberIdx>,
    /// A member whose host has begun to reject all that arrives. Open streams stay open.
    pub(crate) rejecting: Option<MemberIdx>,
}

impl Hosts {
    /// Returns true if the [`WATCHER`] has an idle stream to this member.
    pub(crate) fn is_watched(&self, member: MemberIdx) -> bool {
        self.survive_crashes && member != WATCHER && self.firewall != Some(member)
    }

    /// Returns the firewall's refusal of the idle stream.
    pub(crate) fn first_refusal(&self) -> Option<Flight> {
        let content = Content::Connection(Connection::Refused);
        Some(Flight { from: self.firewall?, to: WATCHER, content })
    }

    /// Crashes a member. Returns the report that its idle stream has closed.
    pub(crate) fn crash(&mut self, member: MemberIdx) -> Option<Flight> {
        self.crashed = Some(member);
        let content = Content::Connection(Connection::Closed);
        self.is_watched(member).then_some(Flight { from: member, to: WATCHER, content })
    }

    /// Lets the host of a member reject all that arrives. Returns the refusal of the next stream of
    /// the [`WATCHER`].
    pub(crate) fn reject(&mut self, member: MemberIdx) -> Flight {
        self.rejecting = Some(member);
        Flight { from: member, to: WATCHER, content: Content::Connection(Connection::Refused) }
    }

    /// Returns the flight that follows from a sent packet: the packet, a refusal, or none.
    pub(crate) fn route(&self, from: MemberIdx, sent: Sent<SwimPacket>) -> Option<Flight> {
        let has_crashed = self.crashed == Some(sent.to);
        let rejects_all = self.rejecting == Some(sent.to);
        let has_firewall = rejects_all || self.firewall == Some(sent.to);
        let refuses = has_crashed && self.survive_crashes || has_firewall;
        if refuses && sent.via == Via::Stream {
            let content = Content::Connection(Connection::Refused);
            return Some(Flight { from: sent.to, to: from, content });
        }
        let content = Content::Packet(sent.via, sent.packet);
        (!has_crashed && !rejects_all).then_some(Flight { from, to: sent.to, content })
    }
}
