//! Members that may come back although the protocol no longer knows them: they were live when this
//! node stopped, or died and were reaped. Members that left or were removed are not expected.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::net::SocketAddr;

use swim_core::{EventKind, MemberEvent as ProtocolEvent, MemberState};

use crate::diagnostics::status::Missing;
use crate::stored::{MAX_GONE, Place, Standing};

/// Members that may come back, with their last addresses.
#[derive(Debug, Default)]
pub(crate) struct ExpectedMembers {
    /// Members that were live before the restart and have not been seen since.
    missing: BTreeMap<String, SocketAddr>,
    /// Dead members that were reaped, the oldest first. As many as the disk keeps.
    dead: VecDeque<(String, SocketAddr)>,
    /// Number of these members by address.
    by_address: HashMap<SocketAddr, usize>,
}

impl ExpectedMembers {
    /// Expects the members that were live or dead before the restart.
    pub(super) fn new(mut members: Vec<(&String, &Place)>) -> Self {
        let mut expected = Self::default();
        members.sort_by_key(|(_, place)| place.since);
        for (name, &Place { address, standing, .. }) in members {
            match standing {
                Standing::Live => drop(expected.missing.insert(name.clone(), address)),
                Standing::Dead => expected.dead.push_back((name.clone(), address)),
                Standing::Left | Standing::Removed => continue,
            }
            *expected.by_address.entry(address).or_default() += 1;
        }
        expected
    }

    /// Notes that one member less had this address.
    fn uncount_address(&mut self, address: &SocketAddr) {
        if let Some(count) = self.by_address.get_mut(address) {
            *count -= 1;
            if *count == 0 {
                self.by_address.remove(address);
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.missing.is_empty() && self.dead.is_empty()
    }

    /// Removes a member that is back or was removed from the cluster. Adds a dead member that the
    /// protocol reaped. O(256).
    pub(crate) fn handle_event(&mut self, event: &ProtocolEvent) {
        let name = event.member.as_str();
        if event.state.is_some_and(MemberState::is_live) || event.reason.is_removal() {
            self.remove(name);
        } else if event.kind == EventKind::Forgotten && event.old_state == Some(MemberState::Dead) {
            self.add_dead(name, event.address);
        }
    }

    fn add_dead(&mut self, name: &str, address: SocketAddr) {
        self.remove(name);
        self.dead.push_back((name.to_owned(), address));
        *self.by_address.entry(address).or_default() += 1;
        if self.dead.len() > MAX_GONE
            && let Some((_, oldest)) = self.dead.pop_front()
        {
            self.uncount_address(&oldest);
        }
    }

    /// Removes a member and returns its last address.
    pub(super) fn remove(&mut self, name: &str) -> Option<SocketAddr> {
        let position = self.dead.iter().position(|(dead, _)| dead == name);
        let dead = position.and_then(|position| self.dead.remove(position));
        let missing = self.missing.remove(name);
        for address in missing.iter().chain(dead.iter().map(|(_, address)| address)) {
            self.uncount_address(address);
        }
        missing.or(dead.map(|(_, address)| address))
    }

    /// Returns true if an expected member had this address.
    pub(crate) fn has_address(&self, address: &SocketAddr) -> bool {
        self.by_address.contains_key(address)
    }

    /// Returns the last address of an expected member. O(256).
    pub(crate) fn address_of(&self, name: &str) -> Option<SocketAddr> {
        let dead = self.dead.iter().find(|(dead, _)| dead == name);
        self.missing_address(name).or(dead.map(|(_, address)| *address))
    }

    /// Returns true if this expected member had this address. O(256).
    pub(crate) fn has(&self, name: &str, address: &SocketAddr) -> bool {
        self.missing.get(name) == Some(address)
            || self.dead.iter().any(|(dead, last)| dead == name && last == address)
    }

    /// Returns the last address of a member that has not been seen since the restart.
    pub(crate) fn missing_address(&self, name: &str) -> Option<SocketAddr> {
        self.missing.get(name).copied()
    }

    /// Returns whether members that were live before the restart have not been seen since.
    pub(super) fn has_missing(&self) -> bool {
        !self.missing.is_empty()
    }

    /// Returns the number of members that have not been seen since the restart, and the first
    /// names.
    pub(crate) fn count_missing(&self) -> Missing {
        let names = self.missing.keys().take(Missing::NAMED).cloned().collect();
        Missing { count: self.missing.len(), names }
    }

    /// Returns all expected members, each with the reason of its absence in words.
    pub(crate) fn reasons(&self) -> BTreeMap<String, &'static str> {
        let missing = self.missing.keys().map(|name| (name.clone(), "not seen since the restart"));
        let dead = self.dead.iter().map(|(name, _)| (name.clone(), "dead"));
        missing.chain(dead).collect()
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("expected dead members", self.dead.len(), MAX_GONE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_dead_members_are_expected() {
        let mut expected = ExpectedMembers::default();
        let at = SocketAddr::from(([127, 0, 0, 1], 1));
        for number in 0..=MAX_GONE {
            expected.add_dead(&format!("n{number}"), at);
            expected.add_dead("again", at);
        }
        assert_eq!(expected.dead.len(), MAX_GONE);
        assert_eq!([expected.remove("n1"), expected.remove("n2")], [None, Some(at)]);
        assert_eq!((expected.remove("again"), expected.remove("again")), (Some(at), None));
    }
}
