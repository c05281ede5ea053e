//! A copy of the metadata that was changed at run time, which outlives the file `state`.
//!
//! A rename deletes `state`, because that has the name. The copy counts only then: releases before
//! 0.12.0 change the metadata in `state` alone. It has the format of `state`, with one record.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use swim_node::stored::Overlay;

use crate::state::data_dir::DataDir;
use crate::state::frame::{self, HEADER};
use crate::state::record::Record;
use crate::util::file::{self, Readers};

const FILE: &str = "metadata.state";
/// The one record has at most 1 MiB.
const MAX_MEBIBYTES: u64 = 2;

/// Returns the metadata for a directory without a state.
pub(super) fn restore(directory: &Path) -> Overlay {
    let path = directory.join(FILE);
    read(&path).unwrap_or_else(|| {
        tracing::warn!("{path:?} is damaged or unreadable, so its metadata is not restored");
        Overlay::default()
    })
}

/// Returns `None` if the record is damaged or unreadable. A missing file has no metadata.
fn read(path: &Path) -> Option<Overlay> {
    let bytes = match file::read(path, MAX_MEBIBYTES) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Some(Overlay::default()),
        bytes => bytes.ok()?,
    };
    let mut found = None;
    frame::scan(&bytes, |kind, payload| {
        if let Some(Record::Metadata(overlay)) = Record::read(kind, payload) {
            found = Some(overlay);
        }
    });
    found
}

/// The writer of the copy. All methods block.
pub(super) struct MetadataFile {
    data_dir: DataDir,
    path: PathBuf,
    /// The contents, if they are known.
    stored: Option<Overlay>,
}

impl MetadataFile {
    pub(super) fn open(data_dir: DataDir, directory: &Path) -> Self {
        let path = directory.join(FILE);
        let stored = data_dir.access(&path, || read(&path));
        Self { data_dir, path, stored }
    }

    /// Makes the next update write the file.
    pub(super) fn mark_lost(&mut self) {
        self.stored = None;
    }

    /// Replaces the file unless it has this metadata. The directory reports a failure.
    pub(super) fn update(&mut self, overlay: &Overlay) {
        let Self { data_dir, path, stored } = self;
        if stored.as_ref() == Some(overlay) {
            return;
        }
        let mut bytes = HEADER.to_vec();
        Record::Metadata(overlay.clone()).append(&mut bytes);
        let replace = || data_dir.replace(path, Readers::Owner, |file| file.write_all(&bytes));
        *stored = data_dir.write(path, replace).is_ok().then(|| overlay.clone());
    }
}
