//! Stores a changed keyring where the next start of the node finds it.

use std::ffi::OsString;
use std::fs::{self, File};
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};

use swim_transport::internal::is_shortage;
use swim_wire::seal::{Key, KeyId, Keyring};

use crate::keys::error::KeysError;
use crate::keys::file::write_private;
use crate::keys::history::KeyHistory;
use crate::keys::install_order::InstallOrder;
use crate::util::file::{self, Readers, is_unconfirmed, open_private};
use crate::util::panics::catch;

type Callback = dyn Fn(&Keyring) -> io::Result<()> + Send + Sync;

#[derive(Clone)]
pub(crate) enum Store {
    File(PathBuf),
    /// The wrapper keeps [`Keys`](super::Keys) unwind safe.
    Program(Arc<AssertUnwindSafe<Box<Callback>>>),
}

impl Store {
    pub(super) fn program(
        store: impl Fn(&Keyring) -> io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        Self::Program(Arc::new(AssertUnwindSafe(Box::new(store))))
    }

    pub(super) fn file(&self) -> Option<&Path> {
        if let Self::File(path) = self { Some(path) } else { None }
    }

    /// Replaces the `current` keys by the `new` ones. This blocks.
    pub(super) fn replace(&self, current: &Keyring, new: &Keyring) -> Result<(), KeysError> {
        match self {
            Self::File(path) => {
                let _lock = lock_file(path);
                replace_file(path.clone(), &current.to_text(), &new.to_text())?;
                record_change(path, current, new);
                Ok(())
            }
            Self::Program(store) => catch(|| (store.0)(new))
                .unwrap_or_else(|| Err(io::Error::other("its function has panicked")))
                .map_err(KeysError::Store),
        }
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => path.fmt(f),
            Self::Program(_) => f.write_str("Program"),
        }
    }
}

/// Reads a keyring file that somebody else may have changed from the `current` keys. This blocks.
pub(super) fn read_again(path: &Path, current: &Keyring) -> Result<Keyring, KeysError> {
    let found = crate::keys::ring(path)?;
    if found.to_text() != current.to_text() {
        let _lock = lock_file(path);
        record_change(path, current, &found);
    }
    Ok(found)
}

/// Returns the keys that an edit of a keyring file has installed. A former key does not count, nor
/// does any key that comes with another primary one. This blocks.
pub(super) fn installed_by_edit(keyring: &Path, old: &Keyring, new: &Keyring) -> Vec<KeyId> {
    let is_same_primary = old.primary().id() == new.primary().id();
    let Some(history) = KeyHistory::read(keyring).ok().filter(|_| is_same_primary) else {
        return Vec::new();
    };
    new.keys().map(Key::id).filter(|id| old.get(*id).is_none() && !history.contains(*id)).collect()
}

/// Writes the order of the keys beside their file. The installation counts even if that fails.
pub(super) fn record_order(keyring: &Path, order: &InstallOrder) {
    let (_lock, path) = (lock_file(keyring), InstallOrder::path(keyring));
    if let Err(error) = file::replace(&path, order.to_text().as_bytes(), Readers::Owner) {
        tracing::debug!("cannot write {path:?}: {error}");
    }
}

/// Adds a change to the history of a keyring file. The change counts even if that fails, as it does
/// beside a mounted secret.
fn record_change(keyring: &Path, old: &Keyring, new: &Keyring) {
    let path = KeyHistory::path(keyring);
    let written =
        KeyHistory::read(keyring).and_then(|history| match history.after(Some(old), new) {
            next if next == history => Ok(()),
            next => file::replace(&path, next.to_text().as_bytes(), Readers::Owner),
        });
    if let Err(error) = written {
        tracing::debug!("cannot write {path:?}: {error}");
    }
}

fn replace_file(path: PathBuf, current: &str, new: &str) -> Result<(), KeysError> {
    let written = match is_edited(&path, [current, new]) {
        Ok(true) => return Err(KeysError::Edited { path }),
        Ok(false) => write_private(&path, new.as_bytes()),
        Err(shortage) => Err(shortage),
    };
    if written.as_ref().is_err_and(is_unconfirmed) {
        // The keys in use stay, so the file must not keep the new ones.
        let _ = write_private(&path, current.as_bytes());
    }
    written.map_err(|why| KeysError::Write { path, why })
}

/// Waits for the other nodes that share a keyring file. They get each request at the same moment,
/// and would remove each other's next contents. Without a lock, the write goes on as for one node.
///
/// The lock has a file of its own, because a change replaces the keyring, and NFS cannot lock a
/// directory.
fn lock_file(keyring: &Path) -> io::Result<File> {
    let keyring = fs::canonicalize(keyring).unwrap_or_else(|_| keyring.to_owned());
    let mut name = OsString::from(".");
    name.extend([keyring.file_name().unwrap_or_default(), ".lock".as_ref()]);
    let file = open_private(&keyring.with_file_name(name))?;
    file.lock()?;
    Ok(file)
}

/// Returns whether the file has neither the old keys nor the new ones. The new ones may come from
/// another node that shares the file. A missing file does not count as edited.
///
/// # Errors
/// The process lacks the resources to read the file.
fn is_edited(path: &Path, known: [&str; 2]) -> io::Result<bool> {
    match crate::keys::ring(path) {
        Ok(found) => Ok(!known.contains(&found.to_text().as_str())),
        Err(KeysError::Read(error)) if is_shortage(&error) => Err(error),
        Err(KeysError::Read(error)) => Ok(error.kind() != io::ErrorKind::NotFound),
        Err(_) => Ok(true),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::thread;

    use swim_wire::seal::{Algorithm, Key};

    use super::*;

    #[test]
    fn nodes_that_share_a_file_all_succeed() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("keyring");
        let [old, new] = [(); 2].map(|()| Key::generate(Algorithm::default()).unwrap());
        let [old, new] = [old, new].map(Keyring::new);
        write_private(&path, old.to_text().as_bytes()).unwrap();
        let (store, start) = (Store::File(path.clone()), Barrier::new(8));
        thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    start.wait();
                    store.replace(&old, &new).unwrap();
                });
            }
        });
        assert_eq!(fs::read(path).unwrap(), new.to_text().as_bytes());
    }
}
