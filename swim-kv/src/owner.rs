//! The data of this node: its writes, and the pace at which they are published.

use std::time::{Duration, Instant};

use swim_node::extension::Context;
use swim_node::swim_core::internal::boot_epoch;

use crate::broadcast::{Broadcast, Duty};
use crate::deadlines::Deadlines;
use crate::fetch::Fetcher;
use crate::limits::WriteError;
use crate::replica::Stamp;
use crate::signature;
use crate::snapshot::{Batch, Snapshot};
use crate::store::Store;
use crate::tree::Reach;

/// Least pause between two published versions. Writes in between merge.
const PAUSE: Duration = Duration::from_millis(50);
/// Further pause for each changed byte: a writer causes at most 500 kB a second at each member.
const PAUSE_PER_BYTE: Duration = Duration::from_micros(2);
/// Further pause for each byte of a signed map, because every member hashes all of it.
const PAUSE_PER_SIGNED_BYTE: Duration = Duration::from_nanos(250);
/// Time for each byte of a change that travels with its announcement, which makes 4 kB a second.
/// Datagrams do not adapt to a slow link. So members fetch further changes, at their own pace.
const PUSH_TIME_PER_BYTE: Duration = Duration::from_micros(250);
/// Time after which all members know a new member, and accept its frames.
const JOIN_TIME: Duration = Duration::from_secs(1);
/// Time for which a signature is used. Its certificate may have been replaced since.
const SIGNATURE_AGE: Duration = Duration::from_secs(10);
/// Rise of the own incarnation after which a new history starts. Members take a rise of 2,048 for
/// a restart, and would drop the data.
const MAX_DRIFT: u64 = 512;
/// Least pause between two new histories that other members cause.
const OVERRIDE_PAUSE: Duration = Duration::from_secs(1);
/// The highest version of an earlier run that is overridden.
const MAX_OVERRIDDEN: u64 = 1 << 62;

/// The writer of this node's data.
#[derive(Debug, Default)]
pub(crate) struct Owner {
    /// The stamp that was last sent down the tree.
    published: Stamp,
    last_publication: Option<Instant>,
    next_allowed: Option<Instant>,
    next_publication: Option<Instant>,
    /// When the head is sent again, for members that did not know this node before.
    next_announcement: Option<Instant>,
    signed: Option<(Stamp, Instant)>,
    last_override: Option<Instant>,
    /// The ends of the TTLs of existing keys. Other members receive an ordinary removal, so they
    /// need neither a common clock nor a release that has TTLs.
    expiry: Deadlines,
}

impl Owner {
    /// Applies a batch, and returns the version that has it. Restored keys need no reserve.
    pub(crate) fn write(
        &mut self,
        cx: &mut Context<'_>,
        store: &mut Store,
        fetcher: &Fetcher,
        batch: &Batch,
        is_restored: bool,
    ) -> Result<u64, WriteError> {
        let name = cx.name().0.clone();
        let current = store.get(&name).map(|own| (own.stamp, own.snapshot.clone()));
        let (stamp, before) = current.unwrap_or_else(|| (new_history(cx, 0), Default::default()));
        let changes = batch.effect_on(&before).inspect_err(|error| store.stats.count(*error))?;
        if changes.is_empty() {
            self.set_deadlines(batch, &before, cx.now());
            return Ok(stamp.version);
        }
        let stamp = Stamp { version: stamp.version + 1, ..stamp };
        let after = before.apply(&changes, stamp.version);
        let room = if is_restored {
            store.find_room_for_restore(cx, &after)?
        } else {
            store.find_room_for_write(cx, fetcher.wanted_sizes(), &before, &changes)?
        };
        store.make_room(cx, room);
        // The batch does not name the keys that a prefix removes.
        for (key, _) in &changes {
            self.expiry.set(key, None);
        }
        self.set_deadlines(batch, &after, cx.now());
        store.put(cx, &name, stamp, after, Some(&changes));
        self.publish_soon(cx.now());
        Ok(stamp.version)
    }

    /// Starts or ends the TTLs of a batch that has led to the keys `after`.
    fn set_deadlines(&mut self, batch: &Batch, after: &Snapshot, now: Instant) {
        for key in batch.keys() {
            self.expiry.set(key, None);
        }
        for (key, ttl) in batch.ttls().filter(|(key, _)| after.get(key).is_some()) {
            self.expiry.set(key, now.checked_add(ttl));
        }
    }

    /// Removes the keys whose TTL has ended, in one version. No limit can refuse that.
    pub(crate) fn remove_expired(&mut self, cx: &Context<'_>, store: &mut Store) {
        let keys = self.expiry.take_due(cx.now());
        // A closing node is handing over its last version.
        if keys.is_empty() || cx.is_closing() {
            return;
        }
        let name = cx.name().as_str();
        let Some(own) = store.get(name) else { return };
        let changes: Vec<_> = keys.iter().map(|key| (&**key, None)).collect();
        let stamp = Stamp { version: own.stamp.version + 1, ..own.stamp };
        let after = own.snapshot.apply(&changes, stamp.version);
        store.put(cx, name, stamp, after, Some(&changes));
        self.publish_soon(cx.now());
    }

    /// Returns the error that [`write`](Self::write) would return, and changes no key.
    pub(crate) fn check(
        cx: &Context<'_>,
        store: &mut Store,
        fetcher: &Fetcher,
        batch: &Batch,
    ) -> Result<(), WriteError> {
        let name = cx.name().as_str();
        let before = store.get(name).map(|own| own.snapshot.clone()).unwrap_or_default();
        let changes = batch.effect_on(&before).inspect_err(|error| store.stats.count(*error))?;
        store.find_room_for_write(cx, fetcher.wanted_sizes(), &before, &changes).map(drop)
    }

    fn publish_soon(&mut self, now: Instant) {
        self.next_publication = Some(self.next_allowed.map_or(now, |allowed| allowed.max(now)));
    }

    /// Publishes the next version without a pause, and with its change if that is small.
    pub(crate) fn end_pause(&mut self, now: Instant) {
        self.next_publication = self.next_publication.map(|_| now);
        self.last_publication = None;
    }

    pub(crate) fn handle_first_peer(&mut self, now: Instant) {
        self.next_announcement = Some(now + JOIN_TIME);
    }

    /// Keeps the stamp close to the own incarnation, which metadata and refutations raise.
    pub(crate) fn follow_incarnation(&mut self, cx: &mut Context<'_>, store: &mut Store) {
        let Some(stamp) = store.get(cx.name().as_str()).map(|own| own.stamp) else { return };
        let incarnation = cx.members().local().incarnation;
        let is_other_epoch = boot_epoch(incarnation) != boot_epoch(stamp.incarnation);
        if is_other_epoch || incarnation.saturating_sub(stamp.incarnation) >= MAX_DRIFT {
            self.restart_history(cx, store, stamp.version);
        }
    }

    /// Overrides the data of an earlier run, whose restart membership has not noticed.
    pub(crate) fn handle_own_stamp(
        &mut self,
        cx: &mut Context<'_>,
        store: &mut Store,
        seen: Stamp,
    ) {
        let own = store.get(cx.name().as_str()).map(|own| own.stamp).unwrap_or_default();
        let incarnation = cx.members().local().incarnation;
        let is_accepted = seen.incarnation <= incarnation
            && !swim_node::swim_core::has_restarted(seen.incarnation, incarnation);
        let is_paused = self.last_override.is_some_and(|last| cx.now() - last < OVERRIDE_PAUSE);
        if seen > own && is_accepted && seen.version < MAX_OVERRIDDEN && !is_paused {
            self.last_override = Some(cx.now());
            self.restart_history(cx, store, seen.version.max(own.version));
        }
    }

    fn restart_history(&mut self, cx: &mut Context<'_>, store: &mut Store, above: u64) {
        let (name, stamp) = (cx.name().0.clone(), new_history(cx, above + 1));
        let snapshot = store.get(&name).map(|own| own.snapshot.clone()).unwrap_or_default();
        store.put(cx, &name, stamp, snapshot.with_version(stamp.version), None);
        self.publish_soon(cx.now());
    }

    /// Signs the present version, unless it has a recent signature.
    pub(crate) fn sign(&mut self, cx: &Context<'_>, store: &mut Store) {
        let (name, now) = (cx.name().as_str(), cx.now());
        let Some(own) = store.get(name).filter(|_| cx.can_sign()) else { return };
        if self.signed.is_none_or(|(stamp, at)| stamp != own.stamp || now - at >= SIGNATURE_AGE) {
            self.signed = Some((own.stamp, now));
            let signature = cx.sign(&signature::text(own.stamp, &own.snapshot));
            store.set_signature(name, &signature.unwrap_or_default());
        }
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        let timeouts = [self.next_publication, self.next_announcement, self.expiry.next_timeout()];
        timeouts.into_iter().flatten().min()
    }

    /// Passes the own version to the tree, if that is due.
    pub(crate) fn run(&mut self, cx: &Context<'_>, store: &mut Store, broadcast: &mut Broadcast) {
        let (name, now) = (cx.name().as_str(), cx.now());
        let is_publication_due = self.next_publication.take_if(|due| *due <= now).is_some();
        let is_announcement_due = self.next_announcement.take_if(|due| *due <= now).is_some();
        if !is_publication_due && !is_announcement_due {
            return;
        }
        self.sign(cx, store);
        let Some(own) = store.get(name) else { return };
        let mut duty = Duty { stamp: own.stamp, base: None, reach: Reach::All };
        if is_publication_due {
            let is_same_history = self.published.history == own.stamp.history;
            let base = if is_same_history { self.published.version } else { 0 };
            let changed = own.item_since(name, base).max_len() as u32;
            let signed = if own.signature.is_empty() { 0 } else { own.snapshot.size() as u32 };
            let pause = PAUSE + PAUSE_PER_BYTE * changed + PAUSE_PER_SIGNED_BYTE * signed;
            (self.published, self.next_allowed) = (own.stamp, Some(now + pause));
            let last = self.last_publication.replace(now);
            if last.is_none_or(|last| now - last >= PUSH_TIME_PER_BYTE * changed) {
                duty.base = Some(base);
            }
        }
        broadcast.add(name, duty, now);
    }
}

fn new_history(cx: &mut Context<'_>, version: u64) -> Stamp {
    Stamp { incarnation: cx.members().local().incarnation, version, history: cx.random() }
}
