//! Handles incoming packets: passes them through the ingress checks, then message by message to
//! the protocol.

use std::net::SocketAddr;

use bytes::BytesMut;
use swim_core::{ActionRef, GossipMessage, MessageRef};
use swim_wire::Messages;
use tokio::time::Instant;

use crate::driver::Driver;
use crate::driver::actions::push_action;
use crate::driver::ingress::address_validation::pending_updates::ReceivedBy;
use crate::driver::ingress::amplification::MAX_AMPLIFICATION;
use crate::driver::ingress::message_rules::{
    DatagramPolicy, datagram_policy, has_consequences, needs_known_sender,
};
use crate::driver::ingress::request_cost::PacketQuota;
use crate::driver::join::has_live_member;
use crate::driver::packet::{Carrier, PacketError};
use crate::driver::send::{Answer, Origin};
use crate::driver::streams::exchange::{FailureKind, Input};

/// Reason of a failed join if this node rejects the whole cluster.
const ALL_REJECTED: &str = "this agent accepts none of the members there: its log has the reason";

impl Driver {
    /// Passes a datagram through the ingress checks and handles its messages.
    pub(crate) fn handle_datagram(&mut self, source: SocketAddr, datagram: &mut [u8]) {
        self.meter.datagrams_received.one();
        let datagram_len = datagram.len();
        self.meter.datagram_bytes_received.add(datagram_len);
        if !self.wire.check_source(&source) {
            self.ingress.admission.log_outside_packet(source);
            return;
        }
        let now = Instant::now();
        let mut member = self.member_at_source(&source);
        let is_known = member.is_some() || self.protocol.remembers(&source);
        // Answers to validating pings are accepted even when the rate limit is exhausted.
        let is_accepted = is_known
            || self.ingress.limits.unknown_peers.take(source.ip(), now)
            || self.ingress.validation.take_expected_answer(&source);
        if !is_accepted {
            self.meter.stranger_datagrams_dropped.one();
            return;
        }
        let (mut copies, mut messages) = (Vec::new(), std::mem::take(&mut self.messages));
        let packet = (datagram, &mut copies);
        if let Err(error) = self.read_datagram(source, is_known, packet, &mut messages, now) {
            tracing::debug!(from = %source, %error, "a datagram was rejected");
        }
        self.remove_false_names(source, &mut messages);
        self.remove_unsigned(source, &mut messages);
        if member.is_some() && self.has_new_sender(&source, &messages) {
            self.ingress.member_sources.remove(&source);
            member = None;
        }
        // From here on, a member has its own address, whichever one it sends from.
        let from = member.unwrap_or(source);
        let mut origin = match member {
            Some(member) => Origin::OtherAddress { member, source },
            None => self.origin(from, datagram_len, &messages),
        };
        if origin.is_validated() && self.acks_unknown_member(&messages) {
            messages.clear();
        }
        if !messages.is_empty() {
            if origin.is_validated() {
                self.record_datagram(from);
            } else {
                self.renew_after_dead_sender(&origin);
            }
        }
        // Updates can name any address, even if the source is validated. So the pings to these
        // addresses have at most three times the bytes of the datagram.
        let max_pinged = MAX_AMPLIFICATION * datagram_len;
        let mut member_budget = max_pinged;
        let mut ping_budget = &mut member_budget;
        if let Origin::Unvalidated { budget, .. } = &mut origin
            && *budget.bytes() <= max_pinged
        {
            ping_budget = budget.bytes();
        }
        self.hold_back_updates(&mut messages, (from, ReceivedBy::Datagram), ping_budget);
        self.admit(from, &mut messages);
        let question = match &origin {
            Origin::Unvalidated { .. } => self.question_to_sender(&from, &messages),
            _ => None,
        };
        self.handle_messages(from, &messages, &mut origin, now);
        // One of the messages may have been the answer.
        if let Some(question) = question
            && let Origin::Unvalidated { budget, .. } = &mut origin
            && self.member_at_source(&from).is_none()
        {
            self.ask_sender(from, question, budget.bytes());
        }
        self.messages = messages.recycle();
        self.send_and_publish();
    }

    /// Decrypts and decodes a datagram into `messages`. Leaves them empty if the datagram exceeds
    /// the rate limit of a member.
    fn read_datagram<'p>(
        &mut self,
        from: SocketAddr,
        is_known: bool,
        (datagram, copies): (&'p mut [u8], &'p mut Vec<GossipMessage>),
        messages: &mut Messages<'p>,
        now: Instant,
    ) -> Result<(), PacketError> {
        let plaintext = self.wire.decrypt(Carrier::Datagram, from, datagram)?;
        // Counted after decryption, so that forged packets do not use up a member's quota.
        if is_known && !self.contacts.take_datagram(from, self.ingress.limits.member, now) {
            self.meter.member_datagrams_dropped.one();
            return Ok(());
        }
        self.wire.decode(from, plaintext, copies, messages)
    }

    /// Handles the messages of a datagram, except those that need a stream or a validated address.
    fn handle_messages(
        &mut self,
        from: SocketAddr,
        messages: &Messages<'_>,
        origin: &mut Origin,
        now: Instant,
    ) {
        let mut quota = PacketQuota::default();
        for message in messages.iter() {
            let policy = datagram_policy(message);
            if policy == DatagramPolicy::StreamOnly {
                self.meter.sync_requests_dropped.one();
                continue;
            }
            if let Origin::Unvalidated { budget, remembered, .. } = origin {
                if policy == DatagramPolicy::ValidatedAddress {
                    self.meter.views_dropped.one();
                    continue;
                }
                if !self.ingress.unvalidated_quota.take(message, now) {
                    self.meter.requests_dropped.one();
                    continue;
                }
                if needs_known_sender(message) && !*remembered {
                    self.ingress.member_sources.hold(from, message.to_message());
                    continue;
                }
                budget.start_message(message);
            }
            self.handle_message(from, message, origin, &mut quota);
        }
    }

    /// Returns whether the source of a datagram is validated, with the budget for answers if it is
    /// not.
    pub(crate) fn origin(
        &self,
        from: SocketAddr,
        received: usize,
        messages: &Messages<'_>,
    ) -> Origin {
        if self.is_validated(&from) {
            return Origin::Validated;
        }
        // The answers to a validated address may fill a datagram.
        let has_validated = self.transport.has_validated(from);
        let received = if has_validated { self.transport.max_datagram() } else { received };
        let budget = self.sender.answer_budget(received);
        let remembered = self.is_from_former_member(&from, messages);
        Origin::Unvalidated { from, budget, remembered }
    }

    /// Handles a report from one of this node's tasks.
    pub(crate) fn handle_input(&mut self, input: Input) {
        match input {
            Input::StreamPacket { from, messages, reply: Some(reply) } => {
                if let Some(packet) = self.handle_stream(from, &messages) {
                    // Fails if the stream has timed out.
                    let _ = reply.send(packet);
                }
            }
            Input::StreamPacket { from, messages, reply: None } => {
                self.handle_stream_answer(from, &messages);
            }
            Input::StreamDone { to } => {
                self.joins.open_requests.remove(&to);
                self.record_stream(to, None);
            }
            Input::StreamFailed { to, why, kind } => {
                self.renew_after_failed_stream();
                self.handle_unanswered_question(to);
                let is_join = self.joins.open_requests.contains(&to);
                let is_plain = self.transport.authenticated_names(to).is_none();
                if kind == FailureKind::NoListener && is_join && is_plain {
                    self.sender.knock(to);
                }
                let now = Instant::now().into_std();
                if self.joins.handle_failure(to, &why, kind, now) {
                    self.send_join_requests();
                }
                self.record_stream(to, Some(why.why));
            }
            Input::OwnPacket => self.joins.seeds.handle_own_request(),
            Input::MatchingQuery(incoming) => self.handle_matching_query(incoming),
            Input::Resolved { found, over } => self.handle_lookup(found, over),
        }
        self.send_and_publish();
    }

    /// Handles a packet on a stream that a peer opened. Returns the packet that answers it.
    fn handle_stream(&mut self, from: SocketAddr, messages: &[GossipMessage]) -> Option<BytesMut> {
        let mut messages = Messages::from(messages);
        self.remove_false_names(from, &mut messages);
        self.remove_unsigned(from, &mut messages);
        if self.is_own_join_request(&messages) {
            return None;
        }
        let mut budget = self.stream_budget();
        self.hold_back_updates(&mut messages, (from, ReceivedBy::Stream), &mut budget);
        self.admit_stream(from, &mut messages);
        let mut origin = Origin::Stream { from, answer: Answer::default() };
        let mut quota = PacketQuota::default();
        for message in messages.iter() {
            self.handle_message(from, message, &mut origin, &mut quota);
        }
        match origin {
            Origin::Stream { answer, .. } => answer.finish(),
            _ => None,
        }
    }

    /// Handles the answer on a stream that this node opened.
    fn handle_stream_answer(&mut self, from: SocketAddr, messages: &[GossipMessage]) {
        let mut messages = Messages::from(messages);
        self.remove_false_names(from, &mut messages);
        self.remove_unsigned(from, &mut messages);
        if self.is_validated(&from) && self.acks_unknown_member(&messages) {
            return;
        }
        self.renew_after_stream_answer(&messages);
        let has_first_members = self.has_first_members(&messages);
        self.admit(from, &mut messages);
        let is_rejected = has_first_members && !self.has_other_member(&messages);
        let conflict = self.name_conflict(from, &messages);
        let mut quota = PacketQuota::default();
        for message in messages.iter() {
            if let MessageRef::Sync { members } = message
                && is_rejected
            {
                let why = conflict.clone().unwrap_or_else(|| ALL_REJECTED.into());
                self.handle_rejected_view(from, members, &why, &mut quota);
                continue;
            }
            // A full view is the answer to a join.
            let is_join_answer = matches!(message, MessageRef::Sync { .. });
            if is_join_answer {
                self.joins.note_answer(from, Instant::now().into_std());
            }
            self.handle_message(from, message, &mut Origin::Validated, &mut quota);
            if is_join_answer {
                self.send_and_publish();
                self.follow_join_attempts(Instant::now().into_std());
                let is_member = has_live_member(&self.protocol, &from);
                let must_ask = match &conflict {
                    None => self.joins.handle_answer(from, is_member),
                    Some(why) => {
                        let now = Instant::now().into_std();
                        self.joins.handle_failure(from, why, FailureKind::Rejected, now)
                    }
                };
                if must_ask {
                    self.send_requests_of_callers();
                }
            }
        }
    }

    /// Handles one message of a packet.
    pub(crate) fn handle_message(
        &mut self,
        from: SocketAddr,
        message: MessageRef<'_>,
        origin: &mut Origin,
        quota: &mut PacketQuota,
    ) {
        if !quota.take(message) {
            self.meter.requests_dropped.one();
            return;
        }
        if self.handle_reachability(from, message, origin) {
            return;
        }
        let is_handled = self.handle_validation_ack(message)
            || self.answer_membership_question(message)
            || !self.check_relay(from, message, origin);
        if is_handled {
            return;
        }
        if !matches!(origin, Origin::Unvalidated { .. }) {
            self.handle_left_members(message);
            self.view.note_own_death(message, &self.protocol);
        }
        // An answer to a live member needs no check, so it is sent without a copy.
        let is_live = origin.is_validated() && !self.belongs_to_former_member(&from);
        let mut actions = std::mem::take(&mut self.actions);
        let Self { protocol, sender, .. } = self;
        let learned = protocol.stats().updates_learned;
        protocol.handle_message_ref(from, message, &mut |action| match action {
            // The actions keep their order.
            ActionRef::Send { to, message, by_stream: false, .. }
                if to == from && is_live && actions.is_empty() && !has_consequences(message) =>
            {
                sender.send(to, message, origin);
            }
            action => push_action(&mut actions, action),
        });
        if self.protocol.stats().updates_learned > learned {
            self.view.note_incarnations(message, &self.protocol);
        }
        self.act_and_recycle(actions, origin);
    }
}
