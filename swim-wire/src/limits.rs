//! Limits on what one packet may contain.

use swim_core::MemberId;

use crate::error::CodecError;

/// Longest name of a cluster, in bytes.
pub(crate) const CLUSTER_BYTES: usize = 64;

/// Limits on the content of one packet. A packet above any of them is rejected as a whole.
///
/// The limits are checked before memory is allocated for the entries. Use the same limits on all
/// members of a cluster: a member with lower limits may reject packets of the others.
///
/// ```
/// let limits = swim_wire::Limits { packet_bytes: 1 << 20, ..Default::default() };
/// assert!(swim_wire::ProtobufCodec::with_limits("prod", limits).is_ok());
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Bytes of a packet; default 16 MiB, at most 4 GiB - 1, the maximum of a frame header. This
    /// also limits a `Sync`, which has the names, addresses and metadata of all members. A node of
    /// `swim-cluster` reads at most 16 MiB in any case.
    pub packet_bytes: usize,
    /// Messages in a packet, unknown kinds included; default 1,024.
    pub messages: usize,
    /// Bytes of a member's name; default and at most 255 ([`MemberId::MAX_LEN`]).
    pub name_bytes: usize,
    /// Updates and members in a packet, all messages together; default 131,072. It also limits the
    /// number of members in a cluster. Each entry takes about 120 bytes of memory, plus its
    /// strings.
    pub updates: usize,
    /// Encoded bytes of one member's metadata; default and at most 64 KiB. The encoded length is
    /// [`metadata_len`](swim_core::metadata_len) or slightly less.
    pub metadata_bytes: usize,
    /// Accusations in a packet, all messages together; default 4,096. Each accusation takes about
    /// 32 bytes of memory, plus its string.
    pub accusations: usize,
    /// Bucket hashes, bucket numbers and version hashes in a packet, all messages together; default
    /// 262,144. Each number takes 4 or 8 bytes of memory.
    pub digest_entries: usize,
    /// Events, queries and signatures in a packet, all messages together; default 16,384. Each of
    /// them takes up to 250 bytes of memory, plus its strings.
    pub notices: usize,
    /// Event IDs in a packet, all messages together and predecessors included; default 65,536. Each
    /// ID takes 16 bytes of memory.
    pub stamps: usize,
}

impl Limits {
    /// Maximum of [`metadata_bytes`](Self::metadata_bytes).
    pub const MAX_METADATA_BYTES: usize = 64 * 1024;
    /// Maximum of [`packet_bytes`](Self::packet_bytes).
    pub const MAX_PACKET_BYTES: usize = u32::MAX as usize;

    pub(crate) fn check(&self) -> Result<(), CodecError> {
        let at_most = |limit, value, max| {
            if value > max { Err(CodecError::Limit { limit, value, max }) } else { Ok(()) }
        };
        at_most("packet_bytes", self.packet_bytes, Self::MAX_PACKET_BYTES)?;
        at_most("name_bytes", self.name_bytes, MemberId::MAX_LEN)?;
        at_most("metadata_bytes", self.metadata_bytes, Self::MAX_METADATA_BYTES)
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            packet_bytes: 16 * 1024 * 1024,
            messages: 1_024,
            name_bytes: MemberId::MAX_LEN,
            updates: 131_072,
            metadata_bytes: Self::MAX_METADATA_BYTES,
            accusations: 4_096,
            digest_entries: 262_144,
            notices: 16_384,
            stamps: 65_536,
        }
    }
}
