//! The empty file `KEYRING.invited`, which says that an invited host has not met a member yet.
//!
//! `swim init` creates it, and the node removes it. It is no setting, because 0.12.0 refuses
//! unknown ones.

use std::path::{Path, PathBuf};

/// Returns the place of the mark beside a keyring file.
pub fn invitation_mark(keyring: &Path) -> PathBuf {
    keyring.with_added_extension("invited")
}

/// Returns why the node with this mark does not start a cluster from a seed.
pub(crate) fn refusal(mark: &Path) -> String {
    format!(
        "it leads only to this agent itself, which was invited to an existing cluster: add a \
         member to the seeds; to start a new cluster instead, delete {mark:?} and restart the agent"
    )
}

/// Removes a mark. One that stays has no effect on a node that remembers members. This blocks.
pub(crate) fn remove(mark: &Path) {
    if let Err(error) = std::fs::remove_file(mark) {
        tracing::debug!("cannot remove {mark:?}: {error}");
    }
}
