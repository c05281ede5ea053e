//! User events, which every member receives, and queries, which some members answer.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::event_envelope::{Body, Purpose};
use crate::member::MemberId;
#[cfg(feature = "serde")]
use crate::member::deserialize_name;
use crate::wire_size::text;

/// An event. It reaches every member once, and after the events that caused it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct UserEvent {
    /// The member that sent it.
    pub origin: MemberId,
    /// Name of the event, 1 to [`UserEvent::MAX_NAME`] bytes.
    #[cfg_attr(feature = "serde", serde(deserialize_with = "deserialize_name"))]
    pub name: String,
    /// Any bytes.
    pub payload: Vec<u8>,
}

impl UserEvent {
    /// Maximum length of an event's or a query's name in bytes.
    pub const MAX_NAME: usize = 255;

    /// Returns the most bytes that an event with these fields takes on the wire.
    pub(crate) fn len_of(origin: &MemberId, name: &str, payload: &[u8]) -> usize {
        text(text(origin.0.len()) + text(name.len()) + text(payload.len()))
    }
}

/// A query: an event that members answer.
///
/// The protocol delivers it to every member. Each member checks `nodes` and `metadata` itself.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct UserQuery {
    /// The member that asks. [`start_query`](crate::GossipProtocol::start_query) sets it.
    pub origin: MemberId,
    /// Name of the query, 1 to [`UserEvent::MAX_NAME`] bytes.
    #[cfg_attr(feature = "serde", serde(deserialize_with = "deserialize_name"))]
    pub name: String,
    /// Any bytes.
    pub payload: Vec<u8>,
    /// Members that the query is for; all if empty.
    pub nodes: Vec<MemberId>,
    /// Metadata keys, each with a pattern that the value must match. The driver defines the
    /// patterns.
    pub metadata: Vec<(String, String)>,
    /// True if members that the query is for acknowledge it at once.
    pub ack: bool,
    /// Number of random relays through which each answer is also sent; more than 8 count as 8. A
    /// member with bad paths adds relays that have recently worked for it.
    pub relays: u8,
    /// Time for which answers are accepted, in whole milliseconds. A receiver gets the time that is
    /// left.
    pub timeout: Duration,
}

impl UserQuery {
    /// Maximum number of entries in `nodes` and `metadata` together.
    pub const MAX_FILTERS: usize = 1_024;
    /// Name of the query for key management.
    #[doc(hidden)]
    pub const KEYS: &'static str = "swim.keys";

    /// Creates a query to all members, with acks, without relays, and with a timeout of five
    /// seconds.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            origin: MemberId(String::new()),
            name: name.into(),
            payload: Vec::new(),
            nodes: Vec::new(),
            metadata: Vec::new(),
            ack: true,
            relays: 0,
            timeout: Duration::from_secs(5),
        }
    }

    fn wire_len(&self) -> usize {
        let texts = text(self.origin.0.len()) + text(self.name.len()) + text(self.payload.len());
        let nodes: usize = self.nodes.iter().map(|node| text(node.0.len())).sum();
        let pair = |(key, pattern): &(String, String)| text(text(key.len()) + text(pattern.len()));
        let metadata: usize = self.metadata.iter().map(pair).sum();
        text(texts + nodes + metadata + NUMBERS)
    }
}

/// The reason why a member does not answer a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Decline {
    /// No program on that member handles such queries.
    NoHandler,
    /// Too many queries wait on that member, or it is leaving.
    Busy,
    /// The handler failed, or the reason is not known to this version.
    Failed,
    /// A step of another rolling deploy of the service runs on that member.
    Deploying,
    /// A rolling deploy would take the last healthy instance of the service.
    LastInstance,
}

impl Decline {
    /// Returns the reason in one word, as interfaces print it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::NoHandler => "none",
            Self::Busy => "busy",
            Self::Failed => "failed",
            Self::Deploying => "deploying",
            Self::LastInstance => "last_instance",
        }
    }
}

/// Lets a handler return it among other errors.
impl std::error::Error for Decline {}

impl fmt::Display for Decline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// Maximum bytes of a query's `ack`, `relays` and `timeout`.
const NUMBERS: usize = 2 + 3 + 6;

/// An event or a query. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum UserNotice {
    /// An event.
    Event(Arc<UserEvent>),
    /// A query.
    #[cfg_attr(feature = "serde", serde(deserialize_with = "deserialize_query"))]
    Query(Arc<UserQuery>),
}

/// Deserializes a query, and checks the number of its filters.
#[cfg(feature = "serde")]
fn deserialize_query<'de, D>(deserializer: D) -> Result<Arc<UserQuery>, D::Error>
where
    D: serde::Deserializer<'de>,
{
    let query: UserQuery = serde::Deserialize::deserialize(deserializer)?;
    let filters = query.nodes.len() + query.metadata.len();
    if filters > UserQuery::MAX_FILTERS {
        return Err(serde::de::Error::custom("query with too many filters"));
    }
    Ok(Arc::new(query))
}

impl Body for UserNotice {
    fn wire_len(&self) -> usize {
        match self {
            Self::Event(event) => UserEvent::len_of(&event.origin, &event.name, &event.payload),
            Self::Query(query) => query.wire_len(),
        }
    }

    fn purpose(&self) -> Purpose {
        match self {
            Self::Event(_) => Purpose::Event,
            Self::Query(query) if query.name == UserQuery::KEYS => Purpose::KeyQuery,
            Self::Query(query) => Purpose::Query { timeout: query.timeout },
        }
    }
}
