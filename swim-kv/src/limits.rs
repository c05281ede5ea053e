//! The size limits, and the error of a write above one.

/// Maximum bytes of a key.
pub const MAX_KEY: usize = 255;
/// Maximum bytes of a value.
pub const MAX_VALUE: usize = 64 << 10;

/// Size limits in bytes of keys and values. A key with its value counts at least 32 bytes. Give all
/// members the same limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    pub(crate) member: usize,
    pub(crate) total: usize,
}

impl Default for Limits {
    /// 1 MiB for a member, and 64 MiB in all.
    fn default() -> Self {
        Self { member: 1 << 20, total: 64 << 20 }
    }
}

impl Limits {
    /// The highest limit for one member, whose data must fit into one frame.
    pub const MAX_MEMBER: usize = 3 << 20;

    /// Sets the limit for one member, at most [`MAX_MEMBER`](Self::MAX_MEMBER).
    #[must_use]
    pub fn per_member(self, bytes: usize) -> Self {
        Self { member: bytes.min(Self::MAX_MEMBER), ..self }
    }

    /// Sets the limit for all members together. A write is refused if it adds data, and the live
    /// members would have more than 90 % of the limit. The rest is for the reserved keys that begin
    /// with `swim.`, such as those of services.
    ///
    /// Members can still exceed the limit, as when they write at the same moment. The copies of
    /// members that have died or left are dropped then. Next, the copies with the most ordinary
    /// keys become [stale](crate::Copies::is_stale): those keys are old or missing, and only the
    /// reserved ones stay current. Reserved keys are dropped only if they and this node's own keys
    /// exceed the limit.
    #[must_use]
    pub fn in_all(self, bytes: usize) -> Self {
        Self { total: bytes, ..self }
    }

    /// Returns the size of all data up to which keys that are not reserved may grow.
    pub(crate) fn total_without_reserve(self) -> usize {
        self.total - self.total / 10
    }
}

/// Why a write has changed nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WriteError {
    /// A key is empty or too long.
    #[error("a key of {len} bytes is not within 1 to {MAX_KEY}")]
    Key {
        /// Bytes of the key.
        len: usize,
    },
    /// A value is too long.
    #[error("a value of {len} bytes is above the limit of {MAX_VALUE}")]
    Value {
        /// Bytes of the value.
        len: usize,
    },
    /// The member would have too much data.
    #[error("{size} bytes of keys and values are above the limit of {limit} for one member")]
    MemberLimit {
        /// Bytes after the write.
        size: usize,
        /// The limit.
        limit: usize,
    },
    /// All members together would have [too much data](Limits::in_all).
    #[error(
        "{size} bytes of keys and values are above the limit of {limit} for all members; only \
         services may use the last tenth of the configured limit"
    )]
    TotalLimit {
        /// Bytes after the write.
        size: usize,
        /// The limit that applies to this write.
        limit: usize,
    },
    /// The node is about to leave, so the write would reach no other member.
    #[error("the node is leaving")]
    Leaving,
}
