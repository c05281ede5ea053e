//! Carries the waiting user events of each handler over a graceful stop.
//!
//! The stop writes the file, and the next start empties it before any of these events runs. So no
//! later kill can repeat one. Each line is the [`Backlog`] of one handler.

use std::io;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use swim_cluster::internal::{BackgroundFile, Contents};
use swim_cluster::swim_transport::internal::BoxFuture;
use swim_cluster::{EventItem, EventStream, UserEvent};
use tracing::{info, warn};

use crate::filter::Handler;
use crate::missed::MissedEvents;
use crate::script;
use crate::succession::{Traits, successors};
use crate::trigger::Trigger;
use crate::user_queue::UserQueue;

pub(super) const FILE: &str = "handlers.events.jsonl";
/// Size limit of the file, in MiB. A full queue takes about 22.
const MAX_MEBIBYTES: u64 = 1_024;
/// Longest stop after which the events still run. An old order to deploy would do harm.
const MAX_STOP: Duration = Duration::from_secs(300);

/// The events that waited for one handler at a stop.
#[derive(Serialize, Deserialize)]
pub(super) struct Backlog {
    handler: Traits,
    stopped: SystemTime,
    events: Vec<StoredEvent>,
}

#[derive(Serialize, Deserialize)]
struct StoredEvent {
    /// Its own payload is empty, because JSON would make a list of numbers of it.
    event: UserEvent,
    payload_base64: String,
}

impl StoredEvent {
    fn new(mut event: UserEvent) -> Self {
        Self { payload_base64: STANDARD.encode(std::mem::take(&mut event.payload)), event }
    }

    fn into_trigger(mut self) -> Option<Arc<Trigger>> {
        self.event.payload = STANDARD.decode(self.payload_base64).ok()?;
        Some(Arc::new(Trigger::User(self.event)))
    }
}

/// A handler and its waiting events.
pub(super) type Waiting = (Arc<Handler>, UserQueue);

/// The file of an agent with a data directory.
pub(super) struct StoredEvents {
    file: BackgroundFile,
    /// It outlasts a cancelled call, because the file may be emptied already. `None` when done.
    reading: Option<BoxFuture<'static, Vec<Backlog>>>,
}

impl StoredEvents {
    pub(super) fn new(file: BackgroundFile) -> Self {
        Self { reading: Some(Box::pin(read_and_empty(file.clone()))), file }
    }

    /// Returns the events from before the restart. Further calls return `None`. Cancel safe.
    pub(super) async fn take(&mut self) -> Option<Vec<Backlog>> {
        let backlogs = self.reading.as_mut()?.await;
        self.reading = None;
        Some(backlogs)
    }

    /// Tries again to empty the file, if that has failed.
    pub(super) fn repair(&self) {
        if self.reading.is_none() {
            self.file.save(|| contents(&[]));
        }
    }

    /// Stores the `waiting` events, and the further `events` until the node stops or `end` is
    /// ready. The node counts those as delivered, so its next process does not fetch them.
    pub(super) async fn store(
        mut self,
        mut waiting: Vec<Waiting>,
        mut events: EventStream,
        missed: MissedEvents,
        end: impl Future,
    ) {
        if let Some(backlogs) = self.take().await {
            let queues = waiting.iter_mut().map(|(handler, queue)| (&**handler, queue));
            restore(backlogs, queues.collect(), &missed);
        }
        if waiting.iter().any(|(_, queue)| queue.iter().len() > 0) {
            // A service manager may not wait for the end of the stop.
            self.file.mark_outdated();
            self.file.save(|| contents(&waiting));
        }
        let mut end = pin!(end);
        // Without handlers, the stream is far behind, and nothing can be missed.
        while !waiting.is_empty() {
            let item = tokio::select! {
                biased;
                item = events.next() => item,
                _ = &mut end => None,
            };
            let Some(item) = item else { break };
            self.add(item, &mut waiting, &missed);
        }
        let written = self.file.flush(|| contents(&waiting)).await;
        for (handler, queue) in waiting.iter().filter(|(_, queue)| queue.iter().len() > 0) {
            let (name, count) = (script::name(&handler.command), queue.iter().len());
            match &written {
                Ok(()) => info!("event handler {name}: {count} events wait for the next start"),
                Err(why) => warn!("event handler {name}: {count} events may not be stored: {why}"),
            }
        }
    }

    /// Adds an event that arrives during the stop.
    fn add(&self, item: EventItem, waiting: &mut [Waiting], missed: &MissedEvents) {
        let count = match item {
            EventItem::User(event) => {
                let (trigger, mut dropped) = (Arc::new(Trigger::User(event)), 0);
                for (_, queue) in waiting.iter_mut().filter(|(it, _)| it.matches(&trigger)) {
                    dropped += u64::from(!queue.push(&trigger));
                    self.file.mark_outdated();
                }
                dropped
            }
            EventItem::Missed(count) => count,
            _ => 0,
        };
        if let Some(count) = missed.add(count) {
            warn!("event handlers missed {count} events during the stop: too many at once");
        }
    }
}

async fn read_and_empty(file: BackgroundFile) -> Vec<Backlog> {
    let backlogs = file.clone().read(MAX_MEBIBYTES, parse, warn_of_file).await;
    file.mark_restored();
    if !backlogs.is_empty() {
        file.mark_outdated();
        // The data directory reports a failure. The events still run, or they would surely be lost.
        let _ = file.flush(|| contents(&[])).await;
    }
    backlogs
}

/// Puts the events from before the restart at the front of the queues of today's handlers.
pub(super) fn restore(
    backlogs: Vec<Backlog>,
    mut queues: Vec<(&Handler, &mut UserQueue)>,
    missed: &MissedEvents,
) {
    let old = Vec::from_iter(backlogs.iter().map(|it| it.handler.clone()));
    let new = Vec::from_iter(queues.iter().map(|(handler, _)| Traits::of(handler)));
    for (backlog, successor) in backlogs.into_iter().zip(successors(&old, &new)) {
        let count = backlog.events.len() as u64;
        // The clock may have been set back a little meanwhile.
        let stop = backlog.stopped.elapsed().unwrap_or_else(|ahead| ahead.duration());
        let (lost, why) = match successor.map(|index| &mut queues[index]) {
            _ if stop > MAX_STOP => (count, "the agent was down for over five minutes"),
            None => (count, "it was removed"),
            Some((handler, queue)) => {
                let events = backlog.events.into_iter().filter_map(StoredEvent::into_trigger);
                let events = Vec::from_iter(events.filter(|it| handler.matches(it)));
                let unmatched = count - events.len() as u64;
                (unmatched + queue.prepend(events), "its filter has changed, or its queue is full")
            }
        };
        if lost > 0 {
            missed.add(lost);
            let name = backlog.handler.script;
            warn!("event handler {name}: it missed {lost} events from before the restart: {why}");
        }
    }
}

/// Handlers without events have a line too, so that none of them passes for the edit of another.
fn contents(waiting: &[Waiting]) -> Contents {
    let copy = |(handler, queue): &Waiting| (Traits::of(handler), queue.iter().cloned().collect());
    let waiting: Vec<(Traits, Vec<Arc<Trigger>>)> = waiting.iter().map(copy).collect();
    Box::new(|| {
        let (mut bytes, stopped) = (Vec::new(), SystemTime::now());
        for (handler, events) in waiting {
            let events = events.iter().filter_map(|it| it.user_event().cloned());
            let backlog =
                Backlog { handler, stopped, events: events.map(StoredEvent::new).collect() };
            serde_json::to_writer(&mut bytes, &backlog)?;
            bytes.push(b'\n');
        }
        Ok(bytes)
    })
}

fn warn_of_file(_: &Path, error: &io::Error) {
    warn!("{FILE} in the data directory is ignored: {error}");
}

/// A damaged line costs only itself.
fn parse(bytes: &[u8]) -> Vec<Backlog> {
    let lines = bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    // The error of the parser could quote a payload.
    let report = |_: &_| warn!("a damaged line of {FILE} in the data directory is ignored");
    lines.filter_map(|line| serde_json::from_slice(line).inspect_err(report).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::filter::handler;
    use crate::user_queue::tests::event;

    /// Returns the payloads that each handler gets, and the number of missed events.
    fn restored(backlogs: Vec<Backlog>, handlers: &[&str]) -> (Vec<Vec<Vec<u8>>>, u64) {
        let handlers = Vec::from_iter(handlers.iter().map(|it| handler(it).unwrap()));
        let mut queues = Vec::from_iter(handlers.iter().map(|_| UserQueue::default()));
        let missed = MissedEvents::new(Arc::default());
        restore(backlogs, handlers.iter().zip(&mut queues).collect(), &missed);
        let payload = |it: &Arc<Trigger>| it.user_event().unwrap().payload.clone();
        (queues.iter().map(|it| it.iter().map(payload).collect()).collect(), missed.count())
    }

    /// Returns the file of a handler `a` with two events, and a handler `b` without any.
    fn stored() -> Vec<Backlog> {
        let mut waiting =
            ["user=a", "user=b"].map(|it| (Arc::new(handler(it).unwrap()), UserQueue::default()));
        waiting[0].1.prepend(vec![event(b"\xff\n"), event(b"")]);
        parse(&contents(&waiting)().unwrap())
    }

    #[test]
    fn events_return_only_to_their_handler() {
        let events = vec![b"\xff\n".to_vec(), Vec::new()];
        assert_eq!(restored(stored(), &["user=b", "user=a -v"]), (vec![vec![], events], 0));
        assert_eq!(restored(stored(), &["user=b"]), (vec![vec![]], 2));
        assert_eq!(restored(stored(), &["user:other=a"]), (vec![vec![]], 2));
    }

    #[test]
    fn events_expire_after_five_minutes() {
        let (now, second) = (SystemTime::now(), Duration::from_secs(1));
        for (stopped, missed) in [
            (now - 200 * second, 0),
            (now - 301 * second, 2),
            (now + 60 * second, 0),
            (now + 3_600 * second, 2),
        ] {
            let backlogs = stored().into_iter().map(|it| Backlog { stopped, ..it }).collect();
            assert_eq!(restored(backlogs, &["user=a"]).1, missed);
        }
    }

    #[test]
    fn first_format_opens_beside_a_damaged_line() {
        let line = r#"{"handler": {"filters": ["user"], "script": "a",
            "command": 12638187200555641996},
            "stopped": TIME, "events": [{"payload_base64": "djQy", "event":
            {"name": "e", "payload": [], "origin": "b", "ltime": 7, "time": TIME}}]}"#;
        let time = serde_json::to_string(&SystemTime::now()).unwrap();
        let text = format!("{{\"hand\n{}\n", line.replace('\n', "").replace("TIME", &time));
        // Only the hash of the command shows that this is the same handler.
        let found = restored(parse(text.as_bytes()), &["user:e=a"]);
        assert_eq!(found, (vec![vec![b"v42".to_vec()]], 0));
    }
}
