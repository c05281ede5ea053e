//! The live calls of `lead` and `shards`, and the text that announces them in a member's record.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use swim_node::MemberView;

use crate::diagnostics::groups::CallStatus;

/// Only the start of a longer list is announced and read.
const MAX_CALLS: usize = 128;
const LETTERS: [(Kind, char); 3] = [(Kind::Lead, 'l'), (Kind::Shards, 's'), (Kind::Observe, 'o')];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Lead,
    Shards,
    /// The member is no witness, although it may be in standby.
    Observe,
}

/// One call. Its text is a letter, the count of shards and the hash of a name, as in `l` or
/// `s64:9c1f03aa`. The letter is a capital if the call is active. This is part of the wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) kind: Kind,
    pub(crate) name: Option<u32>,
    /// Zero unless the kind is `Shards`.
    pub(crate) count: u32,
    /// Whether the member claims the lead, or lets others start their shards without a majority
    /// out of standby.
    pub(crate) is_active: bool,
}

impl Call {
    pub(crate) const OBSERVE: Self =
        Self { kind: Kind::Observe, name: None, count: 0, is_active: false };

    /// Returns the calls of a member, without those that this release does not know.
    pub(crate) fn all_of(member: &MemberView) -> Option<impl Iterator<Item = Self>> {
        member.calls().map(Self::parse_all)
    }

    fn parse_all(text: &str) -> impl Iterator<Item = Self> {
        text.split(',').skip(1).take(MAX_CALLS).filter_map(Self::parse)
    }

    fn parse(text: &str) -> Option<Self> {
        let (letter, rest) = (text.chars().next()?, text.get(1..)?);
        let (kind, _) = LETTERS.into_iter().find(|(_, it)| it.eq_ignore_ascii_case(&letter))?;
        let (count, name) = match rest.split_once(':') {
            Some((count, name)) => (count, Some(u32::from_str_radix(name, 16).ok()?)),
            None => (rest, None),
        };
        let count = if count.is_empty() { 0 } else { count.parse().ok()? };
        Some(Self { kind, name, count, is_active: letter.is_ascii_uppercase() })
    }

    /// Returns true if both calls are for the same job, or for the same shards with any count.
    pub(crate) fn has_group_of(self, other: Self) -> bool {
        self.kind == other.kind && self.name == other.name
    }

    /// Returns true if both calls also have the same count.
    pub(crate) fn has_entry_of(self, other: Self) -> bool {
        self.has_group_of(other) && self.count == other.count
    }
}

/// Writes the call after a comma.
impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (_, letter) in LETTERS.into_iter().filter(|(kind, _)| *kind == self.kind) {
            write!(f, ",{}", if self.is_active { letter.to_ascii_uppercase() } else { letter })?;
        }
        if self.count > 0 {
            write!(f, "{}", self.count)?;
        }
        self.name.map_or(Ok(()), |name| write!(f, ":{name:08x}"))
    }
}

#[derive(Debug)]
struct Entry {
    call: Call,
    /// Once it is true, it stays so. No call loses its work to one that has waited for room.
    is_announced: bool,
    status: Option<Arc<CallStatus>>,
}

/// The live calls of this node.
#[derive(Debug, Default)]
pub(crate) struct GroupCalls {
    /// The most bytes that the text may have.
    pub(crate) room: usize,
    /// The oldest first.
    entries: BTreeMap<u64, Entry>,
}

impl GroupCalls {
    /// Adds a call, and returns its ID.
    pub(crate) fn add(&mut self, call: Call, status: Option<Arc<CallStatus>>) -> u64 {
        let id = self.entries.last_key_value().map_or(0, |(last, _)| last + 1);
        self.entries.insert(id, Entry { call, is_announced: false, status });
        self.fill_room();
        id
    }

    pub(crate) fn remove(&mut self, id: u64) {
        self.entries.remove(&id);
        self.fill_room();
    }

    pub(crate) fn set_active(&mut self, id: u64, is_active: bool) {
        self.entries.entry(id).and_modify(|it| it.call.is_active = is_active);
    }

    fn fill_room(&mut self) {
        let (mut announced, mut free) = (self.announced(), self.room - self.text().len());
        for entry in self.entries.values_mut().filter(|it| !it.is_announced) {
            let len = entry.call.to_string().len();
            if announced.iter().any(|it| it.has_entry_of(entry.call)) {
                entry.is_announced = true;
            } else if len <= free && announced.len() < MAX_CALLS {
                entry.is_announced = true;
                announced.push(entry.call);
                free -= len;
            }
        }
    }

    /// Returns the calls that have room in the record. Equal ones share an entry.
    pub(crate) fn announced(&self) -> Vec<Call> {
        let mut calls = Vec::<Call>::new();
        for Entry { call, .. } in self.entries.values().filter(|it| it.is_announced) {
            match calls.iter_mut().find(|it| it.has_entry_of(*call)) {
                Some(equal) => equal.is_active |= call.is_active,
                None => calls.push(*call),
            }
        }
        calls
    }

    /// Returns the number of live calls that share the entry of this one.
    pub(crate) fn count_equal(&self, call: Call) -> usize {
        self.entries.values().filter(|it| it.call.has_entry_of(call)).count()
    }

    pub(crate) fn text(&self) -> String {
        self.announced().iter().map(Call::to_string).collect()
    }

    pub(crate) fn statuses(&self) -> impl Iterator<Item = &CallStatus> {
        self.entries.values().filter_map(|it| it.status.as_deref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn calls(text: &str) -> Vec<Call> {
        Call::parse_all(text).collect()
    }

    #[test]
    fn text_of_calls_never_changes() {
        let text = ",l,L:0000002a,S1024:9c1f03aa,o";
        assert_eq!(String::from_iter(calls(text).iter().map(Call::to_string)), text);
        let name = Some(0x9c1f_03aa);
        assert_eq!(
            calls(text)[2],
            Call { kind: Kind::Shards, name, count: 1_024, is_active: true }
        );
    }

    #[test]
    fn unknown_entries_are_skipped() {
        assert_eq!(calls(",x1,,ä,sä,s99999999999,l:,l:xyz,s8"), calls(",s8"));
    }

    #[test]
    fn call_waits_for_room_and_displaces_none() {
        let mut all = GroupCalls { room: 9, ..GroupCalls::default() };
        let ids = Vec::from_iter(calls(",l,s8,s1024,s9,L").into_iter().map(|it| all.add(it, None)));
        assert_eq!(all.text(), ",L,s8,s9");
        all.remove(ids[1]);
        assert_eq!(all.text(), ",L,s9");
        all.remove(ids[3]);
        all.remove(ids[4]);
        assert_eq!(all.text(), ",l,s1024");
    }
}
