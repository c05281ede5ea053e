//! The rules for each kind of message, in one table.
//!
//! The table is an exhaustive `match`, so that a new kind needs a decision in each column. Do not
//! write `_ =>` in it.

use swim_core::{Digest, Member, MemberState, MessageRef, UpdateRef, Updates};
use swim_wire::Messages;

/// How a node receives and sends one message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rule<'a> {
    pub(crate) cost: Cost,
    pub(crate) sources: Sources,
    pub(crate) name: Name<'a>,
    pub(crate) route: Route,
    pub(crate) delivery: Delivery,
    pub(crate) follow_up: FollowUp,
}

/// The work that a received message causes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cost {
    Low,
    /// A walk over all members or over the recent user events.
    High,
    /// Pings, which the bytes of the packet pay for.
    Pings,
}

/// The senders from which a message is accepted by datagram. Streams may carry every kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sources {
    Any,
    /// Members. From an unknown address, the message waits until a member answers there. Two
    /// clusters that compared their views would merge.
    Known,
    /// The addresses of live members. These messages answer a join, which uses a stream.
    Live,
    /// Nobody. The source of a datagram can be forged, so a long answer could go to a victim. A
    /// [join by datagram](super::datagram_joins) is taken out before, and gets a short answer.
    Nobody,
}

/// The name in a message that its sender must have proved, if the transport proves names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Name<'a> {
    /// The name also identifies the sender of a datagram.
    Sender(&'a str),
    /// The name does not: an ack can come from a relay, and the other kinds come by stream.
    Author(&'a str),
    /// The message names no sender, or members pass it on for others.
    Unnamed,
}

/// How a message reaches an unvalidated address as an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    /// By datagram, if it is within the amplification limit.
    Short,
    /// By datagram if it is within the limit, else by stream.
    Either,
    /// By stream, which validates the address first.
    Connect,
    /// Only on a stream that the peer has opened.
    Never,
}

/// How this node sends a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// By datagram, or by stream if it is too long.
    Datagram,
    /// Like `Datagram`, for a probe. Its stream may use the slots that are reserved for probes.
    Probe,
    /// Like `Datagram`, for updates that others pass on too; see [`is_urgent`].
    Updates,
    /// Like `Datagram`, but never in a packet with a message that needs a stream. The receiver
    /// checks the source address, and a stream does not show the port of the sender.
    Events,
    Stream,
    /// By stream, which fails if no answer comes back.
    Request,
}

/// The further step that goes with sending a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FollowUp {
    Nothing,
    /// It asks for the signature of the probed member.
    AskSigned,
    /// It asks whether the receiver reaches this node.
    AskReached,
    /// It notes with which member it compares views.
    NotePeer,
}

/// Returns the row of the table for a message.
#[rustfmt::skip]
#[expect(clippy::match_same_arms, reason = "each kind has its row")]
#[inline(always)]
pub(crate) fn rule(message: MessageRef<'_>) -> Rule<'_> {
    use MessageRef as M;
    use {Cost::*, Delivery::*, FollowUp::*, Name::*, Route::*, Sources::*};
    let (cost, sources, name, route, delivery, follow_up) = match message {
        M::Ping { from, .. }       => (Low,  Any,    Sender(from), Short,   Probe,    Nothing),
        M::Ack { from, .. }        => (Low,  Any,    Author(from), Short,   Probe,    Nothing),
        M::LocatedAck { from, .. } => (Low,  Any,    Author(from), Short,   Probe,    Nothing),
        M::PingReq { from, .. }    => (Low,  Any,    Sender(from), Short,   Probe,    AskSigned),
        M::Nack { from, .. }       => (Low,  Any,    Sender(from), Short,   Datagram, Nothing),
        M::Gossip { .. }           => (Low,  Any,    Unnamed,      Short,   Updates,  Nothing),
        M::Evidence { .. }         => (Low,  Any,    Unnamed,      Short,   Updates,  Nothing),
        M::SyncRequest { from }    => (High, Nobody, Sender(from), Never,   Request,  AskReached),
        M::Sync { .. }             => (High, Live,   Unnamed,      Never,   Stream,   Nothing),
        M::Notices { .. }          => (Low,  Known,  Unnamed,      Never,   Events,   Nothing),
        M::Fetch { .. }            => (High, Nobody, Unnamed,      Connect, Stream,   Nothing),
        M::Recent { .. }           => (Low,  Live,   Unnamed,      Short,   Datagram, Nothing),
        M::Held { from, .. }       => (High, Nobody, Author(from), Connect, Stream,   Nothing),
        M::QueryAnswer { .. }      => (Low,  Known,  Unnamed,      Short,   Datagram, Nothing),
        M::Signatures { .. }       => (Low,  Any,    Unnamed,      Short,   Datagram, Nothing),
        M::Digest { digest } => {
            let cost = if matches!(digest, Digest::View { .. }) { Low } else { High };
                                      (cost, Known,  Unnamed,      Either,  Datagram, NotePeer)
        }
        M::Delta { updates, wanted } => {
            let cost = if wanted.is_empty() { Low } else { High };
            let route = if updates.is_empty() { Either } else { Connect };
                                      (cost, Known,  Unnamed,      route,   Datagram, NotePeer)
        }
        M::Reachability { node, answer, .. } => {
            // A joining node asks about itself. The answer repeats its name.
            let name = if answer.is_none() { Author(node) } else { Unnamed };
                                      (Pings, Nobody, name,        Never,   Request,  Nothing)
        }
    };
    Rule { cost, sources, name, route, delivery, follow_up }
}

/// Returns the name of the member that sent `message`, if the message shows it.
pub(crate) fn sender(message: MessageRef<'_>) -> Option<&str> {
    match rule(message).name {
        Name::Sender(name) => Some(name),
        Name::Author(_) | Name::Unnamed => None,
    }
}

/// Returns true for a ping, an ack or a request for a ping. None of them has or asks for updates.
#[inline]
pub(crate) fn is_probe(message: MessageRef<'_>) -> bool {
    rule(message).delivery == Delivery::Probe
}

/// Returns false for gossip about members that have not left. Others pass it on, and views are
/// compared, so it can be dropped if the transport allows no new connection. Accusations and
/// refutations are treated alike, or a false one would spread faster than its correction.
pub(crate) fn is_urgent(message: MessageRef<'_>) -> bool {
    rule(message).delivery != Delivery::Updates
        || updates(message).any(|update| update.state == MemberState::Left)
}

/// Returns true for the update of a `force-leave`. Its metadata has only a key that marks it.
pub(crate) fn is_forced_leave(update: &UpdateRef<'_>) -> bool {
    update.state == MemberState::Left
        && update.metadata.is_some_and(|metadata| {
            metadata.get(Member::REMOVED).is_some() || metadata.get(Member::PRUNED).is_some()
        })
}

/// Returns the updates in `message`, in their order: those that [`Messages::retain_updates`]
/// visits. An update that is missing in one of the two would bypass admission and address
/// validation.
pub(crate) fn updates(message: MessageRef<'_>) -> impl Iterator<Item = UpdateRef<'_>> {
    update_list(message).iter()
}

#[inline(always)]
fn update_list(message: MessageRef<'_>) -> Updates<'_> {
    match message {
        MessageRef::Gossip { updates }
        | MessageRef::Delta { updates, .. }
        | MessageRef::Sync { members: updates } => updates,
        _ => Updates::from(&[] as &[UpdateRef<'_>]),
    }
}

/// Returns true if a message reports that a member has died or left.
#[inline]
pub(crate) fn has_gone_member(message: MessageRef<'_>) -> bool {
    let mut has_gone = false;
    update_list(message).for_each(|update| has_gone |= !update.state.is_live());
    has_gone
}

/// Returns the updates in all messages of a packet.
pub(crate) fn all_updates<'a>(messages: &'a Messages<'_>) -> impl Iterator<Item = UpdateRef<'a>> {
    messages.iter().flat_map(updates)
}
