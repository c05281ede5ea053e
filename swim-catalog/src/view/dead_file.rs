//! Keeps the instances on dead members in `dead-instances.jsonl`, so that a lost service stays lost
//! after a restart. Each line is a [`StoredKey`], and a damaged one costs only itself.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use swim_cluster::Node;
use swim_cluster::internal::file::Readers;
use swim_cluster::internal::{BackgroundFile, Contents, DataDir};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::view::index::Index;
use crate::view::key::StoredKey;

/// Size limit of the file, in MiB. Further instances are not stored.
pub(super) const MAX_MEBIBYTES: u64 = 16;
/// Time after the join in which the cluster can still report a stored member as dead.
pub(super) const LISTING_TIME: Duration = Duration::from_secs(300);

pub(crate) fn new(node: &Node, data_dir: &Path) -> BackgroundFile {
    BackgroundFile::new(DataDir::of(node), data_dir.join("dead-instances.jsonl"), Readers::Owner)
}

/// Adds the stored instances to the index.
pub(crate) async fn restore(file: &BackgroundFile, node: &Node, index: &watch::Sender<Index>) {
    let keys = file.clone().read(MAX_MEBIBYTES, parse, warn).await;
    index.send_modify(|index| {
        index.dead.restore(keys, &node.members());
        index.note_new_answers();
    });
    file.mark_restored();
}

/// Stores each change. Never returns.
pub(crate) async fn run(file: &BackgroundFile, node: &Node, index: &watch::Sender<Index>) {
    let expire = async {
        if node.joined().await.is_ok() {
            sleep(LISTING_TIME).await;
            index.send_modify(|index| index.dead.drop_unlisted());
        }
    };
    let store = async {
        loop {
            file.due().await;
            file.save(|| contents(&index.borrow()));
        }
    };
    tokio::join!(expire, store);
}

pub(super) fn warn(path: &Path, error: &io::Error) {
    tracing::warn!("{} is ignored: {error}", path.display());
}

pub(super) fn parse(bytes: &[u8]) -> Vec<StoredKey> {
    let lines = bytes.split(|byte| *byte == b'\n');
    lines.filter_map(|line| serde_json::from_slice(line).ok()).collect()
}

pub(crate) fn contents(index: &Index) -> Contents {
    let keys = index.dead.to_stored();
    Box::new(|| with_lines(String::new(), keys))
}

/// Appends a line for each key, up to the size limit.
pub(super) fn with_lines(
    mut text: String,
    keys: impl Iterator<Item = Arc<StoredKey>>,
) -> io::Result<Vec<u8>> {
    for key in keys {
        let line = serde_json::to_string(&key)? + "\n";
        if (text.len() + line.len()) as u64 > MAX_MEBIBYTES << 20 {
            break;
        }
        text += &line;
    }
    Ok(text.into_bytes())
}
