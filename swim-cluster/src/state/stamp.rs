//! [`Stamp`]: shows whether another program has changed a file.

use std::fs::{self, File, Metadata};
use std::io;
use std::path::Path;
use std::time::SystemTime;

/// The length of a file and the time of its last change, if it exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Stamp(Option<(u64, Option<SystemTime>)>);

impl Stamp {
    pub(super) const MISSING: Self = Self(None);

    pub(super) fn of(path: &Path) -> Self {
        Self::new(fs::metadata(path))
    }

    pub(super) fn of_file(file: &File) -> Self {
        Self::new(file.metadata())
    }

    fn new(metadata: io::Result<Metadata>) -> Self {
        Self(metadata.ok().map(|it| (it.len(), it.modified().ok())))
    }

    pub(super) fn exists(self) -> bool {
        self.0.is_some()
    }

    pub(super) fn length(self) -> u64 {
        self.0.map_or(0, |(length, _)| length)
    }
}

/// Gives a file that was just written the exact time. Linux gives all writes within a few
/// milliseconds the same time, so a copy of the same length could leave the stamp unchanged.
pub(super) fn set_exact_time(file: &File) {
    // Only the owner of a file may do this.
    let _ = file.set_modified(SystemTime::now());
}
