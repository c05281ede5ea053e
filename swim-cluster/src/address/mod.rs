//! The node's own address.
//!
//! [`choice`] has all rules, and is pure. [`host`] has the only calls of the system. [`watch`]
//! decides when to choose again.

pub(crate) mod advertised;
pub(crate) mod choice;
pub(crate) mod host;
mod network_changes;
pub(crate) mod watch;
