//! Finds the keys and instances that were removed while this agent was down.
//!
//! An item is in the file from its first event until the handlers have run for its removal. So a
//! restart can repeat a removal, but does not skip it.

mod item;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use swim_cluster::Node;
use swim_cluster::internal::file::{self, Readers};
use swim_cluster::kv::Copies;
use swim_cluster::swim_transport::internal::{blocking, is_shortage};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout};

use self::item::{Item, Name};
use crate::restart::{SETTLE_TIME, SHORTAGE_PAUSE};
use crate::trigger::Trigger;
use crate::writer::Writer;

const FILE: &str = "handlers.items.jsonl";
/// Limit of the [sizes](Item::size) of the items. Further ones are not kept.
const MAX_BYTES: usize = 16 << 20;
/// Size limit of the file, in MiB. JSON can take three times the size of an item.
const MAX_MEBIBYTES: u64 = 64;
/// Pause after a write for each byte of the items, so that steady changes write about 100 kB a second.
const PAUSE_PER_BYTE: Duration = Duration::from_micros(10);
/// Longest wait for the keys after the join. The members that had them may be gone for good.
const MAX_FETCH_TIME: Duration = Duration::from_secs(300);

/// The items from before the restart.
pub(super) struct FormerItems(Vec<Item>);

/// The keys and instances that handlers take as present.
#[derive(Default)]
pub(super) struct KnownItems {
    /// `None` without a data directory.
    path: Option<PathBuf>,
    items: BTreeMap<Name, Arc<Item>>,
    bytes: usize,
    /// The items without an event since the start. `None` until the file is read.
    former: Option<BTreeSet<Name>>,
    /// The items whose removal may not have been handled yet.
    gone: BTreeSet<Name>,
    writer: Writer,
    next_write: Option<Instant>,
}

/// Waits until a missing key means that the key was removed.
pub(super) async fn keys_fetched(node: Node) {
    if node.joined().await.is_err()
        || matches!(timeout(MAX_FETCH_TIME, node.kv().synced()).await, Ok(Err(_)))
    {
        // The node has stopped. The next start compares again.
        std::future::pending::<()>().await;
    }
    sleep(SETTLE_TIME).await;
}

impl KnownItems {
    pub(super) fn new(data_dir: Option<&Path>) -> Self {
        Self { path: data_dir.map(|it| it.join(FILE)), ..Self::default() }
    }

    /// Returns a future for the contents of the file. A damaged line costs only itself.
    pub(super) fn read(&self) -> impl Future<Output = FormerItems> + use<> {
        let path = self.path.clone();
        async move {
            while let Some(path) = path.clone() {
                match blocking::spawn(&Handle::current(), move || read(&path)).await {
                    Ok(Ok(items)) => return FormerItems(items),
                    Ok(Err(error)) if is_shortage(&error) => sleep(SHORTAGE_PAUSE).await,
                    Ok(Err(error)) if error.kind() != io::ErrorKind::NotFound => {
                        tracing::warn!("{FILE} in the data directory is ignored: {error}");
                        break;
                    }
                    _ => break,
                }
            }
            FormerItems(Vec::new())
        }
    }

    pub(super) fn is_restored(&self) -> bool {
        self.former.is_some()
    }

    /// Adds the former items that a handler still wants.
    pub(super) fn restore(&mut self, stored: FormerItems, is_wanted: impl Fn(&Trigger) -> bool) {
        let mut former = BTreeSet::new();
        for item in stored.0 {
            self.writer.mark_outdated();
            if !self.items.contains_key(&item.name) && is_wanted(&item.removal(&Copies::default()))
            {
                former.insert(item.name.clone());
                self.insert(item);
            }
        }
        self.former = Some(former);
    }

    /// Notes an event that a handler gets.
    pub(super) fn add(&mut self, trigger: &Trigger) {
        let Some(item) = self.path.as_ref().and_then(|_| Item::of(trigger)) else { return };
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
            self.writer.mark_outdated();
        }
    }

    /// Returns an event for each former item that is removed. Call it after [`keys_fetched`].
    pub(super) fn removals(&mut self, node: &Node) -> Vec<Trigger> {
        let (members, copies, mut removals) = (node.members(), node.kv().all(), Vec::new());
        if let Some(former) = &mut self.former
            && !members.is_isolated()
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
        let new = Item::of(trigger)?.name;
        let later = former.range(Name { service: Some(String::new()), ..new.clone() }..);
        let mut same_id = later.take_while(|it| it.member == new.member && it.id == new.id);
        let old = same_id.find(|it| it.service != new.service)?;
        Some(self.items.get(old)?.removal(&Copies::default()))
    }

    /// Drops the removed items, because no event of theirs waits or runs any more.
    pub(super) fn settle(&mut self) {
        for name in std::mem::take(&mut self.gone) {
            self.bytes -= self.items.remove(&name).map_or(0, |it| it.size());
            self.writer.mark_outdated();
        }
    }

    /// Starts to write the file, unless it is current, not read yet, or the last write hangs or was
    /// too recent.
    pub(super) fn save(&mut self) {
        if let Some(path) = self.path.clone()
            && self.is_restored()
            && self.writer.is_due()
            && self.next_write.is_none_or(|due| due <= Instant::now())
        {
            self.next_write = Some(Instant::now() + PAUSE_PER_BYTE * self.bytes as u32);
            let items = Vec::from_iter(self.items.values().cloned());
            self.writer.start(move || write(&path, &items));
        }
    }

    /// Writes the file, and waits for that.
    pub(super) async fn flush(&mut self) {
        self.writer.wait().await;
        self.next_write = None;
        self.save();
        self.writer.wait().await;
    }
}

fn read(path: &Path) -> io::Result<Vec<Item>> {
    let bytes = file::read(path, MAX_MEBIBYTES)?;
    let lines = bytes.split(|byte| *byte == b'\n');
    Ok(lines.filter_map(|line| serde_json::from_slice(line).ok()).collect())
}

fn write(path: &Path, items: &[Arc<Item>]) -> io::Result<()> {
    let mut bytes = Vec::new();
    for item in items {
        serde_json::to_writer(&mut bytes, &**item)?;
        bytes.push(b'\n');
    }
    file::replace(path, &bytes, Readers::Owner)
}
