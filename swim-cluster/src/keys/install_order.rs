//! Records which keys were installed after the primary one, so that a node can finish a rotation
//! whose last steps it has missed.
//!
//! The keyring does not show that: its second key may also be the old one, which must not return.
//! The file `KEYRING.order` has one ID on each line, the oldest first, and no secret.

use std::path::{Path, PathBuf};

use swim_wire::seal::{KeyId, Keyring};

use crate::util::file;

/// The primary key at the last installation, and the keys that were installed after it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InstallOrder(Vec<KeyId>);

impl InstallOrder {
    /// Returns the place of the order of a keyring file.
    pub fn path(keyring: &Path) -> PathBuf {
        keyring.with_added_extension("order")
    }

    /// Reads the order of a keyring file. It is empty if that fails, and lacks damaged lines.
    pub fn read(keyring: &Path) -> Self {
        let bytes = file::read(&Self::path(keyring), 1).unwrap_or_default();
        Self(String::from_utf8_lossy(&bytes).lines().flat_map(str::parse).collect())
    }

    /// Returns the keys of `ring` that were installed after its primary key, the oldest first.
    pub fn next_keys(&self, ring: &Keyring) -> Vec<KeyId> {
        let primary = ring.primary().id();
        let later = self.0.iter().copied().skip_while(|id| *id != primary);
        later.filter(|id| *id != primary && ring.get(*id).is_some()).collect()
    }

    /// Returns the order after the installation of the keys `added` to `ring`.
    #[must_use]
    pub fn after(&self, ring: &Keyring, added: &[KeyId]) -> Self {
        let mut ids = vec![ring.primary().id()];
        ids.extend(self.next_keys(ring).into_iter().filter(|id| !added.contains(id)));
        ids.extend(added);
        Self(ids)
    }

    /// Returns the contents of the file.
    pub fn to_text(&self) -> String {
        self.0.iter().map(|id| format!("{id}\n")).collect()
    }
}

#[cfg(test)]
mod tests {
    use swim_wire::seal::{Algorithm, Key};

    use super::*;

    #[test]
    fn only_keys_after_the_primary_are_next() {
        let keys = [(); 3].map(|()| Key::generate(Algorithm::default()).unwrap());
        let [first, second, third] = keys.each_ref().map(Key::id);
        let (mut ring, mut order) = (Keyring::new(keys[0].clone()), InstallOrder::default());
        for key in &keys[1..] {
            order = order.after(&ring, &[key.id()]);
            ring.install(key.clone()).unwrap();
        }
        assert_eq!(InstallOrder::default().next_keys(&ring), []);
        assert_eq!(order.next_keys(&ring), [second, third]);
        ring.use_key(second).unwrap();
        assert_eq!(order.next_keys(&ring), [third]);
        ring.remove(third).unwrap();
        assert!(order.next_keys(&ring).is_empty() && ring.get(first).is_some());
    }
}
