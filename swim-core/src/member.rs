//! Members: name, state, incarnation, address and metadata.

use std::collections::HashMap;
use std::fmt;
use std::net::SocketAddr;
use std::time::Instant;

/// The name of a member: unique in its cluster, at most [`MemberId::MAX_LEN`] bytes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct MemberId(
    #[cfg_attr(feature = "serde", serde(deserialize_with = "deserialize_name"))] pub String,
);

impl MemberId {
    /// Maximum length of a name in bytes, the same as for a DNS name.
    pub const MAX_LEN: usize = 255;

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<&str> for MemberId {
    fn from(name: &str) -> Self {
        Self(name.to_owned())
    }
}

impl From<String> for MemberId {
    fn from(name: String) -> Self {
        Self(name)
    }
}

/// The state of a member (SWIM, section 4.2; `Left` is Serf's graceful leave).
///
/// At equal incarnation `Left > Dead > Suspect > Alive`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum MemberState {
    /// It answers, or no member reports otherwise.
    Alive,
    /// A probe of it failed. It can refute the suspicion until the suspicion timeout.
    Suspect,
    /// Its suspicion timed out, on this node or on another one.
    Dead,
    /// It left the cluster, or was forced to leave.
    Left,
}

impl MemberState {
    /// Returns the precedence at equal incarnation: the highest wins.
    pub(crate) fn rank(self) -> u8 {
        match self {
            Self::Alive => 0,
            Self::Suspect => 1,
            Self::Dead => 2,
            Self::Left => 3,
        }
    }

    /// Returns true if the member counts as part of the cluster: `Alive` or `Suspect`.
    pub fn is_live(self) -> bool {
        matches!(self, Self::Alive | Self::Suspect)
    }

    /// Returns the state in lower case, as command lines and logs print it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Alive => "alive",
            Self::Suspect => "suspect",
            Self::Dead => "dead",
            Self::Left => "left",
        }
    }
}

impl fmt::Display for MemberState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The version of a member's record. Only the member itself raises it.
///
/// The upper half is the member's boot epoch, the lower half a counter. So a restarted node
/// supersedes its records from before the restart at once (see
/// [`Options::boot_epoch`](crate::Options::boot_epoch)).
pub type Incarnation = u64;

impl Member {
    /// Metadata key of a member whose own network paths are bad: most packets from it or to it are
    /// lost. The protocol sets and removes the key. It is an attribute, not a state.
    pub const DEGRADED: &str = "swim.degraded";

    /// Metadata key of a forced leave. The value names the member that ordered it. The key is sent
    /// in the metadata of a `Left` member: in an update without an address, or in the member's
    /// record in a `Sync`.
    pub const REMOVED: &str = "swim.removed";

    /// Metadata key of a forced leave after which the member is not shown any more.
    pub const PRUNED: &str = "swim.pruned";

    /// Metadata key that lists the extensions of a member; see
    /// `swim-node`.
    pub const EXTENSIONS: &str = "swim.ext";

    /// Metadata key whose value changes when a member
    /// steps back as a leader, or changes its
    /// [standby](crate::MemberRecord::is_standby).
    pub const TERM: &str = "swim.term";

    /// Prefix of the metadata keys that only the protocol sets.
    pub const RESERVED: &str = "swim.";

    /// Returns true if only the protocol may set this key.
    pub fn is_reserved(key: &str) -> bool {
        key.starts_with(Self::RESERVED)
    }

    /// Returns true if the member reports that its own network paths are bad.
    pub fn is_degraded(&self) -> bool {
        self.metadata.contains_key(Self::DEGRADED)
    }
}

/// One member of the cluster in this node's view.
#[derive(Debug, Clone)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Member {
    /// Its name.
    pub id: MemberId,
    /// The address at which it receives datagrams and streams.
    pub address: SocketAddr,
    /// Its state.
    pub state: MemberState,
    /// The incarnation at which it has this state.
    pub incarnation: Incarnation,
    /// Its metadata, set by the member itself.
    #[cfg_attr(feature = "serde", serde(deserialize_with = "deserialize_metadata"))]
    pub metadata: HashMap<String, String>,
    /// Time of the last change to this record on this node's clock. It is not sent to others.
    #[cfg_attr(feature = "serde", serde(skip, default = "crate::clock::time_of_arrival"))]
    pub last_update: Instant,
}

/// Ignores `last_update`, so that a decoded message equals the one that was sent.
impl PartialEq for Member {
    fn eq(&self, other: &Self) -> bool {
        let Self { id, address, state, incarnation, metadata, last_update: _ } = self;
        *id == other.id
            && *address == other.address
            && *state == other.state
            && *incarnation == other.incarnation
            && *metadata == other.metadata
    }
}

impl Eq for Member {}

/// Deserializes the name of a member, an event or a query, and checks its length.
#[cfg(feature = "serde")]
pub(crate) fn deserialize_name<'de, D>(deserializer: D) -> Result<String, D::Error>
where
    D: serde::Deserializer<'de>,
{
    let name: String = serde::Deserialize::deserialize(deserializer)?;
    match name.len() {
        1..=MemberId::MAX_LEN => Ok(name),
        _ => Err(serde::de::Error::custom("a name must have 1 to 255 bytes")),
    }
}

/// Maximum bytes of a member's metadata in a serialized message. Longer metadata could make a
/// `Sync` too long for a packet, and then no node could join.
#[cfg(feature = "serde")]
const MAX_METADATA: usize = 64 * 1024;

/// Deserializes the metadata of a member, and checks its length.
#[cfg(feature = "serde")]
pub(crate) fn deserialize_metadata<'de, D>(
    deserializer: D,
) -> Result<HashMap<String, String>, D::Error>
where
    D: serde::Deserializer<'de>,
{
    let metadata: HashMap<String, String> = serde::Deserialize::deserialize(deserializer)?;
    let len: usize = metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
    if len > MAX_METADATA {
        return Err(serde::de::Error::custom("metadata of more than 64 KiB"));
    }
    Ok(metadata)
}
