//! Gives the data directory of a stopped node to a node with another name.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use crate::error::state::StateError;
use crate::state::directory_lock::lock_file;
use crate::state::record::Record;
use crate::state::store::{self, FILE};
use crate::util::file::{Readers, replace, sync_directory_of};

/// A data directory that no node uses. None can start on it until this is dropped.
#[derive(Debug)]
pub struct IdleDirectory {
    path: Box<Path>,
    lock: File,
}

impl IdleDirectory {
    /// Locks a directory.
    ///
    /// # Errors
    /// The directory is in use, or cannot be written.
    pub fn lock(path: &Path) -> Result<Self, StateError> {
        Ok(Self { path: path.into(), lock: lock_file(path)? })
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Stores another name of the node, and then moves the directory. The known members stay. After
    /// a crash between these steps, the same call completes them. O(bytes).
    ///
    /// # Errors
    /// The state cannot be read or written, or `target` has files.
    pub fn rename(self, name: &str, target: &Path) -> Result<(), StateError> {
        let path = self.path.join(FILE);
        let failed = |source: io::Error| StateError::Io { path: self.path.to_path_buf(), source };
        let (mut state, damage) = store::read(&path)?;
        if let Some((_, cluster)) = state.owner.clone() {
            store::report_damage(&path, &damage).map_err(failed)?;
            state.apply(Record::Owner { name: name.to_owned(), cluster });
            // The host may replace a member that had this name.
            state.forget(name);
            replace(&path, &store::compacted(&state), Readers::OwnerInPlace).map_err(failed)?;
        }
        // Windows moves no directory with an open file.
        let _lock = cfg!(unix).then_some(self.lock);
        fs::rename(&self.path, target).and_then(|()| sync_directory_of(target)).map_err(failed)
    }
}
