//! Decides which copies give way if all members together exceed the total limit.
//!
//! The copies of departed members go first, and then the ordinary keys of the member that has the
//! most. The reserved keys of a live member give way only to other reserved keys.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use swim_node::extension::Context;

use super::{Store, has_departed};
use crate::entries::ChangeRef;
use crate::limits::WriteError;
use crate::snapshot::Snapshot;
use crate::table::Row;

/// Orders the copies by their claim to memory. A copy displaces only those with a higher rank.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    has_departed: bool,
    /// The bytes that the copy gives up first: its ordinary keys, or all of a departed member.
    spare: usize,
    /// Its other bytes.
    reserved: usize,
}

impl Rank {
    /// O(reserved keys).
    pub(super) fn of(snapshot: &Snapshot, has_departed: bool) -> Self {
        let reserved = if has_departed { 0 } else { snapshot.reserved_size() };
        Self { has_departed, spare: snapshot.size() - reserved, reserved }
    }

    /// Returns the rank of a map of which only the size is known.
    pub(super) fn of_head(size: usize, has_departed: bool) -> Self {
        Self { has_departed, spare: size, reserved: 0 }
    }

    /// Returns the rank of a live member's reserved keys.
    pub(super) fn of_reserved(reserved: usize) -> Self {
        Self { has_departed: false, spare: 0, reserved }
    }
}

pub(super) fn ranked(departed: &BTreeSet<Arc<str>>, row: &Row) -> (Rank, Arc<str>) {
    (Rank::of(&row.replica.snapshot, departed.contains(&row.member)), Arc::clone(&row.member))
}

/// The copies that give way to a version.
#[derive(Debug, Default)]
pub(crate) struct Room {
    /// These lose their ordinary keys.
    reduced: Vec<Arc<str>>,
    dropped: Vec<Arc<str>>,
}

impl Store {
    /// Returns the room for changes to the own keys `before`. Ordinary keys displace no live
    /// member, and leave room for services. `wanted` has the sizes of the versions that are being
    /// fetched.
    pub(crate) fn find_room_for_write<'a>(
        &mut self,
        cx: &Context<'_>,
        wanted: impl Iterator<Item = (&'a str, usize)>,
        before: &Snapshot,
        changes: &[ChangeRef<'_>],
    ) -> Result<Room, WriteError> {
        let (size, limit) = (before.size_after(changes), self.limits.total_without_reserve());
        let adds_ordinary_keys = before.is_grown_by_ordinary_keys(changes);
        if adds_ordinary_keys && size <= self.limits.member {
            let total = self.live_bytes(cx, wanted) - before.size() + size;
            if total > limit {
                let error = WriteError::TotalLimit { size: total, limit };
                self.stats.count(error);
                return Err(error);
            }
        }
        self.find_own_room(cx, size, || {
            if adds_ordinary_keys {
                Rank::of_head(size, false)
            } else {
                Rank::of_reserved(before.apply(changes, 0).reserved_size())
            }
        })
    }

    /// Returns the room for the keys that this node starts with.
    pub(crate) fn find_room_for_restore(
        &mut self,
        cx: &Context<'_>,
        keys: &Snapshot,
    ) -> Result<Room, WriteError> {
        self.find_own_room(cx, keys.size(), || Rank::of(keys, false))
    }

    fn find_own_room(
        &mut self,
        cx: &Context<'_>,
        size: usize,
        rank: impl FnOnce() -> Rank,
    ) -> Result<Room, WriteError> {
        let room = self.find_room(cx, cx.name().as_str(), size, rank);
        room.inspect_err(|error| self.stats.count(*error))
    }

    /// Returns the bytes of all live members, also those that are on their way or lack room here.
    /// It takes a step for each copy that is outdated or of a departed member.
    fn live_bytes<'a>(
        &self,
        cx: &Context<'_>,
        wanted: impl Iterator<Item = (&'a str, usize)>,
    ) -> usize {
        let mut announced = BTreeMap::from_iter(self.sizes_over_limit());
        for (member, size) in wanted.filter(|(member, _)| !has_departed(cx, member)) {
            announced.insert(member, size);
        }
        // No room would make this node accept a map above the limit for one member.
        announced.retain(|_, size| *size <= self.limits.member);
        let growth = announced.iter().map(|(name, size)| size.saturating_sub(self.size_of(name)));
        self.stats.bytes - self.departed_bytes() + growth.sum::<usize>()
    }

    pub(super) fn departed_bytes(&self) -> usize {
        self.departed.iter().map(|member| self.size_of(member)).sum()
    }

    /// Returns the copies that must give way, so that a member's data can have this size. The data
    /// of small live members so gets through, whatever large and departed ones have.
    pub(super) fn find_room(
        &mut self,
        cx: &Context<'_>,
        member: &str,
        size: usize,
        rank: impl FnOnce() -> Rank,
    ) -> Result<Room, WriteError> {
        if size > self.limits.member {
            return Err(WriteError::MemberLimit { size, limit: self.limits.member });
        }
        let own = cx.name().as_str();
        let needed = size + if member == own { self.missing_bytes_before(own, size) } else { 0 };
        let total = (self.stats.bytes - self.size_of(member)).saturating_add(needed);
        if total <= self.limits.total {
            return Ok(Room::default());
        }
        let room = self.choose_copies(total - self.limits.total, rank(), [member, own]);
        room.ok_or(WriteError::TotalLimit { size: total, limit: self.limits.total })
    }

    /// Returns copies with less claim than `rank`, if they can free `excess` bytes.
    fn choose_copies(&mut self, mut excess: usize, rank: Rank, kept: [&str; 2]) -> Option<Room> {
        let rank_of = |row| ranked(&self.departed, row);
        let by_rank =
            self.by_rank.get_or_insert_with(|| self.replicas.iter().map(rank_of).collect());
        let lesser = by_rank.iter().rev().take_while(|(other, _)| *other > rank);
        let lesser = lesser.filter(|(_, name)| !kept.contains(&name.as_ref()));
        let mut room = Room::default();
        for (other, name) in lesser.clone().filter(|(other, _)| other.spare > 0) {
            let list = if other.has_departed { &mut room.dropped } else { &mut room.reduced };
            list.push(Arc::clone(name));
            excess = excess.saturating_sub(other.spare);
            if excess == 0 {
                return Some(room);
            }
        }
        if rank.spare > 0 || rank.has_departed {
            return None;
        }
        // The reserved keys alone exceed the limit.
        let mut larger = Vec::from_iter(lesser.filter(|(it, _)| it.reserved > rank.reserved));
        larger.sort_by_key(|(other, _)| other.reserved);
        while excess > 0 {
            let (other, name) = larger.pop()?;
            room.dropped.push(Arc::clone(name));
            excess = excess.saturating_sub(other.reserved);
        }
        Some(room)
    }

    /// Returns the bytes of reserved keys that this node lacks of smaller maps, if its own map
    /// grows to `size`. Other members prefer those, and would refuse the own one.
    fn missing_bytes_before(&self, own: &str, size: usize) -> usize {
        if size <= self.size_of(own) {
            return 0;
        }
        let smaller = self.refused.iter().filter(|(_, other)| other.reserved < size);
        smaller.map(|(name, other)| other.reserved.saturating_sub(self.size_of(name))).sum()
    }

    /// Reduces and drops the copies that give way.
    pub(crate) fn make_room(&mut self, cx: &Context<'_>, room: Room) {
        for member in room.reduced {
            self.drop_ordinary_keys(cx, &member);
        }
        for member in room.dropped {
            if !self.departed.contains(&member) {
                let why = "it has the most services, and all are above their limit";
                self.note_refusal(&member, self.whole_size(&member), self.size_of(&member), &why);
            }
            self.remove(&member);
        }
    }
}
