//! Sends messages. Consecutive messages to one address share a datagram, and large ones go by
//! stream.

use std::net::SocketAddr;
use std::slice::from_ref;
use std::sync::Arc;

use bytes::BytesMut;
use swim_core::{MessageRef, Notice, Said, UserNotice};
use swim_wire::{Codec, EncodedGossip};

use crate::diagnostics::counters::Meter;
use crate::driver::dyn_transport::DynTransport;
use crate::driver::ingress::amplification::{AnswerBudget, without_metadata, without_updates};
use crate::driver::ingress::message_rules::{AnswerRoute, Delivery, delivery, is_urgent};
use crate::driver::open_packet::OpenPacket;
use crate::driver::packet::{Carrier, Wire};
use crate::driver::signatures::Signatures;
use crate::driver::streams::client::{OutboundStreams, Purpose};

/// Maximum bytes of user events that are sent in several datagrams. If there are more, the receiver
/// fetches them by stream.
const MAX_EVENT_BYTES: usize = 10_000;

/// Cause of the messages that are sent.
pub(crate) enum Origin {
    /// This node itself, a stream that it opened, or a datagram from the address of a live member.
    Validated,
    /// A datagram that a live member sent from another address than its own.
    OtherAddress {
        /// The advertised address.
        member: SocketAddr,
        source: SocketAddr,
    },
    /// A datagram from an address where no live member is known. Messages to `from` are limited by
    /// `budget`.
    Unvalidated {
        from: SocketAddr,
        budget: AnswerBudget,
        /// Whether a dead or left member had this address. A stream may then be opened to it.
        remembered: bool,
    },
    /// An inbound stream. Messages to `from` are sent back on it.
    Stream { from: SocketAddr, answer: Answer },
}

impl Origin {
    /// Returns true if messages to other addresses are not limited.
    pub(crate) fn is_validated(&self) -> bool {
        matches!(self, Self::Validated | Self::OtherAddress { .. })
    }
}

/// The packet that goes back on an inbound stream.
#[derive(Debug, Default)]
pub(crate) struct Answer {
    packet: BytesMut,
    messages: usize,
}

impl Answer {
    fn add(&mut self, codec: &dyn Codec, message: MessageRef<'_>) {
        if self.messages == 0 {
            codec.start(&mut self.packet);
        }
        codec.append_ref(message, &mut self.packet);
        self.messages += 1;
    }

    /// Returns the packet, or `None` if it has no message.
    pub(crate) fn finish(self) -> Option<BytesMut> {
        (self.messages > 0).then_some(self.packet)
    }
}

/// Sends messages to other nodes.
pub(crate) struct MessageSender {
    transport: Arc<dyn DynTransport>,
    wire: Arc<Wire>,
    meter: Arc<Meter>,
    streams: OutboundStreams,
    pub(crate) signatures: Signatures,
    /// Maximum bytes of a datagram before encryption.
    budget: usize,
    /// Bytes of a packet without messages.
    envelope_len: usize,
    open: OpenPacket,
    encoded: EncodedGossip,
    /// Whether the last datagram could not be sent, so that a broken transport is reported once.
    has_failed: bool,
    /// Receivers of requests for which no stream was free.
    unsent: Vec<SocketAddr>,
}

impl MessageSender {
    pub(crate) fn new(
        transport: Arc<dyn DynTransport>,
        wire: Arc<Wire>,
        meter: Arc<Meter>,
        streams: OutboundStreams,
        signatures: Signatures,
        budget: usize,
    ) -> Self {
        let mut open = OpenPacket::default();
        wire.codec().start(&mut open.packet);
        let envelope_len = open.packet.len();
        let budget = budget.min(transport.max_datagram()).saturating_sub(wire.overhead());
        Self {
            transport,
            wire,
            meter,
            streams,
            signatures,
            budget,
            envelope_len,
            open,
            encoded: EncodedGossip::default(),
            has_failed: false,
            unsent: Vec::new(),
        }
    }

    /// Returns the budget for answers to a datagram of `received` bytes from an unvalidated
    /// address.
    pub(crate) fn answer_budget(&self, received: usize) -> AnswerBudget {
        AnswerBudget::new(received, self.budget + self.wire.overhead())
    }

    /// Returns the bytes of a message in a packet, with the signatures that go along.
    fn len(&self, message: MessageRef<'_>) -> usize {
        let signatures = self.signatures.of(message);
        let codec = self.wire.codec();
        codec.encoded_len_ref(message) + signatures.map_or(0, |them| codec.encoded_len(&them))
    }

    /// Returns the bytes of a datagram with only this message.
    pub(crate) fn datagram_len(&self, message: MessageRef<'_>) -> usize {
        self.envelope_len + self.len(message) + self.wire.overhead()
    }

    /// Returns true if a datagram has room for this message.
    fn fits_datagram(&self, message: MessageRef<'_>) -> bool {
        self.envelope_len + self.len(message) <= self.budget
    }

    /// Returns true if this message needs no stream.
    fn is_sent_by_datagram(&self, message: MessageRef<'_>) -> bool {
        match delivery(message) {
            Delivery::Stream | Delivery::Request => false,
            Delivery::UserEvents => true,
            Delivery::Datagram | Delivery::Probe => self.fits_datagram(message),
        }
    }

    /// Returns how many bytes this message would add to the datagrams to `to`. If it needs a new
    /// datagram, the envelope counts too.
    fn added_len(&self, to: SocketAddr, message: MessageRef<'_>) -> usize {
        if self.open.to == Some(to) && !self.open.stream_requested {
            self.len(message)
        } else {
            self.datagram_len(message)
        }
    }

    /// Queues one message. It leaves with [`flush`](Self::flush), or before a message to another
    /// address.
    pub(crate) fn send(&mut self, to: SocketAddr, message: MessageRef<'_>, origin: &mut Origin) {
        self.sign(message);
        match origin {
            Origin::Stream { from, answer } if *from == to => {
                let signatures = self.signatures.of(message).into_iter();
                for signatures in signatures.chain(self.signatures.of_leaves(message)) {
                    answer.add(self.wire.codec(), (&signatures).into());
                }
                answer.add(self.wire.codec(), message);
            }
            Origin::Unvalidated { from, budget, remembered } if *from == to => {
                self.answer_unvalidated(to, message, budget, *remembered);
            }
            // Answers go back where the datagram came from: the sender may be another agent of the
            // same name. Streams need the advertised address.
            Origin::OtherAddress { member, source }
                if *member == to && self.is_sent_by_datagram(message) =>
            {
                self.queue_after_leaves(*source, message);
            }
            _ => self.queue_after_leaves(to, message),
        }
    }

    /// Queues a message to a live member. If the last message of this kind was the same, `again` is
    /// true, and the bytes of a `Gossip` are used again.
    pub(crate) fn send_to_live(&mut self, to: SocketAddr, message: MessageRef<'_>, again: bool) {
        if !again || self.open.to == Some(to) {
            return self.send(to, message, &mut Origin::Validated);
        }
        self.flush();
        self.start_packet(to);
        self.append(message, true);
        self.open.by_stream = self.open.packet.len() > self.budget;
    }

    /// Queues a message, and before it the signatures under the leaves that it reports.
    fn queue_after_leaves(&mut self, to: SocketAddr, message: MessageRef<'_>) {
        for leave in self.signatures.of_leaves(message) {
            self.queue(to, (&leave).into());
        }
        self.queue(to, message);
    }

    /// Signs what this node states in a message, if its transport proves names.
    fn sign(&mut self, message: MessageRef<'_>) {
        if self.proves_names() {
            self.signatures.sign(&*self.transport, message);
        }
    }

    /// Returns true if the transport proves the names of this node.
    pub(crate) fn proves_names(&self) -> bool {
        self.transport.authenticated_names(self.transport.local_addr()).is_some()
    }

    /// Answers an unvalidated address as far as the amplification limit allows. A message that
    /// exceeds it is sent without its optional part.
    fn answer_unvalidated(
        &mut self,
        to: SocketAddr,
        message: MessageRef<'_>,
        budget: &mut AnswerBudget,
        remembered: bool,
    ) {
        // Another cluster may have sent the datagram to a former member at this node's address.
        let is_gossip = matches!(message, MessageRef::Gossip { .. } | MessageRef::Evidence { .. });
        if is_gossip && !remembered {
            self.meter.answers_withheld.one();
            return;
        }
        let mut route = budget.route(message, self.added_len(to, message));
        let shorter = match route {
            AnswerRoute::Withheld => without_metadata(message),
            AnswerRoute::Stream if !remembered => without_updates(message),
            AnswerRoute::Stream | AnswerRoute::Datagram => None,
        };
        let message = shorter.as_ref().map_or(message, MessageRef::from);
        if shorter.is_some() {
            route = budget.route(message, self.added_len(to, message));
        }
        match route {
            AnswerRoute::Datagram => self.queue(to, message),
            AnswerRoute::Stream if remembered => self.send_by_stream(to, message),
            AnswerRoute::Stream | AnswerRoute::Withheld => self.meter.answers_withheld.one(),
        }
    }

    /// Sends one message by stream. Consecutive messages to the same address share a stream.
    pub(crate) fn send_by_stream(&mut self, to: SocketAddr, message: MessageRef<'_>) {
        self.sign(message);
        if self.open.to != Some(to) || !self.open.stream_requested {
            self.flush();
            self.start_packet(to);
            self.open.by_stream = true;
            self.open.stream_requested = true;
        }
        for leave in self.signatures.of_leaves(message) {
            self.append((&leave).into(), false);
        }
        self.append(message, false);
    }

    /// Appends a message to the open packet. If the message cannot share that packet, the packet is
    /// sent first.
    fn queue(&mut self, to: SocketAddr, message: MessageRef<'_>) {
        if let MessageRef::Notices { notices } = message
            && !self.fits_datagram(message)
        {
            let len = self.len(message);
            self.queue_one_by_one(to, notices, len > MAX_EVENT_BYTES);
            return;
        }
        let delivery = delivery(message);
        let needs_stream = matches!(delivery, Delivery::Stream | Delivery::Request);
        let has_conflict = needs_stream && self.open.has_user_events
            || delivery == Delivery::UserEvents && self.open.by_stream;
        if self.open.to != Some(to) || self.open.stream_requested || has_conflict {
            self.flush();
            self.start_packet(to);
        }
        let len = self.len(message);
        // Earlier messages to the same address are sent on the same stream, such as this node's own
        // Alive before a request.
        self.open.by_stream |= needs_stream;
        if !self.open.by_stream && self.open.packet.len() + len > self.budget {
            self.start_next_packet(to, message, len);
        }
        self.append(message, false);
    }

    /// Queues user events that do not fit into one datagram together. The protocol plans with the
    /// sizes of the protobuf codec, and another codec may need more bytes. By stream, the receiver
    /// would reject them.
    ///
    /// An event that does not fit alone is announced by its length, so that the receiver fetches
    /// it. `announce_all` does so with each event. Announcements above the limit are dropped:
    /// members find these events when they compare recent ones.
    fn queue_one_by_one(
        &mut self,
        to: SocketAddr,
        notices: &[Notice<UserNotice>],
        announce_all: bool,
    ) {
        let mut left = MAX_EVENT_BYTES;
        for notice in notices {
            let mut message = MessageRef::Notices { notices: from_ref(notice) };
            let announced;
            if announce_all || !self.fits_datagram(message) {
                let said = Said::Announced(notice.body_len());
                announced = Notice { said, ..notice.clone() };
                message = MessageRef::Notices { notices: from_ref(&announced) };
            }
            if !self.fits_datagram(message) {
                continue;
            }
            if announce_all {
                let len = self.len(message);
                let Some(rest) = left.checked_sub(len) else { return };
                left = rest;
            }
            self.queue(to, message);
        }
    }

    /// Starts the next packet for a message of `len` bytes that does not fit into the open one. An
    /// `Evidence` takes its `Gossip` along: in separate packets they could arrive out of order, and
    /// the evidence would be applied to another `Gossip`.
    fn start_next_packet(&mut self, to: SocketAddr, message: MessageRef<'_>, len: usize) {
        let mut gossip = None;
        if let Some(start) = self.open.gossip
            && matches!(message, MessageRef::Evidence { .. })
            && self.envelope_len + self.open.packet.len() - start + len <= self.budget
        {
            gossip = Some(self.open.packet.split_off(start));
            self.open.messages -= 1;
        }
        self.flush();
        self.start_packet(to);
        if let Some(gossip) = gossip {
            self.open.packet.extend_from_slice(&gossip);
            self.open.messages += 1;
        }
        self.open.by_stream = self.open.packet.len() + len > self.budget;
    }

    fn start_packet(&mut self, to: SocketAddr) {
        let mut packet = std::mem::take(&mut self.open.packet);
        self.wire.codec().start(&mut packet);
        self.open = OpenPacket { to: Some(to), packet, ..OpenPacket::default() };
    }

    fn append(&mut self, message: MessageRef<'_>, again: bool) {
        if let Some(signatures) = self.signatures.of(message) {
            self.wire.codec().append(&signatures, &mut self.open.packet);
            self.open.messages += 1;
        }
        self.open.gossip = None;
        if matches!(message, MessageRef::Gossip { .. }) {
            self.open.gossip = Some(self.open.packet.len());
        }
        self.encoded.append(self.wire.codec(), message, again, &mut self.open.packet);
        self.open.messages += 1;
        self.open.is_urgent |= is_urgent(message);
        match delivery(message) {
            Delivery::Probe => self.open.has_probe = true,
            Delivery::UserEvents => self.open.has_user_events = true,
            Delivery::Request => self.open.has_request = true,
            Delivery::Datagram | Delivery::Stream => {}
        }
    }

    /// Sends the open packet, and earlier ones that waited for a stream. The end of a stream is an
    /// input of the driver, which calls this after each input.
    pub(crate) fn flush(&mut self) {
        self.streams.send_waiting();
        let Some(to) = self.open.to.take() else { return };
        if self.open.messages == 0 || !self.wire.check_destination(&to) {
            return;
        }
        if !self.open.by_stream {
            match self.open.is_urgent || self.transport.may_connect(to) {
                true => self.send_datagram(to),
                false => self.meter.gossip_withheld.one(),
            }
            return;
        }
        let purpose = self.open.purpose();
        let is_sent = self.streams.send(to, self.open.packet.split(), purpose);
        if !is_sent && purpose == Purpose::Request {
            self.unsent.push(to);
        }
    }

    /// Sends a datagram without messages. A seed that uses another transport then logs this node.
    pub(crate) fn knock(&mut self, to: SocketAddr) {
        self.flush();
        if self.wire.check_destination(&to) {
            self.start_packet(to);
            self.send_datagram(to);
            self.open.to = None;
        }
    }

    /// Pings an unvalidated address by stream, on which only the ack is accepted. Returns false if
    /// no stream can be opened.
    pub(crate) fn ping_by_stream(&mut self, to: SocketAddr, ping: MessageRef<'_>) -> bool {
        let mut packet = BytesMut::new();
        self.wire.codec().start(&mut packet);
        self.wire.codec().append_ref(ping, &mut packet);
        self.wire.check_destination(&to) && self.streams.send(to, packet, Purpose::Validate)
    }

    fn send_datagram(&mut self, to: SocketAddr) {
        let packet = &mut self.open.packet;
        let encrypted = self.wire.encrypt(Carrier::Datagram, packet);
        match encrypted.and_then(|()| self.transport.send_to(to, packet)) {
            Ok(()) => {
                self.meter.datagrams_sent.one();
                self.meter.datagram_bytes_sent.add(self.open.packet.len());
                self.has_failed = false;
            }
            Err(error) => {
                self.meter.transport_errors.one();
                if !std::mem::replace(&mut self.has_failed, true) {
                    tracing::warn!(%to, %error, "cannot send datagrams");
                }
            }
        }
    }

    /// Returns the receivers of requests for which no stream was free since the last call.
    pub(crate) fn take_unsent(&mut self) -> Vec<SocketAddr> {
        std::mem::take(&mut self.unsent)
    }

    /// Closes all streams.
    pub(crate) async fn close(self) {
        self.streams.close().await;
    }
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
