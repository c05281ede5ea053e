//! [`Watch`]: the changes of all instances.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tokio::sync::watch;

use crate::index::Index;
use crate::instance::Instance;

/// An instance that is new, has changed or is gone.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The instance, or its last state if it is gone.
    pub instance: Arc<Instance>,
    /// Whether it was removed, or its member has died, left or restarted.
    pub is_gone: bool,
}

type Instances = BTreeMap<(String, String), Arc<Instance>>;

/// The instances that exist, and then their changes; from
/// [`Catalog::watch`](crate::Catalog::watch). The changes that a slow reader has not read are
/// merged.
#[derive(Debug)]
pub struct Watch {
    index: watch::Receiver<Index>,
    /// The version and the instances of each service, as the changes so far have shown them.
    seen: BTreeMap<String, (u64, Instances)>,
    ready: VecDeque<Change>,
}

impl Watch {
    pub(crate) fn new(mut index: watch::Receiver<Index>) -> Self {
        index.mark_changed();
        Self { index, seen: BTreeMap::new(), ready: VecDeque::new() }
    }

    /// Returns the next change, or `None` when the catalog has ended. Cancel safe.
    pub async fn next(&mut self) -> Option<Change> {
        while self.ready.is_empty() {
            self.index.changed().await.ok()?;
            let index = self.index.borrow_and_update();
            let change = |it: &Arc<Instance>, is_gone| Change { instance: Arc::clone(it), is_gone };
            // Removals come first, because an ID can move to another service.
            self.seen.retain(|name, (version, old)| {
                let entry = index.services.get(name);
                if entry.is_none_or(|entry| entry.version != *version) {
                    let is_gone =
                        |key| entry.is_none_or(|entry| !entry.instances.contains_key(key));
                    let gone = old.iter().filter(|(key, _)| is_gone(*key));
                    self.ready.extend(gone.map(|(_, instance)| change(instance, true)));
                }
                entry.is_some()
            });
            for (name, entry) in &index.services {
                let (version, old) = self.seen.entry(name.clone()).or_default();
                if std::mem::replace(version, entry.version) != entry.version {
                    let new = entry.instances.iter().filter(|(key, it)| old.get(*key) != Some(*it));
                    self.ready.extend(new.map(|(_, instance)| change(instance, false)));
                    old.clone_from(&entry.instances);
                }
            }
        }
        self.ready.pop_front()
    }
}
