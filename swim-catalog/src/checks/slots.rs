//! Divides a number of descriptors among the runs of checks, so that those that hang cannot starve
//! the others.
//!
//! None of this matters while all runs fit. Otherwise three rules hold:
//!
//! 1. Runs wait in the order of their [`Rank`], so checks that answer come first.
//! 2. Checks that did not answer last time get at most three quarters of the descriptors.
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

/// How the last run of a check has ended. A lower rank runs first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// It has passed or failed in time.
    Answered,
    /// There was none.
    New,
    /// It was interrupted, so many times in a row.
    Interrupted(u8),
    TimedOut,
}

impl Rank {
    fn is_slow(self) -> bool {
        self > Self::New
    }
}

/// The place of a run in the queue: its rank, since when it is due, and a unique number.
type Place = (Rank, Instant, u64);
/// The order of interruptions: slow checks first, then by the time at which they became overdue.
type Overdue = (bool, Instant, Place);

#[derive(Debug)]
struct Claim {
    descriptors: usize,
    /// Signals the start, and then the interruption.
    signal: Arc<Notify>,
}

#[derive(Debug, Default)]
struct State {
    size: usize,
    used: usize,
    used_by_slow: usize,
    last_number: u64,
    waiting: BTreeMap<Place, Claim>,
    running: BTreeMap<Place, Claim>,
    overdue: BTreeSet<Overdue>,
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
        // A slow command must fit.
        state.size = descriptors.max(2 * COMMAND_DESCRIPTORS);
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
            state.waiting.insert(place, Claim { descriptors, signal: Arc::clone(&signal) });
            state.start_waiting();
            Slot { slots: self, place, signal, overdue: None }
        };
        slot.signal.notified().await;
        slot
    }
}

impl State {
    /// Starts the first runs of the queue, and interrupts others for them if necessary.
    fn start_waiting(&mut self) {
        while let Some(first) = self.waiting.first_entry() {
            let (rank, descriptors) = (first.key().0, first.get().descriptors);
            let slow_descriptors = if rank.is_slow() { descriptors } else { 0 };
            let slow_fits = !rank.is_slow() || self.used_by_slow + descriptors <= self.size * 3 / 4;
            if slow_fits && self.used + descriptors <= self.size {
                let (place, claim) = first.remove_entry();
                self.used += descriptors;
                self.used_by_slow += slow_descriptors;
                claim.signal.notify_one();
                self.running.insert(place, claim);
            } else if !self.interrupt_for(rank) {
                return;
            }
        }
    }

    /// Interrupts an overdue run, if a run of this rank may. Its task wakes before that of the next
    /// run, so its descriptors count as free.
    fn interrupt_for(&mut self, rank: Rank) -> bool {
        let Some(&(_, _, place)) = self.overdue.first() else { return false };
        if rank == Rank::TimedOut || rank.is_slow() && !place.0.is_slow() {
            return false;
        }
        self.overdue.pop_first();
        if let Some(claim) = self.release(place) {
            claim.signal.notify_one();
        }
        true
    }

    fn release(&mut self, place: Place) -> Option<Claim> {
        let claim = self.running.remove(&place)?;
        self.used -= claim.descriptors;
        if place.0.is_slow() {
            self.used_by_slow -= claim.descriptors;
        }
        Some(claim)
    }
}

/// The descriptors of one run. Dropping this frees them.
pub(super) struct Slot<'a> {
    slots: &'a Slots,
    place: Place,
    signal: Arc<Notify>,
    overdue: Option<Overdue>,
}

impl Slot<'_> {
    /// Marks the run as overdue. Returns when another run needs its descriptors.
    pub(super) async fn interrupted(&mut self) {
        {
            let overdue = (!self.place.0.is_slow(), Instant::now(), self.place);
            self.overdue = Some(overdue);
            let mut state = lock(&self.slots.0);
            state.overdue.insert(overdue);
            state.start_waiting();
        }
        self.signal.notified().await;
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        let mut state = lock(&self.slots.0);
        state.waiting.remove(&self.place);
        state.release(self.place);
        if let Some(overdue) = &self.overdue {
            state.overdue.remove(overdue);
        }
        state.start_waiting();
    }
}
