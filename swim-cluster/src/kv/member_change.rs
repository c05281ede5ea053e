//! The items of the stream of members.

use swim_kv::{Change, Snapshot};
use swim_node::MemberInfo;

/// One item of a [`MemberWatch`](super::MemberWatch).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberChange {
    /// The kind of the change.
    pub kind: MemberChangeKind,
    /// The member, with its address and metadata.
    pub member: MemberInfo,
    /// All of its keys. They can arrive a moment after a join or a restart, and are empty until then.
    /// With [`Kv::watch_members_with_keys`](super::Kv::watch_members_with_keys), the item waits
    /// for them.
    pub keys: Snapshot,
    /// The keys with the prefix that differ from the member's previous item, sorted. After a join,
    /// these are all keys with the prefix.
    pub changes: Vec<Change>,
}

impl MemberChange {
    /// Creates an item for the unit tests of your code. All of its keys count as changed. Its public
    /// fields can be changed, and [`Snapshot::changes_since`] makes other `changes`.
    ///
    /// ```
    /// use swim_cluster::MemberInfo;
    /// use swim_cluster::kv::{MemberChange, MemberChangeKind};
    ///
    /// let (member, keys) = (MemberInfo::for_tests("a"), [("url", "a:80")].into_iter().collect());
    /// let joined = MemberChange::for_tests(MemberChangeKind::Joined, member, keys);
    /// assert_eq!(joined.changes[0].key(), "url");
    /// ```
    pub fn for_tests(kind: MemberChangeKind, member: MemberInfo, keys: Snapshot) -> Self {
        let changes = keys.changes_since(&Snapshot::default(), "");
        Self { kind, member, keys, changes }
    }
}

/// The kind of a [`MemberChange`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum MemberChangeKind {
    /// The member is live. This is its first item, and the first one after a departure.
    Joined,
    /// Its keys, its metadata, its standby or its address have changed, or whether the keys
    /// [are stale](Snapshot::is_stale).
    Changed,
    /// A new process has replaced it, and no departure was reported. The former keys are gone.
    Restarted,
    /// It has left or died. A death is reported at once, with the keys that have arrived. A leave
    /// waits up to five seconds if the last write is on its way. This node may not know of that write
    /// if UDP is blocked.
    Departed,
}
