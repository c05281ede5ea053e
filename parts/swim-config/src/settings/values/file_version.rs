//! Shows whether a file has been rewritten or replaced, without the permission to read it.

use std::fs::Metadata;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use swim_cluster::internal::lock;

/// The facts about a file that change with its contents, but not with its owner or its mode.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Facts {
    #[cfg(unix)]
    device_and_inode: (u64, u64),
    length: u64,
    modified: Option<SystemTime>,
}

impl From<Metadata> for Facts {
    fn from(it: Metadata) -> Self {
        #[cfg(unix)]
        use std::os::unix::fs::MetadataExt as _;
        Self {
            #[cfg(unix)]
            device_and_inode: (it.dev(), it.ino()),
            length: it.len(),
            modified: it.modified().ok(),
        }
    }
}

/// One version of a file. A link has its own facts, because its new target may be out of reach.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct FileVersion {
    link: Option<Facts>,
    target: Option<Facts>,
}

impl FileVersion {
    /// Call this before the file is read, so that a change in between counts as a later one.
    pub(crate) fn of(path: &Path) -> Self {
        let link = path.symlink_metadata().ok().map(Facts::from);
        Self { link, target: path.metadata().ok().map(Facts::from) }
    }
}

/// The last version of a file that had the contents in use. Clones share it. All are equal, because
/// the same contents in another version are no change of a setting.
#[derive(Debug, Clone, Default)]
pub(crate) struct KnownVersion(Arc<Mutex<FileVersion>>);

impl KnownVersion {
    pub(crate) fn new(version: FileVersion) -> Self {
        Self(Arc::new(Mutex::new(version)))
    }

    pub(crate) fn set(&self, version: FileVersion) {
        *lock(&self.0) = version;
    }

    /// Returns false if the facts are missing, as in a folder that is closed.
    pub(crate) fn is_outdated_by(&self, now: FileVersion) -> bool {
        let known = *lock(&self.0);
        let both = known.target.zip(now.target).or(known.link.zip(now.link));
        both.is_some_and(|(before, after)| before != after)
    }
}

impl PartialEq for KnownVersion {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
