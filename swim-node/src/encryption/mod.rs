//! Encrypts and decrypts packets, if the node has keys.

#[cfg(not(feature = "seal"))]
mod disabled;
#[cfg(feature = "seal")]
mod enabled;
pub(crate) mod session_renewal;

#[cfg(not(feature = "seal"))]
pub(crate) use disabled::*;
#[cfg(feature = "seal")]
pub(crate) use enabled::*;

/// A packet after decryption.
#[derive(Clone, Copy)]
pub(crate) struct Plaintext<'p> {
    pub(crate) packet: &'p [u8],
    pub(crate) was_encrypted: bool,
}
