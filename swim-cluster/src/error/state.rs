//! Errors of the data directory.

use std::io;
use std::path::PathBuf;

/// Reason why a data directory cannot be used. Nothing in it has changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StateError {
    /// A file operation failed.
    #[error("data directory: {path:?}: {source}")]
    Io {
        /// Path of the file or directory.
        path: PathBuf,
        /// Error of the system.
        source: io::Error,
    },
    /// Another node is using the directory.
    #[error("data directory {path:?}: another agent is running on it")]
    InUse {
        /// Path of the directory.
        path: PathBuf,
    },
    /// The file is no state file, or has another major version.
    #[error(
        "data directory: {path:?} is not a state file that this version can read; move it \
         away to start afresh"
    )]
    Foreign {
        /// Path of the file.
        path: PathBuf,
    },
    /// The directory belongs to another node.
    #[error("data directory {path:?} belongs to {held}, not to {given}")]
    Another {
        /// Path of the directory.
        path: PathBuf,
        /// Name and cluster of its owner.
        held: String,
        /// Name and cluster of the node that was to start.
        given: String,
    },
}
