//! The lock of a data directory. It is taken again if the directory was deleted or replaced.
//!
//! A lock belongs to a file and not to its name. After a deletion, it keeps no other node away.

use std::fs::{self, File, Metadata, TryLockError};
#[cfg(unix)]
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::{fmt, io};

use crate::error::state::StateError;
use crate::util::file::{create_directory, open_private};
use crate::util::lock;

/// Locked while a node uses the directory.
pub(super) const LOCK_FILE: &str = "lock";

/// Fails if the files in the directory belong to another node.
type OwnerCheck = Box<dyn Fn() -> Result<(), StateError> + Send + Sync>;

/// The right of a node to write to its directory.
pub(super) struct DirectoryLock {
    path: PathBuf,
    /// The path without symbolic links, as it was at the start.
    real_path: PathBuf,
    check_owner: OwnerCheck,
    tenure: Mutex<Tenure>,
    /// The directory as it was last seen, for its device, owner and permissions.
    last_seen: Mutex<Metadata>,
}

enum Tenure {
    Locked(File),
    Lost,
    /// The node has stopped. Its catalog and handlers write their files once more after that.
    Released {
        was_locked: bool,
    },
}

impl fmt::Debug for DirectoryLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DirectoryLock").field("path", &self.path).finish_non_exhaustive()
    }
}

impl DirectoryLock {
    /// Keeps the `file` of [`lock_file`].
    pub(super) fn new(path: &Path, file: File, check_owner: OwnerCheck) -> io::Result<Self> {
        Ok(Self {
            path: path.to_owned(),
            // Some file systems of Windows have no such path.
            real_path: fs::canonicalize(path).unwrap_or_else(|_| path.to_owned()),
            check_owner,
            tenure: Mutex::new(Tenure::Locked(file)),
            last_seen: Mutex::new(fs::metadata(path)?),
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the path of a file within the directory, or `None` if the file is elsewhere.
    pub(super) fn relative<'a>(&self, file: &'a Path) -> Option<&'a Path> {
        file.strip_prefix(&self.path).or_else(|_| file.strip_prefix(&self.real_path)).ok()
    }

    pub(super) fn is_locked(&self) -> io::Result<bool> {
        self.is_valid(&lock(&self.tenure))
    }

    fn is_valid(&self, tenure: &Tenure) -> io::Result<bool> {
        let Tenure::Locked(file) = tenure else { return Ok(false) };
        is_at_path(file, &self.path.join(LOCK_FILE))
    }

    /// Makes sure that the node may write. Returns true if that has needed a new lock.
    ///
    /// # Errors
    /// The directory cannot be created on its device, or another node has taken it.
    pub(super) fn renew(&self) -> io::Result<bool> {
        let mut tenure = lock(&self.tenure);
        if let Tenure::Released { was_locked } = *tenure {
            return if was_locked { Ok(false) } else { Err(lost()) };
        }
        let seen = fs::metadata(&self.path);
        if self.is_valid(&tenure)? {
            *lock(&self.last_seen) = seen?;
            return Ok(false);
        }
        *tenure = Tenure::Lost;
        // The target of a symbolic link may have been deleted.
        let has_dead_link = self.path.ancestors().any(|it| it.is_symlink() && !it.exists());
        let path = if has_dead_link { &self.real_path } else { &self.path };
        #[cfg(unix)]
        self.check_device(path)?;
        if !path.try_exists()? {
            self.create(path)?;
        }
        let file = lock_file(&self.path).map_err(io::Error::other)?;
        (self.check_owner)().map_err(io::Error::other)?;
        *tenure = Tenure::Locked(file);
        Ok(true)
    }

    /// Keeps the files, and above all the keys, off the disk beneath an unmounted volume.
    /// The end of a bind mount within one device does not show here, and counts as a deletion.
    #[cfg(unix)]
    fn check_device(&self, path: &Path) -> io::Result<()> {
        let nearest = Path::new(".").join(path).ancestors().find_map(|it| fs::metadata(it).ok());
        if nearest.is_some_and(|it| it.dev() == lock(&self.last_seen).dev()) {
            return Ok(());
        }
        Err(io::Error::other("the volume of the data directory was unmounted or replaced"))
    }

    fn create(&self, path: &Path) -> io::Result<()> {
        let created = create_directory(path);
        let former = lock(&self.last_seen);
        // Only root may choose the owner. The members of a group may still choose that group.
        #[cfg(unix)]
        let _ = chown(path, Some(former.uid()), Some(former.gid()))
            .or_else(|_| chown(path, None, Some(former.gid())));
        // Also after a failed sync, because the next attempt finds the directory.
        created.and(fs::set_permissions(path, former.permissions()))
    }

    /// Unlocks the directory for good.
    pub(super) fn release(&self) {
        let mut tenure = lock(&self.tenure);
        *tenure = Tenure::Released { was_locked: self.is_valid(&tenure).unwrap_or(false) };
    }
}

/// Returns the error of a write without the lock.
pub(super) fn lost() -> io::Error {
    io::Error::other("the data directory was deleted or replaced")
}

/// Locks the directory until the returned file is closed or the process ends.
pub(super) fn lock_file(directory: &Path) -> Result<File, StateError> {
    let path = directory.join(LOCK_FILE);
    // Any user who can read the file can take its lock.
    let file = match open_private(&path) {
        Err(error) if error.kind() == io::ErrorKind::ReadOnlyFilesystem => {
            File::open(&path).or(Err(error))
        }
        opened => opened,
    };
    let file = file.map_err(|source| StateError::Io { path: path.clone(), source })?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(StateError::InUse { path: directory.to_owned() }),
        Err(TryLockError::Error(source)) => Err(StateError::Io { path, source }),
    }
}

/// Returns whether `path` still names this open file. After a backup was restored, it names another
/// file. Only Unix shows the difference.
pub(super) fn is_at_path(file: &File, path: &Path) -> io::Result<bool> {
    let found = match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        found => found?,
    };
    let open = match file.metadata() {
        Err(error) if error.kind() == io::ErrorKind::StaleNetworkFileHandle => return Ok(false),
        open => open?,
    };
    #[cfg(unix)]
    let is_same = (open.dev(), open.ino()) == (found.dev(), found.ino());
    #[cfg(not(unix))]
    let is_same = open.file_type() == found.file_type();
    Ok(is_same)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::os::fd::OwnedFd;
    use std::os::unix::net::UnixDatagram;

    use super::*;

    #[test]
    fn lock_is_not_renewed_on_another_device() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().to_owned();
        let file = lock_file(&path).unwrap();
        let directory = DirectoryLock::new(&path, file, Box::new(|| Ok(()))).unwrap();
        // A socket is on another device, and needs no mount.
        let volume = File::from(OwnedFd::from(UnixDatagram::unbound().unwrap()));
        *lock(&directory.last_seen) = volume.metadata().unwrap();
        fs::remove_dir_all(&path).unwrap();
        assert!(directory.renew().unwrap_err().to_string().contains("unmounted"));
        assert!(!path.exists());
    }
}
