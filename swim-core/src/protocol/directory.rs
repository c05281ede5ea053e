//! The directory: finds the index of a member by its name or address.
//!
//! The hash tables store only indices and compare with the profile, so a name is stored once. Their
//! hash keys are random, so that chosen names cannot collide. No result depends on their order, so
//! a seed still replays a run.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::net::SocketAddr;

use hashbrown::HashTable;

use super::metadata_pool::MetadataPool;
use super::profile::MemberProfile;
use super::table_hasher::TableHasher;
use crate::engine::MemberIdx;
use crate::message_ref::MetadataRef;
use crate::metadata::Metadata;
use crate::record::MemberRecord;

/// Indices by name and by address, and stored metadata by its content.
#[derive(Debug, Default)]
pub(super) struct Directory {
    by_name: HashTable<u32>,
    by_address: HashTable<u32>,
    metadata: MetadataPool,
    hasher: TableHasher,
    /// The lowest index is reused first, which keeps tables dense.
    vacant: BinaryHeap<Reverse<u32>>,
    next: u32,
}

/// Names in the current message that the engine has not accepted as members so far. Their indices
/// ascend.
#[derive(Debug, Default)]
pub(super) struct Newcomers<'a>(Vec<(u32, &'a str)>);

impl<'a> Newcomers<'a> {
    fn name(&self, at: u32) -> Option<&'a str> {
        let position = self.0.binary_search_by_key(&at, |(at, _)| *at).ok()?;
        Some(self.0[position].1)
    }
}

fn record(profiles: &[MemberProfile], at: u32) -> Option<&MemberRecord> {
    profiles.get(at as usize).and_then(MemberProfile::member)
}

impl Directory {
    /// Returns how many names have an index.
    pub(super) fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Returns the index of a known name.
    #[inline]
    pub(super) fn find(&self, profiles: &[MemberProfile], name: &str) -> Option<MemberIdx> {
        let same = |&at: &u32| record(profiles, at).is_some_and(|member| member.id.0 == name);
        self.by_name.find(self.hasher.name(name), same).copied().map(MemberIdx)
    }

    /// Returns the index of a name that is known or occurs in the current message.
    pub(super) fn find_among(
        &self,
        profiles: &[MemberProfile],
        newcomers: &Newcomers<'_>,
        name: &str,
    ) -> Option<MemberIdx> {
        let same = |&at: &u32| has_name(profiles, newcomers, at, name);
        self.by_name.find(self.hasher.name(name), same).copied().map(MemberIdx)
    }

    /// Makes room for so many further members at once.
    pub(super) fn reserve(
        &mut self,
        profiles: &[MemberProfile],
        newcomers: &mut Newcomers<'_>,
        members: usize,
    ) {
        newcomers.0.reserve(members);
        let Self { by_name, by_address, hasher, .. } = self;
        let name = |&at: &u32| record(profiles, at).map_or(0, |it| hasher.name(&it.id.0));
        by_name.reserve(members, name);
        let address = |&at: &u32| record(profiles, at).map_or(0, |it| hasher.address(&it.address));
        by_address.reserve(members, address);
    }

    /// Returns the index of a name. A new name keeps its index only if the engine accepts the
    /// member: call [`settle`](Self::settle) after the message.
    pub(super) fn intern<'a>(
        &mut self,
        profiles: &[MemberProfile],
        newcomers: &mut Newcomers<'a>,
        name: &'a str,
    ) -> MemberIdx {
        let Self { by_name, hasher, .. } = self;
        let hash = hasher.name(name);
        if let Some(&at) = by_name.find(hash, |&at| has_name(profiles, newcomers, at, name)) {
            return MemberIdx(at);
        }
        let at = self.vacant.pop().map_or(self.next, |Reverse(at)| at);
        self.next = self.next.max(at + 1);
        newcomers.0.push((at, name));
        by_name.insert_unique(hash, at, |&at| {
            let known = record(profiles, at).map(|member| member.id.as_str());
            known.or(newcomers.name(at)).map_or(0, |name| hasher.name(name))
        });
        MemberIdx(at)
    }

    /// Returns the stored form of received metadata.
    pub(super) fn share(&mut self, metadata: MetadataRef<'_>) -> Metadata {
        self.metadata.share(&self.hasher, metadata)
    }

    /// Returns the live member at an address, or else any member there.
    pub(super) fn at(&self, profiles: &[MemberProfile], address: &SocketAddr) -> Option<MemberIdx> {
        self.at_of(profiles, address, |_| true)
    }

    /// Returns the live member at an address, or else a member there for which `counts` is true.
    /// The lowest index wins among equals, so a live node finds itself at its own address.
    pub(super) fn at_of(
        &self,
        profiles: &[MemberProfile],
        address: &SocketAddr,
        counts: impl Fn(MemberIdx) -> bool,
    ) -> Option<MemberIdx> {
        let rank = |&at: &u32| {
            let member = record(profiles, at).filter(|member| member.address == *address)?;
            let is_gone = !member.state.is_live();
            (!is_gone || counts(MemberIdx(at))).then_some((is_gone, at))
        };
        let candidates = self.by_address.iter_hash(self.hasher.address(address));
        candidates.filter_map(rank).min().map(|(_, at)| MemberIdx(at))
    }

    /// Returns all live members at an address, in the order of their indices.
    pub(super) fn live_at(
        &self,
        profiles: &[MemberProfile],
        address: &SocketAddr,
    ) -> Vec<MemberIdx> {
        let is_there = |at: &&u32| {
            record(profiles, **at).is_some_and(|it| it.address == *address && it.state.is_live())
        };
        let candidates = self.by_address.iter_hash(self.hasher.address(address));
        let mut live: Vec<_> = candidates.filter(is_there).copied().map(MemberIdx).collect();
        live.sort_unstable();
        live
    }

    /// Updates the index of addresses after a profile was added or changed.
    pub(super) fn moved(
        &mut self,
        profiles: &[MemberProfile],
        member: MemberIdx,
        from: Option<&SocketAddr>,
    ) {
        let Some(address) = record(profiles, member.0).map(|member| &member.address) else {
            return;
        };
        if from == Some(address) {
            return;
        }
        if let Some(from) = from {
            self.leave_address(member, from);
        }
        let Self { by_address, hasher, .. } = self;
        let rehash =
            |&at: &u32| record(profiles, at).map_or(0, |member| hasher.address(&member.address));
        by_address.insert_unique(hasher.address(address), member.0, rehash);
    }

    fn leave_address(&mut self, member: MemberIdx, address: &SocketAddr) {
        let hash = self.hasher.address(address);
        if let Ok(entry) = self.by_address.find_entry(hash, |&at| at == member.0) {
            entry.remove();
        }
    }

    /// Frees the index of a member whose profile is about to be removed.
    pub(super) fn forget(&mut self, profiles: &[MemberProfile], member: MemberIdx) {
        let Some(gone) = record(profiles, member.0) else { return };
        self.leave_address(member, &gone.address);
        self.free(&gone.id.0, member.0);
    }

    /// Frees the indices of names that the engine did not accept.
    pub(super) fn settle(&mut self, profiles: &[MemberProfile], newcomers: &Newcomers<'_>) {
        for &(at, name) in &newcomers.0 {
            if record(profiles, at).is_none() {
                self.free(name, at);
            }
        }
        debug_assert_eq!(self.by_name.len() + self.vacant.len(), self.next as usize);
        debug_assert_eq!(self.by_name.len(), self.by_address.len(), "a member has one address");
    }

    fn free(&mut self, name: &str, at: u32) {
        let hash = self.hasher.name(name);
        if let Ok(entry) = self.by_name.find_entry(hash, |&held| held == at) {
            entry.remove();
            self.vacant.push(Reverse(at));
        }
    }
}

fn has_name(profiles: &[MemberProfile], newcomers: &Newcomers<'_>, at: u32, name: &str) -> bool {
    match record(profiles, at) {
        Some(member) => member.id.0 == name,
        None => newcomers.name(at) == Some(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowest_index_of_rejected_names_is_reused_first() {
        let mut directory = Directory::default();
        let names: Vec<_> = (0..100).map(|name| format!("unknown-{name}")).collect();
        let mut newcomers = Newcomers::default();
        for name in &names {
            directory.intern(&[], &mut newcomers, name);
        }
        directory.settle(&[], &newcomers);
        assert_eq!(directory.intern(&[], &mut Newcomers::default(), "newcomer"), MemberIdx(0));
    }

    #[test]
    fn name_keeps_its_index_within_a_message() {
        let (mut directory, mut newcomers) = (Directory::default(), Newcomers::default());
        let names: Vec<_> = (0..1_000).map(|name| name.to_string()).collect();
        let indices: Vec<_> =
            names.iter().map(|name| directory.intern(&[], &mut newcomers, name)).collect();
        let again = names.iter().map(|name| directory.intern(&[], &mut newcomers, name));
        assert!(again.eq(indices));
        assert_eq!(directory.len(), 1_000);
    }
}
