//! The keys that the members have reported.

use std::collections::{BTreeMap, BTreeSet};

use swim_wire::seal::KeyId;

use crate::keys::messages::MemberKeys;

/// Keys of all members, as they reported them.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyReport {
    /// Members that answered, this node included.
    pub members: BTreeMap<String, MemberKeys>,
    /// Members that did not answer but are alive or may come back, each with the reason. Of
    /// the dead members that were reaped, the node remembers at least the latest 256. Members from
    /// before its start are included only with a data directory.
    pub silent: BTreeMap<String, String>,
    /// Up to 1,024 members that left in the last hour, and were not asked. Their hosts may only be
    /// rebooting.
    pub left: BTreeSet<String>,
}

impl KeyReport {
    /// Returns the number of all members in the report.
    pub fn total(&self) -> usize {
        self.members.len() + self.silent.len()
    }

    /// Returns the number of members that can decrypt with this key.
    pub fn holding(&self, id: KeyId) -> usize {
        self.members.values().filter(|keys| keys.holds(id)).count()
    }

    /// Returns the number of members that encrypt with this key, or will once their mode allows it.
    pub fn using(&self, id: KeyId) -> usize {
        self.members.values().filter(|keys| keys.uses(id)).count()
    }

    /// Returns the members that did not answer and those whose keys do not satisfy `is_so`, with
    /// the reasons.
    pub fn unconfirmed(&self, is_so: impl Fn(&MemberKeys) -> bool) -> BTreeMap<String, String> {
        let others = self.members.iter().filter(|(_, keys)| !is_so(keys));
        let others = others.map(|(name, keys)| {
            let why = keys.refused.clone().unwrap_or_else(|| "has other keys".to_owned());
            (name.clone(), why)
        });
        self.silent.clone().into_iter().chain(others).collect()
    }
}
