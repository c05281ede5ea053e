//! Reads `handlers.events.jsonl`, in which 0.12.0 has stored the waiting events at its stop.
//!
//! Each line has all events of one handler, so the file can have many copies of an event.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, BufRead};
use std::sync::Arc;
use std::time::SystemTime;

use serde::Deserialize;
use tracing::warn;

use super::backlog::{Backlog, obstacle_after};
use super::lines::StoredEvent;
use crate::succession::Traits;

pub(super) const FILE: &str = "handlers.events.jsonl";

#[derive(Deserialize)]
struct Line {
    handler: Traits,
    stopped: SystemTime,
    events: Vec<StoredEvent>,
}

/// Returns the events of each handler. A damaged line costs only itself.
pub(super) fn read(mut file: impl BufRead) -> io::Result<Vec<Backlog>> {
    let (mut backlogs, mut shared, hasher) = (Vec::new(), HashMap::new(), RandomState::new());
    while !file.fill_buf()?.is_empty() {
        let mut bytes = Vec::new();
        file.read_until(b'\n', &mut bytes)?;
        let Ok(Line { handler, stopped, events }) = serde_json::from_slice(&bytes) else {
            // The error of the parser could quote a payload.
            warn!("a damaged line of {FILE} in the data directory is ignored");
            continue;
        };
        drop(bytes);
        let share = |stored: StoredEvent| {
            // This format has no IDs.
            let id = hasher.hash_one((&stored.event.origin, stored.event.ltime, stored.event.time));
            let trigger = stored.into_trigger(id)?;
            Some(Arc::clone(shared.entry(id).or_insert(trigger)))
        };
        let events = events.into_iter().filter_map(share).collect();
        backlogs.push(Backlog { handler, events, obstacle: obstacle_after(stopped) });
    }
    Ok(backlogs)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::backlog::tests::restored;

    #[test]
    fn first_format_opens_beside_a_damaged_line() {
        let line = r#"{"handler": {"filters": ["user"], "script": "a",
            "command": 12638187200555641996},
            "stopped": TIME, "events": [{"payload_base64": "djQy", "event":
            {"name": "e", "payload": [], "origin": "b", "ltime": 7, "time": TIME}}]}"#;
        let time = serde_json::to_string(&SystemTime::now()).unwrap();
        let line = line.replace('\n', "").replace("TIME", &time);
        let backlogs = read(format!("{{\"hand\n{line}\n{line}\n").as_bytes()).unwrap();
        assert!(Arc::ptr_eq(&backlogs[0].events[0], &backlogs[1].events[0]));
        // Only the hash of the command shows that this is the same handler.
        assert_eq!(restored(backlogs, &["user:e=a"]), (vec![vec![b"v42".to_vec()]], 1));
    }
}
