//! Keeps the instances on other live members in `live-instances.jsonl`. A member may die or be cut
//! off while this agent is down, and its services must then be lost and not unknown.
//!
//! The first line has the time of the write, and each other line a [`StoredKey`]. These instances
//! must never enter `dead-instances.jsonl`, because the last survivor gives those to clients.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use swim_cluster::Node;
use swim_cluster::internal::file::Readers;
use swim_cluster::internal::{BackgroundFile, Contents, DataDir};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::view::dead_file::{self, LISTING_TIME, MAX_MEBIBYTES};
use crate::view::index::Index;
use crate::view::key::{Key, StoredKey};
use crate::view::listing::{Host, Listing};

/// Age from which the file is ignored, because its members may have had other services since.
const MAX_AGE: Duration = Duration::from_hours(1);
/// Time after which an unchanged file is written again, so that it is young enough after a kill.
const REFRESH_TIME: Duration = Duration::from_mins(30);
/// Time from a change to its write, in which further changes merge. It grows with the file.
const DELAY_PER_INSTANCE: Duration = Duration::from_millis(100);
const MIN_DELAY: Duration = Duration::from_secs(5);
const MAX_DELAY: Duration = Duration::from_mins(5);

#[derive(Serialize, Deserialize)]
struct Header {
    /// Seconds since 1970.
    written: u64,
}

/// The instances of each member.
type Instances = BTreeMap<String, Vec<Listing>>;

/// A handle of the file. Clones share its state.
#[derive(Debug, Clone)]
pub(crate) struct LiveFile {
    file: BackgroundFile,
    has_instances: Arc<AtomicBool>,
}

impl LiveFile {
    pub(crate) fn new(node: &Node, data_dir: &Path) -> Self {
        let path = data_dir.join("live-instances.jsonl");
        let file = BackgroundFile::new(DataDir::of(node), path, Readers::Owner);
        Self { file, has_instances: Arc::default() }
    }

    /// Adds the stored instances to the index.
    pub(crate) async fn restore(&self, node: &Node, index: &watch::Sender<Index>) {
        let parse = |bytes: &[u8]| parse(bytes, SystemTime::now());
        let stored = self.file.clone().read(MAX_MEBIBYTES, parse, dead_file::warn).await;
        if !stored.is_empty() {
            self.has_instances.store(true, Relaxed);
            index.send_modify(|index| {
                index.dead.restore_former(stored, &node.members(), &node.kv().all());
                index.note_new_answers();
            });
        }
        self.file.mark_restored();
    }

    /// Stores the changes, and drops the restored instances that nothing needs. Never returns.
    pub(crate) async fn run(&self, index: &watch::Sender<Index>) {
        let expire = async {
            while index.borrow().dead.has_unlisted_former() {
                sleep(LISTING_TIME).await;
                // A member in doubt may still await or miss the members that it does not list.
                if index.borrow().doubt.is_none() {
                    index.send_modify(|index| index.dead.drop_unlisted_former());
                }
            }
        };
        let store = async {
            let mut changes = index.subscribe();
            loop {
                let count = u32::try_from(index.borrow().list.len()).unwrap_or(u32::MAX);
                sleep((DELAY_PER_INSTANCE * count).clamp(MIN_DELAY, MAX_DELAY)).await;
                self.mark_outdated(&index.borrow());
                self.file.save(|| contents(&index.borrow()));
                let stored = index.borrow().definitions_version;
                let changed =
                    async { drop(changes.wait_for(|it| it.definitions_version != stored).await) };
                tokio::select! {
                    biased;
                    () = changed => {}
                    () = self.file.due() => {}
                    () = sleep(REFRESH_TIME) => {}
                }
            }
        };
        tokio::join!(expire, store);
    }

    /// Writes the file with the present time, and waits for that.
    pub(crate) async fn flush(&self, index: &watch::Receiver<Index>) {
        self.mark_outdated(&index.borrow());
        // The data directory reports an error. No confirmed change depends on this file.
        let _ = self.file.flush(|| contents(&index.borrow())).await;
    }

    /// An agent whose peers have no services needs no file.
    fn mark_outdated(&self, index: &Index) {
        let has_instances = listings(index).next().is_some();
        if self.has_instances.swap(has_instances, Relaxed) || has_instances {
            self.file.mark_outdated();
        }
    }
}

/// Returns the instances that the next run needs, with those that this run has not confirmed.
fn listings(index: &Index) -> impl Iterator<Item = Listing> + use<> {
    let own = index.members.local().name.clone();
    index.all().filter(move |it| it.member() != own).chain(index.dead.former_listings())
}

fn contents(index: &Index) -> Contents {
    let listings = listings(index);
    Box::new(|| {
        let header = Header { written: seconds(SystemTime::now()) };
        let keys = listings.map(|it| Arc::new(it.to_stored()));
        dead_file::with_lines(serde_json::to_string(&header)? + "\n", keys)
    })
}

fn seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

fn parse(bytes: &[u8], now: SystemTime) -> Instances {
    let mut instances = Instances::new();
    let first_line = bytes.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let Ok(Header { written }) = serde_json::from_slice(first_line) else { return instances };
    if seconds(now).saturating_sub(written) > MAX_AGE.as_secs() {
        return instances;
    }
    for key in dead_file::parse(bytes) {
        let StoredKey { member, .. } = &key;
        let listings = instances.entry(member.clone()).or_default();
        // The address is shown only with the record of a dead member, which has it.
        let new = || Host {
            name: member.as_str().into(),
            address: Ipv4Addr::UNSPECIFIED.into(),
            zone: 0,
        };
        let host = listings.first().map_or_else(|| Arc::new(new()), |it| Arc::clone(&it.host));
        listings.extend(Listing::from_key(&host, Key::Stored(Arc::new(key))));
    }
    instances
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::KEY_PREFIX;

    #[test]
    fn old_file_is_ignored() {
        let (key, value) =
            (format!("{KEY_PREFIX}db"), r#"{"name":"db","port":1,"status":"passing","weight":1}"#);
        let key = StoredKey { member: "a".to_owned(), key, value: value.to_owned() };
        let text =
            format!("{{\"written\":100}}\ndamage\n{}\n", serde_json::to_string(&key).unwrap());
        let count = |seconds| {
            let instances = parse(text.as_bytes(), UNIX_EPOCH + Duration::from_secs(seconds));
            instances.values().flatten().count()
        };
        assert_eq!([0, 3_700, 3_701].map(count), [1, 1, 0]);
    }
}
