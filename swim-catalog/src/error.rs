//! [`CatalogError`].

use swim_cluster::kv::KvError;

/// Why a change of this member's services is not complete. Nothing has changed, except after
/// [`OutcomeOpen`](Self::OutcomeOpen) and [`NotStored`](Self::NotStored).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CatalogError {
    /// A field of the service is invalid.
    #[error("{0}")]
    Invalid(String),
    /// This member has no service with the ID.
    #[error("this agent has no service with the ID {0:?}")]
    Unknown(String),
    /// The service with this ID is configured, and can be changed only there.
    #[error("the service {0:?} is in the configuration file: change it there")]
    Configured(String),
    /// The data directory cannot be used.
    #[error("the services cannot be stored: {0}")]
    Storage(String),
    /// The services exceed a limit of the keys and values, or the node has stopped.
    #[error(transparent)]
    Keys(#[from] KvError),
    /// The disk has not completed the write in time. If it does later, the change applies then.
    /// Repeating the change is safe.
    #[error("the outcome is open: {0}. The change is not stored yet, and applies only when it is")]
    OutcomeOpen(String),
    /// The change applies, but a restart would lose it. The catalog tries again to store it.
    #[error("changed, but not stored yet: {0}")]
    NotStored(String),
    /// This member has no check with the ID.
    #[error("this agent has no check with the ID {0:?}")]
    UnknownCheck(String),
    /// Another user of the host owns a TTL check of the service with this ID. Only the clients of
    /// the program `swim` have users.
    #[error(
        "another user has reported to the service {0:?} first, so only that user and root may \
         report a problem or end one: use sudo, or let the next reporter take over with \
         `swim reload`"
    )]
    OtherOwner(String),
}
