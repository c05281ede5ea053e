//! Decisions of the driver about message kinds, side by side.
//!
//! Some filters that look for single kinds are elsewhere: `is_key_query` in `packet.rs`,
//! `check_relay` in `address_validation/pending_updates.rs`, `take_relayed_acks` in
//! `relayed_acks.rs`, and `remove_unsigned` in `signature_checks.rs`.
//!
//! Each function is an exhaustive `match`, so that it shows the decision about every kind. Do not
//! write `_ =>` here.

use swim_core::{Digest, Member, MemberState, MessageRef, UpdateRef};
use swim_wire::Messages;

/// Returns true for a forced leave. Its metadata is only the mark.
pub(crate) fn is_forced_leave(update: &UpdateRef<'_>) -> bool {
    update.state == MemberState::Left
        && update.metadata.is_some_and(|metadata| {
            metadata.get(Member::REMOVED).is_some() || metadata.get(Member::PRUNED).is_some()
        })
}

/// Returns the updates in `message`, in their order.
///
/// All ingress checks use this function and [`Messages::retain_updates`]. An update that is missing
/// there would bypass admission and address validation.
pub(crate) fn updates(message: MessageRef<'_>) -> impl Iterator<Item = UpdateRef<'_>> {
    let updates = match message {
        MessageRef::Gossip { updates }
        | MessageRef::Delta { updates, .. }
        | MessageRef::Sync { members: updates } => Some(updates),
        MessageRef::Ping { .. }
        | MessageRef::Ack { .. }
        | MessageRef::LocatedAck { .. }
        | MessageRef::PingReq { .. }
        | MessageRef::Nack { .. }
        | MessageRef::SyncRequest { .. }
        | MessageRef::Evidence { .. }
        | MessageRef::Digest { .. }
        | MessageRef::Notices { .. }
        | MessageRef::Fetch { .. }
        | MessageRef::Recent { .. }
        | MessageRef::Held { .. }
        | MessageRef::QueryAnswer { .. }
        | MessageRef::Reachability { .. }
        | MessageRef::Signatures { .. } => None,
    };
    updates.into_iter().flat_map(|updates| updates.iter())
}

/// Returns the updates in all messages of a packet.
pub(crate) fn all_updates<'a>(messages: &'a Messages<'_>) -> impl Iterator<Item = UpdateRef<'a>> {
    messages.iter().flat_map(updates)
}

/// Returns true if the answer takes a walk over all members or over the recent user events.
pub(crate) fn is_expensive(message: MessageRef<'_>) -> bool {
    match message {
        MessageRef::Sync { .. }
        | MessageRef::SyncRequest { .. }
        | MessageRef::Fetch { .. }
        | MessageRef::Held { .. } => true,
        MessageRef::Digest { digest } => match digest {
            Digest::View { .. } => false,
            Digest::Buckets { .. } | Digest::Versions { .. } => true,
        },
        MessageRef::Delta { wanted, .. } => !wanted.is_empty(),
        MessageRef::Ping { .. }
        | MessageRef::Ack { .. }
        | MessageRef::LocatedAck { .. }
        | MessageRef::PingReq { .. }
        | MessageRef::Nack { .. }
        | MessageRef::Gossip { .. }
        | MessageRef::Evidence { .. }
        | MessageRef::Notices { .. }
        | MessageRef::Recent { .. }
        | MessageRef::QueryAnswer { .. }
        | MessageRef::Reachability { .. }
        | MessageRef::Signatures { .. } => false,
    }
}

/// Datagrams in which a message is accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DatagramPolicy {
    /// Datagrams from any address.
    AnyAddress,
    /// Datagrams from the address of a live member.
    ValidatedAddress,
    /// None: the message is accepted by stream only.
    StreamOnly,
}

/// Returns which datagrams may contain `message`.
pub(crate) fn datagram_policy(message: MessageRef<'_>) -> DatagramPolicy {
    match message {
        // The answer has all members, or up to 1 MiB of user events. The source of a datagram can
        // be forged, so the answer could go to a victim. The question about reachability goes
        // with a join.
        MessageRef::SyncRequest { .. }
        | MessageRef::Fetch { .. }
        | MessageRef::Held { .. }
        | MessageRef::Reachability { .. } => DatagramPolicy::StreamOnly,
        // These answer a join. The join uses a stream, and the answer comes back on it.
        MessageRef::Sync { .. } | MessageRef::Recent { .. } => DatagramPolicy::ValidatedAddress,
        MessageRef::Ping { .. }
        | MessageRef::Ack { .. }
        | MessageRef::LocatedAck { .. }
        | MessageRef::PingReq { .. }
        | MessageRef::Nack { .. }
        | MessageRef::Gossip { .. }
        | MessageRef::Evidence { .. }
        | MessageRef::Digest { .. }
        | MessageRef::Delta { .. }
        | MessageRef::Notices { .. }
        | MessageRef::QueryAnswer { .. }
        | MessageRef::Signatures { .. } => DatagramPolicy::AnyAddress,
    }
}

/// Returns true if `message` is accepted from members only. From an unknown address it waits until
/// a member answers there. Two clusters that compared their views would merge.
pub(crate) fn needs_known_sender(message: MessageRef<'_>) -> bool {
    match message {
        MessageRef::Digest { .. }
        | MessageRef::Delta { .. }
        | MessageRef::Notices { .. }
        | MessageRef::QueryAnswer { .. } => true,
        MessageRef::Ping { .. }
        | MessageRef::Ack { .. }
        | MessageRef::LocatedAck { .. }
        | MessageRef::PingReq { .. }
        | MessageRef::Nack { .. }
        | MessageRef::Gossip { .. }
        | MessageRef::Sync { .. }
        | MessageRef::SyncRequest { .. }
        | MessageRef::Evidence { .. }
        | MessageRef::Fetch { .. }
        | MessageRef::Recent { .. }
        | MessageRef::Held { .. }
        | MessageRef::Reachability { .. }
        | MessageRef::Signatures { .. } => false,
    }
}

/// Returns the name of the member that sent `message`, if the message has it. An ack can come from
/// a relay.
pub(crate) fn sender(message: MessageRef<'_>) -> Option<&str> {
    match message {
        MessageRef::Ping { from, .. }
        | MessageRef::PingReq { from, .. }
        | MessageRef::Nack { from, .. }
        | MessageRef::SyncRequest { from } => Some(from),
        MessageRef::Ack { .. }
        | MessageRef::LocatedAck { .. }
        | MessageRef::Gossip { .. }
        | MessageRef::Sync { .. }
        | MessageRef::Evidence { .. }
        | MessageRef::Digest { .. }
        | MessageRef::Delta { .. }
        | MessageRef::Notices { .. }
        | MessageRef::Fetch { .. }
        | MessageRef::Recent { .. }
        | MessageRef::Held { .. }
        | MessageRef::QueryAnswer { .. }
        | MessageRef::Reachability { .. }
        | MessageRef::Signatures { .. } => None,
    }
}

/// The name in a message, and whether the sender of the packet must have it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SenderName<'a> {
    /// The sender's own name.
    Direct(&'a str),
    /// The message does not name its sender, or members pass it on for others.
    None,
}

/// Returns the name in `message` that the sender of the packet must have proved.
pub(crate) fn sender_name(message: MessageRef<'_>) -> SenderName<'_> {
    match message {
        MessageRef::Ping { from, .. }
        | MessageRef::PingReq { from, .. }
        | MessageRef::Nack { from, .. }
        | MessageRef::SyncRequest { from }
        | MessageRef::Held { from, .. }
        // Relayed acks count only with a signature (`relayed_acks.rs`).
        | MessageRef::Ack { from, .. }
        | MessageRef::LocatedAck { from, .. } => SenderName::Direct(from),
        // A joining node asks about itself. The answer repeats its name.
        MessageRef::Reachability { node, answer: None, .. } => SenderName::Direct(node),
        MessageRef::Reachability { answer: Some(_), .. }
        | MessageRef::Gossip { .. }
        | MessageRef::Sync { .. }
        | MessageRef::Evidence { .. }
        | MessageRef::Digest { .. }
        | MessageRef::Delta { .. }
        | MessageRef::Notices { .. }
        | MessageRef::Fetch { .. }
        | MessageRef::Recent { .. }
        | MessageRef::QueryAnswer { .. }
        | MessageRef::Signatures { .. } => SenderName::None,
    }
}

/// Route of an answer to an unvalidated address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AnswerRoute {
    Datagram,
    /// Only by stream, which validates the address first.
    Stream,
    /// Not at all.
    Withheld,
}

/// Returns how `answer` reaches an unvalidated address. `fits` says whether it is within the
/// amplification limit.
pub(crate) fn answer_route(answer: MessageRef<'_>, fits: bool) -> AnswerRoute {
    match answer {
        // All members, user events and the answer to a join: only on a stream that the peer opened.
        MessageRef::Sync { .. }
        | MessageRef::SyncRequest { .. }
        | MessageRef::Reachability { .. }
        | MessageRef::Notices { .. } => AnswerRoute::Withheld,
        // The answers to these come back on the stream.
        MessageRef::Fetch { .. } | MessageRef::Held { .. } => AnswerRoute::Stream,
        // Updates about other members.
        MessageRef::Delta { updates, .. } if !updates.is_empty() => AnswerRoute::Stream,
        MessageRef::Delta { .. } | MessageRef::Digest { .. } => {
            if fits {
                AnswerRoute::Datagram
            } else {
                AnswerRoute::Stream
            }
        }
        MessageRef::Ping { .. }
        | MessageRef::Ack { .. }
        | MessageRef::LocatedAck { .. }
        | MessageRef::PingReq { .. }
        | MessageRef::Nack { .. }
        | MessageRef::Gossip { .. }
        | MessageRef::Evidence { .. }
        | MessageRef::Recent { .. }
        | MessageRef::QueryAnswer { .. }
        | MessageRef::Signatures { .. } => {
            if fits {
                AnswerRoute::Datagram
            } else {
                AnswerRoute::Withheld
            }
        }
    }
}

/// How this node sends a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// By datagram, or by stream if it is too long.
    Datagram,
    /// Like `Datagram`, for a probe. Its stream may use the slots that are reserved for probes.
    Probe,
    /// Like `Datagram`, but never in a packet with a message that needs a stream. The receiver
    /// checks the source address, and a stream does not show the port of the sender.
    UserEvents,
    /// By stream.
    Stream,
    /// By stream, which fails if no answer comes back.
    Request,
}

/// Returns false for gossip about members that have not left. Others pass it on, and views are
/// compared, so it can be dropped if the transport allows no new connection. Accusations and
/// refutations are treated alike, or a false one would spread faster than its correction.
pub(crate) fn is_urgent(message: MessageRef<'_>) -> bool {
    match message {
        MessageRef::Gossip { updates } => {
            updates.iter().any(|update| update.state == MemberState::Left)
        }
        // It belongs to the `Gossip` before it.
        MessageRef::Evidence { .. } => false,
        MessageRef::Ping { .. }
        | MessageRef::Ack { .. }
        | MessageRef::LocatedAck { .. }
        | MessageRef::PingReq { .. }
        | MessageRef::Nack { .. }
        | MessageRef::Sync { .. }
        | MessageRef::SyncRequest { .. }
        | MessageRef::Digest { .. }
        | MessageRef::Delta { .. }
        | MessageRef::Notices { .. }
        | MessageRef::Fetch { .. }
        | MessageRef::Recent { .. }
        | MessageRef::Held { .. }
        | MessageRef::QueryAnswer { .. }
        | MessageRef::Reachability { .. }
        | MessageRef::Signatures { .. } => true,
    }
}

/// Returns true if this node does more than send `message`: it notes a comparison of views, or adds
/// questions to a request.
pub(crate) fn has_consequences(message: MessageRef<'_>) -> bool {
    match message {
        MessageRef::PingReq { .. }
        | MessageRef::SyncRequest { .. }
        | MessageRef::Digest { .. }
        | MessageRef::Delta { .. } => true,
        MessageRef::Ping { .. }
        | MessageRef::Ack { .. }
        | MessageRef::LocatedAck { .. }
        | MessageRef::Nack { .. }
        | MessageRef::Gossip { .. }
        | MessageRef::Sync { .. }
        | MessageRef::Evidence { .. }
        | MessageRef::Notices { .. }
        | MessageRef::Fetch { .. }
        | MessageRef::Recent { .. }
        | MessageRef::Held { .. }
        | MessageRef::QueryAnswer { .. }
        | MessageRef::Reachability { .. }
        | MessageRef::Signatures { .. } => false,
    }
}

/// Returns how this node sends `message`.
pub(crate) fn delivery(message: MessageRef<'_>) -> Delivery {
    match message {
        MessageRef::Ping { .. }
        | MessageRef::Ack { .. }
        | MessageRef::LocatedAck { .. }
        | MessageRef::PingReq { .. } => Delivery::Probe,
        MessageRef::Notices { .. } => Delivery::UserEvents,
        MessageRef::Sync { .. } | MessageRef::Fetch { .. } | MessageRef::Held { .. } => {
            Delivery::Stream
        }
        MessageRef::SyncRequest { .. } | MessageRef::Reachability { .. } => Delivery::Request,
        MessageRef::Nack { .. }
        | MessageRef::Gossip { .. }
        | MessageRef::Evidence { .. }
        | MessageRef::Digest { .. }
        | MessageRef::Delta { .. }
        | MessageRef::Recent { .. }
        | MessageRef::QueryAnswer { .. }
        | MessageRef::Signatures { .. } => Delivery::Datagram,
    }
}
