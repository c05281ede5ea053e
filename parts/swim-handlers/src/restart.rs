//! Finds the members that went while this agent was down. The cluster sends no event about them.
//!
//! The data directory has a file with the members that handlers take as live. The state of the node
//! is not enough: it has no metadata, and a leave is in it before its handler has run.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use swim_cluster::internal::{BackgroundFile, Contents, KvView};
use swim_cluster::{MemberState, Node, Stopped};
use tokio::time::sleep;

use crate::trigger::{MemberChange, Trigger};

pub(super) const FILE: &str = "handlers.json";
/// Size limit of the file, in MiB.
const MAX_MEBIBYTES: u64 = 256;
/// Time in which the programs of a restarted host write their keys again. Members that the node has
/// not stored can appear in it too.
const SETTLE_TIME: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Member {
    address: SocketAddr,
    metadata: BTreeMap<String, String>,
}

/// The members that handlers take as live.
#[derive(Default)]
pub(super) struct KnownMembers {
    /// `None` without a data directory.
    file: Option<BackgroundFile>,
    members: BTreeMap<String, Member>,
    /// Members whose last event may not have been handled yet.
    gone: BTreeSet<String>,
    /// The members without an event since the start. `None` until the file is read.
    former: Option<BTreeSet<String>>,
}

/// Waits until the node `is_informed` about its cluster, and a little longer.
pub(super) async fn informed(node: Node, is_informed: fn(&KvView) -> bool) {
    let mut views = node.kv().views();
    if views.wait_for(is_informed).await.is_err() {
        // The node has stopped. The next start compares again.
        pending::<()>().await;
    }
    sleep(SETTLE_TIME).await;
}

impl KnownMembers {
    pub(super) fn new(file: Option<BackgroundFile>) -> Self {
        Self { file, ..Self::default() }
    }

    /// Returns a future for the members from before the restart.
    pub(super) fn read(
        &self,
        node: Node,
    ) -> impl Future<Output = BTreeMap<String, Member>> + use<> {
        let file = self.file.clone();
        async move {
            let Some(file) = file else { return BTreeMap::new() };
            let mut members = file.read(MAX_MEBIBYTES, parse, warn).await;
            // The file is written only every few seconds.
            for (name, address) in node.take_stored_members() {
                members.entry(name).or_insert(Member { address, metadata: BTreeMap::new() });
            }
            members
        }
    }

    pub(super) fn is_restored(&self) -> bool {
        self.former.is_some()
    }

    /// Adds the former members that have caused no event since the start.
    pub(super) fn restore(&mut self, mut stored: BTreeMap<String, Member>) {
        stored.retain(|name, _| !self.members.contains_key(name));
        self.former = Some(stored.keys().cloned().collect());
        self.members.append(&mut stored);
        self.file.iter().for_each(BackgroundFile::mark_restored);
    }

    /// Notes an event that handlers get.
    pub(super) fn add(&mut self, change: &MemberChange) {
        let name = &change.body.name;
        if let Some(former) = &mut self.former {
            former.remove(name);
        }
        if change.is_live() {
            self.gone.remove(name);
        } else {
            self.gone.insert(name.clone());
        }
        // A successor refutes the suspicion of its predecessor just before the update that reports
        // the move. That update needs the metadata at the old address.
        let has_moved = self.members.get(name).is_some_and(|it| it.address != change.address);
        if has_moved && change.kind == "member-refute" {
            return;
        }
        let member = Member { address: change.address, metadata: change.metadata.clone() };
        self.members.insert(name.clone(), member);
        self.file.iter().for_each(BackgroundFile::mark_outdated);
    }

    /// Returns the metadata in the last event of a member.
    pub(super) fn metadata(&self, name: &str) -> Option<&BTreeMap<String, String>> {
        self.members.get(name).map(|member| &member.metadata)
    }

    /// Forgets the members that went, because no member event waits or runs any more.
    pub(super) fn settle(&mut self) {
        // The file could bring them back.
        if !self.is_restored() {
            return;
        }
        for name in std::mem::take(&mut self.gone) {
            debug_assert!(
                self.members.contains_key(&name),
                "a member stays until its event is handled"
            );
            self.members.remove(&name);
            self.file.iter().for_each(BackgroundFile::mark_outdated);
        }
    }

    /// Returns an event for each former member that is gone. Call it once the node awaits no member.
    pub(super) async fn departures(&mut self, node: &Node) -> Vec<Trigger> {
        let mut states = Vec::new();
        for name in self.former.iter().flatten() {
            debug_assert!(
                self.members.contains_key(name) && !self.gone.contains(name),
                "a former member is known, and has had no event since the start"
            );
            // If the node has stopped, the next start compares again.
            let Ok(state) = state_of(node, name).await else { return Vec::new() };
            states.push(state);
        }
        let former = self.former.replace(BTreeSet::new()).into_iter().flatten();
        let event = |(name, state): (String, MemberState)| {
            let Member { address, metadata } = self.members.remove(&name)?;
            (!state.is_live()).then(|| Trigger::before_start(name, address, state, metadata))
        };
        former.zip(states).filter_map(event).collect()
    }

    fn contents(&self) -> Contents {
        let members = self.members.clone();
        Box::new(move || Ok(serde_json::to_vec(&members)?))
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

async fn state_of(node: &Node, name: &str) -> Result<MemberState, Stopped> {
    let listed = || node.members().views().get_any(name).map(|it| it.state());
    if listed().is_none() && node.missing(name).await?.is_some() {
        return Ok(MemberState::Dead);
    }
    // The member may have come back during the question.
    Ok(listed().unwrap_or(MemberState::Left))
}

fn warn(_: &Path, error: &io::Error) {
    tracing::warn!("{FILE} in the data directory is ignored: {error}");
}

/// Skips bad entries, and returns no members for a damaged file. The state of the node then serves
/// alone.
fn parse(bytes: &[u8]) -> BTreeMap<String, Member> {
    let entries: BTreeMap<String, serde_json::Value> =
        serde_json::from_slice(bytes).unwrap_or_default();
    let parse = |(name, entry)| Some((name, Member::deserialize(entry).ok()?));
    entries.into_iter().filter_map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refutation_by_a_successor_keeps_the_old_metadata() {
        let mut known = KnownMembers::default();
        for (kind, host, role, expected) in [
            ("member-join", 1, "web", "web"),
            ("member-refute", 2, "batch", "web"),
            ("member-update", 2, "batch", "batch"),
        ] {
            let (address, state) = (([10, 0, 0, host], 1).into(), MemberState::Alive);
            let metadata = BTreeMap::from([("role".to_owned(), role.to_owned())]);
            let change = MemberChange::before_start("a".to_owned(), address, state, metadata);
            known.add(&MemberChange { kind, ..change });
            assert_eq!(known.metadata("a").unwrap()["role"], expected, "{kind}");
        }
    }

    #[test]
    fn bad_entry_loses_no_other_member() {
        let text = r#"{"bad": 1, "good": {"address": "127.0.0.1:1", "metadata": {}}}"#;
        assert!(parse(text.as_bytes()).keys().eq(["good"]));
    }
}
