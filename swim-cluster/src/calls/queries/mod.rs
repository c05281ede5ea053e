//! Queries to all or some members, and their answers.

mod answers;
pub(crate) mod handlers;
pub(crate) mod open_query;
pub(crate) mod received;

use std::time::Duration;

use swim_core::UserQuery;
use swim_node::IncomingQuery;

use crate::error::BroadcastError;

pub use answers::Answers;
pub(crate) use answers::ReplySender;
pub use swim_node::Reply;

/// A query to all or some members; see [`Node::query`](crate::Node::query).
///
/// Start from [`Query::new`] or another query, because later versions may add fields.
///
/// ```
/// # use std::time::Duration;
/// # use swim_cluster::Query;
/// let query = Query::new("load").with_metadata([("role", "db")]);
/// let query = query.with_timeout(Duration::from_secs(2));
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Query {
    /// Name of the query: 1 to 255 bytes.
    pub name: String,
    /// Any bytes.
    pub payload: Vec<u8>,
    /// Names of the members to ask; all if empty.
    pub nodes: Vec<String>,
    /// Metadata keys and patterns. A member is asked only if its values match all of them.
    /// [`NodeBuilder::patterns`](crate::NodeBuilder::patterns) defines how patterns match, by
    /// default as exact values. It should be the same on all nodes of a cluster.
    pub metadata: Vec<(String, String)>,
    /// Time limit for answers, from 1 ms to [`Query::MAX_TIMEOUT`].
    pub timeout: Duration,
    /// Requests an ack from each member that receives the query.
    pub ack: bool,
    /// Number of members that relay each answer in addition, at most 8. Use it in networks with
    /// high packet loss.
    pub relays: u8,
}

impl Query {
    /// Longest timeout.
    pub const MAX_TIMEOUT: Duration = Duration::from_secs(3600);
    /// Largest number of relays.
    pub const MAX_RELAYS: u8 = 8;
    /// Name of the query that nodes ack and programs do not answer: see [`Query::ping`].
    pub const PING: &'static str = IncomingQuery::PING;

    /// Name of the query for key management. Programs can neither send nor receive it.
    pub(crate) const KEYS: &'static str = IncomingQuery::KEYS;

    /// Creates a query to all members with acks, no relays, and a timeout of five seconds.
    pub fn new(name: impl Into<String>) -> Self {
        let UserQuery { name, payload, timeout, ack, relays, .. } = UserQuery::new(name);
        let (nodes, metadata) = (Vec::new(), Vec::new());
        Self { name, payload, nodes, metadata, timeout, ack, relays }
    }

    /// Creates a query that finds out which members receive events. It is complete as soon as all
    /// have acked.
    pub fn ping() -> Self {
        Self::new(Self::PING)
    }

    /// Sets the payload.
    #[must_use]
    pub fn with_payload(self, payload: impl Into<Vec<u8>>) -> Self {
        Self { payload: payload.into(), ..self }
    }

    /// Sets the time limit for answers, from 1 ms to [`Query::MAX_TIMEOUT`].
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Asks only the members with these names, or all if there are none.
    #[must_use]
    pub fn with_nodes<N: Into<String>>(self, names: impl IntoIterator<Item = N>) -> Self {
        Self { nodes: names.into_iter().map(Into::into).collect(), ..self }
    }

    /// Asks only members whose metadata matches all these keys and patterns.
    #[must_use]
    pub fn with_metadata<K: Into<String>, P: Into<String>>(
        self,
        patterns: impl IntoIterator<Item = (K, P)>,
    ) -> Self {
        let metadata = patterns.into_iter().map(|(key, pattern)| (key.into(), pattern.into()));
        Self { metadata: metadata.collect(), ..self }
    }

    /// Sets how many members relay each answer in addition, at most [`Query::MAX_RELAYS`].
    #[must_use]
    pub fn with_relays(self, relays: u8) -> Self {
        Self { relays, ..self }
    }

    /// Requests no acks.
    #[must_use]
    pub fn without_acks(self) -> Self {
        Self { ack: false, ..self }
    }

    /// Returns whether the query has no answers except acks.
    fn is_ping(&self) -> bool {
        self.name == Self::PING
    }

    /// Checks the parts that do not depend on the cluster.
    pub(crate) fn check(&self) -> Result<(), BroadcastError> {
        if self.name == Self::KEYS {
            return Err(BroadcastError::Reserved);
        }
        if self.timeout < Duration::from_millis(1) || self.timeout > Self::MAX_TIMEOUT {
            return Err(BroadcastError::Timeout { found: self.timeout });
        }
        if self.relays > Self::MAX_RELAYS {
            return Err(BroadcastError::Relays { found: self.relays });
        }
        if self.is_ping() && !self.ack {
            return Err(BroadcastError::PingWithoutAck);
        }
        Ok(())
    }
}

impl From<Query> for UserQuery {
    fn from(query: Query) -> Self {
        let mut user = Self::new(query.name);
        user.payload = query.payload;
        user.nodes = query.nodes.into_iter().map(Into::into).collect();
        user.metadata = query.metadata;
        (user.timeout, user.ack, user.relays) = (query.timeout, query.ack, query.relays);
        user
    }
}
