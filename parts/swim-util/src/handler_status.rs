//! The figures that event handlers write and the HTTP API shows.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Mutex, PoisonError};

/// The status of all event handlers of an agent.
#[derive(Debug, Default)]
pub struct HandlerStatus {
    /// Counts the events that handlers have missed.
    pub events_dropped: AtomicU64,
    /// Counts the commands that have failed.
    pub failures: AtomicU64,
    retries: Mutex<BTreeMap<String, usize>>,
}

impl HandlerStatus {
    /// Returns each handler that waits for a retry, with the number of its keys and instances.
    pub fn retries(&self) -> BTreeMap<String, usize> {
        self.retries.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the result of [`retries`](Self::retries).
    pub fn set_retries(&self, retries: BTreeMap<String, usize>) {
        *self.retries.lock().unwrap_or_else(PoisonError::into_inner) = retries;
    }
}
