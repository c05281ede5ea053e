//! The journal: each handler begins each user event once, also across a restart or a kill.
//!
//! **A command begins only after the journal and the node's [`EventRecord`] have its event.** The
//! journal also has the events that wait, and is emptied when none waits or runs. If a write fails
//! or hangs, commands go on, and the record is removed. The next run then trusts neither file.
//!
//! One write runs at a time, on another thread. It takes all changes since the last one.

pub(super) mod backlog;
mod disk;
mod first_format;
mod lines;

use std::collections::HashSet;
use std::future::pending;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use swim_cluster::Node;
use swim_cluster::internal::{DataDir, EventRecord};
use swim_cluster::swim_core::Stamp;
use swim_cluster::swim_transport::internal::blocking::{self, Task};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use crate::filter::Handler;
use crate::missed::MissedEvents;
use crate::script;
use crate::succession::Traits;
use crate::trigger::Trigger;
use crate::user_queue::UserQueue;
use backlog::Backlog;
use disk::{Batch, Disk};
pub(super) use lines::MAY_HAVE_RUN;
use lines::{Command, Line, NewLine, Replay, SharedEvent, Start, id_of};

/// Time between two lines that show that the agent still runs, while events wait.
const HEARTBEAT: Duration = Duration::from_secs(10);
/// Further time for each byte of a whole write, before it counts as hanging: 1 MB a second.
const TIME_PER_BYTE: Duration = Duration::from_micros(1);

/// A handler with its ID and its waiting events.
pub(super) type Waiting<'a> = (u64, &'a Handler, &'a UserQueue);

/// Returns the bytes of the longest queue. The others mostly have the same events.
fn longest<'a>(queues: impl Iterator<Item = Waiting<'a>>) -> usize {
    queues.map(|(.., queue)| queue.bytes()).max().unwrap_or(0)
}

/// The end of an access.
enum Outcome {
    Read(Replay),
    Written(Result<(), (io::Error, u64)>),
}

enum Access {
    /// The agent has not started yet. A start that fails must leave the files as they are.
    Closed(Box<Disk>),
    Idle(Box<Disk>),
    /// It hangs after the deadline, which is `None` from then on.
    Busy(Task<(Box<Disk>, Outcome)>, Option<Instant>),
    /// The runtime is ending.
    Gone,
}

/// The journal of an agent with a data directory.
pub(super) struct Journal {
    record: EventRecord,
    access: Access,
    /// The history of the node's record that the file belongs to.
    history: u64,
    /// The events in the former run's journal, by ID.
    former: HashSet<u64>,
    /// The changes since the last batch.
    lines: Vec<NewLine>,
    stamps: Vec<Stamp>,
    needs_whole: bool,
    running: Vec<Command>,
    /// The number of batches that have been started.
    batches: u64,
    last_batch: Instant,
    /// The ticket of the record's suspension, from a failed write until a whole one has succeeded.
    suspension: Option<u64>,
    /// Whether a failed write is repeated at the next chance.
    is_retry_due: bool,
    failure: Option<io::Error>,
}

impl Journal {
    /// Returns `None` without a data directory.
    pub(super) fn new(node: &Node, directory: Option<&Path>) -> Option<Self> {
        let record = EventRecord::of(node)?;
        let disk = Disk::new(DataDir::of(node), record.clone(), directory?);
        let (former, lines, stamps, running, batches) = Default::default();
        Some(Self {
            history: record.history(),
            record,
            access: Access::Closed(Box::new(disk)),
            former,
            lines,
            stamps,
            needs_whole: true,
            running,
            batches,
            last_batch: Instant::now(),
            suspension: None,
            is_retry_due: false,
            failure: None,
        })
    }

    /// Starts to read the file. Call it once the agent has started.
    pub(super) fn open(&mut self) {
        self.record.start_reading();
        self.start_access(0, |disk| Outcome::Read(disk.read()));
    }

    /// Starts an access that may write about so many `bytes`.
    fn start_access(
        &mut self,
        bytes: usize,
        access: impl FnOnce(&mut Disk) -> Outcome + Send + 'static,
    ) {
        let (Access::Closed(mut disk) | Access::Idle(mut disk)) =
            std::mem::replace(&mut self.access, Access::Gone)
        else {
            unreachable!("one access runs at a time");
        };
        let task = blocking::spawn(&Handle::current(), move || {
            let outcome = access(&mut disk);
            (disk, outcome)
        });
        self.access =
            Access::Busy(task, Some(Instant::now() + DataDir::HANG + TIME_PER_BYTE * bytes as u32));
    }

    /// Returns true once the agent has started, and the file is read or hangs.
    pub(super) fn is_open(&self) -> bool {
        let is_reading = matches!(self.access, Access::Busy(_, Some(_))) && self.batches == 0;
        !is_reading && !matches!(self.access, Access::Closed(_))
    }

    /// Returns true while the journal waits for the disk.
    pub(super) fn is_busy(&self) -> bool {
        matches!(self.access, Access::Busy(..))
    }

    /// Waits until an access ends, or begins to hang. Returns the events of the former run, if
    /// these were read. Cancel safe.
    pub(super) async fn advance(&mut self, missed: &MissedEvents) -> Option<Vec<Backlog>> {
        let Access::Busy(task, deadline) = &mut self.access else { return pending().await };
        let ended = tokio::select! {
            biased;
            ended = task => ended,
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                *deadline = None;
                self.suspension = Some(self.record.suspend());
                let record = self.record.clone();
                blocking::spawn(&Handle::current(), move || record.remove());
                return None;
            }
        };
        let has_hung = deadline.is_none();
        let Ok((disk, outcome)) = ended else {
            self.access = Access::Gone;
            return None;
        };
        self.access = Access::Idle(disk);
        match outcome {
            Outcome::Read(replay) => return Some(self.take_over(replay, missed)),
            Outcome::Written(Err((error, ticket))) => {
                (self.failure, self.suspension) = (Some(error), Some(ticket));
            }
            Outcome::Written(Ok(())) if has_hung => self.is_retry_due = true,
            Outcome::Written(Ok(())) => (self.failure, self.suspension) = (None, None),
        }
        None
    }

    fn take_over(&mut self, replay: Replay, missed: &MissedEvents) -> Vec<Backlog> {
        for Command { script, name, origin, ltime, .. } in replay.running {
            missed.add(1);
            warn!(
                event = name,
                origin,
                ltime,
                "event handler {script}: the agent ended while this command ran; it is not repeated"
            );
        }
        let waiting = replay.backlogs.iter().flat_map(|it| &it.events).filter_map(|it| id_of(it));
        self.former = replay.stamps.iter().map(|it| it.id).chain(waiting).collect();
        // The join may have ended that history during the read.
        self.history = replay.history;
        self.stamps.extend(replay.stamps);
        replay.backlogs
    }

    /// Returns true if the former run has had this event. The node may still deliver it, because a
    /// kill can come between the writes of the two files.
    pub(super) fn is_former(&self, trigger: &Trigger) -> bool {
        id_of(trigger).is_some_and(|id| self.former.contains(&id))
    }

    /// Returns true, once, if the cluster has shown that a later run has used the former events.
    pub(super) fn take_refutation(&mut self) -> bool {
        let history = self.record.history();
        let is_refuted = std::mem::replace(&mut self.history, history) != history;
        self.needs_whole |= is_refuted;
        is_refuted
    }

    /// Notes that the handlers or their queues have changed otherwise than by the calls below.
    pub(super) fn note_handlers(&mut self, has_any: bool) {
        self.record.set_reader(has_any);
        self.needs_whole = true;
    }

    /// Notes that a command does not begin after all, and that its event waits again.
    pub(super) fn note_return(&mut self, handler: u64, trigger: &Trigger) {
        self.note_end(handler, trigger);
        self.needs_whole = true;
    }

    /// Notes that a user event has arrived, and is in the queues of these `handlers`.
    pub(super) fn note_arrival(&mut self, trigger: &Arc<Trigger>, handlers: Vec<u64>) {
        let Trigger::User(event) = &**trigger else { return };
        let stamp = EventRecord::stamp_of(event);
        if handlers.is_empty() || self.is_unusable() {
            return self.record.add([stamp]);
        }
        self.stamps.push(stamp);
        self.lines.push(Line::Event { id: stamp.id, body: SharedEvent(Arc::clone(trigger)) });
        self.lines.extend(
            handlers.into_iter().map(|handler| Line::Waits { handler, ids: vec![stamp.id] }),
        );
    }

    /// Notes that a command is about to begin. If it is for a user event, returns the number of the
    /// batch that must be [written](Self::has_written) first.
    pub(super) fn note_begin(
        &mut self,
        handler: u64,
        of: &Handler,
        trigger: &Trigger,
    ) -> Option<u64> {
        let Trigger::User(event) = trigger else { return None };
        let (id, script) = (event.arrival().id, script::name(&of.command).to_owned());
        let (name, origin, ltime) = (event.name.clone(), event.origin.clone(), event.ltime);
        let command = Command { handler, id, script, name, origin, ltime };
        self.running.push(command.clone());
        self.push(Line::Begins(command));
        Some(self.batches + 1)
    }

    pub(super) fn note_end(&mut self, handler: u64, trigger: &Trigger) {
        let Some(id) = id_of(trigger) else { return };
        self.running.retain(|it| (it.handler, it.id) != (handler, id));
        self.push(Line::Ends { handler, id });
    }

    fn push(&mut self, line: NewLine) {
        if !self.is_unusable() {
            self.lines.push(line);
        }
    }

    /// Returns true if the record is suspended, and no write under way can repair it.
    fn is_unusable(&self) -> bool {
        let is_repairing = matches!(self.access, Access::Busy(_, Some(_)));
        self.suspension.is_some() && !is_repairing || matches!(self.access, Access::Gone)
    }

    /// Returns true if the batch with this number is written, or commands need not wait for it.
    pub(super) fn has_written(&self, batch: u64) -> bool {
        batch + u64::from(self.is_busy()) <= self.batches || self.is_unusable()
    }

    /// Call this every few seconds.
    pub(super) fn tick(&mut self, has_waiting: bool) {
        self.is_retry_due = true;
        if has_waiting && self.last_batch.elapsed() >= HEARTBEAT {
            self.push(Line::Time(SystemTime::now()));
        }
    }

    /// Starts to write the changes, unless there are none or a write is under way.
    pub(super) fn write<'a>(&mut self, queues: impl Iterator<Item = Waiting<'a>> + Clone) {
        let Access::Idle(disk) = &self.access else { return };
        self.needs_whole |= disk.needs_whole(longest(queues.clone()));
        let is_paused = self.suspension.is_some() && !self.is_retry_due;
        if !is_paused && (self.needs_whole || self.suspension.is_some() || !self.lines.is_empty()) {
            self.start_batch(queues, false);
        }
    }

    fn start_batch<'a>(
        &mut self,
        queues: impl Iterator<Item = Waiting<'a>> + Clone,
        is_last: bool,
    ) {
        let bytes = longest(queues.clone());
        let is_idle = self.running.is_empty() && bytes == 0;
        let is_whole =
            std::mem::take(&mut self.needs_whole) || is_idle || self.suspension.is_some();
        let mut lines = std::mem::take(&mut self.lines);
        if is_whole {
            lines = lines::waiting(queues.clone().map(|(id, _, queue)| (id, queue.events())));
            lines.extend(self.running.iter().cloned().map(Line::Begins));
        } else {
            lines::drop_needless_waits(&mut lines);
        }
        let to_copy = queues.clone().map(|(_, handler, queue)| (Traits::of(handler), queue));
        let copy = if is_last { first_format::copy(to_copy) } else { Vec::new() };
        let handlers = queues.map(|(id, handler, _)| (id, Traits::of(handler))).collect();
        let start = Start { history: self.history, time: SystemTime::now(), handlers };
        let (stamps, suspension) = (std::mem::take(&mut self.stamps), self.suspension);
        let batch = Batch { start, lines, is_whole, stamps, suspension, is_last, copy };
        (self.batches, self.last_batch) = (self.batches + 1, Instant::now());
        self.is_retry_due = false;
        self.start_access(if is_whole { bytes } else { 0 }, |disk| {
            Outcome::Written(disk.write(batch))
        });
    }

    /// Stores the waiting events for the next run, and syncs both files. The journal must not be
    /// [busy](Self::is_busy).
    ///
    /// # Errors
    /// The events may not be stored.
    pub(super) async fn close<'a>(
        mut self,
        queues: impl Iterator<Item = Waiting<'a>> + Clone,
        missed: &MissedEvents,
    ) -> io::Result<()> {
        if !matches!(self.access, Access::Idle(_)) || !self.record.has_reader() {
            return Ok(());
        }
        // The stop has logged the commands that still run.
        let ends = self.running.drain(..).map(|it| Line::Ends { handler: it.handler, id: it.id });
        self.lines.extend(ends);
        self.start_batch(queues, true);
        while self.is_busy() {
            self.advance(missed).await;
        }
        match (self.failure, self.suspension) {
            (_, None) => Ok(()),
            (error, Some(_)) => Err(error.unwrap_or_else(|| io::ErrorKind::TimedOut.into())),
        }
    }
}
