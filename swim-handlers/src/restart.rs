//! Finds the members that went while this agent was down. The cluster sends no event about them.
//!
//! The data directory has a file with the members that handlers take as live. The state of the node
//! is not enough: it has no metadata, and a leave is in it before its handler has run.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use swim_cluster::internal::file::{self, Readers};
use swim_cluster::swim_transport::internal::{blocking, is_shortage};
use swim_cluster::{MemberState, Node};
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};

use crate::trigger::{MemberChange, Trigger};
use crate::writer::Writer;

const FILE: &str = "handlers.json";
/// Size limit of the file, in MiB.
const MAX_MEBIBYTES: u64 = 256;
/// Longest wait for the join. All seeds may be among the members that went.
const JOIN_TIME: Duration = Duration::from_secs(15);
/// Time after the join in which further members may appear. The seed may have just started too.
pub(super) const SETTLE_TIME: Duration = Duration::from_secs(2);
/// Pause before the file is read again, if the process had no resources for that.
pub(super) const SHORTAGE_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Member {
    address: SocketAddr,
    metadata: BTreeMap<String, String>,
}

/// The members from before the restart, each with the state to report if it has caused no event.
pub(super) type Former = Vec<(String, Member, MemberState)>;

/// The members that handlers take as live.
#[derive(Default)]
pub(super) struct KnownMembers {
    /// `None` without a data directory.
    path: Option<PathBuf>,
    members: BTreeMap<String, Member>,
    /// Members whose last event may not have been handled yet.
    gone: BTreeSet<String>,
    /// The members that have caused an event, until the former ones are compared with them.
    seen: Option<BTreeSet<String>>,
    writer: Writer,
}

impl KnownMembers {
    pub(super) fn new(data_dir: Option<&Path>) -> Self {
        let path = data_dir.map(|dir| dir.join(FILE));
        Self { path, seen: Some(BTreeSet::new()), ..Self::default() }
    }

    /// Notes an event that handlers get.
    pub(super) fn add(&mut self, change: &MemberChange) {
        let name = &change.body.name;
        if let Some(seen) = &mut self.seen {
            seen.insert(name.clone());
        }
        if change.is_live() {
            self.gone.remove(name);
        } else {
            self.gone.insert(name.clone());
        }
        let member = Member { address: change.address, metadata: change.metadata.clone() };
        self.members.insert(name.clone(), member);
        self.writer.mark_outdated();
    }

    /// Returns the metadata in the last event of a member.
    pub(super) fn metadata(&self, name: &str) -> BTreeMap<String, String> {
        self.members.get(name).map(|member| member.metadata.clone()).unwrap_or_default()
    }

    /// Forgets the members that went, because no member event waits or runs any more.
    pub(super) fn settle(&mut self) {
        for name in std::mem::take(&mut self.gone) {
            self.members.remove(&name);
            self.writer.mark_outdated();
        }
    }

    /// Returns a future for the members from before the restart. It waits for the join.
    pub(super) fn former(&self, node: Node) -> impl Future<Output = Former> + use<> {
        let path = self.path.clone();
        async move {
            let Some(path) = path else { return Vec::new() };
            let mut members = loop {
                let path = path.clone();
                match blocking::spawn(&Handle::current(), move || read(&path)).await {
                    Ok(Ok(members)) => break members,
                    Ok(Err(_)) => sleep(SHORTAGE_PAUSE).await,
                    Err(_) => break BTreeMap::new(),
                }
            };
            // The file is written only every few seconds.
            for (name, address) in node.take_stored_members() {
                members.entry(name).or_insert(Member { address, metadata: BTreeMap::new() });
            }
            if !members.is_empty() {
                // A node that could not ask its members has no evidence that they went.
                let was_short = || node.shortages().last().is_some_and(|it| it.ago < 2 * JOIN_TIME);
                while timeout(JOIN_TIME, node.joined()).await.is_err() && was_short() {}
                sleep(SETTLE_TIME).await;
            }
            let (known, mut former) = (node.members(), Vec::new());
            for (name, member) in members {
                let state = match known.get(&name).or_else(|| known.get_failed(&name)) {
                    Some(known) => known.state,
                    None => match node.missing(name.as_str()).await {
                        Ok(None) => MemberState::Left,
                        Ok(Some(_)) => MemberState::Dead,
                        // The node has stopped. The next start compares again.
                        Err(_) => std::future::pending().await,
                    },
                };
                former.push((name, member, state));
            }
            former
        }
    }

    /// Returns an event for each former member that is gone, and has caused none since the start.
    pub(super) fn compare(&mut self, mut former: Former) -> Vec<Trigger> {
        let seen = self.seen.take().unwrap_or_default();
        former.retain(|(name, _, state)| !state.is_live() && !seen.contains(name));
        let event = |(name, member, state): (String, Member, MemberState)| {
            Trigger::before_start(name, member.address, state, member.metadata)
        };
        former.into_iter().map(event).collect()
    }

    pub(super) fn is_compared(&self) -> bool {
        self.seen.is_none()
    }

    /// Starts to write the file, unless it is current, still needed, or the last write hangs.
    pub(super) fn save(&mut self) {
        let Some(path) = self.path.clone().filter(|_| self.writer.is_due()) else { return };
        let (mut members, is_compared) = (self.members.clone(), self.is_compared());
        let write = move || {
            if !is_compared {
                members = read(&path)?.into_iter().chain(members).collect();
            }
            let text = serde_json::to_vec(&members).unwrap_or_default();
            file::replace(&path, &text, Readers::ByUmask)
        };
        self.writer.start(write);
        if !is_compared {
            self.writer.mark_outdated();
        }
    }

    /// Writes the file, and waits for that.
    pub(super) async fn flush(&mut self) {
        for _ in 0..2 {
            self.save();
            self.writer.wait().await;
        }
    }
}

/// Skips bad entries, and returns no members for a missing or damaged file. The state of the node
/// then serves alone.
///
/// # Errors
/// The process lacks the resources to read the file.
fn read(path: &Path) -> io::Result<BTreeMap<String, Member>> {
    let bytes = match file::read(path, MAX_MEBIBYTES) {
        Err(error) if is_shortage(&error) => return Err(error),
        bytes => bytes.unwrap_or_default(),
    };
    let entries: BTreeMap<String, serde_json::Value> =
        serde_json::from_slice(&bytes).unwrap_or_default();
    let parse = |(name, entry)| Some((name, Member::deserialize(entry).ok()?));
    Ok(entries.into_iter().filter_map(parse).collect())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test]
    async fn bad_entry_and_failed_write_lose_no_member() {
        let place = std::env::temp_dir().join(format!("swim-handlers-{}", std::process::id()));
        let (path, blocked) = (place.join(FILE), place.join("handlers.json.new"));
        fs::create_dir_all(&blocked).unwrap();
        fs::write(&path, r#"{"bad": 1, "good": {"address": "127.0.0.1:1", "metadata": {}}}"#)
            .unwrap();
        let mut known = KnownMembers::new(Some(&place));
        known.members = read(&path).unwrap();
        assert!(known.members.keys().eq(["good"]));
        known.compare(Vec::new());
        known.gone.insert("good".to_owned());
        known.settle();
        known.flush().await;
        fs::remove_dir(blocked).unwrap();
        known.flush().await;
        assert_eq!(fs::read(path).unwrap(), b"{}");
        fs::remove_dir_all(place).unwrap();
    }
}
