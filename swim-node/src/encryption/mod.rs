//! Encrypts and decrypts packets, if the node has keys.

#[cfg(not(feature = "seal"))]
#[path = "disabled.rs"]
mod disabled;
#[cfg(feature = "seal")]
#[path = "enabled.rs"]
mod enabled;
#[path = "session_renewal.rs"]
mod session_renewal;

#[cfg(not(feature = "seal"))]
pub(crate) use disabled::{Carrier, Encryption, OpenError, is_own_packet};
#[cfg(feature = "seal")]
pub(crate) use enabled::{Carrier, Encryption, OpenError, is_own_packet};
