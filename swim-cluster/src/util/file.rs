//! Reads files up to a limit, and replaces them atomically: readers find the old or the new
//! contents, even after a power failure.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

/// The users that may read a file on Unix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readers {
    /// Only the owner, for secrets. The next contents go to a hidden file that is always new.
    Owner,
    /// Only the owner too. The next contents go to `NAME.new`, even if that exists already.
    OwnerInPlace,
    /// All users, whatever the umask is.
    All,
}

/// Reads a file of at most `mebibytes` MiB. A wrong path may name a disk image or a device.
///
/// # Errors
/// The file cannot be read or is larger.
pub fn read(path: &Path, mebibytes: u64) -> io::Result<Vec<u8>> {
    let (limit, mut bytes) = (mebibytes << 20, Vec::new());
    File::open(path)?.take(limit + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        let why = format!("the file is larger than the limit of {mebibytes} MiB");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
    }
    Ok(bytes)
}

/// The cause of an error after which a file has its new contents, but may lose them with the power.
#[derive(Debug, thiserror::Error)]
#[error("the file is written, but the disk does not confirm that: {0}")]
struct Unconfirmed(io::Error);

/// Returns true if the file is replaced in spite of this error of [`replace`].
pub fn is_unconfirmed(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<Unconfirmed>())
}

/// Replaces or creates a file, and syncs it and its directory. A symbolic link is itself replaced.
///
/// # Errors
/// Returns the error of the system. The file is unchanged, unless the error [`is_unconfirmed`].
pub fn replace(path: &Path, bytes: &[u8], readers: Readers) -> io::Result<()> {
    replace_with(path, readers, |file| file.write_all(bytes))
}

/// Like [`replace`], for contents that are too large for a copy in memory.
///
/// # Errors
/// As [`replace`], and those of `write`.
pub fn replace_with(
    path: &Path,
    readers: Readers,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    NewFile::write_with(path, readers, write)?.commit()
}

/// Like [`replace`], but replaces the target of a symbolic link. For paths that users choose.
///
/// # Errors
/// As [`replace`].
pub fn replace_target(path: &Path, bytes: &[u8], readers: Readers) -> io::Result<()> {
    match fs::canonicalize(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => replace(path, bytes, readers),
        target => replace(&target?, bytes, readers),
    }
}

/// Keeps a file that is about to be [replaced](replace) as `NAME.damaged`, and returns that path.
///
/// # Errors
/// Returns the error of the system.
pub fn keep_damaged(path: &Path) -> io::Result<PathBuf> {
    let kept = path.with_extension("damaged");
    let _ = fs::remove_file(&kept);
    // A link needs no room on a full disk, but some file systems have no links.
    if fs::hard_link(path, &kept).is_err() {
        let copy = |to: &mut File| io::copy(&mut File::open(path)?, to).map(drop);
        replace_with(&kept, Readers::Owner, copy)?;
    }
    make_private(&kept);
    Ok(kept)
}

/// The next contents of a file, in `NAME.new` beside it, or in `.NAME.new` for a secret. That file
/// is removed if this is dropped before the rename.
pub(crate) struct NewFile {
    pub(crate) path: PathBuf,
    target: PathBuf,
    is_renamed: bool,
}

impl NewFile {
    /// Writes and syncs the contents.
    #[cfg(feature = "seal")]
    pub(crate) fn write(target: &Path, bytes: &[u8], readers: Readers) -> io::Result<Self> {
        Self::write_with(target, readers, |file| file.write_all(bytes))
    }

    pub(crate) fn write_with(
        target: &Path,
        readers: Readers,
        write: impl FnOnce(&mut File) -> io::Result<()>,
    ) -> io::Result<Self> {
        let mut name = OsString::from(if readers == Readers::Owner { "." } else { "" });
        name.push(target.file_name().ok_or(io::ErrorKind::InvalidFilename)?);
        name.push(".new");
        let path = target.with_file_name(name);
        let mut file = create(&path, readers)?;
        let new = Self { path, target: target.to_owned(), is_renamed: false };
        #[cfg(unix)]
        if readers == Readers::All {
            file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o644))?;
        }
        write(&mut file)?;
        file.sync_all()?;
        Ok(new)
    }

    /// Replaces the target, and stores that on disk. The errors are those of [`replace`].
    pub(crate) fn commit(self) -> io::Result<()> {
        self.commit_after(|| Ok(()))
    }

    /// Like [`commit`](Self::commit). No wait for the disk lies between `last_step` and the rename.
    pub(crate) fn commit_after(self, last_step: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        // A directory that cannot be synced is an error while the old file is still in place.
        let sync = directory_sync(&self.target)?;
        sync()?;
        last_step()?;
        self.rename()?;
        sync().map_err(|error| io::Error::new(error.kind(), Unconfirmed(error)))
    }

    /// Replaces the target. Only [`sync_directory_of`] stores that on disk.
    pub(crate) fn rename(mut self) -> io::Result<()> {
        fs::rename(&self.path, &self.target)?;
        self.is_renamed = true;
        Ok(())
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if !self.is_renamed {
            // The caller returns the original error.
            let _ = fs::remove_file(&self.path);
        }
    }
}

fn create(path: &Path, readers: Readers) -> io::Result<File> {
    if readers == Readers::OwnerInPlace {
        let file = open_private(path)?;
        return file.set_len(0).map(|()| file);
    }
    // A file that is left from a power failure may have another mode or owner.
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    private_options().create_new(true).open(path)
}

/// Opens or creates a file for writing, and takes all access to it from other users.
pub(crate) fn open_private(path: &Path) -> io::Result<File> {
    let file = private_options().create(true).truncate(false).open(path)?;
    make_private(path);
    Ok(file)
}

/// Gives an existing file the mode 600 if that is possible. Some file systems have no modes, and a
/// file that a group shares may have another owner.
pub(crate) fn make_private(path: &Path) {
    if path.is_file() {
        #[cfg(unix)]
        let _ = fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o600));
    }
}

fn private_options() -> fs::OpenOptions {
    let mut options = File::options();
    options.write(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options
}

/// Stores the name of a file on disk. Only Unix needs this step.
pub(crate) fn sync_directory_of(path: &Path) -> io::Result<()> {
    directory_sync(path)?()
}

/// Returns a function that syncs the directory of a file, and needs no further descriptor.
fn directory_sync(path: &Path) -> io::Result<impl Fn() -> io::Result<()> + use<>> {
    let directory = if cfg!(unix) { Some(File::open(path.with_file_name("."))?) } else { None };
    Ok(move || directory.as_ref().map_or(Ok(()), File::sync_all))
}

/// Creates a directory with its parents, and stores their names on disk. Without that, a power
/// failure could take the directory with all its synced files. Only the owner may enter new ones.
pub(crate) fn create_directory(path: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    let is_missing = |path: &&Path| path.file_name().is_some() && !path.exists();
    let missing: Vec<&Path> = path.ancestors().take_while(is_missing).collect();
    builder.recursive(true).create(path)?;
    missing.into_iter().try_for_each(|created| match sync_directory_of(created) {
        // A parent may allow its users to write, but not to read.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        synced => synced,
    })
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    const CASES: [(Readers, &str); 3] =
        [(Readers::Owner, ".a.new"), (Readers::OwnerInPlace, "a.new"), (Readers::All, "a.new")];

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn leftover_changes_neither_contents_nor_mode() {
        for (readers, leftover) in CASES {
            let place = tempfile::tempdir().unwrap();
            let (path, leftover) = (place.path().join("a"), place.path().join(leftover));
            fs::write(&leftover, "half of what was writ").unwrap();
            fs::set_permissions(&leftover, fs::Permissions::from_mode(0o666)).unwrap();
            let expected = if readers == Readers::All { 0o644 } else { 0o600 };
            replace(&path, b"new", readers).unwrap();
            assert_eq!((fs::read(&path).unwrap(), mode(&path)), (b"new".to_vec(), expected));
            assert_eq!(fs::read_dir(&place).unwrap().count(), 1, "nothing else is left");
        }
    }

    #[test]
    fn failed_write_keeps_the_old_file() {
        for (readers, new) in CASES {
            let place = tempfile::tempdir().unwrap();
            fs::write(place.path().join("a"), "old").unwrap();
            // A directory in place of the new file stops even root.
            fs::create_dir(place.path().join(new)).unwrap();
            replace(&place.path().join("a"), b"new", readers).unwrap_err();
            assert_eq!(fs::read(place.path().join("a")).unwrap(), b"old");
        }
    }

    #[test]
    fn failed_rename_leaves_no_file() {
        let place = tempfile::tempdir().unwrap();
        fs::create_dir(place.path().join("a")).unwrap();
        for (readers, _) in CASES {
            replace(&place.path().join("a"), b"new", readers).unwrap_err();
            assert_eq!(fs::read_dir(&place).unwrap().count(), 1, "{readers:?}");
        }
    }

    #[test]
    fn only_replace_target_follows_links() {
        let place = tempfile::tempdir().unwrap();
        let (target, link) = (place.path().join("target"), place.path().join("link"));
        replace_target(&target, b"first", Readers::All).unwrap();
        symlink("target", &link).unwrap();
        replace_target(&link, b"second", Readers::All).unwrap();
        assert!(link.is_symlink());
        replace(&link, b"third", Readers::All).unwrap();
        assert!(!link.is_symlink());
        assert_eq!(fs::read(target).unwrap(), b"second");
    }

    #[test]
    fn directory_is_created_with_its_parents() {
        let place = tempfile::tempdir().unwrap();
        for _ in 0..2 {
            create_directory(&place.path().join("a/b/")).unwrap();
            assert_eq!(["a", "a/b"].map(|it| mode(&place.path().join(it))), [0o700; 2]);
        }
    }

    #[test]
    fn bare_name_is_in_the_working_directory() {
        sync_directory_of(Path::new("name")).unwrap();
        sync_directory_of(Path::new("missing/name")).unwrap_err();
    }
}
