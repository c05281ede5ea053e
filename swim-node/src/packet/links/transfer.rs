//! The progress of one frame that goes by stream.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

/// `Relaxed` is enough, because no other data depends on these values.
#[derive(Debug, Default)]
struct Progress {
    acknowledged: AtomicUsize,
    has_ended: AtomicBool,
    has_arrived: AtomicBool,
    is_cancelled: AtomicBool,
}

/// Follows a frame that goes by stream; from
/// [`Context::start_transfer`](crate::extension::Context::start_transfer). Dropping it does not
/// stop the frame.
#[derive(Debug)]
pub struct Transfer(Arc<Progress>);

impl Transfer {
    pub(crate) fn new() -> (Self, Tracker) {
        let progress = Arc::<Progress>::default();
        (Self(Arc::clone(&progress)), Tracker(progress))
    }

    /// Returns true until the frame has arrived or is lost. A second copy would only delay it.
    pub fn is_under_way(&self) -> bool {
        !self.0.has_ended.load(Relaxed)
    }

    /// Returns true if the member has acknowledged the whole frame. Only a member with a
    /// [link](crate::extension::Context::has_link) does.
    pub fn has_arrived(&self) -> bool {
        self.0.has_arrived.load(Relaxed)
    }

    /// Returns the bytes that the member has acknowledged so far.
    pub fn acknowledged(&self) -> usize {
        self.0.acknowledged.load(Relaxed)
    }

    /// Drops the part of the frame that still waits. A frame that was sent whole can still arrive.
    pub fn cancel(&self) {
        self.0.is_cancelled.store(true, Relaxed);
    }
}

/// The node's side of a [`Transfer`]. Dropping it ends the transfer.
#[derive(Debug)]
pub(crate) struct Tracker(Arc<Progress>);

impl Tracker {
    pub(super) fn is_cancelled(&self) -> bool {
        self.0.is_cancelled.load(Relaxed)
    }

    /// Sets the acknowledged bytes. Returns their former number.
    pub(super) fn replace_acknowledged(&self, bytes: usize) -> usize {
        self.0.acknowledged.swap(bytes, Relaxed)
    }

    pub(super) fn record_arrival(&self) {
        self.0.has_arrived.store(true, Relaxed);
    }
}

impl Drop for Tracker {
    fn drop(&mut self) {
        self.0.has_ended.store(true, Relaxed);
    }
}
