//! Keeps a file that another program has put into the directory of a running node.
//!
//! The node writes its own data there again. The file may be the only backup of its operator, so it
//! stays as `NAME.replaced`. A later one of the same name takes its place.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crate::util::file::{Readers, make_private, replace_with};

pub(super) fn kept_path(path: &Path) -> PathBuf {
    path.with_added_extension("replaced")
}

/// Keeps a file that is about to be replaced. It stays at its path too, for a reader or a crash.
pub(super) fn link(path: &Path) -> io::Result<()> {
    // Some file systems have no links, and Linux refuses one to a file of another user.
    keep_by(path, |kept| fs::hard_link(path, kept).or_else(|_| fs::rename(path, kept)))
}

/// Keeps a file that is about to be emptied.
pub(super) fn move_aside(path: &Path) -> io::Result<()> {
    keep_by(path, |kept| fs::rename(path, kept))
}

fn keep_by(path: &Path, keep: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    let kept = kept_path(path);
    let _ = fs::remove_file(&kept);
    keep(&kept)?;
    make_private(&kept);
    Ok(())
}

/// Keeps a file that is about to be changed in place.
pub(super) fn copy(path: &Path) -> io::Result<()> {
    let copy = |to: &mut File| io::copy(&mut File::open(path)?, to).map(drop);
    replace_with(&kept_path(path), Readers::Owner, copy)
}

/// Says what the operator can do with these kept files.
pub(super) fn advice(names: &str) -> String {
    format!(
        "files that were put there while the agent ran are not applied, and are kept as {names}: \
         delete them, or stop the agent, remove .replaced from their names, and start it, which \
         discards all changes since"
    )
}
