//! Errors that a caller can act on. Invalid packets from peers are dropped and counted instead.

/// Invalid configuration. Nothing was built.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A ping may not take longer than its protocol period.
    #[error("probe_timeout of {probe_timeout} ms is above probe_interval of {probe_interval} ms")]
    TimeoutAboveInterval {
        /// Milliseconds.
        probe_timeout: u64,
        /// Milliseconds.
        probe_interval: u64,
    },
    /// Metadata must leave room for other updates in a datagram.
    #[error(
        "metadata_limit of {metadata_limit} bytes is above datagram_budget of {datagram_budget} \
         bytes less 512"
    )]
    MetadataAboveBudget {
        /// Bytes.
        metadata_limit: usize,
        /// Bytes.
        datagram_budget: usize,
    },
    /// A value outside its range.
    #[error("{name} of {value} is not within {range}")]
    OutOfRange {
        /// The setting.
        name: &'static str,
        /// Its value.
        value: u64,
        /// The allowed range.
        range: &'static str,
    },
    /// The initial metadata must fit its limit.
    #[error("metadata of {len} bytes encoded is above the limit of {limit} bytes")]
    Metadata {
        /// Bytes that the map takes on the wire.
        len: usize,
        /// Maximum bytes.
        limit: usize,
    },
    /// Keys that begin with `swim.` are reserved for the protocol.
    #[error(
        "the metadata key {key:?} is reserved: keys that begin with \"swim.\" are the protocol's \
         own"
    )]
    ReservedKey {
        /// The key.
        key: String,
    },
    /// A name must have between 1 and 255 bytes.
    #[error("a name of {len} bytes is not within 1 to {max} bytes")]
    NameLength {
        /// Bytes of the name.
        len: usize,
        /// Maximum bytes.
        max: usize,
    },
}

/// Rejected metadata. Nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MetadataError {
    /// The whole map must fit the limit.
    #[error("metadata of {len} bytes encoded is above the limit of {limit} bytes")]
    TooLarge {
        /// Bytes that the map takes on the wire.
        len: usize,
        /// Maximum bytes.
        limit: usize,
    },
    /// Keys that begin with `swim.` are reserved for the protocol.
    #[error("the key {key:?} is reserved: keys that begin with \"swim.\" are the protocol's own")]
    Reserved {
        /// The key.
        key: String,
    },
    /// A node that has left cannot change its metadata.
    #[error("the node has left its cluster")]
    Left,
}

/// A forced leave that was rejected. Nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RemovalError {
    /// A node cannot force itself to leave. Use [`leave`](crate::GossipProtocol::leave) instead.
    #[error("that is this node itself: it leaves by leave")]
    Oneself,
    /// No member has that name.
    #[error("no member is named {name:?}")]
    Unknown {
        /// The name.
        name: String,
    },
    /// A node that has left cannot remove others.
    #[error("the node has left its cluster")]
    Left,
    /// The cluster rejects this node. Only a node of `swim-node` finds that out.
    #[error("the cluster rejects this agent, so remove the member on another one: {why}")]
    Rejected {
        /// The cause, and what to do about it.
        why: String,
    },
}

/// A rejected event or query. Nothing has changed and nothing was sent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EventError {
    /// Events and queries must fit [`Options::event_limit`](crate::Options::event_limit).
    #[error("{len} bytes encoded are above the limit of {limit} bytes")]
    TooLarge {
        /// Bytes that the event, query or answer takes on the wire.
        len: usize,
        /// Maximum bytes.
        limit: usize,
    },
    /// A name must have between 1 and 255 bytes.
    #[error("a name of {len} bytes is not within 1 to {max} bytes")]
    NameLength {
        /// Bytes of the name.
        len: usize,
        /// Maximum bytes.
        max: usize,
    },
    /// The query names too many members and metadata patterns.
    #[error("{found} members and patterns are above the limit of {max}")]
    TooManyFilters {
        /// Number of members and patterns.
        found: usize,
        /// Maximum number.
        max: usize,
    },
    /// Other members must receive earlier events first, or too many queries of this node are open.
    /// Try again after a few seconds.
    #[error("{waiting} recent events or open queries reach the limit; try again in a few seconds")]
    Busy {
        /// Number of events of the last seconds, or of open queries.
        waiting: usize,
    },
    /// The timeout of a query is below one millisecond, so no answer could arrive in time.
    #[error("a query timeout of {timeout:?} is below 1 ms")]
    TimeoutTooShort {
        /// The timeout.
        timeout: std::time::Duration,
    },
    /// A node that has left cannot send events.
    #[error("the node has left its cluster")]
    Left,
}
