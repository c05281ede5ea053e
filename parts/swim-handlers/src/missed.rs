//! Counts the events that handlers miss.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use swim_util::handler_status::HandlerStatus;

/// The number of events that one handler has missed. It is also added to a total of all handlers.
#[derive(Debug)]
pub(super) struct MissedEvents {
    count: AtomicU64,
    total: Arc<HandlerStatus>,
}

impl MissedEvents {
    pub(super) fn new(total: Arc<HandlerStatus>) -> Self {
        Self { count: AtomicU64::new(0), total }
    }

    /// Returns a counter for a new handler, with the same total.
    pub(super) fn for_handler(&self) -> Self {
        Self::new(Arc::clone(&self.total))
    }

    /// Adds missed events. Returns the number so far if it has reached another power of two. Only
    /// these numbers are logged, so that a flood of events does not flood the log.
    pub(super) fn add(&self, count: u64) -> Option<u64> {
        self.total.events_dropped.fetch_add(count, Relaxed);
        let before = self.count.fetch_add(count, Relaxed);
        let now = before + count;
        (now.checked_ilog2() != before.checked_ilog2()).then_some(now)
    }

    /// Returns the number so far.
    pub(super) fn count(&self) -> u64 {
        self.count.load(Relaxed)
    }
}
