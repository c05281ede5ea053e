//! Events of a node: what users see, and what the caller has to do besides sending packets.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use swim_core::internal::Arrival;
use swim_core::{
    Decline, EventKind, Incarnation, MemberEvent as ProtocolEvent, MemberState, Reason, UserQuery,
};

use crate::api::error::{JoinError, Joined};
use crate::api::requests::{IncomingRequest, RequestError, RequestId};
use crate::api::stored::Change;
use crate::api::transport::StreamId;
use crate::util::clock::{Moment, NodeClock};

/// An event of a node; from [`NodeCore::poll_event`](crate::NodeCore::poll_event). A node with
/// seeds needs an answer to [`LookUp`](Self::LookUp). The caller may ignore all other events,
/// except that it should [close watches](Self::CloseWatch).
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Event {
    /// The snapshot of the [members](crate::NodeCore::members) has changed.
    MembersChanged,
    /// A member has changed.
    Member(MemberEvent),
    /// A user event of any member, this node included. Each arrives once.
    User(UserEvent),
    /// A query to any member.
    AnyQuery(UserEvent),
    /// A query to this node: [answer](crate::NodeCore::answer_query) or
    /// [decline](crate::NodeCore::decline_query) it.
    Query(IncomingQuery),
    /// A query with patterns that the caller [matches itself](crate::Config::has_own_patterns).
    /// Pass the result to [`handle_match`](crate::NodeCore::handle_match).
    MatchQuery(IncomingQuery),
    /// A query that reads or changes the keyring of an encrypting node.
    KeyQuery(IncomingQuery),
    /// A reply to the query of this node with this ID.
    Reply(u64, Reply),
    /// The [`Reply::Ack`] of this member, which follows, has come through a relay.
    RelayedAck(u64, String),
    /// A request to this node: [answer](crate::NodeCore::respond) it.
    Request(IncomingRequest),
    /// A call of [`request`](crate::NodeCore::request) has ended.
    Response(RequestId, Result<Vec<u8>, RequestError>),
    /// Resolve these seeds, and pass the results to
    /// [`handle_lookup`](crate::NodeCore::handle_lookup).
    LookUp(Vec<String>),
    /// A call of [`join`](crate::NodeCore::join) has ended.
    JoinEnded(JoinId, Result<Joined, JoinError>),
    /// Close this [watch](crate::OutboundStream::is_watch), without a further call.
    CloseWatch(StreamId),
    /// Store this change for the next start.
    Store(Change),
    /// The node has sent its leave message.
    Leaving,
    /// The leave message has spread. Drop the node.
    Stopped,
    /// Further requests to this node are [dropped](IncomingRequest::is_dropped) or
    /// [displaced](IncomingRequest::is_displaced).
    RequestsDropped,
    /// The agent at this address cannot read the packets of this node, which has keys.
    #[doc(hidden)]
    Unreadable(SocketAddr),
    /// The agent at this address has answered [`try_key`](crate::NodeCore::try_key), and encrypts
    /// with that key.
    #[doc(hidden)]
    #[cfg(feature = "seal")]
    KeyInUse(SocketAddr, swim_wire::seal::KeyId),
}

/// Identifies a call of [`NodeCore::join`](crate::NodeCore::join).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JoinId(pub(crate) u64);

/// A change of a member as this node sees it, with its cause.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct MemberEvent {
    /// Kind of change.
    pub kind: EventKind,
    /// Name of the member.
    pub name: String,
    /// Last known address of the member.
    pub address: SocketAddr,
    /// Previous address, if the member has just moved. In a name conflict, and in events about this
    /// node itself, it is the address of another member that uses the same name.
    pub old_address: Option<SocketAddr>,
    /// State before the event; `None` for a new member.
    pub old_state: Option<MemberState>,
    /// State after the event; `None` if the member was reaped.
    pub state: Option<MemberState>,
    /// Incarnation that `state` refers to.
    pub incarnation: Incarnation,
    /// Member that suspected, refuted or gossiped the change, if known.
    pub by: Option<String>,
    /// Reason for the change.
    pub reason: Reason,
    /// Metadata that an [`Updated`](EventKind::Updated) member changed: keys with their new values,
    /// `None` for removed keys.
    pub changed: BTreeMap<String, Option<String>>,
    /// Time by this node's system clock.
    pub time: SystemTime,
    /// `time` on the monotonic clock; `None` if the event was deserialized.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(crate) moment: Option<Moment>,
}

impl MemberEvent {
    /// Returns the time since the event. Adjustments of the system clock have no effect on it.
    pub fn age(&self) -> Duration {
        self.moment.as_ref().map_or(Duration::ZERO, Moment::age)
    }

    /// Converts an event of the protocol that has just happened.
    pub(crate) fn new(event: ProtocolEvent, clock: &NodeClock) -> Self {
        Self {
            kind: event.kind,
            name: event.member.0,
            address: event.address,
            old_address: event.old_address,
            old_state: event.old_state,
            state: event.state,
            incarnation: event.incarnation,
            by: event.by.map(|by| by.0),
            reason: event.reason,
            changed: BTreeMap::new(),
            time: clock.system_time(),
            moment: Some(clock.moment(clock.now())),
        }
    }
}

/// A user event or a query, as this node received it.
#[derive(Debug, Clone, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct UserEvent {
    /// Name of the event.
    pub name: String,
    /// Any bytes.
    pub payload: Vec<u8>,
    /// Member that sent the event.
    pub origin: String,
    /// Lamport time of the event. It is greater than that of all events that may have caused it.
    pub ltime: u64,
    /// Time of arrival by this node's system clock.
    pub time: SystemTime,
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(crate) arrival: Arrival,
}

#[doc(hidden)]
impl UserEvent {
    /// Returns how the event has reached this node.
    pub fn arrival(&self) -> Arrival {
        self.arrival
    }

    /// Sets the arrival of an event that was stored, because Serde leaves it out.
    pub fn set_arrival(&mut self, arrival: Arrival) {
        self.arrival = arrival;
    }
}

/// Compares the public fields, so that an event equals its deserialized copy.
impl PartialEq for UserEvent {
    fn eq(&self, other: &Self) -> bool {
        let Self { name, payload, origin, ltime, time, arrival: _ } = self;
        (name, payload, origin, ltime, time)
            == (&other.name, &other.payload, &other.origin, &other.ltime, &other.time)
    }
}

/// A query that this node has received.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct IncomingQuery {
    /// Name, payload, sender and time.
    pub event: UserEvent,
    /// The query with its filters, and the rest of its timeout.
    pub query: Arc<UserQuery>,
    pub(crate) id: u64,
    /// Whether the asking member was live when the query arrived. The update about a new or
    /// restarted member can arrive after its query.
    pub(crate) was_origin_live: bool,
    /// Whether the asking member may know a former value of a key in the filter.
    pub(crate) is_filter_outdated: bool,
}

impl IncomingQuery {
    /// Name of the query that nodes ack and programs do not answer. If its payload is
    /// `swim.version`, a node also answers with its release, and for `swim.timing` with its timing.
    pub const PING: &'static str = "swim.ping";
    /// Name of the query for key management.
    pub const KEYS: &'static str = UserQuery::KEYS;
}

/// Reply to a query.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reply {
    /// A member has received the query and matches its filters. Once per member.
    Ack {
        /// Name of the member.
        from: String,
    },
    /// A member has answered. Once per member.
    Answer {
        /// Name of the member.
        from: String,
        /// Answer; any bytes.
        payload: Vec<u8>,
    },
    /// A member will not answer. Once per member, instead of an answer.
    Declined {
        /// Name of the member.
        from: String,
        /// Reason.
        why: Decline,
    },
    /// An expected member died, left or restarted, so the query does not wait for it. Once per
    /// member, unless it has answered or declined. Also reported for a member that
    /// the query names and that was not live when the query was sent.
    Gone {
        /// Name of the member.
        from: String,
        /// Dead or Left. An unknown member counts as dead, such as one that was already reaped. So
        /// does a member that has restarted, because it may have lost the query.
        state: MemberState,
    },
}
