//! One version of one member's map, and the changes that lead to another.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use crate::entries::{ChangeRef, Entries, Entry};
use crate::limits::{Limits, MAX_KEY, MAX_VALUE, WriteError};
use swim_node::internal::pairs;

/// Least bytes that an entry counts. It takes that much memory besides its key and value.
const MIN_SIZE: usize = 32;

/// The prefix of the keys that belong to this project, such as those of services.
const RESERVED: &str = "swim.";

/// Returns the bytes that a key with this value counts towards the limits.
fn size_of_entry(key: &str, value: &[u8]) -> usize {
    (key.len() + value.len()).max(MIN_SIZE)
}

/// The keys and values of one member, at one version. It never changes, and is cheap to clone.
///
/// A test of your code can fill a snapshot without a node:
///
/// ```
/// let keys = swim_kv::Snapshot::from_iter([("grpc", "10.0.0.1:7281")]).with_version(7);
/// assert_eq!(keys.get("grpc"), Some(&b"10.0.0.1:7281"[..]));
/// ```
#[derive(Clone, Default)]
pub struct Snapshot {
    entries: Entries,
    version: u64,
    size: u32,
    pub(crate) is_stale: bool,
}

impl Snapshot {
    /// Returns the value of a key.
    pub fn get(&self, key: &str) -> Option<&[u8]> {
        self.entries.find(key.as_bytes()).map(Entry::value)
    }

    /// Returns the keys that begin with `prefix` and their values, sorted by key.
    pub fn prefix<'a>(
        &'a self,
        prefix: &str,
    ) -> impl Iterator<Item = (&'a str, &'a [u8])> + use<'a> {
        self.entries.range(self.positions(prefix)).map(|entry| (entry.key(), entry.value()))
    }

    /// Returns all keys and values, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.prefix("")
    }

    /// Returns a number that rises with each write. It starts again when the member restarts.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns true if the member had a newer version that [did not arrive](crate::Copies::is_stale),
    /// when this snapshot was taken.
    pub fn is_stale(&self) -> bool {
        self.is_stale
    }

    /// Returns the number of keys.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns true if there is no key.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the bytes that count towards the [limits](crate::Limits).
    pub fn size(&self) -> usize {
        self.size as usize
    }

    /// Like [`prefix`](Self::prefix), but does not borrow the snapshot.
    #[doc(hidden)]
    pub fn entries(&self, prefix: &str) -> impl ExactSizeIterator<Item = Entry> + use<> {
        let entries = self.entries.clone();
        self.positions(prefix).map(move |at| entries.at(at).clone())
    }

    fn positions(&self, prefix: &str) -> Range<usize> {
        if prefix.is_empty() {
            return 0..self.len();
        }
        let prefix = prefix.as_bytes();
        let start = self.entries.partition_point(|key| key < prefix);
        start..self.entries.partition_point(|key| key < prefix || key.starts_with(prefix))
    }

    /// Returns the same keys with this result of [`is_stale`](Self::is_stale), for a test.
    #[must_use]
    pub fn with_stale(&self, is_stale: bool) -> Self {
        Self { is_stale, ..self.clone() }
    }

    /// Returns the same keys at another version, for a test.
    #[must_use]
    pub fn with_version(&self, version: u64) -> Self {
        Self { version, ..self.clone() }
    }

    /// Returns the size after changes of different keys. O(changes * log keys).
    pub(crate) fn size_after<'a>(
        &self,
        changes: impl IntoIterator<Item = &'a ChangeRef<'a>>,
    ) -> usize {
        let size =
            |key: &str, value: Option<&[u8]>| value.map_or(0, |value| size_of_entry(key, value));
        let change =
            |sum, &(key, value): &ChangeRef<'_>| sum + size(key, value) - size(key, self.get(key));
        changes.into_iter().fold(self.size(), change)
    }

    /// Returns true if changes of different keys add to the size of those that are not reserved.
    pub(crate) fn is_grown_by_ordinary_keys(&self, changes: &[ChangeRef<'_>]) -> bool {
        self.size_after(changes.iter().filter(|(key, _)| !key.starts_with(RESERVED))) > self.size()
    }

    /// Returns the bytes of the reserved keys. O(reserved keys).
    pub(crate) fn reserved_size(&self) -> usize {
        self.prefix(RESERVED).map(|(key, value)| size_of_entry(key, value)).sum()
    }

    /// Returns these ordinary keys with the reserved keys of `other`. The version changes only with
    /// those.
    pub(crate) fn with_reserved_keys_of(&self, other: &Self) -> Self {
        let changes = other.changes_since(self, RESERVED);
        let changes = Vec::from_iter(changes.iter().map(|it| (it.key(), it.value())));
        if changes.is_empty() { self.clone() } else { self.apply(&changes, other.version) }
    }

    /// Returns the map after changes that are sorted by key. It shares most memory with this one.
    pub(crate) fn apply(&self, changes: &[ChangeRef<'_>], version: u64) -> Self {
        debug_assert!(changes.is_sorted_by(|(key, _), (next, _)| key < next));
        let size = self.size_after(changes).try_into().unwrap_or(u32::MAX);
        Self { entries: self.entries.apply(changes), version, size, is_stale: false }
    }

    pub(crate) fn has_memory_of(&self, other: &Self) -> bool {
        self.entries.has_memory_of(&other.entries)
    }

    /// Returns the old and the new entry of each key with this prefix that was written since
    /// `older`, perhaps with the same value.
    #[doc(hidden)]
    pub fn written_since<'a>(
        &'a self,
        older: &'a Self,
        prefix: &str,
    ) -> impl Iterator<Item = (Option<&'a Entry>, Option<&'a Entry>)> + use<'a> {
        let (front, back) = self.entries.shared_ends(&older.entries);
        let unshared = |snapshot: &'a Self| {
            let Range { start, end } = snapshot.positions(prefix);
            snapshot.entries.range(start.max(front)..end.min(snapshot.len() - back))
        };
        let (old, new) = (unshared(older), unshared(self));
        pairs(old, new, |old, new| old.key_bytes().cmp(new.key_bytes()))
            .filter(|pair| !matches!(pair, (Some(old), Some(new)) if old.has_memory_of(new)))
    }

    /// Returns the differences from an older snapshot, among the keys with this prefix.
    pub fn changes_since(&self, older: &Self, prefix: &str) -> Vec<Change> {
        let change = |(old, new): (Option<&Entry>, Option<&Entry>)| match new {
            _ if old == new => None,
            Some(new) => Some(Change { entry: new.clone(), is_removed: false }),
            None => Some(Change { entry: Entry::new(old?.key(), &[]), is_removed: true }),
        };
        self.written_since(older, prefix).filter_map(change).collect()
    }
}

/// Makes version 1 of these keys and values. The last value of a key counts.
///
/// # Panics
/// A key is empty or above [`MAX_KEY`], or a value is above [`MAX_VALUE`].
impl<K: Into<String>, V: AsRef<[u8]>> FromIterator<(K, V)> for Snapshot {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut batch = Batch::default();
        for (key, value) in entries {
            batch.set(key, value);
        }
        let empty = Self::default();
        let changes = batch.effect_on(&empty).unwrap_or_else(|error| panic!("{error}"));
        empty.apply(&changes, 1)
    }
}

/// Snapshots are equal if their keys and values are.
impl PartialEq for Snapshot {
    fn eq(&self, other: &Self) -> bool {
        self.has_memory_of(other) || self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl Eq for Snapshot {}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "version {} ", self.version)?;
        let entries = self.iter().map(|(key, value)| (key, String::from_utf8_lossy(value)));
        f.debug_map().entries(entries).finish()
    }
}

/// A key that was set or removed.
#[derive(Clone, PartialEq, Eq)]
pub struct Change {
    entry: Entry,
    is_removed: bool,
}

impl Change {
    /// Returns the key.
    pub fn key(&self) -> &str {
        self.entry.key()
    }

    /// Returns the new value, or `None` if the key is gone.
    pub fn value(&self) -> Option<&[u8]> {
        (!self.is_removed).then(|| self.entry.value())
    }
}

impl fmt::Debug for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {:?}", self.key(), self.value().map(String::from_utf8_lossy))
    }
}

/// Changes that make one version. The last change of a key counts.
#[derive(Debug, Clone, Default)]
pub struct Batch {
    changes: BTreeMap<String, Option<Vec<u8>>>,
    /// Their keys are removed before the other changes apply.
    prefixes: Vec<String>,
    /// They start after all changes.
    ttls: BTreeMap<String, Duration>,
}

impl Batch {
    /// Sets the value of a key, which then has no TTL.
    pub fn set(&mut self, key: impl Into<String>, value: impl AsRef<[u8]>) {
        self.change(key.into(), Some(value.as_ref().to_vec()));
    }

    /// Sets the value of a key, and [removes the key after](Self::remove_after) `ttl`. Repeat the
    /// call to keep the key. With the same value, that makes no version and sends nothing.
    pub fn set_with_ttl(&mut self, key: impl Into<String>, value: impl AsRef<[u8]>, ttl: Duration) {
        let key = key.into();
        self.set(key.clone(), value);
        self.remove_after(key, ttl);
    }

    /// Removes a key, if it exists.
    pub fn remove(&mut self, key: impl Into<String>) {
        self.change(key.into(), None);
    }

    /// Gives a key a new TTL, if the key exists. The TTL starts when the batch is written, and a
    /// later [`set`](Self::set) cancels it.
    ///
    /// The owner removes the key, and readers see an ordinary removal. So the key does not expire
    /// while its owner is unreachable, or after it has died or left.
    pub fn remove_after(&mut self, key: impl Into<String>, ttl: Duration) {
        self.ttls.insert(key.into(), ttl);
    }

    fn change(&mut self, key: String, value: Option<Vec<u8>>) {
        self.ttls.remove(&key);
        self.changes.insert(key, value);
    }

    /// Removes all keys that begin with `prefix` when the batch is written. A later
    /// [`set`](Self::set) of this batch still counts, so one version can replace a group of keys.
    ///
    /// The reserved keys that begin with `swim.` stay, unless `prefix` begins with that too.
    pub fn remove_prefix(&mut self, prefix: impl Into<String>) {
        let prefix = prefix.into();
        self.changes.retain(|key, _| !is_removed_by(&prefix, key));
        self.prefixes.push(prefix);
    }

    /// Returns the keys that are set or removed by name.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        self.changes.keys().map(String::as_str)
    }

    pub(crate) fn ttls(&self) -> impl Iterator<Item = (&str, Duration)> {
        self.ttls.iter().map(|(key, ttl)| (key.as_str(), *ttl))
    }

    /// Returns the changes that have an effect on a snapshot, sorted by key.
    pub(crate) fn effect_on<'a>(
        &'a self,
        snapshot: &'a Snapshot,
    ) -> Result<Vec<ChangeRef<'a>>, WriteError> {
        let mut changes = BTreeMap::new();
        for prefix in &self.prefixes {
            let removed = snapshot.prefix(prefix).filter(|(key, _)| is_removed_by(prefix, key));
            changes.extend(removed.map(|(key, _)| (key, None)));
        }
        for (key, value) in &self.changes {
            check((key, value.as_deref()))?;
            changes.insert(key.as_str(), value.as_deref());
        }
        Ok(changes.into_iter().filter(|(key, value)| snapshot.get(key) != *value).collect())
    }
}

fn is_removed_by(prefix: &str, key: &str) -> bool {
    key.starts_with(prefix) && (prefix.starts_with(RESERVED) || !key.starts_with(RESERVED))
}

pub(crate) fn check((key, value): ChangeRef<'_>) -> Result<(), WriteError> {
    match (key.len(), value.map_or(0, <[u8]>::len)) {
        (len, _) if len == 0 || len > MAX_KEY => Err(WriteError::Key { len }),
        (_, len) if len > MAX_VALUE => Err(WriteError::Value { len }),
        _ => Ok(()),
    }
}

impl Limits {
    /// Returns the error of a member that writes these entries, in a cluster without other keys.
    pub fn check(self, entries: impl Iterator<Item = (String, Vec<u8>)>) -> Result<(), WriteError> {
        let mut size = 0;
        for (key, value) in entries {
            check((&key, Some(&value)))?;
            size += size_of_entry(&key, &value);
        }
        if size > self.member {
            return Err(WriteError::MemberLimit { size, limit: self.member });
        }
        if size > self.total {
            return Err(WriteError::TotalLimit { size, limit: self.total });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { cases: 16, ..ProptestConfig::default() })]

        /// Each step sets or removes a run of keys, so chunks split and merge.
        #[test]
        fn large_snapshot_agrees_with_a_plain_map(
            steps in prop::collection::vec((0..1_500_usize, prop_oneof![1..3_usize, 1..900_usize], 0..60_usize), 30),
        ) {
            let (mut snapshot, mut map) = (Snapshot::default(), BTreeMap::new());
            for (first, count, len) in steps {
                let (mut batch, before) = (Batch::default(), map.clone());
                for key in (first..first + count).map(|key| format!("{key:04}")) {
                    let value = (len % 3 > 0).then(|| vec![7; len]);
                    batch.change(key.clone(), value.clone());
                    match value {
                        Some(value) => map.insert(key, value),
                        None => map.remove(&key),
                    };
                }
                let next = snapshot.apply(&batch.effect_on(&snapshot).unwrap(), 1);
                prop_assert_eq!(next.size(), map.iter().map(|(key, it)| size_of_entry(key, it)).sum());
                prop_assert!(map.iter().all(|(key, value)| next.get(key) == Some(value)));
                for prefix in ["", "0", "07", "1499", "9"] {
                    let of_map = || map.iter().filter(|(key, _)| key.starts_with(prefix));
                    prop_assert!(next.prefix(prefix).eq(of_map().map(|(key, it)| (&**key, &**it))));
                    let owned = next.entries(prefix).map(|it| it.key().to_owned());
                    prop_assert!(owned.eq(of_map().map(|(key, _)| key.clone())));
                    let is_changed = |key: &&str| key.starts_with(prefix) && before.get(*key) != map.get(*key);
                    let changes = next.changes_since(&snapshot, prefix);
                    prop_assert!(changes.iter().map(Change::key).eq(batch.keys().filter(is_changed)));
                }
                snapshot = next;
            }
        }
    }

    #[test]
    fn filled_snapshot_is_sorted_without_duplicates() {
        let keys = Snapshot::from_iter([("b", "1"), ("a", "2"), ("b", "3")]);
        assert_eq!(format!("{keys:?}"), r#"version 1 {"a": "2", "b": "3"}"#);
    }

    #[test]
    #[should_panic = "a key of 256 bytes"]
    fn filling_with_a_long_key_panics() {
        let _ = Snapshot::from_iter([("k".repeat(256), "")]);
    }

    #[test]
    fn differences_cover_one_prefix() {
        let one = Some(&b"1"[..]);
        let old =
            Snapshot::default().apply(&[("a", one), ("b/1", one), ("b/2", one), ("b/3", one)], 1);
        let new = old.apply(
            &[("a", None), ("b/0", one), ("b/1", None), ("b/2", one), ("b/3", Some(b""))],
            2,
        );
        let changes = new.changes_since(&old, "b/");
        assert_eq!(format!("{changes:?}"), r#"["b/0": Some("1"), "b/1": None, "b/3": Some("")]"#);
        assert_eq!((new.len(), new.size(), new.get("a")), (3, 96, None));
        assert_eq!(new.prefix("b/2").collect::<Vec<_>>(), [("b/2", &b"1"[..])]);
    }
}
