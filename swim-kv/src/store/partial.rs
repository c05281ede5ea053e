//! Keeps the reserved keys of a live member current, while its ordinary keys lack room.
//!
//! Such a copy is *partial*. It has the reserved keys of its stamp, and ordinary keys that are old
//! or gone. The node announces its stamp, so that other partial copies follow too, and never sends
//! its keys. The wire format has no request for a part of a map. So the node fetches the changes or
//! the whole map, and discards the ordinary keys.

use swim_node::extension::Context;
use swim_node::swim_core::MemberId;

use super::room::Rank;
use super::{Store, has_departed};
use crate::copies::Freshness;
use crate::entries::ChangeRef;
use crate::limits::WriteError;
use crate::replica::Stamp;
use crate::snapshot::Snapshot;
use crate::table::Row;

/// The facts about the whole map of a partial copy.
#[derive(Debug, Clone, Copy)]
pub(super) struct Partial {
    pub(super) size: usize,
    /// Whether this node has had the whole map at the stamp of the copy. Otherwise `size` is an
    /// estimate, because changes do not state the size.
    is_exact: bool,
    /// Whether the whole map is fetched, because it seems to fit again.
    pub(super) is_wanted: bool,
}

/// A version of a live member that lacks room even for its reserved keys.
#[derive(Debug, Clone, Copy)]
pub(super) struct Refusal {
    pub(super) size: usize,
    /// Zero if the map is above the limit for one member.
    pub(super) reserved: usize,
}

impl Store {
    pub(crate) fn is_partial(&self, member: &str) -> bool {
        self.partial.contains_key(member)
    }

    /// Returns the size of a member's map, including the keys that its copy lacks.
    pub(crate) fn whole_size(&self, member: &str) -> usize {
        self.partial.get(member).map_or_else(|| self.size_of(member), |it| it.size)
    }

    /// Returns the live members whose copies lack room, each once and with the size of its map.
    pub(super) fn sizes_over_limit(&self) -> impl Iterator<Item = (&str, usize)> {
        let partial = self
            .partial
            .iter()
            .filter(|(it, _)| !self.departed.contains(*it) && !self.refused.contains_key(*it));
        let refused = self.refused.iter().map(|(member, it)| (&**member, it.size));
        refused.chain(partial.map(|(member, it)| (&**member, it.size)))
    }

    /// Returns true if changes from this peer cannot advance the copy. A signature covers the whole
    /// map, so a partial copy cannot verify it.
    pub(crate) fn needs_whole_map(&self, cx: &Context<'_>, member: &str, peer: &MemberId) -> bool {
        self.partial.get(member).is_some_and(|it| it.is_wanted || cx.needs_signatures(peer))
    }

    /// Returns true if a copy is partial, and its whole map would fit without displacing a live
    /// member.
    pub(crate) fn can_complete(&self, row: &Row) -> bool {
        row.is_partial && {
            let others = self.stats.bytes.saturating_sub(self.departed_bytes());
            let others = others.saturating_sub(row.replica.snapshot.size());
            others.saturating_add(self.whole_size(&row.member)) <= self.limits.total
        }
    }

    /// Notes the size in a head. A partial copy then wants the whole map, if that has room.
    pub(crate) fn follow_size(
        &mut self,
        cx: &Context<'_>,
        member: &str,
        stamp: Stamp,
        size: usize,
    ) {
        let Some(mut partial) = self.partial.get(member).copied() else { return };
        let Some(known) = self.get(member).map(|it| it.stamp).filter(|it| *it <= stamp) else {
            return;
        };
        // The sender may have only an estimate, which must not cause one fetch after another.
        if known < stamp || !partial.is_exact {
            (partial.size, partial.is_exact) = (size, false);
        }
        let rank = Rank::of_head(partial.size, has_departed(cx, member));
        partial.is_wanted |= self.find_room(cx, member, partial.size, || rank).is_ok();
        if let Some(entry) = self.partial.get_mut(member) {
            *entry = partial;
        }
    }

    /// Returns true if a new version of this size may have keys that fit. Otherwise it is refused.
    pub(crate) fn admit_head(&mut self, cx: &Context<'_>, member: &str, size: usize) -> bool {
        let has_departed = has_departed(cx, member);
        let Err(error) = self.find_room(cx, member, size, || Rank::of_head(size, has_departed))
        else {
            return true;
        };
        if has_departed {
            return false;
        }
        let mut reserved = 0;
        if size <= self.limits.member {
            // Only a fetch shows the reserved keys. Refused ones are fetched again if the map has
            // shrunk, or if they have room now.
            let Some(last) = self.refused.get(member).filter(|it| it.size <= size) else {
                return true;
            };
            reserved = last.reserved;
            if self.find_room(cx, member, reserved, || Rank::of_reserved(reserved)).is_ok() {
                return true;
            }
        }
        self.stats.count(error);
        self.note_refusal(member, size, reserved, &error);
        false
    }

    /// Stores as much of another member's version as has room. Returns false if nothing has.
    /// `changes` lead to `received` from the present copy; `None` stands for the whole map.
    pub(crate) fn admit(
        &mut self,
        cx: &Context<'_>,
        member: &str,
        stamp: Stamp,
        received: Snapshot,
        changes: Option<&[ChangeRef<'_>]>,
    ) -> bool {
        let has_departed = has_departed(cx, member);
        let is_whole = changes.is_none() || !self.is_partial(member);
        let size = if is_whole { received.size() } else { self.whole_size(member) };
        let mut error = WriteError::TotalLimit { size, limit: self.limits.total };
        if is_whole {
            match self.find_room(cx, member, size, || Rank::of(&received, has_departed)) {
                Ok(room) => {
                    self.make_room(cx, room);
                    self.put(cx, member, stamp, received, changes);
                    return true;
                }
                Err(_) if has_departed => return false,
                Err(refusal) => error = refusal,
            }
        }
        self.stats.count(error);
        if matches!(error, WriteError::MemberLimit { .. }) {
            self.note_refusal(member, size, 0, &error);
            return false;
        }
        // The old ordinary keys stay while they have room, so that readers get no false removals.
        let old = self.get(member).map(|it| it.snapshot.clone());
        for base in old.into_iter().chain([Snapshot::default()]) {
            let kept = base.with_reserved_keys_of(&received);
            let rank = || Rank::of(&kept, has_departed);
            if let Ok(room) = self.find_room(cx, member, kept.size(), rank) {
                self.make_room(cx, room);
                self.refused.remove(member);
                self.put_partial(cx, member, stamp, kept, size, is_whole);
                self.set_freshness(member, Freshness::Current);
                return true;
            }
        }
        if !has_departed {
            self.note_refusal(member, size, received.reserved_size(), &error);
        }
        false
    }

    /// Reduces a copy to its reserved keys.
    pub(super) fn drop_ordinary_keys(&mut self, cx: &Context<'_>, member: &str) {
        let Some(replica) = self.get(member) else { return };
        let kept = Snapshot::default().with_reserved_keys_of(&replica.snapshot);
        let is_exact = self.partial.get(member).is_none_or(|it| it.is_exact);
        let is_wanted = self.partial.get(member).is_some_and(|it| it.is_wanted);
        self.put_partial(cx, member, replica.stamp, kept, self.whole_size(member), is_exact);
        // A fetch that is under way ends only with its answer.
        if let Some(partial) = self.partial.get_mut(member) {
            partial.is_wanted = is_wanted;
        }
        self.set_freshness(member, self.copies.freshness(member));
    }

    fn put_partial(
        &mut self,
        cx: &Context<'_>,
        member: &str,
        stamp: Stamp,
        kept: Snapshot,
        size: usize,
        is_exact: bool,
    ) {
        let partial = Partial { size, is_exact, is_wanted: false };
        if self.partial.insert(member.into(), partial).is_none() {
            tracing::warn!(
                member,
                "the copy of this member's keys is old or missing, apart from its services: all \
                 members together exceed the limit of {} bytes",
                self.limits.total
            );
        }
        self.replace(cx, member, stamp, kept, None);
    }

    pub(super) fn note_refusal(
        &mut self,
        member: &str,
        size: usize,
        reserved: usize,
        why: &dyn std::fmt::Display,
    ) {
        if self.refused.insert(member.into(), Refusal { size, reserved }).is_none() {
            self.set_freshness(member, Freshness::Stale);
            tracing::warn!(member, "the copy of this member's keys is old or missing: {why}");
        }
    }
}
