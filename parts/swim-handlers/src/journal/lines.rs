//! The lines of the journal, each in JSON. Their replay gives the events that still wait.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io::{self, BufRead, Write};
use std::sync::Arc;
use std::time::SystemTime;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize, Serializer};
use swim_cluster::UserEvent;
use swim_cluster::internal::EventRecord;
use swim_cluster::swim_core::Stamp;
use swim_cluster::swim_core::internal::Arrival;

use super::backlog::{Backlog, obstacle_after};
use crate::succession::Traits;
use crate::trigger::Trigger;

/// One line. An `id` is that of an event, and a `handler` is a key in [`Start::handlers`].
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Line<E> {
    /// The first line.
    Start(Start),
    /// An event that has to wait. It is stored once, for any number of handlers.
    Event {
        id: u64,
        body: E,
    },
    Waits {
        handler: u64,
        ids: Vec<u64>,
    },
    Begins(Command),
    Ends {
        handler: u64,
        id: u64,
    },
    /// The agent still ran at this time.
    Time(SystemTime),
}

/// A line to write. It shares its event with the queues.
pub(super) type NewLine = Line<SharedEvent>;

#[derive(Serialize, Deserialize)]
pub(super) struct Start {
    /// See [`EventRecord::history`].
    pub(super) history: u64,
    pub(super) time: SystemTime,
    pub(super) handlers: BTreeMap<u64, Traits>,
}

/// A command for an event. It has no payload, which may be secret.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Command {
    pub(super) handler: u64,
    pub(super) id: u64,
    pub(super) script: String,
    pub(super) name: String,
    pub(super) origin: String,
    pub(super) ltime: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoredEvent {
    /// Its own payload is empty, because JSON would make a list of numbers of it.
    pub(super) event: UserEvent,
    payload_base64: String,
    #[serde(default)]
    is_late: bool,
}

impl StoredEvent {
    /// Returns `None` if the payload is damaged.
    pub(super) fn into_trigger(self, id: u64) -> Option<Arc<Trigger>> {
        let mut event = self.event;
        event.payload = STANDARD.decode(self.payload_base64).ok()?;
        event.set_arrival(Arrival { id, is_late: self.is_late, is_missed: true });
        Some(Arc::new(Trigger::User(event)))
    }
}

/// An event that is copied only while its line is written.
pub(super) struct SharedEvent(pub(super) Arc<Trigger>);

impl Serialize for SharedEvent {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let stored = self.0.user_event().cloned().map(|mut event| {
            let payload_base64 = STANDARD.encode(std::mem::take(&mut event.payload));
            StoredEvent { is_late: event.arrival().is_late, event, payload_base64 }
        });
        stored.serialize(serializer)
    }
}

/// Returns the ID of a user event.
pub(super) fn id_of(trigger: &Trigger) -> Option<u64> {
    let Trigger::User(event) = trigger else { return None };
    Some(event.arrival().id)
}

/// Returns the lines for the events that wait for each handler.
pub(super) fn waiting<'a, E: Iterator<Item = &'a Arc<Trigger>>>(
    queues: impl Iterator<Item = (u64, E)>,
) -> Vec<NewLine> {
    let (mut lines, mut stored) = (Vec::new(), HashSet::new());
    for (handler, events) in queues {
        let mut ids = Vec::new();
        for (id, event) in events.filter_map(|it| Some((id_of(it)?, it))) {
            if stored.insert(id) {
                lines.push(Line::Event { id, body: SharedEvent(Arc::clone(event)) });
            }
            ids.push(id);
        }
        if !ids.is_empty() {
            lines.push(Line::Waits { handler, ids });
        }
    }
    lines
}

/// Removes the lines about the wait of each event that begins among the same `lines`. The payload
/// of an event that runs at once then never reaches the disk.
pub(super) fn drop_needless_waits(lines: &mut Vec<NewLine>) {
    let (mut begun, mut waiting) = (HashSet::new(), HashSet::new());
    // An event comes before its waits, and these before the beginnings.
    lines.reverse();
    lines.retain_mut(|line| match line {
        Line::Begins(command) => {
            begun.insert((command.handler, command.id));
            true
        }
        Line::Waits { handler, ids } => {
            ids.retain(|id| !begun.contains(&(*handler, *id)));
            waiting.extend(ids.iter().copied());
            !ids.is_empty()
        }
        Line::Event { id, .. } => waiting.contains(id),
        _ => true,
    });
    lines.reverse();
}

pub(super) fn write(line: &NewLine, mut to: impl Write) -> io::Result<()> {
    serde_json::to_writer(&mut to, line)?;
    to.write_all(b"\n")
}

/// What a former run has left.
#[derive(Default)]
pub(super) struct Replay {
    /// The history for which the events may run.
    pub(super) history: u64,
    pub(super) backlogs: Vec<Backlog>,
    /// The commands that had begun, and not ended.
    pub(super) running: Vec<Command>,
    /// All events in the file. The node's record may lack the latest of them.
    pub(super) stamps: Vec<Stamp>,
}

/// Reads a journal line by line. Its events may run only if it belongs to this `history`.
pub(super) fn replay(mut file: impl BufRead, history: u64) -> io::Result<Replay> {
    let (mut start, mut time, mut is_damaged) = (None, SystemTime::UNIX_EPOCH, false);
    let (mut events, mut waiting) = (HashMap::new(), HashMap::<u64, Vec<u64>>::new());
    let (mut begun, mut running, mut stamps) = (HashSet::new(), BTreeMap::new(), Vec::new());
    let mut line = Vec::new();
    // A kill can leave an unfinished line. No command has begun for that one.
    while file.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
        match serde_json::from_slice::<Line<StoredEvent>>(&line) {
            Ok(Line::Start(first)) => (time, start) = (first.time, Some(first)),
            Ok(Line::Event { id, body }) => {
                time = time.max(body.event.time);
                let trigger = body.into_trigger(id);
                stamps.extend(
                    trigger.iter().flat_map(|it| it.user_event()).map(EventRecord::stamp_of),
                );
                is_damaged |= trigger.is_none();
                events.extend(trigger.map(|it| (id, it)));
            }
            Ok(Line::Waits { handler, ids }) => waiting.entry(handler).or_default().extend(ids),
            Ok(Line::Begins(command)) => {
                stamps.push(Stamp { ltime: command.ltime, id: command.id });
                begun.insert((command.handler, command.id));
                running.insert((command.ltime, command.id, command.handler), command);
            }
            Ok(Line::Ends { handler, id }) => {
                running.retain(|&(_, event, of), _| (of, event) != (handler, id));
            }
            Ok(Line::Time(now)) => time = now,
            // The error of the parser could quote a payload.
            Err(_) => is_damaged = true,
        }
        line.clear();
    }
    let Some(start) = start else {
        return match is_damaged {
            true => Err(io::Error::other("its first line is damaged")),
            false => Ok(Replay { history, ..Replay::default() }),
        };
    };
    let obstacle = obstacle_after(time)
        .or(is_damaged.then_some("the journal is damaged, so they may have run"))
        .or((start.history != history).then_some(MAY_HAVE_RUN));
    let backlog = |(handler, traits)| {
        let ids = waiting.remove(&handler).unwrap_or_default().into_iter();
        let ids = ids.filter(|id| !begun.contains(&(handler, *id)));
        let events = ids.filter_map(|id| events.get(&id).cloned()).collect();
        Backlog { handler: traits, events, obstacle }
    };
    let backlogs = start.handlers.into_iter().map(backlog).collect();
    Ok(Replay { history, backlogs, running: running.into_values().collect(), stamps })
}

/// The obstacle for the events of another history.
pub(crate) const MAY_HAVE_RUN: &str = "the data directory does not prove that they have not run";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::filter::handler;
    use crate::journal::backlog::tests::restored;
    use crate::user_queue::tests::numbered;

    /// Returns a journal in which two events wait for `a` and `b`, and `a` has begun the first.
    fn journal() -> String {
        let traits = |text| Traits::of(&handler(text).unwrap());
        let handlers = BTreeMap::from([(1, traits("user=a")), (2, traits("user=b"))]);
        let mut lines = vec![Line::Start(Start { history: 7, time: SystemTime::now(), handlers })];
        let events = [numbered(1, "e", false), numbered(2, "e", false)];
        lines.extend(waiting([1, 2].into_iter().map(|handler| (handler, events.iter()))));
        let (script, name, origin) = Default::default();
        lines.push(Line::Begins(Command { handler: 1, id: 1, script, name, origin, ltime: 1 }));
        let mut bytes = Vec::new();
        lines.iter().for_each(|line| write(line, &mut bytes).unwrap());
        String::from_utf8(bytes).unwrap()
    }

    fn waits(text: &str, history: u64) -> (Vec<Vec<Vec<u8>>>, u64) {
        restored(replay(text.as_bytes(), history).unwrap().backlogs, &["user=a", "user=b"])
    }

    #[test]
    fn begun_event_is_named_and_not_repeated() {
        assert_eq!(waits(&journal(), 7), (vec![vec![vec![2]], vec![vec![1], vec![2]]], 0));
        assert_eq!(replay(journal().as_bytes(), 7).unwrap().running.len(), 1);
        let ended = journal() + "{\"ends\": {\"handler\": 1, \"id\": 1}}\r\n{\"unfinis";
        assert_eq!(waits(&ended, 7), waits(&journal(), 7));
        assert!(replay(ended.as_bytes(), 7).unwrap().running.is_empty());
    }

    #[test]
    fn each_event_is_stored_once() {
        assert_eq!(journal().matches("payload_base64").count(), 2);
        let backlogs = replay(journal().as_bytes(), 7).unwrap().backlogs;
        assert!(Arc::ptr_eq(&backlogs[0].events[0], &backlogs[1].events[1]));
    }

    #[test]
    fn doubtful_journal_runs_nothing() {
        assert_eq!(waits(&journal(), 8), (vec![vec![], vec![]], 3));
        assert_eq!(waits(&journal().replace("begins", "beg"), 7), (vec![vec![], vec![]], 4));
    }
}
