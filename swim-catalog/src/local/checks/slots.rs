//! Divides a number of descriptors among the runs of checks, so that those that hang cannot starve
//! the others.
//!
//! None of this matters while all runs fit. Otherwise three rules hold:
//!
//! 1. Checks that did not answer last time are *slow*. They get at most three quarters of the
//!    descriptors, and one quarter while a quick check waits. So neither group starves.
//! 2. In each group, runs wait in the order of their [`Rank`].
//! 3. A waiting run interrupts one that is overdue. This finds the checks that have just begun to
//!    hang, without a wait for the timeout of each.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use swim_cluster::internal::lock;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Descriptors of a running command: two pipes, and one for its process.
const COMMAND_DESCRIPTORS: usize = 3;
/// Most commands that run at the same time. Processes have limits too, and need memory.
const MAX_COMMANDS: usize = 512;
/// Checks with this many timeouts in a row take turns.
const MAX_TIMEOUTS: u8 = 3;

/// How the last run of a check has ended. A lower rank runs first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// It has passed or failed in time, or there was none.
    #[default]
    Answered,
    /// It was interrupted, so many times in a row.
    Interrupted(u8),
    /// It has timed out, so many times in a row. One slow answer thus waits for no long outage.
    TimedOut(u8),
}

impl Rank {
    pub(super) fn after_interruption(self) -> Self {
        let before = if let Self::Interrupted(count) = self { count } else { 0 };
        Self::Interrupted(before.saturating_add(1))
    }

    pub(super) fn after_timeout(self) -> Self {
        let before = if let Self::TimedOut(count) = self { count } else { 0 };
        Self::TimedOut(MAX_TIMEOUTS.min(before + 1))
    }
}

/// The place of a run in the queue: its rank, since when it is due, and a unique number.
type Place = (Rank, Instant, u64);

#[derive(Debug)]
struct Claim {
    descriptors: usize,
    /// Signals the start, and then the interruption.
    signal: Arc<Notify>,
}

/// The runs of the quick checks, or those of the slow ones.
#[derive(Debug, Default)]
struct Group {
    used: usize,
    waiting: BTreeMap<Place, Claim>,
    running: BTreeMap<Place, Claim>,
    /// The runs that may be interrupted, by the time since when.
    overdue: BTreeSet<(Instant, Place)>,
}

#[derive(Debug, Default)]
struct State {
    size: usize,
    last_number: u64,
    quick: Group,
    slow: Group,
}

/// The descriptors for running checks.
#[derive(Debug)]
pub(super) struct Slots(Mutex<State>);

impl Slots {
    pub(super) fn new(descriptors: usize) -> Self {
        let slots = Self(Mutex::default());
        slots.resize(descriptors);
        slots
    }

    pub(super) fn resize(&self, descriptors: usize) {
        let mut state = lock(&self.0);
        // A slow command must fit, and the shares must not overflow.
        state.size = descriptors.clamp(4 * COMMAND_DESCRIPTORS, usize::MAX / 4);
        state.start_waiting();
    }

    /// Waits until a run may start. A call with the same `rank` and `due` gets the same place.
    pub(super) async fn acquire(&self, rank: Rank, due: Instant, is_command: bool) -> Slot<'_> {
        let signal = Arc::new(Notify::new());
        let slot = {
            let mut state = lock(&self.0);
            state.last_number += 1;
            let place = (rank, due, state.last_number);
            let descriptors = match is_command {
                true => COMMAND_DESCRIPTORS.max(state.size.div_ceil(MAX_COMMANDS)),
                false => 1,
            };
            let claim = Claim { descriptors, signal: Arc::clone(&signal) };
            state.group(rank).waiting.insert(place, claim);
            state.start_waiting();
            Slot { slots: self, place, signal, overdue: None }
        };
        slot.signal.notified().await;
        slot
    }
}

impl State {
    fn group(&mut self, rank: Rank) -> &mut Group {
        if rank == Rank::Answered { &mut self.quick } else { &mut self.slow }
    }

    /// Starts the first runs of the queues, and interrupts others for them if necessary.
    fn start_waiting(&mut self) {
        while self.advance_quick() || self.advance_slow() {}
    }

    fn free(&self) -> usize {
        self.size.saturating_sub(self.quick.used + self.slow.used)
    }

    /// Starts or interrupts one run for the first quick check. Returns false if it must wait.
    fn advance_quick(&mut self) -> bool {
        let Some((_, first)) = self.quick.waiting.first_key_value() else { return false };
        let share = if self.slow.waiting.is_empty() { self.size } else { self.size * 3 / 4 };
        if self.quick.used + first.descriptors > share {
            self.quick.interrupt()
        } else if first.descriptors > self.free() {
            self.slow.interrupt() || self.quick.interrupt()
        } else {
            self.quick.start()
        }
    }

    /// Does the same for the first slow check.
    fn advance_slow(&mut self) -> bool {
        let Some(((rank, ..), first)) = self.slow.waiting.first_key_value() else { return false };
        let share = if self.quick.waiting.is_empty() { self.size * 3 / 4 } else { self.size / 4 };
        if self.slow.used + first.descriptors > share || first.descriptors > self.free() {
            !matches!(rank, Rank::TimedOut(_)) && self.slow.interrupt()
        } else {
            self.slow.start()
        }
    }
}

impl Group {
    /// Starts the first waiting run, if there is one.
    fn start(&mut self) -> bool {
        let Some((place, claim)) = self.waiting.pop_first() else { return false };
        self.used += claim.descriptors;
        claim.signal.notify_one();
        self.running.insert(place, claim);
        true
    }

    /// Interrupts the first overdue run, if there is one. Its task wakes before that of the next
    /// run, so its descriptors count as free.
    fn interrupt(&mut self) -> bool {
        let Some((_, place)) = self.overdue.pop_first() else { return false };
        debug_assert!(
            self.running.contains_key(&place),
            "an overdue run still holds its descriptors"
        );
        if let Some(claim) = self.release(place) {
            claim.signal.notify_one();
        }
        true
    }

    fn release(&mut self, place: Place) -> Option<Claim> {
        let claim = self.running.remove(&place)?;
        self.used -= claim.descriptors;
        debug_assert_eq!(
            self.used == 0,
            self.running.is_empty(),
            "only running checks hold descriptors"
        );
        Some(claim)
    }
}

/// The descriptors of one run. Dropping this frees them.
pub(super) struct Slot<'a> {
    slots: &'a Slots,
    place: Place,
    signal: Arc<Notify>,
    overdue: Option<Instant>,
}

impl Slot<'_> {
    /// Marks the run as overdue. Returns when another run needs its descriptors.
    pub(super) async fn interrupted(&mut self) {
        {
            let since = *self.overdue.insert(Instant::now());
            let mut state = lock(&self.slots.0);
            state.group(self.place.0).overdue.insert((since, self.place));
            state.start_waiting();
        }
        self.signal.notified().await;
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        let mut state = lock(&self.slots.0);
        let group = state.group(self.place.0);
        group.waiting.remove(&self.place);
        group.release(self.place);
        if let Some(since) = self.overdue {
            group.overdue.remove(&(since, self.place));
        }
        state.start_waiting();
    }
}
