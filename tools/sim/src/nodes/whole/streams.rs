//! The streams that a whole node has opened, with their timeouts.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use swim_node::{OutboundStream, StreamId};

use super::packet::StreamTag;

/// Time that an agent has spent on connecting when it starts to wait for an answer.
const HANDSHAKE: Duration = Duration::from_millis(2);

/// Streams that wait for an answer.
#[derive(Debug)]
pub(super) struct OpenStreams {
    boot: u32,
    deadlines: BTreeMap<StreamId, Instant>,
    /// The watches, with the ends of their lifetimes.
    watches: BTreeMap<StreamId, Instant>,
}

impl OpenStreams {
    pub(super) fn new(boot: u32) -> Self {
        Self { boot, deadlines: BTreeMap::new(), watches: BTreeMap::new() }
    }

    pub(super) fn open(&mut self, stream: OutboundStream, now: Instant) -> StreamTag {
        let timeout = stream.timeout.min(HANDSHAKE + stream.first_byte_timeout);
        self.deadlines.insert(stream.id, now + timeout);
        if stream.is_watch {
            self.watches.insert(stream.id, now + stream.timeout);
        }
        StreamTag { boot: self.boot, id: stream.id }
    }

    /// Returns `None` if the stream has timed out, or belongs to an earlier run of the node.
    pub(super) fn id_of(&self, tag: StreamTag) -> Option<StreamId> {
        (tag.boot == self.boot && self.deadlines.contains_key(&tag.id)).then_some(tag.id)
    }

    /// Leaves an answered stream open if it is a watch. Returns false for another one.
    pub(super) fn keep_watch(&mut self, id: StreamId) -> bool {
        let Some(&end) = self.watches.get(&id) else { return false };
        self.deadlines.insert(id, end);
        true
    }

    pub(super) fn close(&mut self, id: StreamId) {
        self.watches.remove(&id);
        self.deadlines.remove(&id);
    }

    pub(super) fn close_expired(&mut self, now: Instant) -> Option<StreamId> {
        let (&id, _) = self.deadlines.iter().find(|(_, deadline)| **deadline <= now)?;
        self.close(id);
        Some(id)
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.deadlines.values().copied().min()
    }
}
