//! Reads and writes secret files: only the owner can access them, and a write is atomic.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use swim_wire::seal::Zeroizing;

use crate::util::file::{self, Readers};

/// Reads a file that holds a secret, up to `most` + 1 bytes. A result longer than `most` means that
/// the file is too long.
///
/// # Errors
/// The file cannot be read, is a directory, or is accessible to all users. All users may read a
/// secret that is mounted into a container: a file on a read-only file system, or one of root if
/// this process runs as another user.
pub fn read_private(path: &Path, most: usize) -> io::Result<Zeroizing<Vec<u8>>> {
    let file = File::open(path)?;
    private(&file)?;
    // Allocated once, because a buffer that grows leaves copies of the secret in memory.
    let len = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
    let mut text = Zeroizing::new(Vec::with_capacity(len.min(most) + 2));
    file.take((most as u64).saturating_add(1)).read_to_end(&mut text)?;
    Ok(text)
}

/// Rejects a file that all users can access. The exception is a mounted secret that others can only
/// read.
fn private(file: &File) -> io::Result<()> {
    let metadata = file.metadata()?;
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        let mode = metadata.permissions().mode() & 0o777;
        if mode & 0o007 != 0 && (mode & 0o002 != 0 || !is_mounted_secret(file, &metadata)?) {
            let why = format!("all users can access it (mode {mode:o}): run chmod 600");
            return Err(io::Error::other(why));
        }
    }
    if metadata.is_dir() { Err(io::Error::other("it is a directory")) } else { Ok(()) }
}

/// Returns whether this user cannot follow the advice to run `chmod`. Platforms mount secrets into
/// containers as files of root or read-only.
#[cfg(unix)]
fn is_mounted_secret(file: &File, metadata: &std::fs::Metadata) -> io::Result<bool> {
    use std::os::unix::fs::MetadataExt;
    let is_read_only =
        rustix::fs::fstatvfs(file)?.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY);
    let is_of_root = metadata.uid() == 0 && !rustix::process::geteuid().is_root();
    Ok(is_of_root || is_read_only)
}

/// Replaces the contents of a secret file atomically, even across a power failure. Only the owner
/// can access the new file. If `path` is a symbolic link, its target is replaced.
///
/// # Errors
/// Returns the error of the system. The file is unchanged, unless the error says otherwise.
pub fn write_private(path: &Path, text: &[u8]) -> io::Result<()> {
    file::replace_target(path, text, Readers::Owner)
}

#[cfg(all(test, unix))]
mod tests {
    use std::fs;
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn replaced_file_is_private() {
        let place = tempfile::tempdir().unwrap();
        let (path, link) = (place.path().join("ring"), place.path().join("link"));
        fs::write(&path, "old").unwrap();
        fs::write(place.path().join(".ring.new"), "half of what was writ").unwrap();
        symlink(&path, &link).unwrap();
        write_private(&link, b"new").unwrap();
        assert_eq!(**read_private(&path, 10).unwrap(), *b"new");
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(&place).unwrap().count(), 2, "nothing else is left");
    }

    #[test]
    fn world_readable_file_is_rejected() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("ring");
        write_private(&path, b"new").unwrap();
        for mode in [0o644, 0o604, 0o602, 0o601] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            let error = read_private(&path, 10).unwrap_err().to_string();
            assert!(error.contains("chmod 600"), "{error}");
        }
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        assert_eq!(read_private(&path, 1).unwrap().len(), 2, "a byte more than wanted");
    }
}
