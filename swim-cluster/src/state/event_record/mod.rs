//! [`EventRecord`]: the user events that a node has delivered, so that its next run delivers only
//! the others.
//!
//! The next run fetches missed events only if the file surely lacks none that was acted on. That is
//! so after a graceful stop. After a kill, it needs a *reader* that adds each event and
//! [flushes](EventRecord::flush) before it acts, as the agent's handlers do. Nothing is synced
//! before the stop, so the file does not count after a power loss. A failed write removes it.

mod format;

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use swim_core::Stamp;
use swim_core::internal::FormerRun;
use swim_node::UserEvent;
use tokio::sync::watch;

use crate::state::data_dir::DataDir;
use crate::state::model::State;
use crate::util::run::boot_id;
use crate::util::{file, lock};
use format::{Circumstances, Contents, Entry, History, Run, TOLERANCE};
use format::{distance, identity, unix_micros};

const FILE: &str = "events.state";
/// Length at which the file is written anew, in bytes. It is then below 16 KiB.
const MAX_LENGTH: u64 = 128 * 1024;
/// Most events in one appended entry. After more, the file is written anew.
const MAX_UNWRITTEN: usize = 1_024;
/// Most writes in a row that try to predict the time of their change.
const ATTEMPTS: usize = 3;

/// A handle of the record. Clones share it.
#[derive(Debug, Clone)]
pub struct EventRecord(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    data_dir: DataDir,
    path: PathBuf,
    /// Whether all events that are acted on pass a reader.
    is_written_ahead: bool,
    started: u64,
    memory: Mutex<Memory>,
    /// Locked during a write, which may hang.
    output: Mutex<Output>,
}

#[derive(Debug, Default)]
struct Memory {
    history: History,
    /// What the node starts with. `None` until the file is read.
    former: Option<FormerRun>,
    /// The events that the file lacks. `None` if it lacks nothing else either.
    unwritten: Option<Vec<Stamp>>,
    /// Whether the file must be written anew.
    needs_whole: bool,
    has_reader: bool,
    /// Whether the former run has closed the file, and this one has acted on no event yet.
    is_untouched: bool,
    /// Set while the reader acts on events that it cannot store. It counts the calls of `suspend`.
    suspension: Option<u64>,
}

#[derive(Debug)]
struct Output {
    /// `None` until the file is read.
    run: Option<Run>,
    /// The file and its length. `None` if it must be written anew.
    file: Option<(File, u64)>,
    losses: watch::Receiver<()>,
    /// The microseconds by which the clock of the file system is ahead.
    skew: i64,
}

fn now() -> u64 {
    unix_micros(SystemTime::now())
}

fn log_skipped_fetch(why: &str) {
    tracing::warn!("this agent does not fetch the user events that it has missed: {why}");
}

impl EventRecord {
    /// Creates the handle, without an access.
    pub(crate) fn new(data_dir: DataDir, directory: &Path, is_written_ahead: bool) -> Self {
        let started = now();
        let history = History::starting_at(started);
        let memory =
            Mutex::new(Memory { history, has_reader: is_written_ahead, ..Memory::default() });
        let output =
            Mutex::new(Output { run: None, file: None, losses: data_dir.losses(), skew: 0 });
        let path = directory.join(FILE);
        Self(Arc::new(Shared { data_dir, path, is_written_ahead, started, memory, output }))
    }

    /// Reads the file, and marks it as that of the run with this `state`. Call it before that state
    /// is stored, so that a start that ends in between leaves no gap.
    pub(super) fn open(&self, state: &State) {
        let Shared { data_dir, path, is_written_ahead, started, .. } = &*self.0;
        let boot = boot_id();
        let read =
            data_dir.access(path, || io::Result::Ok((file::read(path, 1)?, fs::metadata(path)?)));
        let (mut contents, mut proof) = match read {
            Ok((bytes, about)) => {
                let (former_epoch, boot) = (state.former_epoch, boot.as_deref());
                let found =
                    Circumstances { former_epoch, boot, file: identity(&about), now: now() };
                let contents = Contents::parse(&bytes);
                let proof = contents.check(&found);
                (contents, proof)
            }
            Err(_) => (Contents::default(), Err("its last run has not recorded its events")),
        };
        let mut memory = lock(&self.0.memory);
        if memory.former.is_some() {
            // The disk has hung, and the node runs already.
            proof = Err("its data directory has not responded");
            memory.history.stamps().for_each(|stamp| contents.history.add(stamp, *started));
        }
        if proof.is_err() {
            contents.history.restart(&memory.history);
        }
        let epochs = contents.history.epochs.clone();
        contents.history.add_run(state.epoch);
        memory.history = contents.history;
        memory.is_untouched = contents.is_closed && proof.is_ok();
        drop(memory);
        let boot = boot.filter(|_| *is_written_ahead);
        lock(&self.0.output).run = Some(Run { boot, ..Run::default() });
        if self.flush().is_err() && proof.is_ok() {
            proof = Err("its data directory cannot be written");
            let mut memory = lock(&self.0.memory);
            memory.history.restart(&History::starting_at(*started));
            memory.history.add_run(state.epoch);
        }
        let Memory { history, former, .. } = &mut *lock(&self.0.memory);
        former.get_or_insert_with(|| FormerRun {
            delivered: history.stamps().map(|stamp| stamp.id).collect(),
            latest: history
                .stamps()
                .map(|stamp| stamp.ltime)
                .chain(history.above)
                .max()
                .unwrap_or(0),
            complete_above: history.above,
            epochs,
            has_stopped: contents.is_closed,
            absence: distance(*started, history.active),
        });
        if let Err(why) = proof
            && !state.members.is_empty()
        {
            log_skipped_fetch(why);
        }
    }

    /// Returns what the node starts with. A file that is read later counts as incomplete.
    pub(crate) fn former_run(&self) -> FormerRun {
        let mut memory = lock(&self.0.memory);
        let former = memory.former.get_or_insert_default();
        let delivered = std::mem::take(&mut former.delivered);
        FormerRun { delivered, ..former.clone() }
    }

    /// Notes that the events up to a Lamport time are from before the join.
    pub(super) fn start_above(&self, ltime: u64) {
        let Memory { history, former, unwritten, needs_whole, .. } = &mut *lock(&self.0.memory);
        if former.as_mut().and_then(|it| it.complete_above.take()).is_some() {
            log_skipped_fetch("the cluster knows of a run or a stop that its data directory lacks");
            (history.id, history.epochs) = (self.0.started, Vec::from_iter(history.epochs.pop()));
            *needs_whole = true;
        }
        history.above = history.above.max(Some(ltime));
        unwritten.get_or_insert_default();
    }

    /// Returns a number that stays the same as long as no run may have left an event unrecorded.
    /// A reader's own file counts only if it has this number.
    pub fn history(&self) -> u64 {
        lock(&self.0.memory).history.id
    }

    /// Sets whether a reader adds the events and [closes](Self::close) the record. Otherwise the
    /// node does both.
    pub fn set_reader(&self, has_reader: bool) {
        lock(&self.0.memory).has_reader = has_reader;
    }

    /// See [`set_reader`](Self::set_reader).
    pub fn has_reader(&self) -> bool {
        lock(&self.0.memory).has_reader
    }

    /// Returns the ID by which an event is recorded.
    pub fn stamp_of(event: &UserEvent) -> Stamp {
        Stamp { ltime: event.ltime, id: event.arrival().id }
    }

    /// Adds events in memory. The node writes them within seconds.
    pub fn add(&self, stamps: impl IntoIterator<Item = Stamp>) {
        let (mut memory, now) = (lock(&self.0.memory), now());
        for stamp in stamps {
            memory.history.add(stamp, now);
            let unwritten = memory.unwritten.get_or_insert_default();
            if unwritten.len() < MAX_UNWRITTEN {
                unwritten.push(stamp);
            }
        }
    }

    /// Writes the events that the file lacks, on this thread and without a sync.
    ///
    /// # Errors
    /// The file cannot be written. It is removed then, as far as that is possible.
    pub fn flush(&self) -> io::Result<()> {
        self.write(false)
    }

    /// Notes that no further event is acted on, and syncs the file. It has the errors of `flush`.
    pub fn close(&self) -> io::Result<()> {
        lock(&self.0.memory).history.active = now();
        self.write(true)
    }

    /// Notes that the reader may act on events from now on.
    pub fn start_reading(&self) {
        lock(&self.0.memory).is_untouched = false;
    }

    /// Leaves the file as closed as it was, if the start fails before any event is acted on.
    pub(super) fn close_if_untouched(&self) -> io::Result<()> {
        let is_untouched = lock(&self.0.memory).is_untouched;
        self.write(is_untouched)
    }

    /// Ends all writes, because the reader cannot store its own file. Call [`remove`](Self::remove)
    /// next. Returns a ticket for [`resume`](Self::resume).
    pub fn suspend(&self) -> u64 {
        let suspension = &mut lock(&self.0.memory).suspension;
        *suspension.insert(suspension.map_or(0, |count| count + 1))
    }

    /// Allows writes again, unless the record was suspended once more since it gave this ticket.
    pub fn resume(&self, ticket: u64) {
        if lock(&self.0.memory).suspension.take_if(|it| *it == ticket).is_some() {
            lock(&self.0.output).file = None;
        }
    }

    /// Removes the file on this thread, also while a write hangs.
    pub fn remove(&self) {
        let Shared { data_dir, path, .. } = &*self.0;
        // The file may be writable although its directory is not. On a read-only disk, the next run
        // learns of the gap from the new boot, or from a seed that has seen this run leave.
        if data_dir.remove(path).is_err()
            && let Ok(file) = File::options().write(true).open(path)
        {
            let _ = data_dir.truncate(path, &file, 0);
        }
    }

    fn write(&self, is_closed: bool) -> io::Result<()> {
        let Shared { data_dir, path, memory, output, .. } = &*self.0;
        let mut output = lock(output);
        if output.run.is_none() {
            return Err(io::Error::other("the data directory is not open yet"));
        }
        let is_current = output.file.is_some() && output.losses.has_changed().is_ok_and(|it| !it);
        let is_suspended = || lock(memory).suspension.is_some();
        if is_suspended() || is_current && !is_closed && lock(memory).unwritten.is_none() {
            return Ok(());
        }
        let written = data_dir.write(path, || self.write_entries(&mut output, is_closed));
        if written.is_err() || is_suspended() {
            output.file = None;
            self.remove();
        }
        written
    }

    fn write_entries(&self, output: &mut Output, is_closed: bool) -> io::Result<()> {
        let Shared { data_dir, path, memory, .. } = &*self.0;
        let is_lost = output.losses.borrow_and_update().has_changed();
        let mut memory = lock(memory);
        let unwritten = memory.unwritten.take().unwrap_or_default();
        let is_lost = is_lost | std::mem::take(&mut memory.needs_whole);
        let epochs = memory.history.epochs.clone();
        let is_full = |length| length > MAX_LENGTH || unwritten.len() == MAX_UNWRITTEN;
        let open = output.file.take().filter(|(_, length)| !is_lost && !is_full(*length));
        let mut entry = match open {
            Some(_) => memory.history.entry(unwritten.into_iter()),
            None => memory.history.entry(memory.history.stamps()),
        };
        drop(memory);
        let (file, mut length) = match open {
            Some(open) => open,
            None => {
                let file = data_dir.create(path)?;
                let id = identity(&file.metadata()?).0;
                entry.run = output.run.clone().map(|run| Run { epochs, file: id, ..run });
                (file, 0)
            }
        };
        // A copy shows by the time of its last change, so the last entry must predict that time.
        for _ in 0..ATTEMPTS {
            (entry.changed, entry.is_closed) =
                (now().saturating_add_signed(output.skew), is_closed);
            let bytes = entry.to_bytes();
            data_dir.append(path, &file, &bytes)?;
            length += bytes.len() as u64;
            let (_, changed) = identity(&file.metadata()?);
            if distance(changed, entry.changed) < TOLERANCE {
                break;
            }
            output.skew = changed.wrapping_sub(now()).cast_signed();
            entry = Entry { run: None, ltimes: Vec::new(), ids: Vec::new(), ..entry };
        }
        if is_closed {
            file.sync_data()?;
        }
        output.file = Some((file, length));
        Ok(())
    }
}
