//! The thread that writes the state file, so that the driver does not wait for the disk.
//!
//! The queue has only the latest entry of each member. So a slow disk takes no more memory than the
//! member table.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use swim_node::UserEvent;
use swim_node::stored::{Change, Overlay, Place};
use swim_transport::internal::{blocking, boxed};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::diagnostics::meter::Meter;
use crate::error::state::StateError;
use crate::error::{SaveError, Stopped};
use crate::state::data_dir::DataDir;
use crate::state::event_record::EventRecord;
use crate::state::metadata_file::MetadataFile;
use crate::state::model::State;
use crate::state::record::{Record, Remembered};
use crate::state::store::Store;
use crate::util::lock;

/// Longest time before changes to members and the clock are synced to disk.
const SYNC_DELAY: Duration = Duration::from_secs(5);
/// Pause after a write, so that the changes of a burst are written together.
const WRITE_PAUSE: Duration = Duration::from_millis(10);
/// Interval at which the thread looks for deleted and replaced files.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Pause after a failed write.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// Longest wait for the disk when the node stops.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest wait of a caller for its changes to reach the disk.
const SAVE_TIMEOUT: Duration = Duration::from_secs(2);
/// Most members in the queue, which then takes about 20 MB. If the disk hangs and the queue is
/// full, changes of further members are dropped. The limit is several times the largest cluster
/// that was tested.
const MAX_WAITING: usize = 100_000;

/// Changes that are not yet written.
#[derive(Debug, Default)]
struct Waiting {
    members: BTreeMap<String, Place>,
    overlay: Option<Overlay>,
    clock: Option<u64>,
    key_id: Option<u32>,
    /// Number of the latest save that was requested.
    save: Option<u64>,
    /// Whether the node stops.
    is_closing: bool,
}

/// Progress of the thread, for callers that wait.
#[derive(Debug, Default)]
struct Progress {
    /// Number of the latest save that is done.
    saved: u64,
    /// Why that save failed, if it did.
    failure: Option<String>,
    /// Whether the thread has ended. The directory is unlocked then.
    has_ended: bool,
    /// The state of a directory that was opened after the node had started without it.
    late_state: Option<State>,
}

#[derive(Debug, Default)]
struct Shared {
    waiting: Mutex<Waiting>,
    wake: Condvar,
    progress: Mutex<Progress>,
    advanced: Condvar,
}

/// The handle of the thread. When it is dropped, the thread writes the remaining changes and ends.
/// The drop waits for that, at most for [`CLOSE_TIMEOUT`]: a runtime that ends drops the writer,
/// and the next start needs the directory.
#[derive(Debug)]
pub(crate) struct StateWriter {
    disk: Disk,
    meter: Arc<Meter>,
    /// Number of saves so far.
    saves: u64,
}

/// The state that the thread shares with its handle, and its way to the file.
#[derive(Debug, Clone)]
pub(super) struct Disk {
    shared: Arc<Shared>,
    pub(super) data_dir: DataDir,
    pub(super) events: EventRecord,
    file: PathBuf,
}

impl Disk {
    /// Accesses the disk, and lets the node see how long that takes.
    pub(super) fn access<R>(&self, access: impl FnOnce() -> R) -> R {
        self.data_dir.access(&self.file, access)
    }

    /// Reports that the directory of a running node cannot be opened, and waits for the next
    /// attempt. Returns false if the node stops.
    pub(super) fn pause_after(&self, error: &StateError) -> bool {
        self.data_dir.note_failure(&self.file, error);
        let is_running = |waiting: &mut Waiting| !waiting.is_closing;
        let woken = self.shared.wake.wait_timeout_while(
            lock(&self.shared.waiting),
            RETRY_PAUSE,
            is_running,
        );
        !woken.unwrap_or_else(PoisonError::into_inner).0.is_closing
    }

    /// Passes the state to a node that has started without it. The stored metadata is kept until
    /// the node has merged it with its own.
    pub(super) fn hand_over(&self, state: &State) {
        self.data_dir.note_success(&self.file);
        lock(&self.shared.waiting).overlay.take_if(|overlay| *overlay == Overlay::default());
        lock(&self.shared.progress).late_state = Some(state.clone());
    }
}

/// A save that is under way.
#[derive(Debug)]
pub(crate) struct PendingSave {
    shared: Arc<Shared>,
    number: u64,
}

impl StateWriter {
    /// Starts the thread, which first calls `open`.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub(super) fn start(
        path: &Path,
        meter: Arc<Meter>,
        data_dir: DataDir,
        events: EventRecord,
        open: impl FnOnce(&Disk) -> Option<Store> + Send + 'static,
    ) -> Result<Self, StateError> {
        let disk = Disk { shared: Arc::default(), data_dir, events, file: path.join("state") };
        let (handle, end) = (disk.clone(), ThreadEnd(Arc::clone(&disk.shared)));
        let log = tracing::dispatcher::get_default(Clone::clone);
        let run = move || {
            // Dropped after the writer, which unlocks the directory.
            let _end = end;
            let _log = tracing::dispatcher::set_default(&log);
            if let Some(store) = open(&disk) {
                WriterThread::new(store, disk).run();
            }
        };
        let thread = thread::Builder::new().name("state".to_owned());
        thread.spawn(run).map_err(|source| StateError::Io { path: path.to_owned(), source })?;
        Ok(Self { disk: handle, meter, saves: 0 })
    }

    /// Returns the state of a directory that has just been opened, if the node has started without
    /// it.
    pub(crate) fn take_late_state(&self) -> Option<State> {
        lock(&self.disk.shared.progress).late_state.take()
    }

    /// Queues a change.
    pub(crate) fn store(&self, change: Change) {
        let mut waiting = lock(&self.disk.shared.waiting);
        match change {
            Change::Member { name, place } => {
                if waiting.members.len() >= MAX_WAITING && !waiting.members.contains_key(&name) {
                    return self.meter.state_dropped.one();
                }
                waiting.members.insert(name, place);
            }
            Change::Overlay(overlay) => waiting.overlay = Some(overlay),
            Change::EventClock(clock) => waiting.clock = Some(clock),
            Change::KeyId(id) => waiting.key_id = Some(id),
            Change::StartOfEvents(ltime) => {
                self.disk.events.start_above(ltime);
                // The clock is no lower. This makes the thread write now.
                waiting.clock = waiting.clock.max(Some(ltime));
            }
            _ => return,
        }
        self.disk.shared.wake.notify_one();
    }

    /// Records a user event that is being published, unless a reader does that.
    pub(crate) fn store_event(&self, event: &UserEvent) {
        if !self.disk.events.has_reader() {
            self.disk.events.add([EventRecord::stamp_of(event)]);
        }
    }

    /// Writes all changes so far at once, even during the pause after a failed write.
    pub(crate) fn save(&mut self) -> PendingSave {
        self.saves += 1;
        let shared = Arc::clone(&self.disk.shared);
        lock(&shared.waiting).save = Some(self.saves);
        shared.wake.notify_one();
        PendingSave { shared, number: self.saves }
    }

    /// Waits until all changes are on disk and the directory is unlocked, at most for
    /// [`CLOSE_TIMEOUT`].
    pub(crate) async fn close(self) {
        let span = tracing::Span::current();
        self.disk.shared.start_closing();
        // Paused time does not advance from this call on until the blocking thread is done.
        let closed = blocking::spawn(&Handle::current(), move || span.in_scope(|| drop(self)));
        // Without the timeout, this would wait as long as other tasks occupy all blocking threads.
        // The inner error means that the runtime ends, which has dropped the writer too.
        if timeout(CLOSE_TIMEOUT, closed).await.is_err() {
            tracing::warn!("the data directory may still be in use for a while");
        }
    }
}

impl Drop for StateWriter {
    fn drop(&mut self) {
        let Disk { shared, data_dir, file, .. } = &self.disk;
        shared.start_closing();
        let timeout = CLOSE_TIMEOUT.saturating_sub(data_dir.access_time(file));
        if shared.wait_until(timeout, |progress| progress.has_ended).is_none() {
            let path = file.parent().unwrap_or(file);
            tracing::warn!("the data directory {path:?} is too slow: the last changes may be lost");
        }
    }
}

impl PendingSave {
    /// Waits until the changes are on disk, at most for [`SAVE_TIMEOUT`]. Paused time does not
    /// advance meanwhile.
    pub(crate) async fn finish(self, runtime: &Handle) -> Result<(), SaveError> {
        // All blocking threads may be busy. The task has the timer, because the caller may have
        // another runtime, or none.
        let waiting = runtime.spawn(boxed(async move {
            let saved = blocking::spawn(&Handle::current(), move || self.wait());
            timeout(SAVE_TIMEOUT, saved).await
        }));
        match waiting.await {
            Ok(Ok(Ok(saved))) => saved,
            Ok(Err(_)) => Err(SaveError::Timeout),
            // The runtime has ended.
            Ok(Ok(Err(_))) | Err(_) => Err(Stopped.into()),
        }
    }

    fn wait(&self) -> Result<(), SaveError> {
        let is_over = |progress: &Progress| progress.saved >= self.number || progress.has_ended;
        let progress = self.shared.wait_until(SAVE_TIMEOUT, is_over).ok_or(SaveError::Timeout)?;
        if progress.saved < self.number {
            return Err(Stopped.into());
        }
        match &progress.failure {
            Some(why) => Err(SaveError::Failed { why: why.clone() }),
            None => Ok(()),
        }
    }
}

/// Reports the end of the thread when it is dropped, also after a panic.
struct ThreadEnd(Arc<Shared>);

impl Drop for ThreadEnd {
    fn drop(&mut self) {
        self.0.advance(|progress| progress.has_ended = true);
    }
}

impl Shared {
    /// Makes the thread write the remaining changes and end.
    fn start_closing(&self) {
        lock(&self.waiting).is_closing = true;
        self.wake.notify_one();
    }

    /// Changes the progress and wakes those that wait for it.
    fn advance(&self, change: impl FnOnce(&mut Progress)) {
        change(&mut lock(&self.progress));
        self.advanced.notify_all();
    }

    /// Blocks this thread until the progress satisfies `is_reached`. Returns `None` after
    /// `timeout`, in real time.
    fn wait_until(
        &self,
        timeout: Duration,
        is_reached: impl Fn(&Progress) -> bool,
    ) -> Option<MutexGuard<'_, Progress>> {
        let progress = lock(&self.progress);
        let is_early = |progress: &mut Progress| !is_reached(progress);
        let waited = self.advanced.wait_timeout_while(progress, timeout, is_early);
        let (progress, end) = waited.unwrap_or_else(PoisonError::into_inner);
        (!end.timed_out()).then_some(progress)
    }

    /// Waits for changes, at most until `until`, and takes them all.
    fn next(&self, until: Option<Instant>) -> Waiting {
        let mut waiting = lock(&self.waiting);
        while waiting.is_empty() {
            let left = until.map(|until| until.saturating_duration_since(Instant::now()));
            if left.is_some_and(|left| left.is_zero()) {
                break;
            }
            let left = left.unwrap_or(Duration::from_secs(3600));
            let woken = self.wake.wait_timeout(waiting, left);
            waiting = woken.unwrap_or_else(PoisonError::into_inner).0;
        }
        std::mem::take(&mut waiting)
    }
}

impl Waiting {
    fn is_empty(&self) -> bool {
        let Self { members, overlay, clock, key_id, save, is_closing } = self;
        let has_change =
            !members.is_empty() || overlay.is_some() || clock.is_some() || key_id.is_some();
        !has_change && save.is_none() && !is_closing
    }

    fn take_records(&mut self) -> Vec<Record> {
        let overlay = self.overlay.take().map(Record::Metadata);
        let clock = self.clock.take().map(Record::Clock);
        let key_id = self.key_id.take().map(Record::KeyId);
        let members = std::mem::take(&mut self.members).into_iter();
        let members = members.map(|(name, place)| Record::Member(Remembered { name, place }));
        overlay.into_iter().chain(clock).chain(key_id).chain(members).collect()
    }
}

/// State of the thread.
struct WriterThread {
    store: Store,
    metadata: MetadataFile,
    disk: Disk,
    losses: watch::Receiver<()>,
    /// Time of the next sync, if anything is unsynced.
    sync_at: Option<Instant>,
    /// The last write, if it failed.
    failure: Option<Failure>,
}

struct Failure {
    why: String,
    /// Time of the next attempt.
    retry_at: Instant,
}

impl WriterThread {
    fn new(store: Store, disk: Disk) -> Self {
        let losses = disk.data_dir.losses();
        let mut metadata = MetadataFile::open(disk.data_dir.clone(), store.lock.path());
        metadata.update(&store.state().overlay);
        Self { store, metadata, disk, losses, sync_at: None, failure: None }
    }

    fn note_losses(&mut self) {
        if self.losses.borrow_and_update().has_changed() {
            self.store.mark_lost();
            self.metadata.mark_lost();
        }
    }

    fn run(mut self) {
        let mut check_at = Instant::now() + CHECK_INTERVAL;
        loop {
            let due = self.failure.as_ref().map_or(check_at, |failure| failure.retry_at);
            let mut waiting = self.disk.shared.next(self.sync_at.into_iter().chain([due]).min());
            let is_awaited = waiting.save.is_some() || waiting.is_closing;
            let urgent = is_awaited || waiting.overlay.is_some();
            let records = waiting.take_records();
            // After a failure, another node may have locked the directory.
            let is_retry = self.failure.is_some() && is_awaited;
            let mut restored = Ok(());
            let needs_check = waiting.save.is_some() || is_retry || due <= Instant::now();
            if needs_check {
                restored = self.disk.clone().access(|| {
                    // A loss that is known already is not reported again.
                    self.note_losses();
                    self.store.restore()
                });
                check_at = Instant::now() + CHECK_INTERVAL;
            }
            self.note_losses();
            match restored {
                Ok(()) => self.write(records, is_awaited),
                Err(_) => {
                    self.store.apply_in_memory(records);
                    // A sync of the deleted file would succeed.
                    self.sync_at = None;
                    self.handle_result(restored);
                }
            }
            if self.sync_at.is_some_and(|at| urgent || at <= Instant::now()) {
                let synced = self.disk.access(|| self.store.sync());
                self.sync_at = None;
                self.handle_result(synced);
            }
            if self.failure.is_none() && (urgent || needs_check) {
                self.metadata.update(&self.store.state().overlay);
            }
            if needs_check || self.failure.is_none() || waiting.is_closing {
                self.write_events(waiting.is_closing);
            }
            if let Some(save) = waiting.save {
                let failure = self.failure.as_ref().map(|failure| failure.why.clone());
                self.disk.shared.advance(|progress| {
                    progress.saved = save;
                    progress.failure = failure;
                });
            }
            if waiting.is_closing {
                return;
            }
            if !urgent {
                thread::sleep(WRITE_PAUSE);
            }
        }
    }

    /// Writes the record of the events, unless that would bring back a deleted directory.
    fn write_events(&self, is_closing: bool) {
        let events = &self.disk.events;
        if self.store.lock.is_locked().unwrap_or(false) {
            // The data directory reports a failure, and the next call tries again.
            let _ = match (is_closing, events.has_reader()) {
                (false, _) => events.flush(),
                (true, false) => events.close(),
                (true, true) => events.close_if_untouched(),
            };
        }
    }

    /// Returns whether the last write failed, and the next attempt is not due.
    fn is_paused(&self) -> bool {
        self.failure.as_ref().is_some_and(|last| last.retry_at > Instant::now())
    }

    /// Writes records. During the pause after a failed write, it only stores them in memory, unless
    /// a caller waits for the result.
    fn write(&mut self, records: Vec<Record>, is_awaited: bool) {
        if self.is_paused() && !is_awaited {
            self.store.apply_in_memory(records);
            return;
        }
        if records.is_empty() && !self.store.needs_rewrite() {
            return;
        }
        let written = self.disk.access(|| self.store.write(records));
        match written {
            Ok(()) => self.sync_at = self.sync_at.or(Some(Instant::now() + SYNC_DELAY)),
            Err(_) => self.sync_at = None,
        }
        self.handle_result(written);
    }

    fn handle_result(&mut self, result: io::Result<()>) {
        let Disk { data_dir, file, .. } = &self.disk;
        match &result {
            Ok(()) => data_dir.note_success(file),
            Err(error) => data_dir.note_failure(file, error),
        }
        let retry_at = Instant::now() + RETRY_PAUSE;
        self.failure = result.err().map(|error| Failure { why: error.to_string(), retry_at });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::Standing;

    /// Creates a writer without a thread, as if the disk hung.
    fn stuck() -> StateWriter {
        let shared = Arc::<Shared>::default();
        // The drop need not wait for a thread.
        shared.advance(|progress| progress.has_ended = true);
        let events = EventRecord::new(DataDir::default(), Path::new(""), false);
        let disk = Disk { shared, data_dir: DataDir::default(), events, file: PathBuf::new() };
        StateWriter { disk, meter: Arc::default(), saves: 0 }
    }

    fn member(name: &str, since: u64) -> Change {
        let place = Place::new(([127, 0, 0, 1], 7946).into(), Standing::Live, since);
        Change::Member { name: name.to_owned(), place }
    }

    #[test]
    fn queue_has_only_the_latest_changes() {
        let writer = stuck();
        for change in 0..10_000 {
            writer.store(member(["a", "b"][change as usize % 2], change));
            writer.store(Change::EventClock(change));
            writer.store(Change::Overlay(Overlay::default()));
        }
        let mut waiting = writer.disk.shared.next(None);
        assert_eq!((waiting.members["b"].since, waiting.clock), (9_999, Some(9_999)));
        assert_eq!(waiting.take_records().len(), 4);
    }

    #[test]
    fn queue_is_limited_and_losses_are_counted() {
        let writer = stuck();
        let names = MAX_WAITING + 500;
        (0..names).for_each(|number| writer.store(member(&number.to_string(), 0)));
        writer.store(member("0", 7));
        let waiting = writer.disk.shared.next(None);
        assert_eq!((waiting.members.len(), waiting.members["0"].since), (MAX_WAITING, 7));
        assert_eq!(writer.meter.state_dropped.get(), 500);
    }
}
