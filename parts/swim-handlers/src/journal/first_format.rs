//! The file `handlers.events.jsonl`, in which 0.12.0 stores the waiting events at its stop.
//!
//! Each line has all events of one handler, so the file can have many copies of an event. This
//! release reads it after an upgrade. It also leaves a copy of its journal there, for a rollback.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, BufRead};
use std::sync::Arc;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use tracing::{info, warn};

use super::backlog::{Backlog, obstacle_after};
use super::lines::{SharedEvent, StoredEvent};
use crate::succession::Traits;
use crate::user_queue::UserQueue;

pub(super) const FILE: &str = "handlers.events.jsonl";
/// Most bytes of all queues together that a stop copies. More would slow down each restart.
const MAX_COPY: usize = 1 << 20;

#[derive(Serialize, Deserialize)]
struct Line<E> {
    handler: Traits,
    stopped: SystemTime,
    events: Vec<E>,
    /// Whether the journal has these events too. 0.12.0 ignores this field.
    #[serde(default)]
    is_copy: bool,
}

/// Returns the file for a rollback. It is empty if no event waits, or too many.
pub(super) fn copy<'a>(queues: impl Iterator<Item = (Traits, &'a UserQueue)> + Clone) -> Vec<u8> {
    let mut file = Vec::new();
    let bytes: usize = queues.clone().map(|(_, queue)| queue.bytes()).sum();
    if bytes > MAX_COPY {
        info!("over 1 MiB of events wait for handlers, so a rollback to 0.12.0 would lose them");
    } else if bytes > 0 {
        for (handler, queue) in queues {
            let events = queue.events().cloned().map(SharedEvent).collect();
            let line = Line { handler, stopped: SystemTime::now(), events, is_copy: true };
            file.extend(serde_json::to_vec(&line).unwrap_or_default());
            file.push(b'\n');
        }
    }
    file
}

/// Returns the events of each handler, unless they are a copy. A damaged line costs only itself.
pub(super) fn read(mut file: impl BufRead) -> io::Result<Vec<Backlog>> {
    let (mut backlogs, mut shared, hasher) = (Vec::new(), HashMap::new(), RandomState::new());
    while !file.fill_buf()?.is_empty() {
        let mut bytes = Vec::new();
        file.read_until(b'\n', &mut bytes)?;
        let Ok(Line::<StoredEvent> { handler, stopped, events, is_copy }) =
            serde_json::from_slice(&bytes)
        else {
            // The error of the parser could quote a payload.
            warn!("a damaged line of {FILE} in the data directory is ignored");
            continue;
        };
        drop(bytes);
        if is_copy {
            continue;
        }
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
