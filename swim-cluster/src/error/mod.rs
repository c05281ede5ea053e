//! Errors, one enum per operation.

pub(crate) mod state;
pub(crate) mod stop_cause;

use std::net::SocketAddr;
use std::time::Duration;

use swim_core::ConfigError;
use swim_node::StartError;
pub(crate) use swim_node::diagnostics::RoundTripError;
pub use swim_node::{JoinError, Joined, RespondError, Stopped, Unanswered};
use swim_transport::{BindError, Shortage};
use swim_wire::CodecError;

use crate::error::state::StateError;

/// Reason why a node did not start. Nothing is left running or bound.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SpawnError {
    /// The host's name is not a valid member name, and no other name was given.
    #[error("the host's name cannot be a member's name; set `name`")]
    HostName,
    /// An option is out of range, or a name or the metadata does not fit.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The codec rejected its settings, such as the name of the cluster.
    #[error(transparent)]
    Codec(#[from] CodecError),
    /// The [initial keys](crate::NodeBuilder::initial_keys) cannot be written.
    #[error("cannot set `initial_keys`: {why}")]
    InitialKeys {
        /// Reason, as text.
        why: String,
    },
    /// The address cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// A seed has no valid form. [`Seed`](crate::Seed) lists them all.
    #[error("cannot join through {given:?}: expected {expected} in `join`")]
    Seed {
        /// Given seed.
        given: String,
        /// Expected format, as text.
        expected: String,
    },
    /// No other host can send to the advertised address.
    #[error("cannot advertise {address}: {why}; set `advertise` to one that others reach")]
    Advertise {
        /// Given address.
        address: SocketAddr,
        /// Reason, as text.
        why: &'static str,
    },
    /// The advertised name resolves to no usable address.
    #[error("cannot advertise {given:?}: {why}; see `advertise`")]
    AdvertiseName {
        /// Given name.
        given: String,
        /// Reason, as text.
        why: String,
    },
    /// The node is bound to all addresses of the host, and other hosts can reach none of them.
    #[error(
        "bound to {bound}, this host has no {family} address to advertise but loopback and \
         link-local ones; set `advertise` or `bind` to one"
    )]
    NoAddress {
        /// Bound address.
        bound: SocketAddr,
        /// Address family that other hosts would use.
        family: &'static str,
    },
    /// The host has no address on the [interface](crate::NodeBuilder::bind_interface) or in the
    /// [network](crate::NodeBuilder::bind_network) to bind.
    #[error("cannot bind: this host has no address {wanted}; it has {found}")]
    #[non_exhaustive]
    NoSuchAddress {
        /// The interface or the network, as text.
        wanted: String,
        /// The addresses of the host, as text.
        found: String,
    },
    /// The addresses of the host cannot be read at the moment.
    #[error("cannot read the addresses of this host: {0}")]
    Shortage(#[from] Shortage),
    /// A given address is outside the allowed networks.
    #[error("cannot {what} {address}: it is {outside}")]
    Outside {
        /// Use of the address: `advertise` or `join through`.
        what: &'static str,
        /// Given address.
        address: SocketAddr,
        /// Allowed networks, as text.
        outside: String,
    },
    /// The size limit of the member table is 0, which leaves no room for the node itself.
    #[error("a limit of {max_members} members leaves no room for the node: raise `max_members`")]
    NoRoom {
        /// Given limit.
        max_members: usize,
    },
    /// The name cannot be announced on the local network.
    #[error("cannot be discovered as {name:?}: {why}; see `discover`")]
    Discover {
        /// Given name.
        name: String,
        /// Reason, as text.
        why: String,
    },
    /// The certificate of the node is for other names, so no member would accept its messages.
    #[error("the certificate is for {}, not for {name:?}: set `name`", proved.join(", "))]
    OtherName {
        /// Name of the node.
        name: String,
        /// Names in the certificate.
        proved: Vec<String>,
    },
    /// Encryption cannot be set up.
    #[cfg(feature = "seal")]
    #[error(transparent)]
    Seal(#[from] swim_wire::seal::SealError),
    /// The data directory cannot be used.
    #[error(transparent)]
    State(#[from] StateError),
    /// The caller is outside a Tokio runtime, or the runtime has no timers or no I/O.
    #[error("a node needs a Tokio runtime with timers and I/O (`enable_all`)")]
    NoRuntime,
    /// The extensions cannot be used, or the core has another reason.
    #[error(transparent)]
    Start(StartError),
    /// The thread of the node, or its runtime, cannot be created.
    #[error("cannot start the thread of the node: {0}")]
    Thread(std::io::Error),
    /// The node would use other addresses than loopback, but has no keys and no
    /// [`allow_plaintext`](crate::NodeBuilder::allow_plaintext).
    #[error(
        "without a key, a node stays on loopback, because any host could join: encrypt with `seal` \
         and the feature of that name, or set `allow_plaintext` on a network that you trust"
    )]
    Plaintext,
}

impl SpawnError {
    /// Returns the methods of the builder that can remove the cause, separated by commas.
    #[doc(hidden)]
    pub fn setting(&self) -> Option<&'static str> {
        match self {
            Self::HostName | Self::OtherName { .. } => Some("name"),
            Self::Seed { .. } => Some("join"),
            Self::Advertise { .. } | Self::AdvertiseName { .. } => Some("advertise"),
            Self::NoAddress { .. } => Some("advertise,bind"),
            Self::NoSuchAddress { .. } => Some("bind"),
            Self::Outside { .. } => Some("allow"),
            Self::NoRoom { .. } => Some("max_members"),
            Self::Discover { .. } => Some("discover,discover_interface"),
            _ => None,
        }
    }

    pub(crate) fn from_start(error: StartError) -> Self {
        match error {
            StartError::Config(error) => error.into(),
            StartError::Codec(error) => error.into(),
            StartError::NoRoom => Self::NoRoom { max_members: 0 },
            other => Self::Start(other),
        }
    }
}

/// Reason why [`Node::joined_within`](crate::Node::joined_within) has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NotJoined {
    /// The time is over. The node goes on trying.
    #[error("the node has not joined within {limit:?}: {why}")]
    #[non_exhaustive]
    TimedOut {
        /// Given limit.
        limit: Duration,
        /// Reason, as text. [`Node::info`](crate::Node::info) has it as data.
        why: String,
    },
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Reason why an event or a query was rejected. Nothing was sent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BroadcastError {
    /// The name, size or filters are out of bounds, the send queue is full, or the node has left.
    #[error(transparent)]
    Refused(#[from] swim_core::EventError),
    /// A pattern is invalid.
    #[error("metadata {key:?}: pattern {pattern:?}: {why}")]
    Pattern {
        /// Metadata key that the pattern belongs to.
        key: String,
        /// Pattern as it was given.
        pattern: String,
        /// Reason, as text.
        why: String,
    },
    /// The timeout is out of bounds.
    #[error("a timeout of {found:?} is not within 1 ms to 1 h")]
    Timeout {
        /// Given timeout.
        found: Duration,
    },
    /// The query asks for too many relays.
    #[error("{found} relays are above the limit of 8")]
    Relays {
        /// Given number.
        found: u8,
    },
    /// A query named `swim.ping` must request acks, because it has no other answers.
    #[error("a query named \"swim.ping\" must request acks: it has no other answers")]
    PingWithoutAck,
    /// The name is reserved for key management.
    #[error("the name \"swim.keys\" is reserved for key management")]
    Reserved,
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Reason why metadata was not changed. Nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UpdateMetadataError {
    /// The metadata would be too large, or the node has left.
    #[error(transparent)]
    Metadata(#[from] swim_core::MetadataError),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Reason why changes are not stored. They apply until the node stops. After a failure, the node
/// tries again to store them.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SaveError {
    /// The node has no data directory.
    #[error("the node has no data directory")]
    NoDirectory,
    /// The data directory cannot be written.
    #[error("the data directory cannot be written: {why}")]
    Failed {
        /// Error of the system, as text.
        why: String,
    },
    /// The disk takes longer than two seconds.
    #[error("the disk with the data directory does not respond")]
    Timeout,
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Reason why a member was not removed. Nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ForceLeaveError {
    /// The name is unknown or that of the node itself, or the node is leaving.
    #[error(transparent)]
    Refused(#[from] swim_core::RemovalError),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}
