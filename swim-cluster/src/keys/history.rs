//! Records the keys that a host has had, so that `swim init` recognizes an old invitation.
//!
//! The file `KEYRING.history` has one ID on each line, and no secret. The last line is the primary
//! key after the last recorded change.

use std::path::{Path, PathBuf};

use swim_wire::seal::{Key, KeyId, Keyring};

use crate::util::file;

/// Number of IDs that are kept. That is almost three years of daily rotations.
const MAX_IDS: usize = 1_024;

/// The keys that were primary in a keyring file, or were removed from it. The oldest is first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyHistory(Vec<KeyId>);

impl KeyHistory {
    /// Returns the place of the history of a keyring file.
    pub fn path(keyring: &Path) -> PathBuf {
        keyring.with_added_extension("history")
    }

    /// Reads the history of a keyring file. It is empty without a file, and lacks damaged lines.
    ///
    /// # Errors
    /// The file exists, and cannot be read.
    pub fn read(keyring: &Path) -> std::io::Result<Self> {
        let bytes = match file::read(&Self::path(keyring), 1) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
            read => read?,
        };
        Ok(Self(String::from_utf8_lossy(&bytes).lines().flat_map(str::parse).collect()))
    }

    /// Returns whether the host has used or removed this key.
    pub fn contains(&self, id: KeyId) -> bool {
        self.0.contains(&id)
    }

    /// Returns the primary key after the last recorded change.
    pub fn latest(&self) -> Option<KeyId> {
        self.0.last().copied()
    }

    /// Returns the history after a change of the keyring.
    #[must_use]
    pub fn after(&self, old: Option<&Keyring>, new: &Keyring) -> Self {
        let old_keys = old.into_iter().flat_map(Keyring::keys);
        let removed = old_keys.filter(|key| new.get(key.id()).is_none());
        let primary = old.into_iter().chain([new]).map(Keyring::primary);
        self.followed_by(removed.chain(primary).map(Key::id))
    }

    /// Returns the history with these keys at its end.
    #[must_use]
    pub fn followed_by(&self, latest: impl IntoIterator<Item = KeyId>) -> Self {
        let mut ids = self.0.clone();
        for id in latest {
            ids.retain(|it| *it != id);
            ids.push(id);
        }
        Self(ids.split_off(ids.len().saturating_sub(MAX_IDS)))
    }

    /// Returns the contents of the file.
    pub fn to_text(&self) -> String {
        self.0.iter().map(|id| format!("{id}\n")).collect()
    }
}

#[cfg(test)]
mod tests {
    use swim_wire::seal::Algorithm;

    use super::*;

    #[test]
    fn history_has_used_and_removed_keys() {
        let [old, unused, new] = [(); 3].map(|()| Key::generate(Algorithm::default()).unwrap());
        let first = Keyring::new(old.clone());
        let mut second = first.clone();
        second.install(unused.clone()).unwrap();
        let history = KeyHistory::default().after(Some(&first), &second);
        assert_eq!(history.0, [old.id()]);
        let history = history.after(Some(&second), &Keyring::new(new.clone()));
        assert_eq!(history.0, [unused.id(), old.id(), new.id()]);

        let place = tempfile::tempdir().unwrap();
        let keyring = place.path().join("cluster.key");
        assert_eq!(KeyHistory::read(&keyring).unwrap().latest(), None);
        let damaged = format!("\0\0\n{}", history.to_text());
        std::fs::write(place.path().join("cluster.key.history"), damaged).unwrap();
        assert_eq!(KeyHistory::read(&keyring).unwrap(), history);
    }
}
