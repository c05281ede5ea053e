//! A lock for each service, so that edits of different services can share a write to the disk.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use swim_cluster::internal::lock;
use tokio::sync::OwnedMutexGuard;

/// The locks that requests hold or wait for, by the ID of the service.
#[derive(Debug, Default)]
pub(super) struct Locks(Mutex<BTreeMap<String, Weak<tokio::sync::Mutex<()>>>>);

impl Locks {
    pub(super) async fn lock(&self, id: &str) -> OwnedMutexGuard<()> {
        let own = {
            let mut locks = lock(&self.0);
            locks.retain(|_, it| it.strong_count() > 0);
            let own = locks.get(id).and_then(Weak::upgrade).unwrap_or_default();
            locks.insert(id.to_owned(), Arc::downgrade(&own));
            own
        };
        own.lock_owned().await
    }
}
