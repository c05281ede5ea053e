//! The node's own address.
//!
//! [`choice`] has all rules, and is pure. It decides from the [`facts`] of the node and from the
//! [`host`], which has the only calls of the system. [`start`] makes the first choice, and
//! [`watch`] decides when to choose again. [`mover`] binds and advertises the new address, and
//! [`status`] has the words for the result. [`plaintext`] keeps a node without keys on loopback.

mod advertised;
mod choice;
pub(crate) mod facts;
pub(crate) mod host;
pub(crate) mod mover;
mod network_changes;
pub(crate) mod plaintext;
pub(crate) mod start;
pub(crate) mod status;
pub(crate) mod watch;

/// Default port for datagrams and streams.
pub const DEFAULT_PORT: u16 = 7946;
