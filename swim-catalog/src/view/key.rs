//! [`Key`]: the bytes from which an instance is decoded.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use swim_kv::internal::Entry;

/// A key of a dead member, as the data directory has it.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct StoredKey {
    pub(super) member: String,
    pub(super) key: String,
    pub(super) value: String,
}

/// A key with its value. It is no larger than an [`Entry`].
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Key {
    Received(Entry),
    Stored(Arc<StoredKey>),
}

impl Key {
    pub(super) fn key(&self) -> &str {
        match self {
            Self::Received(entry) => entry.key(),
            Self::Stored(stored) => &stored.key,
        }
    }

    pub(super) fn value(&self) -> &[u8] {
        match self {
            Self::Received(entry) => entry.value(),
            Self::Stored(stored) => stored.value.as_bytes(),
        }
    }

    pub(super) fn has_memory_of(&self, other: &Self) -> bool {
        matches!((self, other), (Self::Received(a), Self::Received(b)) if a.has_memory_of(b))
    }
}
