//! Holds back updates that place a member at an unvalidated address, until the member answers
//! there.
//!
//! As a result, the protocol sends only to addresses that answered, came by stream, or are seeds.

use std::cmp::Ordering;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use swim_core::{GossipMessage, GossipProtocol, MemberState, MemberUpdate, MessageRef, UpdateRef};
use swim_wire::Messages;
use tokio::time::Instant;

use crate::discovery::advertised_address::no_host;
use crate::driver::Driver;
use crate::driver::ingress::Ingress;
use crate::driver::ingress::address_validation::{
    HoldResult, PendingUpdate, PingSizes, Reporter, Validation, ValidationStep,
};
use crate::driver::ingress::rate_limit::{Bucket, Rate};
use crate::driver::ingress::request_cost::PacketQuota;
use crate::driver::ingress::sender_names::{Location, check_location, has_name};
use crate::driver::send::Origin;

/// Maximum pings that one inbound stream can cause. An unknown peer may have a large view of its
/// own. Once it is a member, its streams need no pings.
const PINGS_PER_STREAM: usize = 256;
/// Maximum streams to unvalidated addresses, both per second and at once.
const MAX_STREAMS: u32 = 8;
const STREAM_BURST: Duration = Duration::from_millis(900);

/// How a packet was received.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReceivedBy {
    /// A datagram.
    Datagram,
    /// A stream that the peer opened, which validates its address.
    Stream,
}

/// Limits the streams to addresses that answer no ping.
#[derive(Debug)]
pub(crate) struct StreamLimit {
    rate: Rate,
    bucket: Bucket,
}

impl StreamLimit {
    pub(crate) fn new() -> Self {
        Self { rate: Rate::new(MAX_STREAMS, STREAM_BURST), bucket: Bucket::default() }
    }

    /// Returns false if the limit is reached.
    fn take(&mut self, now: Instant) -> bool {
        self.bucket.take(self.rate, now)
    }
}

/// Returns the address at which an update would place a member, if this node does not know the
/// member there. Returns `None` if the protocol would ignore the update.
fn new_address(protocol: &GossipProtocol, update: &UpdateRef<'_>) -> Option<SocketAddr> {
    let address = update.address?;
    if !update.state.is_live() {
        return None;
    }
    let Some(held) = protocol.member_named(update.id) else { return Some(address) };
    if held.address == address || update.id == protocol.local_member().id.as_str() {
        return None;
    }
    let is_applied = match update.incarnation.cmp(&held.incarnation) {
        Ordering::Greater => true,
        // In a name conflict, the greater address stays.
        Ordering::Equal => update.state == MemberState::Alive && held.state.is_live(),
        Ordering::Less => false,
    };
    if is_applied { Some(address) } else { None }
}

/// Replaces the address in an update about a dead or left member by the one that this node knows.
/// The received address is not validated, and no member is left to answer there.
fn restore_last_address(protocol: &GossipProtocol, update: &mut UpdateRef<'_>) {
    let is_own = update.id == protocol.local_member().id.as_str();
    if update.address.is_some()
        && !update.state.is_live()
        && !is_own
        && let Some(held) = protocol.member_named(update.id)
    {
        update.address = Some(held.address);
    }
}

/// Returns true if a member can have this address, and a ping to it reaches one host.
pub(crate) fn is_host_address(address: &SocketAddr) -> bool {
    address.port() != 0 && no_host(address.ip()).is_none()
}

impl Driver {
    /// Holds back the updates in a packet that place members at unvalidated addresses, and pings
    /// these. `budget` limits the bytes of the pings.
    pub(crate) fn hold_back_updates(
        &mut self,
        messages: &mut Messages<'_>,
        (from, received_by): (SocketAddr, ReceivedBy),
        budget: &mut usize,
    ) {
        let by_stream = received_by == ReceivedBy::Stream;
        let is_member = !by_stream && self.is_validated(&from);
        let reporter = if is_member { Reporter::Member } else { Reporter::Unvalidated };
        // It may have sent the datagram to a former member at this node's address, and belong to
        // another cluster.
        let is_unknown = !by_stream && !is_member && !self.is_from_former_member(&from, messages);
        let is_member_stream = by_stream && self.is_member_stream(from);
        let mut from_unknown = Vec::new();
        let Self { protocol, ingress, meter, transport, .. } = self;
        let Ingress { admission, validation, member_sources, .. } = ingress;
        let now = Instant::now().into_std();
        // A stream shows the IP address of its sender. Members may report any address, and an
        // unknown peer may report its own.
        let sender_names = transport.authenticated_names(from);
        let is_about_sender = |name: &str, address: SocketAddr| {
            let can_have_name = sender_names.as_ref().is_none_or(|names| has_name(names, name));
            by_stream && address.ip() == from.ip() && can_have_name
        };
        messages.retain_updates(|update| {
            restore_last_address(protocol, update);
            let Some(address) = new_address(protocol, update) else { return true };
            let location = check_location(&**transport, update.id, address);
            let is_accepted = is_member_stream || is_about_sender(update.id, address);
            // If the transport has another peer at this address, a ping decides. The member may
            // just have taken the address over.
            if is_accepted && location != Location::Contradicted {
                return true;
            }
            if validation.has_answered(&address, update.id) {
                return true;
            }
            if admission.is_forbidden(protocol, update.id, &address) {
                // `admit` removes and counts this update, so no ping is needed.
                return true;
            }
            admission.note_pending(update.id);
            if !is_host_address(&address) {
                meter.claims_refused_unproven.one();
                return false;
            }
            if is_unknown && protocol.held_named(update.id).is_none() {
                from_unknown.push(update.to_update());
                return false;
            }
            if location == Location::Confirmed {
                return true;
            }
            let pending = PendingUpdate { from, by_stream, reporter, update: as_alive(update) };
            let can_be_logged = pending.can_be_logged();
            match validation.hold_back(address, pending, budget, now) {
                HoldResult::Held { displaced } => meter.claims_dropped.add(displaced),
                HoldResult::Dropped => meter.claims_dropped.one(),
                HoldResult::Rejected => {
                    meter.claims_refused_unproven.one();
                    if can_be_logged {
                        admission.log_unanswered(update.id, address, from);
                    }
                }
            }
            false
        });
        validation.pay_for_repeats((reporter, from.ip()), budget, now);
        if !from_unknown.is_empty() {
            member_sources.hold(from, GossipMessage::Gossip { updates: from_unknown });
        }
    }

    /// Returns the bytes of pings that one inbound stream can cause.
    pub(crate) fn stream_budget(&self) -> usize {
        PINGS_PER_STREAM * self.ingress.validation.min_ping_len()
    }

    /// Handles an ack with a cookie: applies the updates that it validates. Returns false for other
    /// messages.
    pub(crate) fn handle_validation_ack(&mut self, message: MessageRef<'_>) -> bool {
        let Some((cookie, name)) = Validation::parse_ack(message) else { return false };
        if self.handle_identification(cookie, name) {
            return true;
        }
        let now = Instant::now().into_std();
        let (validated, rejected) = self.ingress.validation.handle_answer(cookie, name, now);
        self.meter.claims_refused_unproven.add(rejected.len());
        for pending in validated {
            let PendingUpdate { from, update, .. } = pending;
            let mut origin = self.origin(from, 0, &Messages::default());
            let gossip = GossipMessage::Gossip { updates: vec![update] };
            let mut messages = Messages::from(std::slice::from_ref(&gossip));
            self.admit(from, &mut messages);
            for message in messages.iter() {
                self.handle_message(from, message, &mut origin, &mut PacketQuota::default());
            }
        }
        true
    }

    /// Takes the validation steps that are due, and requests members that did not answer from those
    /// that reported them.
    pub(crate) fn continue_validation(&mut self) {
        let now = Instant::now();
        let transport = Arc::clone(&self.transport);
        let may_ping = |address| transport.may_connect(address);
        while let Some(step) = self.ingress.validation.next_step(now.into_std(), may_ping) {
            match step {
                ValidationStep::Ping { to, cookie, padding } => {
                    self.meter.addresses_asked.one();
                    self.sender.send(to, validating_ping(cookie, padding), &mut Origin::Validated);
                }
                ValidationStep::Stream { to, cookie, reporters } => {
                    let is_sent = reporters.iter().any(|reporter| self.is_validated(reporter))
                        && self.ingress.validation_streams.take(now)
                        && self.sender.ping_by_stream(to, validating_ping(cookie, 0));
                    if !is_sent {
                        self.ingress.validation.give_up(cookie, now.into_std());
                    }
                }
                ValidationStep::Rejected { updates } => {
                    self.meter.claims_refused_unproven.add(updates.len());
                    for pending in updates {
                        self.log_unanswered(&pending);
                        if self.is_validated(&pending.from) {
                            self.ingress.unreached.add(pending, now.into_std());
                        }
                    }
                }
            }
        }
        self.request_unreached_members(now.into_std());
    }

    /// Requests a full sync from a member that reported an unreached one, if a request is due. One
    /// sync brings all members, so one request is enough.
    fn request_unreached_members(&mut self, now: std::time::Instant) {
        let Some(updates) = self.ingress.unreached.take_due(now) else { return };
        for PendingUpdate { from: reporter, update, .. } in &updates {
            let is_missing = new_address(&self.protocol, &UpdateRef::from(update)).is_some();
            if is_missing && self.is_validated(reporter) {
                self.ingress.unreached.start_pause(now);
                let from = self.protocol.local_member().id.as_str();
                self.sender.send_by_stream(*reporter, MessageRef::SyncRequest { from });
                return;
            }
        }
    }

    /// Logs that a member does not answer at its reported address, if that address would be new.
    fn log_unanswered(&mut self, pending: &PendingUpdate) {
        if !pending.can_be_logged() {
            return;
        }
        let update = UpdateRef::from(&pending.update);
        if let Some(address) = new_address(&self.protocol, &update) {
            self.ingress.admission.log_unanswered(update.id, address, pending.from);
        }
    }

    /// Returns false for an indirect probe that this node must not relay. Only members may request
    /// one. A member behind a NAT may send from another port if the budget covers the ack and the
    /// nack.
    pub(crate) fn check_relay(
        &self,
        from: SocketAddr,
        message: MessageRef<'_>,
        origin: &mut Origin,
    ) -> bool {
        let MessageRef::PingReq { seq, from: name, target } = message else { return true };
        let is_allowed = match origin {
            Origin::Validated | Origin::OtherAddress { .. } => true,
            Origin::Unvalidated { budget, .. } => {
                let ack = MessageRef::Ack { seq, from: target };
                let own_name = self.protocol.local_member().id.as_str();
                let nack = MessageRef::Nack { seq, from: own_name };
                let answers = self.sender.datagram_len(ack) + self.sender.datagram_len(nack);
                let member =
                    self.protocol.member_named(name).filter(|member| member.state.is_live());
                let is_members_host = member.is_some_and(|member| member.address.ip() == from.ip());
                is_members_host && budget.reserve(answers)
            }
            Origin::Stream { .. } => false,
        };
        if !is_allowed {
            self.meter.relays_refused.one();
        }
        is_allowed
    }

    /// Returns true if a live member has this address. Its address was validated when it was added.
    ///
    /// After a restart under another name, two members can have it. The transport may show which of
    /// them is there.
    pub(crate) fn is_validated(&self, address: &SocketAddr) -> bool {
        match self.transport.authenticated_names(*address) {
            Some(names) if !names.is_empty() => names.iter().any(|name| {
                let member = self.protocol.member_named(name);
                member.is_some_and(|it| it.state.is_live() && it.address == *address)
            }),
            _ => self.protocol.member_at(address).is_some_and(|member| member.state.is_live()),
        }
    }
}

/// The longest name of an unknown sender. It is above a third of a member's longest name, which is
/// the greatest padding.
const UNKNOWN_SENDER: &str = match str::from_utf8(&[b'?'; 128]) {
    Ok(name) => name,
    Err(_) => "?",
};

/// Creates the ping that validates an address. Its sender has the shortest possible name, so that
/// the budget of a small packet covers the ping. `padding` lengthens the name, because the answer
/// may have at most three times the bytes of the ping.
pub(crate) fn validating_ping(cookie: u64, padding: usize) -> MessageRef<'static> {
    let len = UNKNOWN_SENDER.len().min(1 + padding);
    MessageRef::Ping { seq: cookie, from: &UNKNOWN_SENDER[..len] }
}

/// Returns the sizes of the shortest such ping and of its ack. `datagram_len` measures a datagram
/// with one message.
pub(crate) fn ping_sizes(datagram_len: impl Fn(MessageRef<'_>) -> usize) -> PingSizes {
    let ping = validating_ping(Validation::COOKIE, 0);
    let ack = MessageRef::Ack { seq: Validation::COOKIE, from: "?" };
    PingSizes { ping: datagram_len(ping), ack: datagram_len(ack) }
}

/// Returns the update to apply once the member has answered, which shows that it is alive.
fn as_alive(update: &UpdateRef<'_>) -> MemberUpdate {
    MemberUpdate { state: MemberState::Alive, ..update.to_update() }
}
