//! Keeps the instances on dead members in `dead-instances.jsonl`, so that a lost service stays lost
//! after a restart. Each line is a [`StoredKey`], and a damaged one costs only itself.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use swim_cluster::Node;
use swim_cluster::internal::file::{self, Readers};
use swim_cluster::swim_transport::internal::{blocking, is_shortage};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, watch};
use tokio::time::sleep;

use crate::view::index::Index;
use crate::view::key::StoredKey;

/// Size limit of the file, in MiB. Further instances are not stored.
const MAX_MEBIBYTES: u64 = 16;
/// Least pause between two accesses.
const PAUSE: Duration = Duration::from_secs(1);
/// Further pause for each dead instance, so that a mass failure writes about 100 kB a second.
const PAUSE_PER_INSTANCE: Duration = Duration::from_millis(2);
/// Time after the join in which the cluster can still report a stored member as dead.
const LISTING_TIME: Duration = Duration::from_secs(300);

pub(crate) struct DeadFile {
    path: PathBuf,
    /// Is marked while the file is outdated, and `None` until it is read. Locked during a write.
    unwritten: Arc<Mutex<Option<watch::Receiver<()>>>>,
}

impl DeadFile {
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self { path: data_dir.join("dead-instances.jsonl"), unwritten: Arc::default() }
    }

    /// Restores the instances, calls `on_restored`, and then stores each change. Never returns.
    pub(crate) async fn run(
        &self,
        node: &Node,
        index: &watch::Sender<Index>,
        on_restored: impl FnOnce(),
    ) {
        let mut changes = index.borrow().dead.changes.subscribe();
        let keys = self.read().await;
        index.send_modify(|index| index.dead.restore(keys, &node.members()));
        *self.unwritten.lock().await = Some(changes.clone());
        on_restored();
        let expire = async {
            if node.joined().await.is_ok() {
                sleep(LISTING_TIME).await;
                index.send_modify(|index| index.dead.drop_unlisted());
            }
        };
        let store = async {
            while changes.changed().await.is_ok() {
                // The node reports a disk that cannot be written.
                if self.save(index.subscribe()).await.is_err() {
                    changes.mark_changed();
                }
                let instances = index.borrow().dead.len();
                sleep(PAUSE + PAUSE_PER_INSTANCE * instances as u32).await;
            }
        };
        tokio::join!(expire, store);
    }

    async fn read(&self) -> Vec<StoredKey> {
        loop {
            let path = self.path.clone();
            match blocking::spawn(&Handle::current(), move || read(&path)).await {
                Ok(Ok(keys)) => return keys,
                Ok(Err(error)) if is_shortage(&error) => sleep(PAUSE).await,
                Ok(Err(error)) if error.kind() != io::ErrorKind::NotFound => {
                    tracing::warn!("{} is ignored: {error}", self.path.display());
                    return Vec::new();
                }
                _ => return Vec::new(),
            }
        }
    }

    /// Writes the file if it is outdated.
    pub(crate) async fn save(&self, index: watch::Receiver<Index>) -> io::Result<()> {
        let mut unwritten = Arc::clone(&self.unwritten).lock_owned().await;
        if !unwritten.as_ref().is_some_and(|it| it.has_changed().unwrap_or(false)) {
            return Ok(());
        }
        let later_changes = index.borrow().dead.changes.subscribe();
        let (path, keys) = (self.path.clone(), index.borrow().dead.to_stored());
        let written = blocking::spawn(&Handle::current(), move || {
            write(&path, keys).map(|()| *unwritten = Some(later_changes))
        });
        written.await?
    }
}

fn read(path: &Path) -> io::Result<Vec<StoredKey>> {
    let bytes = file::read(path, MAX_MEBIBYTES)?;
    let lines = bytes.split(|byte| *byte == b'\n');
    Ok(lines.filter_map(|line| serde_json::from_slice(line).ok()).collect())
}

fn write(path: &Path, keys: impl Iterator<Item = Arc<StoredKey>>) -> io::Result<()> {
    let mut text = String::new();
    for key in keys {
        let line = serde_json::to_string(&key)? + "\n";
        if (text.len() + line.len()) as u64 > MAX_MEBIBYTES << 20 {
            break;
        }
        text += &line;
    }
    file::replace(path, text.as_bytes(), Readers::Owner)
}
