//! Member events and user events, as a stream.

pub(crate) mod ring_buffer;

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, SystemTime};

use futures_core::Stream;
use swim_core::{EventKind, Incarnation, MemberEvent as ProtocolEvent, MemberState, Reason};
use tokio::time::Instant;

use crate::events::ring_buffer::EventLog;

/// A change of a member as this node sees it, with its cause.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberEvent {
    /// Kind of change.
    pub kind: EventKind,
    /// Name of the member.
    pub name: String,
    /// Last known address of the member.
    pub address: SocketAddr,
    /// Previous address, if the member has just moved. In a name conflict, and in events about this
    /// node itself, it is the address of another member that uses the same name.
    pub old_address: Option<SocketAddr>,
    /// State before the event; `None` for a new member.
    pub old_state: Option<MemberState>,
    /// State after the event; `None` if the member was reaped.
    pub state: Option<MemberState>,
    /// Incarnation that `state` refers to.
    pub incarnation: Incarnation,
    /// Member that suspected, refuted or gossiped the change, if known.
    pub by: Option<String>,
    /// Reason for the change.
    pub reason: Reason,
    /// Metadata that an [`Updated`](EventKind::Updated) member changed: keys with their new values,
    /// `None` for removed keys.
    pub changed: BTreeMap<String, Option<String>>,
    /// Time by this node's system clock.
    pub time: SystemTime,
    /// `time` on the monotonic clock.
    pub(crate) moment: Instant,
}

impl MemberEvent {
    /// Returns the time since the event. Adjustments of the system clock have no effect on it.
    pub fn age(&self) -> Duration {
        self.moment.elapsed()
    }

    /// Converts an event of the protocol that has just happened.
    pub(crate) fn new(event: ProtocolEvent, time: SystemTime) -> Self {
        Self {
            kind: event.kind,
            name: event.member.0,
            address: event.address,
            old_address: event.old_address,
            old_state: event.old_state,
            state: event.state,
            incarnation: event.incarnation,
            by: event.by.map(|by| by.0),
            reason: event.reason,
            changed: BTreeMap::new(),
            time,
            moment: Instant::now(),
        }
    }
}

/// A user event or a query, as this node received it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct UserEvent {
    /// Name of the event.
    pub name: String,
    /// Any bytes.
    pub payload: Vec<u8>,
    /// Member that sent the event.
    pub origin: String,
    /// Lamport time of the event. It is greater than that of all events that may have caused it.
    pub ltime: u64,
    /// Time of arrival by this node's system clock.
    pub time: SystemTime,
}

/// One item of an [`EventStream`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum EventItem {
    /// A member has changed.
    Event(MemberEvent),
    /// A user event of any member, this node included. Each arrives once.
    User(UserEvent),
    /// A query to any member. [`Node::queries`](crate::Node::queries) has the queries that this
    /// program can answer.
    Query(UserEvent),
    /// Number of events that were lost because this reader was too slow. Their effects are in
    /// [`Node::members`](crate::Node::members).
    Missed(u64),
}

/// Events of a node, starting at a position that can be in the past.
///
/// The node stores the last 512 events with at most 4 MiB of payload, and never waits for readers.
/// Once a program has read an event, the node keeps all events of the last second, at most 65,536.
/// So a prompt reader misses none when many members change at once.
/// The member snapshot is updated before the event of the change is sent.
pub struct EventStream {
    log: EventLog,
    position: u64,
    /// Waits for the next event on behalf of [`poll_next`](Stream::poll_next).
    wait: Option<Pin<Box<dyn Future<Output = bool> + Send + Sync>>>,
}

// Its boxed future only waits on a channel, so a panic cannot leave it half changed.
impl UnwindSafe for EventStream {}
impl RefUnwindSafe for EventStream {}

impl EventStream {
    /// Number of latest events that a node stores, however old they are.
    pub const KEPT: usize = 512;

    pub(crate) fn new(log: EventLog, position: u64) -> Self {
        Self { log, position, wait: None }
    }

    /// Waits for the next event. Returns `None` when the node has stopped and all events are read.
    /// Cancel safe.
    pub async fn next(&mut self) -> Option<EventItem> {
        loop {
            if let Some(item) = self.try_next() {
                return Some(item);
            }
            if !self.log.reaches(self.position).await {
                return None;
            }
        }
    }

    /// Returns the next event if there is one already.
    pub fn try_next(&mut self) -> Option<EventItem> {
        let (item, position) = self.log.read(self.position)?;
        self.position = position;
        Some(item)
    }

    /// Returns the number of the next event, counted from 0 since the node started.
    /// [`Node::events_from`](crate::Node::events_from) continues there.
    pub fn position(&self) -> u64 {
        self.position
    }
}

impl Stream for EventStream {
    type Item = EventItem;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<EventItem>> {
        let stream = self.get_mut();
        loop {
            if let Some(item) = stream.try_next() {
                return Poll::Ready(Some(item));
            }
            let wait = stream.wait.get_or_insert_with(|| {
                let (mut log, position) = (stream.log.clone(), stream.position);
                Box::pin(async move { log.reaches(position).await })
            });
            // This may have begun at an earlier position, so the next event may still be missing.
            let has_event = ready!(wait.as_mut().poll(context));
            stream.wait = None;
            if !has_event {
                return Poll::Ready(None);
            }
        }
    }
}

impl fmt::Debug for EventStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventStream").field("position", &self.position).finish_non_exhaustive()
    }
}
