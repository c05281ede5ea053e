//! The departures that wait for their reap, as the data directory has them. A damaged line costs
//! only itself.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use swim_cluster::MemberState;
use swim_cluster::internal::{BackgroundFile, Contents};

use crate::trigger::MemberChange;

pub(crate) const FILE: &str = "handlers.reaps.jsonl";
/// Size limit of the file, in MiB.
const MAX_MEBIBYTES: u64 = 256;

/// One departure, with all that its reap shows.
#[derive(Serialize, Deserialize)]
pub(super) struct Line {
    name: String,
    address: SocketAddr,
    metadata: BTreeMap<String, String>,
    incarnation: String,
    has_left: bool,
    /// The time of the death or leave, in milliseconds since 1970.
    time_ms: u64,
}

impl Line {
    pub(super) fn new(change: &MemberChange, age: Duration, now: SystemTime) -> Self {
        let time = now.duration_since(UNIX_EPOCH).unwrap_or_default().saturating_sub(age);
        Self {
            name: change.body.name.clone(),
            address: change.address,
            metadata: change.metadata.clone(),
            incarnation: change.body.incarnation.clone(),
            has_left: change.kind == "member-leave",
            time_ms: time.as_millis().try_into().unwrap_or(u64::MAX),
        }
    }

    /// Returns the event and its age. A clock that was set back delays the reap.
    pub(super) fn into_departure(self, now: SystemTime) -> (MemberChange, Duration) {
        let state = if self.has_left { MemberState::Left } else { MemberState::Dead };
        let mut change = MemberChange::before_start(self.name, self.address, state, self.metadata);
        change.body.incarnation = self.incarnation;
        let now = now.duration_since(UNIX_EPOCH).unwrap_or_default();
        (change, now.saturating_sub(Duration::from_millis(self.time_ms)))
    }
}

pub(super) async fn read(file: BackgroundFile) -> Vec<Line> {
    file.read(MAX_MEBIBYTES, parse, warn).await
}

pub(super) fn contents(lines: Vec<Line>) -> Contents {
    Box::new(move || {
        let mut bytes = Vec::new();
        for line in lines {
            serde_json::to_writer(&mut bytes, &line)?;
            bytes.push(b'\n');
        }
        Ok(bytes)
    })
}

fn warn(_: &Path, error: &io::Error) {
    tracing::warn!("{FILE} in the data directory is ignored: {error}");
}

fn parse(bytes: &[u8]) -> Vec<Line> {
    let lines = bytes.split(|byte| *byte == b'\n');
    lines.filter_map(|line| serde_json::from_slice(line).ok()).collect()
}
