//! The version at which the answers about each member have last changed.
//!
//! Consul's clients name a member in any case or by its ID, which is the hash of its name. So the
//! versions are stored by hash, and no lookup walks over the members. Names that differ only in case
//! share a version.

use std::collections::BTreeMap;

use crate::hash::fnv1a;

#[derive(Debug)]
pub(crate) struct MemberVersions {
    listed: BTreeMap<u128, u64>,
    /// Unlisted members take no memory, so they share the version at which the last one has gone.
    unlisted: u64,
    /// The version at which all have last changed.
    all: u64,
}

impl MemberVersions {
    pub(super) fn new(version: u64) -> Self {
        Self { listed: BTreeMap::new(), unlisted: version, all: version }
    }

    /// Returns the version of a member, by its name in any case or by its ID.
    pub(crate) fn get(&self, name: &str) -> u64 {
        self.listed.get(&key_of(name)).copied().unwrap_or(self.unlisted).max(self.all)
    }

    pub(super) fn set(&mut self, name: &str, is_listed: bool, version: u64) {
        debug_assert!(version >= self.get(name), "the version of a member never falls");
        // These are one key, unless the name has capitals or looks like an ID.
        for key in [key_of(name), fnv1a(name)] {
            if is_listed {
                self.listed.insert(key, version);
            } else {
                self.listed.remove(&key);
                self.unlisted = version;
            }
        }
    }

    pub(super) fn set_all(&mut self, version: u64) {
        self.all = version;
    }
}

/// Returns the number of an ID, or the hash of any other name in lower case.
fn key_of(name: &str) -> u128 {
    parse_id(name).unwrap_or_else(|| fnv1a(&name.to_ascii_lowercase()))
}

pub(crate) fn parse_id(text: &str) -> Option<u128> {
    const ID_BYTES: usize = 36;
    let digits = (text.len() == ID_BYTES).then(|| text.replace('-', ""))?;
    u128::from_str_radix(&digits, 16).ok()
}
