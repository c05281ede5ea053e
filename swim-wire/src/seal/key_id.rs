//! The ID of a key, which packets and error messages contain in place of the key.

use std::fmt;

/// The ID of a key: 32 bits that are derived from the key. The ID is not secret: each encrypted
/// packet contains it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct KeyId(pub(super) [u8; 4]);

impl KeyId {
    /// Returns the ID as a number, for code that also builds without encryption.
    #[doc(hidden)]
    pub fn to_u32(self) -> u32 {
        u32::from_be_bytes(self.0)
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.to_u32())
    }
}
