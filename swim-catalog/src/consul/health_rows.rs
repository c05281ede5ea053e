//! Keeps the JSON of instances that blocking queries follow.
//!
//! After each change, Consul's API sends all instances of the service again. Nearly all rows are
//! then the same as before, and a copy is several times cheaper than writing one.

use std::collections::HashMap;
use std::mem::{Discriminant, discriminant};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use swim_util::right::User;
use tokio::time::Instant;

use super::bodies::View;
use crate::view::listing::Listing;

/// Enough for about 10,000 usual instances.
const MAX_BYTES: usize = 16 << 20;
/// A full table is cleared to remove its outdated rows, but at most this often. Otherwise a service
/// above the limit would lose each row before the next answer needs it.
const CLEARING_PAUSE: Duration = Duration::from_secs(60);

/// The address of a listing's value, and the kind of user, on which the shown reason depends.
type Key = (usize, Discriminant<User>);

/// A text, and all that it was made from.
struct Row {
    listing: Listing,
    metadata_version: u64,
    text: Box<[u8]>,
}

impl Row {
    fn size(&self) -> usize {
        // The row may be the last owner of the value, and a hash table can be half empty.
        self.text.len() + self.listing.value().len() + 2 * size_of::<Self>()
    }
}

#[derive(Default)]
struct Kept {
    rows: HashMap<Key, Row>,
    bytes: usize,
    last_clearing: Option<Instant>,
}

impl Kept {
    fn insert(&mut self, key: Key, row: Row) {
        self.bytes -= self.rows.remove(&key).map_or(0, |outdated| outdated.size());
        if self.bytes + row.size() > MAX_BYTES {
            if self.last_clearing.is_some_and(|at| at.elapsed() < CLEARING_PAUSE) {
                return;
            }
            *self = Self { last_clearing: Some(Instant::now()), ..Self::default() };
        }
        self.bytes += row.size();
        self.rows.insert(key, row);
    }
}

/// The rows of `health/service`.
#[derive(Default)]
pub(super) struct HealthRows(Mutex<Kept>);

impl HealthRows {
    /// Returns the same as [`View::health_entry`].
    pub(super) fn get(&self, view: &View, listing: Listing) -> Vec<u8> {
        let kept = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (listing.value().as_ptr().addr(), discriminant(&view.grant.user));
        let metadata_version = view.metadata_version;
        if let Some(row) = kept().rows.get(&key)
            && row.listing.is_clone_of(&listing)
            && row.metadata_version == metadata_version
        {
            return row.text.to_vec();
        }
        let text = view.health_entry(&listing.info());
        kept().insert(key, Row { listing, metadata_version, text: text.as_slice().into() });
        text
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use swim_cluster::MemberInfo;
    use swim_kv::Snapshot;

    use super::*;
    use crate::record::KEY_PREFIX;
    use crate::view::listing::Host;

    #[tokio::test(start_paused = true)]
    async fn full_table_keeps_its_rows_for_a_while() {
        let host = Arc::new(Host::new("a".into(), &MemberInfo::for_tests("a").into()));
        let value = r#"{"name":"web","port":80,"status":"passing","weight":1}"#;
        let keys = Snapshot::from_iter([(format!("{KEY_PREFIX}web"), value)]);
        let listing = keys.entries(KEY_PREFIX).find_map(|it| Listing::read(&host, &it)).unwrap();
        let text = || vec![0; MAX_BYTES / 4].into();
        let row = || Row { listing: listing.clone(), metadata_version: 0, text: text() };
        let (mut kept, user) = (Kept::default(), discriminant(&User::Trusted));
        for key in (0..10).chain([3]) {
            kept.insert((key, user), row());
            assert!(kept.bytes <= MAX_BYTES && kept.bytes == kept.rows.len() * row().size());
        }
        assert!((3..6).all(|key| kept.rows.contains_key(&(key, user))));
        tokio::time::advance(CLEARING_PAUSE).await;
        kept.insert((10, user), row());
        assert_eq!(Vec::from_iter(kept.rows.into_keys()), [(10, user)]);
    }
}
