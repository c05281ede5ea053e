//! Actions that the protocol returns to its caller, and events that explain them.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::engine::{Change, Reason};
use crate::member::{Incarnation, MemberId, MemberState};
use crate::message::GossipMessage;
use crate::user_event::{Decline, UserEvent, UserQuery};

/// An action for the caller to carry out after a call. Carry out the actions in the order in which
/// they are returned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GossipAction {
    /// Send a message: by datagram or, if it is too large for one, by stream. `Packer` of the crate
    /// `swim-wire` decides that, and also serves drivers without streams.
    ///
    /// Among nodes of `swim-cluster`, a driver of its own must accept streams to get long lists.
    /// It must send `Fetch` and `Held` by stream, or it misses large and lost user events.
    Send {
        /// The destination.
        to: SocketAddr,
        /// The message.
        message: GossipMessage,
    },
    /// Call `handle_timer(name)` after `delay`, which is never zero. A timer replaces an earlier
    /// one of the same name. Only with [`Timers::Named`](crate::Timers::Named).
    ScheduleTimer {
        /// The timer's name.
        name: String,
        /// Time until the call.
        delay: Duration,
    },
    /// A member changed its state in this node's view. A new member changes from `Dead`.
    MembershipChange {
        /// The member.
        member: MemberId,
        /// The former state.
        old_state: MemberState,
        /// The new state.
        new_state: MemberState,
    },
    /// Send a message by stream, because datagrams to or from this address do not arrive.
    /// Consecutive messages to one address can share a stream.
    ///
    /// Only with [`Mechanisms::stream_ping`](crate::Mechanisms::stream_ping), for drivers that
    /// support it; never from [`GossipProtocol::new`](crate::GossipProtocol::new).
    SendByStream {
        /// The destination.
        to: SocketAddr,
        /// The message.
        message: GossipMessage,
    },
    /// A probe failed. The changes that follow from it come later. Only with
    /// [`Options::events`](crate::Options::events).
    ProbeFailed(ProbeReport),
    /// Explains a change. A member can refute a suspicion or return with new metadata. An event of
    /// the kind [`Updated`](EventKind::Updated) then follows. Only with
    /// [`Options::events`](crate::Options::events).
    Event(MemberEvent),
    /// An event reached this node. Each event of any member, this node included, is delivered once,
    /// and after all events that may have caused it.
    UserEvent {
        /// The event.
        event: Arc<UserEvent>,
        /// Its Lamport time, which is greater than that of all events that may have caused it.
        ltime: u64,
    },
    /// A query reached this node, in the same order as events. If it is for this node,
    /// [answer](crate::GossipProtocol::answer_query) or
    /// [decline](crate::GossipProtocol::decline_query) it. If it asks for acks,
    /// [acknowledge](crate::GossipProtocol::ack_query) it first.
    Query {
        /// The query's ID.
        id: u64,
        /// The query.
        query: Arc<UserQuery>,
        /// Its Lamport time.
        ltime: u64,
    },
    /// A member acknowledged a query of this node. Once for each member.
    QueryAck {
        /// The query's ID.
        id: u64,
        /// The member.
        from: MemberId,
    },
    /// A member will not answer a query of this node. Once for each member, in place of an answer.
    QueryDeclined {
        /// The query's ID.
        id: u64,
        /// The member.
        from: MemberId,
        /// The reason.
        why: Decline,
    },
    /// A member answered a query of this node. Once for each member.
    QueryAnswer {
        /// The query's ID.
        id: u64,
        /// The member.
        from: MemberId,
        /// The answer.
        payload: Vec<u8>,
    },
}

/// The attempts of a failed probe (SWIM, section 3.1).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProbeReport {
    /// The member that was probed.
    pub member: MemberId,
    /// Time from each ping by datagram to the end of the probe, the first ping first.
    pub pings: Vec<Duration>,
    /// Time from the moment when the relays were asked, and the ping by stream was sent, to the end
    /// of the probe.
    pub asked: Duration,
    /// The relays that were asked. The flag is true if the relay reported in time that it got no
    /// answer either.
    pub relays: Vec<(MemberId, bool)>,
    /// True if a ping was also sent by stream.
    pub by_stream: bool,
    /// True if this node received nothing at all meanwhile. Then it is probably isolated itself.
    pub silence: bool,
}

/// A change of a member in this node's view, with its cause.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberEvent {
    /// The kind of change.
    pub kind: EventKind,
    /// The member.
    pub member: MemberId,
    /// Its address, or the last one of a member that is gone.
    pub address: SocketAddr,
    /// Its former address, if it has just moved. In a name conflict, and in events about this node
    /// itself, the address of the other node that uses the name.
    pub old_address: Option<SocketAddr>,
    /// The former state; `None` for a new member, and for a pruned one that is shown again.
    pub old_state: Option<MemberState>,
    /// The new state; `None` if the member was reaped or pruned.
    pub state: Option<MemberState>,
    /// The incarnation at which the member has this state.
    pub incarnation: Incarnation,
    /// The accuser, or the sender of the update; `None` if unknown.
    pub by: Option<MemberId>,
    /// The reason.
    pub reason: Reason,
}

/// The kind of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum EventKind {
    /// The member joined, for the first time or again.
    Joined,
    /// A probe of the member failed.
    Suspected,
    /// A suspicion was refuted. In an event about this node itself: this node refuted an update.
    Refuted,
    /// The member did not refute a suspicion in time.
    Died,
    /// The member left, or was forced to leave.
    Left,
    /// The member changed its metadata or address, or restarted before it was suspected.
    Updated,
    /// The member was reaped or pruned.
    Forgotten,
    /// Two nodes use this name.
    Conflict,
}

impl EventKind {
    /// Returns the kind in lower case, as logs and interfaces print it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Joined => "joined",
            Self::Suspected => "suspected",
            Self::Refuted => "refuted",
            Self::Died => "died",
            Self::Left => "left",
            Self::Updated => "updated",
            Self::Forgotten => "forgotten",
            Self::Conflict => "conflict",
        }
    }

    /// Returns the kind of a change; `None` if only the incarnation changed.
    pub(super) fn of(change: &Change, own: bool, updated: bool) -> Option<Self> {
        use MemberState::{Alive, Dead, Left, Suspect};
        if change.cause.reason == Reason::Conflict {
            return Some(Self::Conflict);
        }
        // A pruned member counts as unknown: it is forgotten once, and may come back in any state.
        let old = change.old.filter(|_| !change.hidden);
        let Some(new) = change.new.filter(|_| own || change.cause.reason != Reason::Pruned) else {
            return old.map(|_| Self::Forgotten);
        };
        match (old, new) {
            (Some(Dead | Left) | None, Alive | Suspect) => Some(Self::Joined),
            (Some(Suspect), Alive) => Some(Self::Refuted),
            (Some(Alive), Suspect) => Some(Self::Suspected),
            (Some(Dead), Dead) | (Some(Left), Left) | (Some(Suspect), Suspect) => None,
            (_, Dead) => Some(Self::Died),
            (_, Left) => Some(Self::Left),
            (Some(Alive), Alive) if own && change.cause.reason.is_refuted() => Some(Self::Refuted),
            (Some(Alive), Alive) => {
                let restarted = change.cause.reason == Reason::Restarted;
                (updated || restarted).then_some(Self::Updated)
            }
        }
    }
}

impl fmt::Display for EventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}
