//! The setting `keyring_file`.
//!
//! Settings live as long as their agent, but a key that a rotation removes must leave its memory.
//! So the settings of a running agent keep only the path, and its node has the only keys.

use std::path::{Path, PathBuf};

use swim_cluster::keys::Keys;

/// A keyring file. Two are equal if they have the same path.
#[derive(Debug, Clone)]
pub struct Keyring {
    pub path: PathBuf,
    keys: Option<Keys>,
}

impl Keyring {
    pub(crate) fn read(path: &Path) -> Result<Self, String> {
        let keys = Keys::read(path).map_err(|error| error.to_string())?;
        Ok(Self { path: path.to_owned(), keys: Some(keys) })
    }

    /// Returns the keys that the file had when it was read.
    ///
    /// # Panics
    /// The keys were dropped. A node must not start without them instead.
    pub fn keys(&self) -> &Keys {
        self.keys.as_ref().expect("a running agent starts no further node")
    }

    pub(super) fn drop_keys(&mut self) {
        self.keys = None;
    }
}

impl PartialEq for Keyring {
    fn eq(&self, other: &Self) -> bool {
        self.path == other.path
    }
}
