//! A query that reached this node, and whether it was answered.

use std::sync::atomic::{
    AtomicBool, AtomicU8, AtomicUsize,
    Ordering::{Relaxed, SeqCst},
};

use swim_core::Decline;
use swim_node::IncomingQuery;
use tokio::time::Instant;

use crate::calls::queries::Query;

/// The state of a query that this program may answer.
#[derive(Debug)]
pub(crate) struct OpenQuery {
    pub(crate) incoming: IncomingQuery,
    pub(crate) until: Instant,
    /// Whether it was answered or declined. Both this flag and `dropped` use `SeqCst`, so that the
    /// driver or the last holder always sees an open query that was abandoned.
    settled: AtomicBool,
    /// Whether all holders in this program have dropped it.
    dropped: AtomicBool,
    /// Number of streams that it was sent to.
    streams: AtomicUsize,
    /// Number of streams that have returned it to the program.
    taken: AtomicUsize,
    /// Strongest reason to decline, as an index into `REASONS`.
    given_up: AtomicU8,
}

/// Reasons to decline, from the weakest to the strongest.
const REASONS: [Decline; 5] =
    [Decline::NoHandler, Decline::Busy, Decline::Deploying, Decline::LastInstance, Decline::Failed];

impl OpenQuery {
    pub(crate) fn new(incoming: IncomingQuery) -> Self {
        let until = Instant::now() + incoming.query.timeout.min(Query::MAX_TIMEOUT);
        let (settled, dropped, streams, taken, given_up) = Default::default();
        Self { incoming, until, settled, dropped, streams, taken, given_up }
    }

    pub(crate) fn is_late(&self) -> bool {
        self.until <= Instant::now()
    }

    pub(crate) fn is_settled(&self) -> bool {
        self.settled.load(SeqCst)
    }

    /// Records whether it was answered or declined.
    pub(crate) fn set_settled(&self, settled: bool) {
        self.settled.store(settled, SeqCst);
    }

    /// Records that all holders in this program have dropped it.
    pub(crate) fn set_dropped(&self) {
        self.dropped.store(true, SeqCst);
    }

    /// Returns whether the query can no longer be answered, although its sender still waits.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.dropped.load(SeqCst) && !self.is_settled() && !self.is_late()
    }

    /// Records to how many streams it is sent.
    pub(crate) fn set_streams(&self, count: usize) {
        self.streams.store(count, Relaxed);
    }

    /// Records that one of the streams has returned it.
    pub(crate) fn note_taken(&self) {
        self.taken.fetch_add(1, Relaxed);
    }

    /// Records a reason to decline.
    pub(crate) fn give_up(&self, why: Decline) {
        let weight = REASONS.iter().position(|&reason| reason == why).unwrap_or_default();
        self.given_up.fetch_max(weight as u8, Relaxed);
    }

    /// Returns the reason to decline, once all holders in this program have dropped the query.
    pub(crate) fn reason(&self) -> Decline {
        match self.given_up.load(Relaxed) {
            // A full stream has dropped the query, or it was dropped together with the stream.
            0 if self.taken.load(Relaxed) < self.streams.load(Relaxed) => Decline::Busy,
            weight => REASONS[usize::from(weight)],
        }
    }
}
