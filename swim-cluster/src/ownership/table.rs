//! Tracks which shards this node owns, and which of them the program has.
//!
//! The program has at most one `Shard` for an ID. So the next gain waits until the program has
//! handled the last loss, and a slow program gets no gain that is already over.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::sync::SetOnce;
use tokio::time::Instant;

use super::guard::CHECK_INTERVAL;
use super::owner::{Fate, Lost, Owner};
use super::placement::Placement;
use super::view::GroupView;
use crate::diagnostics::groups::CallStatus;

/// One unbroken time in which this node owns a shard.
#[derive(Debug)]
pub(super) struct Tenure {
    pub(super) since: Instant,
    pub(super) previous: Option<Owner>,
    pub(super) lost: SetOnce<Lost>,
}

impl Tenure {
    fn is_running(&self) -> bool {
        !self.lost.initialized()
    }
}

#[derive(Default)]
struct Slot {
    /// The latest tenure, which may have ended.
    latest: Option<Arc<Tenure>>,
    /// The tenure of the program's `Shard`.
    taken: Option<Arc<Tenure>>,
    /// Whether the shard came back during a handover. The program still has the data, so it must
    /// get another `Shard`, even if that is lost by then.
    has_unsent_data: bool,
}

impl Slot {
    fn is_owned(&self) -> bool {
        self.latest.as_deref().is_some_and(Tenure::is_running)
    }

    fn is_held(&self) -> bool {
        self.taken.as_deref().is_some_and(Tenure::is_running)
    }

    fn end_tenure(&self, lost: Lost, status: &CallStatus) {
        status.held.fetch_sub(self.is_held().into(), Relaxed);
        if let Some(tenure) = &self.latest {
            // The first cause stays.
            let _ = tenure.lost.set(lost);
        }
    }
}

/// The next step of a handover.
pub(super) enum Handover {
    To(Owner),
    CameBack,
}

pub(super) struct Table {
    view: GroupView,
    /// Whether the program has dropped its last `Shards`.
    is_closed: bool,
    /// Why this node owns nothing. The placement is not updated meanwhile.
    doubt: Option<Lost>,
    placement: Placement,
    slots: Vec<Slot>,
    /// The shards that may wait for the program to take them.
    offers: BTreeSet<u32>,
}

impl Table {
    pub(super) fn new(view: GroupView, count: u32) -> Self {
        Self {
            view,
            is_closed: false,
            doubt: Some(Lost::NoQuorum),
            placement: Placement::new(count),
            slots: (0..count).map(|_| Slot::default()).collect(),
            offers: BTreeSet::new(),
        }
    }

    /// Follows the node's latest snapshot. Returns true if any shard has another state.
    pub(super) fn refresh(&mut self) -> bool {
        let has_changed = self.follow_view();
        // Other members must get the shards that the program can no longer take.
        let is_unserved = |id: &u32| {
            let slot = &self.slots[*id as usize];
            slot.is_owned() && !slot.is_held()
        };
        if self.is_closed && std::mem::take(&mut self.offers).iter().any(is_unserved) {
            self.view.end_call();
            // Each tenure ends, even if another call keeps this node in the ring.
            self.follow_view();
            self.end_tenures(|table, id| Lost::Moved(table.owner(id).cloned()));
            return true;
        }
        has_changed
    }

    /// Notes that the program takes no further shard. It keeps those that it has.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
        self.offers.clear();
    }

    fn follow_view(&mut self) -> bool {
        if self.has_stopped() {
            return false;
        }
        match self.view.check() {
            Ok(has_changed) => (has_changed || self.doubt.is_some()) && self.follow_ring(),
            Err(lost) => self.lose_all(lost),
        }
    }

    fn end_tenures(&self, cause: impl Fn(&Self, u32) -> Lost) {
        for (id, slot) in (0..).zip(&self.slots) {
            slot.end_tenure(cause(self, id), &self.view.status);
        }
    }

    /// Ends all tenures. Returns true if the cause is new.
    pub(super) fn lose_all(&mut self, lost: Lost) -> bool {
        if self.doubt.as_ref() == Some(&lost) {
            return false;
        }
        debug_assert!(!self.has_stopped(), "a stop is final");
        self.end_tenures(|_, _| lost.clone());
        self.doubt = Some(lost);
        true
    }

    /// Begins and ends tenures. Returns true if any shard has another owner.
    fn follow_ring(&mut self) -> bool {
        let members = self.view.members();
        let mut moves = self.placement.update(members);
        if self.doubt.take().is_some() {
            // Each shard may have moved meanwhile, so the owners from before are outdated.
            moves = (0..).zip(&self.slots).map(|(id, _)| (id, None)).collect();
        }
        let has_moves = !moves.is_empty();
        let local = members.views().local().name();
        let others = LazyCell::new(|| self.placement.ring_without(local));
        for (id, before) in moves {
            let (slot, owner) = (&mut self.slots[id as usize], self.placement.owner(id));
            if !self.view.takes_work() || owner.is_none_or(|it| it.name() != local) {
                slot.end_tenure(Lost::Moved(owner.cloned()), &self.view.status);
            } else if !slot.is_owned() {
                debug_assert!(!slot.is_held(), "a shard has at most one running tenure");
                // After a start or a doubt, this is the member that has stood in for this node.
                let stand_in = || members.views().get(others.owner(id.to_be_bytes())?);
                let previous = before.or_else(|| stand_in().map(Owner::of));
                let tenure = Tenure { since: Instant::now(), previous, lost: SetOnce::new() };
                slot.latest = Some(Arc::new(tenure));
                self.offers.insert(id);
            }
        }
        debug_assert!(
            !has_moves
                || !self.view.takes_work()
                || (0..).zip(&self.slots).all(|(id, slot)| {
                    slot.is_owned() == self.placement.owner(id).is_some_and(|it| it.name() == local)
                }),
            "this node owns exactly the shards that the ring gives it"
        );
        has_moves
    }

    /// Returns the time after which a refresh is due, even if the members do not change.
    pub(super) fn time_to_next_refresh(&self) -> Duration {
        // A report of this node's death fails only one check.
        if self.doubt == Some(Lost::Absent) {
            CHECK_INTERVAL
        } else {
            self.view.time_to_next_check()
        }
    }

    pub(super) fn has_stopped(&self) -> bool {
        self.doubt == Some(Lost::Stopped)
    }

    pub(super) fn owner(&self, id: u32) -> Option<&Owner> {
        if self.doubt.is_some() { None } else { self.placement.owner(id) }
    }

    pub(super) fn fate(&self, owner: &Owner) -> Fate {
        owner.fate(self.view.cluster())
    }

    /// Returns true if the program has a `Shard` of this ID that is not lost.
    pub(super) fn is_held(&self, id: u32) -> bool {
        self.slots.get(id as usize).is_some_and(Slot::is_held)
    }

    /// Returns true if the program has no `Shard`, and is owed none for a handover.
    pub(super) fn is_drained(&self) -> bool {
        self.slots.iter().all(|slot| slot.taken.is_none() && !slot.has_unsent_data)
    }

    pub(super) fn offer(&mut self, id: u32) {
        self.offers.insert(id);
    }

    /// Returns the next shard for the program, which must [`release`](Self::release) it.
    pub(super) fn take_offer(&mut self) -> Option<(u32, Arc<Tenure>)> {
        while let Some(id) = self.offers.pop_first() {
            let slot = &mut self.slots[id as usize];
            if slot.taken.is_none() && (slot.is_owned() || slot.has_unsent_data) {
                debug_assert!(
                    self.doubt.is_none() || !slot.is_owned(),
                    "a node in doubt owns nothing"
                );
                slot.has_unsent_data = false;
                slot.taken = slot.latest.clone();
                self.view.status.held.fetch_add(slot.is_held().into(), Relaxed);
                return slot.taken.clone().map(|tenure| (id, tenure));
            }
        }
        None
    }

    pub(super) fn release(&mut self, id: u32) {
        debug_assert!(self.slots[id as usize].taken.is_some(), "only a taken shard is released");
        self.view.status.held.fetch_sub(self.is_held(id).into(), Relaxed);
        self.slots[id as usize].taken = None;
    }

    /// Returns where the data of a lost shard must go. `None` while it has no owner.
    pub(super) fn next_handover(&mut self, id: u32) -> Option<Handover> {
        debug_assert!(!self.is_held(id), "a shard is held or being handed over, never both");
        let slot = &mut self.slots[id as usize];
        if slot.is_owned() {
            slot.has_unsent_data = true;
            return Some(Handover::CameBack);
        }
        let local = self.view.cluster().views().local().name();
        debug_assert!(
            !self.view.takes_work() || self.owner(id).is_none_or(|it| it.name() != local),
            "a node hands no shard over to itself"
        );
        self.owner(id).cloned().map(Handover::To)
    }
}
