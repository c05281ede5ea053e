//! Executes the actions of the protocol.

use std::net::SocketAddr;

use swim_core::{ActionRef, GossipAction, GossipMessage, MessageRef};
use tokio::time::Instant;

use crate::driver::Driver;
use crate::driver::ingress::message_rules::has_consequences;
use crate::driver::send::Origin;
use crate::queries::Reply;
use crate::queries::open_query::Incoming;

/// A longer list of actions frees its memory, as after the view of a large cluster.
const KEPT_ACTIONS: usize = 64;

/// Copies an action that is executed after the call of the protocol.
pub(super) fn push_action(actions: &mut Vec<GossipAction>, action: ActionRef<'_>) {
    // `Event` has the same change with more details.
    if !matches!(action, ActionRef::MembershipChange { .. }) {
        actions.push(action.into_action());
    }
}

impl Driver {
    /// Handles the timers that are due.
    pub(super) fn handle_timeouts(&mut self) {
        let now = Instant::now().into_std();
        let mut actions = std::mem::take(&mut self.actions);
        // With certificates, the transport must show which member is at an address.
        let is_plain = !self.sender.proves_names();
        let Self { protocol, sender, .. } = self;
        protocol.handle_timeout_ref(now, &mut |action| match action {
            // A message to a live member needs no check, so it is sent without a copy. The actions
            // keep their order.
            ActionRef::Send { to, message, by_stream: false, to_live: true, again, .. }
                if is_plain && actions.is_empty() && !has_consequences(message) =>
            {
                sender.send_to_live(to, message, again);
            }
            action => push_action(&mut actions, action),
        });
        self.act_and_recycle(actions, &mut Origin::Validated);
        self.handle_join_timeouts(now);
        self.send_and_publish();
    }

    /// Executes the actions that a call of the protocol left, and keeps the memory of the list.
    pub(super) fn act_and_recycle(&mut self, mut actions: Vec<GossipAction>, origin: &mut Origin) {
        self.act(actions.drain(..), origin);
        actions.shrink_to(KEPT_ACTIONS);
        self.actions = actions;
    }

    /// Executes the actions of the protocol.
    pub(super) fn act(
        &mut self,
        actions: impl IntoIterator<Item = GossipAction>,
        origin: &mut Origin,
    ) {
        for action in actions {
            match action {
                GossipAction::Send { to, message } => {
                    self.send_unless_held(to, message, false, origin);
                }
                GossipAction::SendByStream { to, message } => {
                    self.send_unless_held(to, message, true, origin);
                }
                GossipAction::Event(event) => self.handle_member_event(event),
                GossipAction::ProbeFailed(report) => self.handle_failed_probe(report),
                GossipAction::UserEvent { event, ltime } => self.handle_user_event(event, ltime),
                GossipAction::Query { id, query, ltime } => {
                    let is_origin_live = self.is_live(query.origin.as_str());
                    self.handle_query(Incoming { id, query, ltime, is_origin_live });
                }
                GossipAction::QueryAck { id, from } => {
                    self.handle_reply(id, Reply::Ack { from: from.0 });
                }
                GossipAction::QueryAnswer { id, from, payload } => {
                    self.handle_reply(id, Reply::Answer { from: from.0, payload });
                }
                GossipAction::QueryDeclined { id, from, why } => {
                    self.handle_reply(id, Reply::Declined { from: from.0, why });
                }
                // `Event` has the same change with more details, and the protocol owns its timers.
                GossipAction::MembershipChange { .. } | GossipAction::ScheduleTimer { .. } => {}
            }
        }
    }

    /// Sends a message. One to the address of a former member waits until that member answers.
    fn send_unless_held(
        &mut self,
        to: SocketAddr,
        message: GossipMessage,
        by_stream: bool,
        origin: &mut Origin,
    ) {
        if origin.is_validated() && self.belongs_to_former_member(&to) {
            self.hold_until_identified(to, message, by_stream);
            return;
        }
        self.send(to, (&message).into(), by_stream, origin);
    }

    pub(crate) fn send(
        &mut self,
        to: SocketAddr,
        message: MessageRef<'_>,
        by_stream: bool,
        origin: &mut Origin,
    ) {
        self.note_digest_exchange(to, message, by_stream);
        // The datagram at hand may have made its sender a member.
        let is_new_member = matches!(origin, Origin::Unvalidated { from, .. } if *from == to)
            && self.is_validated(&to);
        if by_stream {
            self.sender.send_by_stream(to, message);
        } else if is_new_member {
            self.sender.send(to, message, &mut Origin::Validated);
        } else {
            self.sender.send(to, message, origin);
        }
        self.request_signed_ack(to, message);
        self.extend_join_request(to, message);
    }
}
