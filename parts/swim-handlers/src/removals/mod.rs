//! Finds the keys and instances that were removed while this agent was down.
//!
//! An item is in the file from its first event until the handlers have run for its removal. So a
//! restart can repeat a removal, but does not skip it.

mod item;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;

use swim_cluster::Node;
use swim_cluster::internal::{BackgroundFile, Contents};
use swim_cluster::kv::Copies;

use self::item::Item;
pub(crate) use self::item::Name;
use crate::trigger::Trigger;

pub(super) const FILE: &str = "handlers.items.jsonl";
/// Limit of the [sizes](Item::size) of the items. Further ones are not kept.
const MAX_BYTES: usize = 16 << 20;
/// Size limit of the file, in MiB. JSON can take three times the size of an item.
const MAX_MEBIBYTES: u64 = 64;

/// The items from before the restart.
pub(super) struct FormerItems(Vec<Item>);

/// The keys and instances that handlers take as present.
#[derive(Default)]
pub(super) struct KnownItems {
    /// `None` without a data directory.
    file: Option<BackgroundFile>,
    items: BTreeMap<Name, Arc<Item>>,
    bytes: usize,
    /// The items without an event since the start. `None` until the file is read.
    former: Option<BTreeSet<Name>>,
    /// The items whose removal may not have been handled yet.
    gone: BTreeSet<Name>,
}

impl KnownItems {
    pub(super) fn new(file: Option<BackgroundFile>) -> Self {
        Self { file, ..Self::default() }
    }

    /// Returns a future for the contents of the file.
    pub(super) fn read(&self) -> impl Future<Output = FormerItems> + use<> {
        let file = self.file.clone();
        async move {
            let Some(file) = file else { return FormerItems(Vec::new()) };
            FormerItems(file.read(MAX_MEBIBYTES, parse, warn).await)
        }
    }

    fn mark_outdated(&self) {
        self.file.iter().for_each(BackgroundFile::mark_outdated);
    }

    pub(super) fn is_restored(&self) -> bool {
        self.former.is_some()
    }

    /// Adds the former items that a handler still wants.
    pub(super) fn restore(&mut self, stored: FormerItems, is_wanted: impl Fn(&Trigger) -> bool) {
        let mut former = BTreeSet::new();
        for item in stored.0 {
            self.mark_outdated();
            if !self.items.contains_key(&item.name) && is_wanted(&item.removal(&Copies::default()))
            {
                former.insert(item.name.clone());
                self.insert(item);
            }
        }
        self.former = Some(former);
        self.file.iter().for_each(BackgroundFile::mark_restored);
    }

    /// Notes an event that a handler gets.
    pub(super) fn add(&mut self, trigger: &Trigger) {
        let Some(item) = self.file.as_ref().and_then(|_| Item::of(trigger)) else { return };
        if let Some(former) = &mut self.former {
            former.remove(&item.name);
        }
        if !trigger.is_removal() {
            self.gone.remove(&item.name);
            self.insert(item);
        } else if self.items.contains_key(&item.name) {
            self.gone.insert(item.name);
        }
    }

    fn insert(&mut self, item: Item) {
        let old = self.items.get(&item.name);
        let bytes = self.bytes + item.size() - old.map_or(0, |it| it.size());
        if bytes <= MAX_BYTES && old.is_none_or(|old| **old != item) {
            self.bytes = bytes;
            self.items.insert(item.name.clone(), Arc::new(item));
            self.mark_outdated();
        }
    }

    /// Returns an event for each former item that is removed.
    pub(super) fn removals(&mut self, node: &Node) -> Vec<Trigger> {
        let (view, mut removals) = (node.kv().views().borrow().clone(), Vec::new());
        let (members, copies) = (view.members, view.copies);
        if let Some(former) = &mut self.former
            && view.progress.is_settled
        {
            former.retain(|name| {
                let removed = self.items.get(name).filter(|it| it.is_removed(&members, &copies));
                removals.extend(removed.map(|it| it.removal(&copies)));
                removed.is_none()
            });
        }
        removals
    }

    /// Returns the removal of a former instance whose ID has moved to the service of `trigger`. It
    /// must come first, or a script would delete what it has just written for that ID.
    pub(super) fn removal_before(&self, trigger: &Trigger) -> Option<Trigger> {
        let former = self.former.as_ref().filter(|it| !it.is_empty())?;
        let new = Name::of(trigger)?;
        let later = former.range(new.in_first_service()..);
        let mut same_id = later.take_while(|it| it.has_id_of(&new));
        let old = same_id.find(|it| it.service != new.service)?;
        Some(self.items.get(old)?.removal(&Copies::default()))
    }

    /// Drops the removed items, because no event of theirs waits or runs any more. Keeps those
    /// whose removal `is_retried`.
    pub(super) fn settle(&mut self, is_retried: impl Fn(&Name) -> bool) {
        let (retried, handled) = std::mem::take(&mut self.gone).into_iter().partition(is_retried);
        self.gone = retried;
        for name in handled {
            debug_assert!(
                self.items.contains_key(&name),
                "an item stays until its removal is handled"
            );
            debug_assert!(
                self.former.as_ref().is_none_or(|it| !it.contains(&name)),
                "an item with an event since the start is no former item"
            );
            self.bytes -= self.items.remove(&name).map_or(0, |it| it.size());
            self.mark_outdated();
        }
    }

    fn contents(&self) -> Contents {
        debug_assert_eq!(
            self.bytes,
            self.items.values().map(|it| it.size()).sum::<usize>(),
            "the counted bytes are the sum of the items"
        );
        let items = Vec::from_iter(self.items.values().cloned());
        Box::new(|| {
            let mut bytes = Vec::new();
            for item in items {
                serde_json::to_writer(&mut bytes, &*item)?;
                bytes.push(b'\n');
            }
            Ok(bytes)
        })
    }

    pub(super) fn save(&self) {
        self.file.iter().for_each(|file| file.save(|| self.contents()));
    }

    /// Writes the file, and waits for that.
    pub(super) async fn flush(&self) {
        if let Some(file) = &self.file {
            // The data directory reports an error.
            let _ = file.flush(|| self.contents()).await;
        }
    }
}

fn warn(_: &Path, error: &io::Error) {
    tracing::warn!("{FILE} in the data directory is ignored: {error}");
}

/// A damaged line costs only itself.
fn parse(bytes: &[u8]) -> Vec<Item> {
    let lines = bytes.split(|byte| *byte == b'\n');
    lines.filter_map(|line| serde_json::from_slice(line).ok()).collect()
}
