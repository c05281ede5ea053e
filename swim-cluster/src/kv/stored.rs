//! Stores the keys that the agent gets through its HTTP API.
//!
//! A write goes to the disk first, and to the node after that. So no member sees a key that a
//! restart would lose, and a full disk changes nothing. One task takes these steps for all writes
//! that wait, so they share one sync and one version.
//!
//! Each stored key must have the value that the node publishes. So nothing else may write these
//! keys, which is why the library does not offer this.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use swim_kv::Batch;
use swim_node::Stopped;
use swim_transport::Transport;
use swim_transport::internal::{blocking, boxed};
use swim_wire::Codec;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::{Kv, KvError, refusal};
use crate::builder::NodeBuilder;
use crate::builder::kv::{ReadTask, Reading, start_reading};
use crate::node::Node;
use crate::state::data_dir::DataDir;
use crate::state::key_file::{Changes, Failure, KeyFile};
use crate::util::lock;

/// Most writes in the queue, and in one sync. Further callers wait.
const MAX_WAITING: usize = 128;
/// Longest wait of a caller: for the sync that is under way, and then for its own.
const WRITE_TIMEOUT: Duration = DataDir::HANG.saturating_mul(2);
/// Pause after a failed read or repair of the file.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// Pause between two checks whether the node has opened its directory.
const OPEN_PAUSE: Duration = Duration::from_millis(100);

/// Why a write is not confirmed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StoreError {
    /// The node refuses the write. Nothing has changed.
    #[error(transparent)]
    Keys(#[from] KvError),
    /// The disk refuses the write. Nothing has changed.
    #[error("the keys cannot be stored, so nothing has changed: {0}")]
    Failed(String),
    /// The write may still apply, now or after a restart.
    #[error("the outcome is open: {0}. The write may still apply, and it is safe to repeat it")]
    OutcomeOpen(String),
}

impl From<Failure> for StoreError {
    fn from(Failure { error, may_be_stored }: Failure) -> Self {
        (if may_be_stored { Self::OutcomeOpen } else { Self::Failed })(error.to_string())
    }
}

/// The names of all keys that are stored, or about to be. `None` until the file is read.
type Names = Arc<Mutex<Option<BTreeSet<String>>>>;

struct Write {
    changes: Changes,
    is_ephemeral: bool,
}

impl Write {
    fn needs_disk(&self, stored: &Names) -> bool {
        let stores_value = !self.is_ephemeral && self.changes.values().any(Option::is_some);
        let has_stored_key =
            |stored: &BTreeSet<String>| self.changes.keys().any(|key| stored.contains(key));
        stores_value || lock(stored).as_ref().is_none_or(has_stored_key)
    }

    /// An ephemeral value removes the stored one, which would otherwise return after a restart.
    fn on_disk(&self) -> impl Iterator<Item = (String, Option<Vec<u8>>)> {
        let stored = |value: &Option<_>| if self.is_ephemeral { None } else { value.clone() };
        self.changes.iter().map(move |(key, value)| (key.clone(), stored(value)))
    }
}

fn batch<'a>(writes: impl IntoIterator<Item = &'a Write>) -> Batch {
    let mut batch = Batch::default();
    for (key, value) in writes.into_iter().flat_map(|write| &write.changes) {
        match value {
            Some(value) => batch.set(key, value),
            None => batch.remove(key),
        }
    }
    batch
}

struct Request {
    write: Write,
    answer: oneshot::Sender<Result<u64, StoreError>>,
}

/// Writes the keys of a node, and stores them if it has a file for that. It keeps the node running.
#[derive(Debug, Clone)]
pub struct StoredKeys {
    kv: Kv,
    queue: Option<Queue>,
}

#[derive(Debug, Clone)]
struct Queue {
    requests: mpsc::Sender<Request>,
    saves: mpsc::Sender<oneshot::Sender<()>>,
    stored: Names,
}

/// The stored keys of a node that has not started yet.
#[expect(missing_debug_implementations, reason = "it would show the keys")]
pub struct OpeningKeys(oneshot::Receiver<(PathBuf, Reading)>);

impl OpeningKeys {
    /// Makes the node start with the keys in its data directory, if it has one.
    pub fn new<T: Transport, C: Codec>(builder: &mut NodeBuilder<T, C>) -> Self {
        let (sender, receiver) = oneshot::channel();
        builder.settings.kv.stored = Some(sender);
        Self(receiver)
    }

    /// Starts to store the keys of that node.
    pub fn start(mut self, node: &Node) -> StoredKeys {
        let Ok((path, reading)) = self.0.try_recv() else { return StoredKeys::in_memory(node) };
        let (requests, received) = mpsc::channel(MAX_WAITING);
        let (saves, received_saves) = mpsc::channel(1);
        let stored = Names::default();
        let (kv, directory, names) = (node.kv(), DataDir::of(node), Arc::clone(&stored));
        node.runtime().spawn(boxed(async move {
            let file = match reading {
                Reading::Done(file) => file,
                Reading::Late(task) => restore_late(&kv, &directory, &path, task).await,
            };
            *lock(&names) = Some(file.keys().keys().cloned().collect());
            until_open(&directory, &path).await;
            let file = Arc::new(Mutex::new(file));
            let writer = KeyWriter { kv, file, stored: names, needs_repair: false };
            writer.run(&directory, received, received_saves).await;
        }));
        StoredKeys { kv: node.kv(), queue: Some(Queue { requests, saves, stored }) }
    }
}

impl StoredKeys {
    /// Returns a writer that stores nothing.
    pub fn in_memory(node: &Node) -> Self {
        Self { kv: node.kv(), queue: None }
    }

    /// Sets and removes keys, and returns a version that has all changes. They are on disk by then.
    /// Ephemeral values end with the process. After a restart without a leave, other members can
    /// get their removal up to 15 s late. A call that is cancelled applies all changes or none.
    ///
    /// # Errors
    /// A limit is exceeded, the node has stopped, or the disk fails or hangs.
    pub async fn write(&self, changes: Changes, is_ephemeral: bool) -> Result<u64, StoreError> {
        let write = Write { changes, is_ephemeral };
        let Some(queue) = &self.queue else { return Ok(apply(&self.kv, batch([&write])).await?) };
        // A write that needs no disk does not wait for one. The node's task decides that, or the
        // write could come after a stored one of its key, and leave the stored value behind.
        let (stored, batch) = (Arc::clone(&queue.stored), batch([&write]));
        let tried = self.kv.call(move |replicator, cx| {
            let version = match write.needs_disk(&stored) {
                true => replicator.check(cx, &batch).map(|()| None),
                false => replicator.write(cx, batch).map(Some),
            };
            (version, write)
        });
        let (version, write) = tried.await?;
        if let Some(version) = version.map_err(refusal)? {
            return Ok(version);
        }
        let (answer, answered) = oneshot::channel();
        let stored = async {
            queue.requests.send(Request { write, answer }).await.ok()?;
            answered.await.ok()
        };
        match timeout(WRITE_TIMEOUT, stored).await {
            Ok(result) => result.unwrap_or(Err(KvError::from(Stopped).into())),
            Err(_) => Err(StoreError::OutcomeOpen("the data directory does not respond".into())),
        }
    }

    /// Writes the file again if it was lost, also after the node has stopped. A failure is logged.
    pub async fn save(&self) {
        let (answer, answered) = oneshot::channel();
        if let Some(queue) = &self.queue
            && queue.saves.send(answer).await.is_ok()
        {
            let _ = answered.await;
        }
    }
}

async fn apply(kv: &Kv, batch: Batch) -> Result<u64, KvError> {
    kv.update(|empty| *empty = batch).await
}

/// Waits until the node has the lock of its directory, which it may lack if the disk hangs.
async fn until_open(directory: &DataDir, path: &Path) {
    while !directory.is_open_for(path) {
        sleep(OPEN_PAUSE).await;
    }
}

/// Reads the file after the start, and publishes its keys. All writes wait for that.
async fn restore_late(
    kv: &Kv,
    directory: &DataDir,
    path: &Path,
    mut task: Option<ReadTask>,
) -> KeyFile {
    until_open(directory, path).await;
    let file = loop {
        match task.take().unwrap_or_else(|| start_reading(directory, path)).await {
            Ok(Ok(file)) => break file,
            Ok(Err(error)) => directory.note_failure(path, &error),
            Err(error) => directory.note_failure(path, &error),
        }
        sleep(RETRY_PAUSE).await;
    };
    directory.note_success(path);
    let mut batch = Batch::default();
    file.keys().iter().for_each(|(key, value)| batch.set(key, value));
    let restored = kv.call(|replicator, cx| replicator.restore(cx, batch)).await;
    if let Ok(Err(error)) = restored {
        tracing::error!("the keys in the data directory are not restored: {error}");
    }
    file
}

/// The task that owns the file.
struct KeyWriter {
    kv: Kv,
    /// Shared with the blocking thread of the access that is under way.
    file: Arc<Mutex<KeyFile>>,
    stored: Names,
    /// Whether the file may differ from the stored keys.
    needs_repair: bool,
}

impl KeyWriter {
    async fn run(
        mut self,
        directory: &DataDir,
        mut requests: mpsc::Receiver<Request>,
        mut saves: mpsc::Receiver<oneshot::Sender<()>>,
    ) {
        let mut losses = directory.losses();
        self.repair().await;
        loop {
            let mut group = Vec::new();
            tokio::select! {
                biased;
                Ok(()) = losses.changed() => {
                    lock(&self.file).distrust();
                    self.repair().await;
                }
                Some(_done) = saves.recv() => self.repair().await,
                count = requests.recv_many(&mut group, MAX_WAITING) => match count {
                    0 => return,
                    _ => self.handle_group(group).await,
                },
                () = sleep(RETRY_PAUSE), if self.needs_repair => self.repair().await,
            }
        }
    }

    async fn repair(&mut self) {
        self.needs_repair = self.access(|file| file.write(Changes::new())).await.is_err();
    }

    async fn handle_group(&mut self, mut group: Vec<Request>) {
        group.retain(|request| !request.answer.is_closed());
        let result = self.commit(&group).await;
        // Each write has fitted on its own. One of them must not fail the others.
        let is_too_much = group.len() > 1 && matches!(result, Err(StoreError::Keys(_)));
        for request in group {
            let alone = std::slice::from_ref(&request);
            let result = if is_too_much { self.commit(alone).await } else { result.clone() };
            // The caller may have gone.
            let _ = request.answer.send(result);
        }
    }

    async fn commit(&mut self, group: &[Request]) -> Result<u64, StoreError> {
        let writes = || group.iter().map(|request| &request.write);
        let batch = batch(writes());
        self.kv.check(batch.clone()).await?;
        let changes: Changes = writes().flat_map(Write::on_disk).collect();
        let names = Vec::from_iter(changes.keys().cloned());
        lock(&self.stored).get_or_insert_default().extend(names.iter().cloned());
        let result = self.store_and_apply(changes, batch).await;
        if matches!(result, Err(StoreError::OutcomeOpen(_))) {
            self.needs_repair = true;
        } else {
            let (file, mut stored) = (lock(&self.file), lock(&self.stored));
            for name in names.iter().filter(|name| !file.keys().contains_key(*name)) {
                stored.get_or_insert_default().remove(name);
            }
        }
        result
    }

    async fn store_and_apply(&self, changes: Changes, batch: Batch) -> Result<u64, StoreError> {
        let undo = self.access(|file| file.write(changes)).await?;
        let applied = apply(&self.kv, batch).await;
        // Since the check, other keys have taken the room, or the node has begun to leave.
        if applied.is_err() {
            self.access(|file| file.undo(undo)).await?;
        }
        Ok(applied?)
    }

    async fn access<R: Send + 'static>(
        &self,
        access: impl FnOnce(&mut KeyFile) -> Result<R, Failure> + Send + 'static,
    ) -> Result<R, StoreError> {
        let file = Arc::clone(&self.file);
        let done = blocking::spawn(&Handle::current(), move || access(&mut lock(&file))).await;
        Ok(done.map_err(|error| StoreError::OutcomeOpen(error.to_string()))??)
    }
}
