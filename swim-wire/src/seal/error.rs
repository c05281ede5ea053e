//! Errors of keys, keyrings and encrypted packets. They never contain a secret or a part of one.

use super::key_id::KeyId;

/// The value of [`Keyring::MAX_KEYS`](super::Keyring::MAX_KEYS), for the error messages.
pub(super) const MAX_KEYS: usize = 8;

/// An invalid key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// The text before the colon is not an algorithm, or there is no colon.
    #[error("a key begins with `aes-256-gcm:` or `chacha20-poly1305:`; `swim keygen` makes one")]
    Algorithm,
    /// The text after the colon is not 32 bytes in base64.
    #[error("a key ends with 32 bytes in base64")]
    Secret,
    /// All 32 bytes are the same.
    #[error("the key is a placeholder: all of its bytes are the same")]
    Weak,
    /// An earlier line has the same key, or a key with the same ID.
    #[error("key {id} occurs twice")]
    Twice {
        /// The key ID.
        id: KeyId,
    },
    /// More keys than a keyring can have.
    #[error("a keyring has at most {} keys", MAX_KEYS)]
    TooMany,
    /// A text that is not eight hexadecimal digits.
    #[error("a key ID has eight hexadecimal digits")]
    Id,
    /// The system's random source failed.
    #[error("the system's random source failed")]
    Random,
    /// The wrapped key is damaged, forged or of another cluster, or the keyring does not have the
    /// key that wrapped it.
    #[error("the wrapped key is damaged, of another cluster, or wrapped with an unknown key")]
    Wrapped,
}

/// An invalid keyring, or a change that a keyring rejects. The keyring is then unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyringError {
    /// A line of the file is not a valid key.
    #[error("line {line}: {error}")]
    Line {
        /// The number of the line, from 1.
        line: usize,
        /// The error of the key.
        error: KeyError,
    },
    /// The file has no keys.
    #[error("it contains no key")]
    Empty,
    /// The keyring is full.
    #[error("the keyring is full ({} keys); remove one first", MAX_KEYS)]
    Full,
    /// Another key has the same id.
    #[error("another key has the id {id}; generate a new one")]
    Taken {
        /// The id.
        id: KeyId,
    },
    /// The key is not installed.
    #[error("key {id} is not installed")]
    Unknown {
        /// The key ID.
        id: KeyId,
    },
    /// The key is the primary one, which encrypts packets.
    #[error("key {id} is in use; use another one first")]
    Primary {
        /// The key ID.
        id: KeyId,
    },
}

/// An error that prevents encryption. The packet is then unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SealError {
    /// A cluster name that is empty or too long.
    #[error("cluster name of {len} bytes, allowed are 1 to {max}")]
    ClusterName {
        /// Its length in bytes.
        len: usize,
        /// The longest allowed.
        max: usize,
    },
    /// The system gave no random bytes.
    #[error("the system's random source failed")]
    Random,
    /// The process has used up its 65,536 sessions of 2^28 packets. This takes centuries.
    #[error("this process has used up its sessions; restart it")]
    Spent,
    /// The packet is longer than a frame of a stream can be.
    #[error("packet of {len} bytes is too long to be encrypted")]
    TooLong {
        /// Its length in bytes.
        len: usize,
    },
}

/// Why a packet was rejected. The cause is the sender, the network or an attacker, not a bug of
/// this node. The errors reveal nothing that an attacker does not know.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The packet is plaintext, and this node requires encryption.
    #[error("plaintext packet, but this node requires encryption")]
    Plain,
    /// The packet has an unknown version of the encryption layout.
    #[error("packet encrypted in format version {found}, this node supports 1")]
    Version {
        /// The version in the packet.
        found: u8,
    },
    /// The packet is shorter than header and tag.
    #[error("encrypted packet of {len} bytes is truncated")]
    TooShort {
        /// Its length in bytes.
        len: usize,
    },
    /// The keyring of this node does not have the key of the packet.
    #[error("packet encrypted with key {id}, which is not in this node's keyring")]
    UnknownKey {
        /// The key ID in the packet.
        id: KeyId,
    },
    /// This process sent the packet itself.
    #[error("packet was sent by this node itself")]
    Reflected,
    /// The packet was received before.
    #[error("packet {counter} of its session was received before")]
    Replayed {
        /// The sequence number of the packet.
        counter: u32,
    },
    /// The packet is older than the replay window of its session.
    #[error("packet {counter} of its session is too old, the next one expected is {next}")]
    TooOld {
        /// The sequence number of the packet.
        counter: u32,
        /// The sequence number after the highest one received.
        next: u64,
    },
    /// The tag is wrong: the packet was changed, made without the key, or made for another cluster
    /// or carrier.
    #[error("packet is forged, damaged, or of another cluster")]
    Forged,
}
