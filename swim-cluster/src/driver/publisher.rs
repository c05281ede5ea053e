//! Passes snapshots and events to the handles of a node.

use swim_node::{Members, NodeCore};
use tokio::sync::watch;

use crate::events::ring_buffer::Writer;
use crate::events::{EventItem, EventStream};

/// The sending ends of what users read.
pub(super) struct Publisher {
    pub(super) members: watch::Sender<Members>,
    pub(super) events: Writer,
    /// Whether the join is done, for callers of `joined`.
    pub(super) ready: watch::Sender<bool>,
    /// The value of `ready`, which is read without its lock.
    is_ready: bool,
    /// Whether the members have changed since the last [`publish`](Self::publish).
    pub(super) has_new_members: bool,
    /// Events since then.
    pub(super) new_events: Vec<EventItem>,
}

impl Publisher {
    pub(super) fn new(core: &NodeCore) -> Self {
        Self {
            members: watch::Sender::new(core.members().clone()),
            events: Writer::default(),
            ready: watch::Sender::new(core.is_ready()),
            is_ready: core.is_ready(),
            has_new_members: false,
            new_events: Vec::new(),
        }
    }

    /// Returns the last snapshot, and the events after it.
    pub(super) fn subscribe(&self) -> (Members, EventStream) {
        let log = self.events.log();
        let position = log.before_end(0);
        (self.members.borrow().clone(), EventStream::new(log, position))
    }

    /// Publishes the snapshot and then the events, so that a reader of an event sees its result.
    pub(super) fn publish(&mut self, core: &NodeCore) {
        if std::mem::take(&mut self.has_new_members) {
            self.members.send_replace(core.members().clone());
        }
        if !self.new_events.is_empty() {
            self.events.extend(std::mem::take(&mut self.new_events));
        }
        if self.is_ready != core.is_ready() {
            self.is_ready = !self.is_ready;
            self.ready.send_replace(self.is_ready);
        }
    }
}
