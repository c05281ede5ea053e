//! Adds keys and values to a node that starts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

use swim_kv::{Batch, Copies, Limits, Replicator};
use swim_node::{Config, NodeCore};
use swim_transport::internal::blocking;
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use crate::error::SpawnError;
use crate::state::StateError;
use crate::state::data_dir::DataDir;
use crate::state::key_file::KeyFile;
use crate::state::opening::START_TIMEOUT;

/// The file of the stored keys, as far as the start has read it.
pub(crate) enum Reading {
    /// The node has started with its keys.
    Done(KeyFile),
    /// The disk hangs. There is no task if the directory is not open yet.
    Late(Option<ReadTask>),
}

pub(crate) type ReadTask = blocking::Task<Result<KeyFile, StateError>>;

pub(crate) fn start_reading(directory: &DataDir, path: &Path) -> ReadTask {
    let (directory, path) = (directory.clone(), path.to_owned());
    blocking::spawn(&Handle::current(), move || KeyFile::read(directory, path))
}

/// The settings of keys and values.
pub(crate) struct KvSetup {
    /// `None` if the node neither has keys and values nor holds those of others.
    pub(crate) limits: Option<Limits>,
    pub(crate) initial_keys: BTreeMap<String, Vec<u8>>,
    /// Gets the file of the stored keys. Only the agent has that.
    pub(crate) stored: Option<oneshot::Sender<(PathBuf, Reading)>>,
}

impl Default for KvSetup {
    fn default() -> Self {
        Self { limits: Some(Limits::default()), initial_keys: BTreeMap::new(), stored: None }
    }
}

fn refused(why: impl ToString) -> SpawnError {
    SpawnError::InitialKeys { why: why.to_string() }
}

impl KvSetup {
    /// Checks the initial keys and adds the extension. Returns the channel of its copies.
    pub(crate) fn install(
        &self,
        config: &mut Config,
    ) -> Result<watch::Receiver<Copies>, SpawnError> {
        let (sender, copies) = watch::channel(Copies::default());
        if let Some(limits) = self.limits {
            limits.check(self.initial_keys.clone().into_iter()).map_err(refused)?;
            let publish = move |copies: &Copies| drop(sender.send_replace(copies.clone()));
            config.optional_extensions.push(Box::new(Replicator::new(limits).on_change(publish)));
        } else if !self.initial_keys.is_empty() {
            return Err(refused("`kv` turns keys and values off"));
        }
        Ok(copies)
    }

    /// Adds the stored keys to the initial ones, unless the disk hangs.
    pub(crate) async fn restore(
        &mut self,
        directory: &DataDir,
        path: &Path,
        has_state: bool,
    ) -> Result<(), SpawnError> {
        let Some(sender) = self.stored.take() else { return Ok(()) };
        let (path, mut reading) = (KeyFile::path_in(path), Reading::Late(None));
        if has_state {
            let mut task = start_reading(directory, &path);
            reading = match timeout(START_TIMEOUT, &mut task).await {
                Ok(read) => {
                    let lost = |error| StateError::Io { path: path.clone(), source: error };
                    Reading::Done(read.map_err(|error| lost(error.into()))??)
                }
                Err(_) => {
                    tracing::warn!("{path:?} does not respond: this agent starts without its keys");
                    Reading::Late(Some(task))
                }
            };
        }
        if let (Reading::Done(file), Some(limits)) = (&reading, self.limits) {
            self.initial_keys.extend(file.keys().clone());
            limits.check(self.initial_keys.clone().into_iter()).map_err(refused)?;
        }
        // An error means that nobody will write keys.
        let _ = sender.send((path, reading));
        Ok(())
    }

    /// Writes the initial keys, before the node has received any packet.
    pub(crate) fn write_initial_keys(
        self,
        mut core: NodeCore,
        now: Instant,
    ) -> Result<NodeCore, SpawnError> {
        if self.initial_keys.is_empty() {
            return Ok(core);
        }
        let mut batch = Batch::default();
        self.initial_keys.into_iter().for_each(|(key, value)| batch.set(key, value));
        let written = core.with_extension(now, |kv: &mut Replicator, cx| kv.restore(cx, batch));
        let why = "the codec has no frames, or `metadata_limit` leaves no room to announce keys";
        written.ok_or_else(|| refused(why))?.map_err(refused)?;
        Ok(core)
    }
}
