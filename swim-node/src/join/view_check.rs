//! Checks whether the answer to a join request brings this node into a cluster.
//!
//! The join fails if this node rejects all members in the answer. It also fails if the only other
//! member has this node's name. The protocol would end its join nevertheless, and the node would
//! stay a single-node cluster. If the node has other members, a rejected view is an answer like any
//! other.

use std::net::SocketAddr;

use swim_core::{MessageRef, Reachability, UnreachedReason, UpdateRef, Updates};
use swim_wire::Messages;
use tokio::time::Instant;

use crate::diagnostics::Unreached;
use crate::driver::Driver;
use crate::driver::ingress::request_cost::PacketQuota;
use crate::driver::send::Origin;
use crate::driver::streams::exchange::FailureKind;
use crate::error::NoAnswer;

/// Returns the members of all views in a packet.
fn members<'a>(messages: &'a Messages<'_>) -> impl Iterator<Item = UpdateRef<'a>> {
    let members = messages.iter().filter_map(|message| match message {
        MessageRef::Sync { members } => Some(members),
        _ => None,
    });
    members.flat_map(|members| members.iter())
}

impl Driver {
    /// Returns whether this node is a single-node cluster, and a packet has its first members.
    pub(crate) fn has_first_members(&self, messages: &Messages<'_>) -> bool {
        let own = self.protocol.local_member();
        let is_other = |member: UpdateRef<'_>| {
            let is_own = member.id == own.id.as_str() && member.address == Some(own.address);
            member.state.is_live() && !is_own
        };
        self.view.is_single_node() && members(messages).any(is_other)
    }

    /// Returns whether a packet has a live member with another name than this node.
    pub(crate) fn has_other_member(&self, messages: &Messages<'_>) -> bool {
        let own = self.protocol.local_member().id.as_str();
        members(messages).any(|member| member.state.is_live() && member.id != own)
    }

    /// Returns the reason if the member that sent this packet has the name of this node.
    pub(crate) fn name_conflict(
        &self,
        from: SocketAddr,
        messages: &Messages<'_>,
    ) -> Option<NoAnswer> {
        let own = self.protocol.local_member();
        let conflict = Reachability::Unreached(UnreachedReason::NameConflict);
        messages.iter().find_map(|message| match message {
            MessageRef::Reachability { node, answer: Some(answer), .. }
                if node == own.id.as_str() && answer == conflict =>
            {
                let unreached = Unreached {
                    member: from,
                    advertise_addr: own.address,
                    listed_addr: from,
                    reason: UnreachedReason::NameConflict,
                };
                Some(unreached.describe("it").as_str().into())
            }
            _ => None,
        })
    }

    /// Handles a view that leaves this node alone. The protocol merges it as a list of updates, and
    /// so goes on asking.
    pub(crate) fn handle_rejected_view(
        &mut self,
        from: SocketAddr,
        members: Updates<'_>,
        why: &NoAnswer,
        quota: &mut PacketQuota,
    ) {
        let message = MessageRef::Delta { updates: members, wanted: &[] };
        self.handle_message(from, message, &mut Origin::Validated, quota);
        let now = Instant::now().into_std();
        if self.joins.handle_failure(from, why, FailureKind::Rejected, now) {
            self.send_join_requests();
        }
    }
}
