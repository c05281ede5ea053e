//! Fills packets, chooses datagram or stream, and encrypts. Consecutive messages to one address
//! share a datagram, and large ones go by stream.

mod open_packet;
pub(crate) mod origin;
pub(crate) mod streams;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::slice::from_ref;
use std::sync::Arc;

use bytes::BytesMut;
use swim_core::{MessageRef, Notice, Said, UserNotice};
use swim_wire::{Codec, EncodedGossip, ExtensionFrame};

use crate::access::Allowed;
use crate::clock::NodeClock;
use crate::encryption::Carrier;
use crate::env::Env;
use crate::guard::amplification::{AnswerBudget, AnswerRoute, without_metadata, without_updates};
use crate::guard::rules::{Delivery, is_urgent, rule};
use crate::links::transfer::Tracker;
use crate::signatures::Signatures;
use crate::transport::{StreamId, Transmit, TransportInfo};
use open_packet::OpenPacket;
use origin::Origin;
use streams::{OutboundStreams, Purpose};

/// Maximum bytes of user events that are sent in several datagrams. If there are more, the receiver
/// fetches them by stream.
const MAX_EVENT_BYTES: usize = 10_000;
/// Maximum buffers that are kept for later packets: enough for a round of gossip.
const MAX_SPARE: usize = 8;
/// Bytes up to which extensions may fill a datagram with a probe. Every IPv4 path carries that
/// many, so their frames cannot cause its loss.
const MAX_FILLED_PROBE: usize = 512;

/// A datagram that the caller has not polled.
struct Datagram {
    to: SocketAddr,
    packet: BytesMut,
    /// Whether it is sent even if that needs a new connection.
    is_urgent: bool,
    /// Bytes that extensions may add.
    room: usize,
}

/// Sends messages to other nodes.
pub(crate) struct Outbox {
    codec: Arc<dyn Codec>,
    transport: Arc<dyn TransportInfo>,
    clock: NodeClock,
    allowed: Allowed,
    /// The address under which the transport has the names of this node.
    bound: SocketAddr,
    pub(crate) streams: OutboundStreams,
    pub(crate) signatures: Signatures,
    /// Maximum bytes of a datagram before encryption.
    budget: usize,
    /// Bytes that encryption adds to a packet.
    overhead: usize,
    /// Bytes of a packet without messages.
    envelope_len: usize,
    open: OpenPacket,
    encoded: EncodedGossip,
    /// Whether the `Gossip` in `encoded` is urgent.
    is_encoded_urgent: bool,
    datagrams: VecDeque<Datagram>,
    /// Buffers of sent datagrams, kept to reuse their memory.
    spare: Vec<BytesMut>,
    /// Receivers of requests that were not sent, mostly because no stream was free.
    pub(crate) unsent_requests: Vec<SocketAddr>,
    /// The counters of the same names.
    pub(crate) answers_withheld: u64,
    pub(crate) sends_refused: u64,
}

impl Outbox {
    /// `max_datagram` includes the `overhead` of encryption.
    pub(crate) fn new(
        (codec, transport): (Arc<dyn Codec>, Arc<dyn TransportInfo>),
        (bound, allowed): (SocketAddr, Allowed),
        (max_datagram, overhead): (usize, usize),
        signatures: Signatures,
        clock: NodeClock,
    ) -> Self {
        let mut envelope = BytesMut::new();
        codec.start(&mut envelope);
        Self {
            budget: max_datagram.min(transport.max_datagram()).saturating_sub(overhead),
            codec,
            transport,
            clock,
            allowed,
            bound,
            streams: OutboundStreams::default(),
            signatures,
            overhead,
            envelope_len: envelope.len(),
            open: OpenPacket::default(),
            encoded: EncodedGossip::default(),
            is_encoded_urgent: false,
            datagrams: VecDeque::new(),
            spare: Vec::new(),
            unsent_requests: Vec::new(),
            answers_withheld: 0,
            sends_refused: 0,
        }
    }

    /// Replaces the transport by one of the same kind at another address.
    pub(crate) fn set_transport(&mut self, transport: Arc<dyn TransportInfo>, bound: SocketAddr) {
        self.signatures.transport = Arc::clone(&transport);
        (self.transport, self.bound) = (transport, bound);
    }

    pub(crate) fn codec(&self) -> &Arc<dyn Codec> {
        &self.codec
    }

    /// Returns the bytes of messages or frames that fit into a datagram.
    pub(crate) fn datagram_room(&self) -> usize {
        self.budget.saturating_sub(self.envelope_len)
    }

    /// Returns the budget for answers to a datagram of `received` bytes from an unvalidated
    /// address.
    pub(crate) fn answer_budget(&self, received: usize) -> AnswerBudget {
        AnswerBudget::new(received, self.budget + self.overhead)
    }

    /// Returns the bytes of a message in a packet, with the signatures that go along.
    fn len(&self, message: MessageRef<'_>) -> usize {
        let signatures = self.signatures.of(message);
        let codec = &self.codec;
        codec.encoded_len_ref(message) + signatures.map_or(0, |them| codec.encoded_len(&them))
    }

    /// Returns the bytes of a datagram with only this message.
    pub(crate) fn datagram_len(&self, message: MessageRef<'_>) -> usize {
        self.envelope_len + self.len(message) + self.overhead
    }

    /// Returns true if a datagram has room for this message.
    fn fits_datagram(&self, message: MessageRef<'_>) -> bool {
        self.envelope_len + self.len(message) <= self.budget
    }

    /// Returns true if this message needs no stream.
    fn is_sent_by_datagram(&self, message: MessageRef<'_>) -> bool {
        match rule(message).delivery {
            Delivery::Stream | Delivery::Request => false,
            Delivery::Events => true,
            Delivery::Datagram | Delivery::Probe | Delivery::Updates => self.fits_datagram(message),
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
    pub(crate) fn send(&mut self, to: SocketAddr, message: MessageRef<'_>) {
        self.reply(to, message, &mut Origin::Validated);
    }

    /// Like [`send`](Self::send), for a message that a received packet has caused.
    pub(crate) fn reply(&mut self, to: SocketAddr, message: MessageRef<'_>, origin: &mut Origin) {
        self.sign(message);
        match origin {
            Origin::Stream { from, answer } if *from == to => {
                let signatures = self.signatures.of(message).into_iter();
                for signatures in signatures.chain(self.signatures.of_leaves(message)) {
                    answer.add(&*self.codec, (&signatures).into());
                }
                answer.add(&*self.codec, message);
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
            return self.send(to, message);
        }
        self.flush();
        self.start_packet(to);
        self.append(message, true);
        self.open.by_stream = self.open.packet.len() > self.budget;
    }

    /// Queues a message, and before it the signatures under the leaves that it reports.
    fn queue_after_leaves(&mut self, to: SocketAddr, message: MessageRef<'_>) {
        if self.signatures.has_leaves() {
            for leave in self.signatures.of_leaves(message) {
                self.queue(to, (&leave).into());
            }
        }
        self.queue(to, message);
    }

    /// Signs what this node states in a message, if its transport proves names.
    fn sign(&mut self, message: MessageRef<'_>) {
        if self.proves_names() {
            self.signatures.sign(message);
        }
    }

    /// Returns true if the transport proves the names of this node.
    pub(crate) fn proves_names(&self) -> bool {
        self.transport.authenticated_names(self.bound).is_some()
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
            self.answers_withheld += 1;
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
            AnswerRoute::Stream | AnswerRoute::Withheld => self.answers_withheld += 1,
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
        if let MessageRef::Notices { notices: events } = message
            && !self.fits_datagram(message)
        {
            let len = self.len(message);
            self.queue_one_by_one(to, events, len > MAX_EVENT_BYTES);
            return;
        }
        let delivery = rule(message).delivery;
        let needs_stream = matches!(delivery, Delivery::Stream | Delivery::Request);
        let has_conflict = needs_stream && self.open.has_user_events
            || delivery == Delivery::Events && self.open.by_stream;
        if self.open.to != Some(to) || self.open.stream_requested || has_conflict {
            self.flush();
            self.start_packet(to);
        }
        // Earlier messages to the same address are sent on the same stream, such as this node's own
        // Alive before a request.
        self.open.by_stream |= needs_stream;
        // Nearly all messages fit, and measuring one costs half as much as encoding it.
        let start = self.open.packet.len();
        let is_urgent = self.encode(message, false);
        if self.open.by_stream || self.open.packet.len() <= self.budget {
            return self.open.add(message, start, is_urgent);
        }
        let len = self.open.packet.len() - start;
        self.open.packet.truncate(start);
        self.start_next_packet(to, message, len);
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
        events: &[Notice<UserNotice>],
        announce_all: bool,
    ) {
        let mut left = MAX_EVENT_BYTES;
        for event in events {
            let mut message = MessageRef::Notices { notices: from_ref(event) };
            let announced;
            if announce_all || !self.fits_datagram(message) {
                announced = Notice { said: Said::Announced(event.body_len()), ..event.clone() };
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
            self.open.is_urgent = self.is_encoded_urgent;
            self.open.messages += 1;
        }
        self.open.by_stream = self.open.packet.len() + len > self.budget;
    }

    fn start_packet(&mut self, to: SocketAddr) {
        let packet = self.spare.pop().unwrap_or_default();
        self.open = OpenPacket { to: Some(to), packet, ..OpenPacket::default() };
        self.codec.start(&mut self.open.packet);
    }

    fn append(&mut self, message: MessageRef<'_>, again: bool) {
        let start = self.open.packet.len();
        let is_urgent = self.encode(message, again);
        self.open.add(message, start, is_urgent);
    }

    /// Writes a message into the open packet, after the signatures that go along. Returns whether
    /// it is urgent.
    #[inline(always)]
    fn encode(&mut self, message: MessageRef<'_>, again: bool) -> bool {
        if let Some(signatures) = self.signatures.of(message) {
            self.codec.append(&signatures, &mut self.open.packet);
        }
        self.encoded.append(&*self.codec, message, again, &mut self.open.packet);
        if !matches!(message, MessageRef::Gossip { .. }) {
            return is_urgent(message);
        }
        if !again {
            self.is_encoded_urgent = is_urgent(message);
        }
        self.is_encoded_urgent
    }

    /// Returns a packet without messages.
    fn new_packet(&mut self) -> BytesMut {
        let mut packet = self.spare.pop().unwrap_or_default();
        self.codec.start(&mut packet);
        packet
    }

    /// Returns true if the allowed networks contain `to`. If not, the packet is counted as not
    /// sent.
    fn check_destination(&mut self, to: &SocketAddr) -> bool {
        let is_allowed = self.allowed.has(to);
        self.sends_refused += u64::from(!is_allowed);
        is_allowed
    }

    /// Ends the open packet.
    #[inline]
    pub(crate) fn flush(&mut self) {
        if let Some(to) = self.open.to.take() {
            self.end_packet(to);
        }
    }

    fn end_packet(&mut self, to: SocketAddr) {
        let packet = std::mem::take(&mut self.open.packet);
        if self.open.messages == 0 || !self.check_destination(&to) {
            return;
        }
        if !self.open.by_stream {
            let OpenPacket { is_urgent, has_probe, .. } = self.open;
            let limit = if has_probe {
                self.budget.min(MAX_FILLED_PROBE - self.overhead)
            } else {
                self.budget
            };
            let room = limit.saturating_sub(packet.len());
            return self.datagrams.push_back(Datagram { to, packet, is_urgent, room });
        }
        let purpose = self.open.purpose();
        if self.open.has_fetch && purpose == Purpose::Transfer {
            return self.streams.send_fetch(to, packet, self.clock.now());
        }
        let is_sent = self.streams.send(to, packet, purpose, self.clock.now());
        if !is_sent && purpose == Purpose::Request {
            self.unsent_requests.push(to);
        }
    }

    /// Sends a datagram without messages. A seed that uses another transport then logs this node.
    pub(crate) fn send_empty(&mut self, to: SocketAddr) {
        self.flush();
        if self.check_destination(&to) {
            let packet = self.new_packet();
            self.datagrams.push_back(Datagram { to, packet, is_urgent: true, room: 0 });
        }
    }

    /// Sends the messages of a challenge on a stream of their own. Returns `None` if no stream can
    /// be opened.
    pub(crate) fn ask_by_stream(
        &mut self,
        to: SocketAddr,
        messages: &[MessageRef<'_>],
        purpose: Purpose,
    ) -> Option<StreamId> {
        let mut packet = self.new_packet();
        messages.iter().for_each(|message| self.codec.append_ref(*message, &mut packet));
        let (id, now) = (self.streams.next_id(), self.clock.now());
        (self.check_destination(&to) && self.streams.send(to, packet, purpose, now)).then_some(id)
    }

    /// Sends the frame of an extension to a member, in a datagram of its own.
    pub(crate) fn send_frame(&mut self, to: SocketAddr, frame: ExtensionFrame<'_>) {
        let packet = self.packet_with(None, frame);
        self.datagrams.push_back(Datagram { to, packet, is_urgent: false, room: 0 });
    }

    /// Sends a frame to a member without links, on a stream of its own.
    pub(crate) fn send_frame_by_stream(
        &mut self,
        to: SocketAddr,
        ticket: MessageRef<'_>,
        frame: ExtensionFrame<'_>,
        tracker: Tracker,
    ) {
        let packet = self.packet_with(Some(ticket), frame);
        self.streams.send_frame(to, packet, tracker);
    }

    fn packet_with(
        &mut self,
        message: Option<MessageRef<'_>>,
        frame: ExtensionFrame<'_>,
    ) -> BytesMut {
        self.flush();
        let mut packet = self.new_packet();
        if let Some(message) = message {
            self.codec.append_ref(message, &mut packet);
        }
        self.codec.append_frame(frame, &mut packet);
        packet
    }

    /// Returns true if no packet waits for [`poll`](Self::poll).
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.datagrams.is_empty() && !self.streams.has_ready()
    }

    /// Encrypts the next packet, and swaps it with `out`. `fill` may append that many bytes to a
    /// datagram before.
    pub(crate) fn poll(
        &mut self,
        env: &mut Env,
        out: &mut BytesMut,
        mut fill: impl FnMut(&mut Env, SocketAddr, usize, &mut BytesMut),
    ) -> Option<Transmit> {
        while let Some(Datagram { to, mut packet, is_urgent, room }) = self.datagrams.pop_front() {
            // Asked only now, because each datagram that the caller sends may open a connection.
            if !is_urgent && !self.transport.may_connect(to) {
                env.counters.gossip_withheld += 1;
                continue;
            }
            fill(env, to, room, &mut packet);
            if env.encryption.encrypt(Carrier::Datagram, &mut packet, &mut env.counters) {
                env.counters.datagrams_sent += 1;
                env.counters.datagram_bytes_sent += packet.len() as u64;
                std::mem::swap(out, &mut packet);
                if self.spare.len() < MAX_SPARE && packet.capacity() <= 4 * self.budget {
                    self.spare.push(packet);
                }
                return Some(Transmit { to, stream: None });
            }
        }
        while let Some((stream, mut packet)) = self.streams.next_ready() {
            if env.encryption.encrypt(Carrier::Stream, &mut packet, &mut env.counters)
                && let Some(open) = self.streams.get_mut(stream.id)
            {
                open.answer_carrier = Carrier::answer_to(&packet);
                *out = packet;
                return Some(Transmit { to: open.to, stream: Some(stream) });
            }
            let unsent = self.streams.end(stream.id, env.now);
            self.unsent_requests
                .extend(unsent.filter(|it| it.purpose == Purpose::Request).map(|it| it.to));
        }
        None
    }
}

#[cfg(test)]
mod tests;
