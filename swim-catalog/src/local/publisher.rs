//! Writes the keys of this member's instances.
//!
//! A status must always get through, and a reason is a help for operators. So reasons have a small
//! share of the member's keys, and all of them give way when a size limit refuses a write. The keys
//! of deploys give way next.

use std::collections::BTreeMap;
use std::sync::Arc;

use swim_cluster::Node;
use swim_cluster::kv::{Batch, KvError};

use crate::record::{Reason, encode, key};
use crate::service::Service;
use crate::status::Status;

/// Bytes of all reasons of one member. If all services of a cluster fail at once, their reasons
/// must not push the readers over `kv_total_limit`.
const REASON_BYTES: usize = 8 << 10;

/// The contents of a key.
#[derive(Clone)]
pub(crate) struct Publication {
    pub(crate) service: Arc<Service>,
    pub(crate) status: Status,
    pub(crate) reason: Reason,
}

/// An ID, and its new contents. `None` removes the key.
pub(crate) type Update = (String, Option<Publication>);
/// The keys that have a reason, by ID.
type Explained = BTreeMap<String, Publication>;

pub(crate) struct Publisher {
    node: Node,
    explained: Explained,
    /// The keys of deploys that wait for the next write. `None` removes one.
    staged: BTreeMap<String, Option<Vec<u8>>>,
}

impl Publisher {
    pub(crate) fn new(node: Node) -> Self {
        Self { node, explained: Explained::new(), staged: BTreeMap::new() }
    }

    /// Returns the error that [`write`](Self::write) would return now, and changes nothing.
    pub(crate) async fn check(&self, updates: &[Update]) -> Result<(), KvError> {
        let batch =
            if updates.is_empty() { Batch::default() } else { self.without_reasons(updates) };
        self.node.kv().check(batch).await
    }

    /// Writes all of the updates, or after an error none.
    pub(crate) async fn write(&mut self, updates: &[Update]) -> Result<(), KvError> {
        let kv = self.node.kv();
        let (batch, explained) = self.with_reasons(updates);
        if kv.update(|it| *it = self.with_staged(batch)).await.is_ok() {
            updates.iter().for_each(|(id, _)| drop(self.explained.remove(id)));
            self.explained.extend(explained);
            debug_assert!(
                updates.is_empty() || size_of_reasons(self.explained.values()) <= REASON_BYTES,
                "the reasons stay within their share of the keys"
            );
            self.staged.clear();
            return Ok(());
        }
        if kv.update(|it| *it = self.with_staged(self.without_reasons(updates))).await.is_ok() {
            self.staged.clear();
        } else {
            // Their former values would be false.
            let mut batch = self.without_reasons(updates);
            self.staged.keys().for_each(|key| batch.remove(key));
            kv.update(|it| *it = batch).await?;
        }
        self.explained.clear();
        Ok(())
    }

    /// Adds a key to the next write.
    pub(crate) fn stage(&mut self, key: String, value: Option<Vec<u8>>) {
        self.staged.insert(key, value);
    }

    fn with_staged(&self, mut batch: Batch) -> Batch {
        for (key, value) in &self.staged {
            match value {
                Some(value) => batch.set(key, value),
                None => batch.remove(key),
            }
        }
        batch
    }

    /// Also returns the updates whose reason has room.
    fn with_reasons(&self, updates: &[Update]) -> (Batch, Explained) {
        let (mut batch, mut explained) = (Batch::default(), Explained::new());
        if updates.is_empty() {
            return (batch, explained);
        }
        let replaced = updates.iter().filter_map(|(id, _)| self.explained.get(id));
        let mut room =
            REASON_BYTES + size_of_reasons(replaced) - size_of_reasons(self.explained.values());
        for (id, update) in updates {
            match update {
                Some(it) if (1..=room).contains(&it.reason.size()) => {
                    room -= it.reason.size();
                    batch.set(key(id), encode(&it.service, it.status, &it.reason));
                    explained.insert(id.clone(), it.clone());
                }
                _ => put_without_reason(&mut batch, id, update.as_ref()),
            }
        }
        (batch, explained)
    }

    /// Also removes the reasons of all other keys.
    fn without_reasons(&self, updates: &[Update]) -> Batch {
        let mut batch = Batch::default();
        for (id, published) in &self.explained {
            put_without_reason(&mut batch, id, Some(published));
        }
        for (id, update) in updates {
            put_without_reason(&mut batch, id, update.as_ref());
        }
        batch
    }
}

fn size_of_reasons<'a>(publications: impl Iterator<Item = &'a Publication>) -> usize {
    publications.map(|it| it.reason.size()).sum()
}

fn put_without_reason(batch: &mut Batch, id: &str, update: Option<&Publication>) {
    match update {
        Some(it) => batch.set(key(id), encode(&it.service, it.status, &Reason::default())),
        None => batch.remove(key(id)),
    }
}
