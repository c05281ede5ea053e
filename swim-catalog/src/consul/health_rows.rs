//! Keeps the JSON of instances that blocking queries follow.
//!
//! After each change, Consul's API sends all instances of the service again. Nearly all rows are
//! then the same as before, and a copy is several times cheaper than writing one.

use std::collections::HashMap;
use std::mem::{Discriminant, discriminant};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use swim_cluster::internal::lock;
use swim_transport::internal::boxed;
use swim_util::right::User;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::bodies::View;
use crate::view::listing::Listing;

/// Enough for about 10,000 usual instances.
const MAX_BYTES: usize = 16 << 20;
/// A row goes if no answer has had it between two sweeps. A blocking query returns at least each
/// 55 s. A full table takes no new row, so a service above the limit keeps a part of its rows.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// The address of a listing's value, and the kind of user, on which the shown reason depends.
type Key = (usize, Discriminant<User>);

/// A text, and all that it was made from.
struct Row {
    listing: Listing,
    metadata_version: u64,
    text: Box<[u8]>,
    /// Whether an answer has had it since the last sweep.
    is_used: bool,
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
    /// Runs while there is a row.
    sweeper: Option<JoinHandle<()>>,
}

impl Kept {
    fn insert(&mut self, key: Key, row: Row) {
        self.bytes -= self.rows.remove(&key).map_or(0, |outdated| outdated.size());
        if self.bytes + row.size() <= MAX_BYTES {
            self.bytes += row.size();
            self.rows.insert(key, row);
        }
    }

    fn remove_unused(&mut self) {
        self.rows.retain(|_, row| std::mem::take(&mut row.is_used));
        self.rows.shrink_to_fit();
        self.bytes = self.rows.values().map(Row::size).sum();
    }
}

/// The rows of `health/service`.
#[derive(Default)]
pub(super) struct HealthRows(Arc<Mutex<Kept>>);

impl HealthRows {
    /// Returns the same as [`View::health_entry`].
    pub(super) fn get(&self, view: &View, listing: Listing) -> Vec<u8> {
        let key = (listing.value().as_ptr().addr(), discriminant(&view.grant.user));
        let metadata_version = view.metadata_version;
        if let Some(row) = lock(&self.0).rows.get_mut(&key)
            && row.listing.is_clone_of(&listing)
            && row.metadata_version == metadata_version
        {
            row.is_used = true;
            return row.text.to_vec();
        }
        let text = view.health_entry(&listing.info());
        self.keep(key, Row { listing, metadata_version, text: text[..].into(), is_used: true });
        text
    }

    fn keep(&self, key: Key, row: Row) {
        // A program may read the rest of an answer outside of its runtime.
        let Ok(runtime) = Handle::try_current() else { return };
        let mut kept = lock(&self.0);
        kept.insert(key, row);
        if kept.sweeper.as_ref().is_none_or(JoinHandle::is_finished) {
            kept.sweeper = Some(runtime.spawn(boxed(sweep(Arc::downgrade(&self.0)))));
        }
    }
}

/// Removes the unused rows, until none is left.
async fn sweep(kept: Weak<Mutex<Kept>>) {
    loop {
        sleep(SWEEP_INTERVAL).await;
        let Some(kept) = kept.upgrade() else { return };
        let mut kept = lock(&kept);
        kept.remove_unused();
        if kept.rows.is_empty() {
            kept.sweeper = None;
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use swim_cluster::MemberInfo;
    use swim_kv::Snapshot;

    use super::*;
    use crate::record::KEY_PREFIX;
    use crate::view::listing::Host;

    #[tokio::test(start_paused = true)]
    async fn table_is_bounded_and_frees_unused_rows() {
        let host = Arc::new(Host::new("a".into(), &MemberInfo::for_tests("a").into()));
        let value = r#"{"name":"web","port":80,"status":"passing","weight":1}"#;
        let keys = Snapshot::from_iter([(format!("{KEY_PREFIX}web"), value)]);
        let listing = keys.entries(KEY_PREFIX).find_map(|it| Listing::read(&host, &it)).unwrap();
        let text = || vec![0; MAX_BYTES / 4].into();
        let row =
            || Row { listing: listing.clone(), metadata_version: 0, text: text(), is_used: true };
        let (rows, user) = (HealthRows::default(), discriminant(&User::Trusted));
        let keys = || {
            let kept = lock(&rows.0);
            assert!(kept.bytes <= MAX_BYTES && kept.bytes == kept.rows.len() * row().size());
            Vec::from_iter(BTreeSet::from_iter(kept.rows.keys().map(|(key, _)| *key)))
        };
        // The second round needs a new sweeper.
        for _ in 0..2 {
            (0..10).chain([1]).for_each(|key| rows.keep((key, user), row()));
            sleep(SWEEP_INTERVAL * 3 / 2).await;
            assert_eq!(keys(), [0, 1, 2]);
            rows.keep((1, user), row());
            sleep(SWEEP_INTERVAL).await;
            assert_eq!(keys(), [1]);
            sleep(SWEEP_INTERVAL).await;
            assert_eq!((keys().len(), lock(&rows.0).rows.capacity()), (0, 0));
        }
    }
}
