//! The envelope of a user event or a query: its ID, the IDs of its direct predecessors, and a body.
//!
//! In the code an event or a query is a notice, and its event ID a stamp. Only the protocol's
//! callers read the body.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

/// The ID of an event or a query: a Lamport time and a random number.
///
/// IDs are ordered so that causes come before their effects (Lamport 1978).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Stamp {
    /// Lamport time: one above all times that the origin had received or used.
    pub ltime: u64,
    /// Random number that the origin chose.
    pub id: u64,
}

/// The content of an event or a query.
pub trait Body: Clone + Debug {
    /// Returns the most bytes that the body takes on the wire, headers included; see
    /// [`wire_size`](crate::wire_size).
    fn wire_len(&self) -> usize;

    /// Returns what the body is for, which decides how late it may be delivered.
    #[doc(hidden)]
    fn purpose(&self) -> Purpose {
        Purpose::Event
    }
}

/// What a body is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A user event.
    Event,
    /// A query, which is delivered only while its origin waits for it.
    Query {
        /// The longest time for which the origin waits.
        timeout: Duration,
    },
    /// A query that changes the keys. A member that was cut off needs it however late it is.
    KeyQuery,
}

/// For simulations and measurements: a body of this length without content.
impl Body for u32 {
    fn wire_len(&self) -> usize {
        *self as usize
    }
}

/// An event or a query, with its body or only its length.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Notice<B> {
    /// The event ID.
    pub stamp: Stamp,
    /// The IDs of its direct predecessors, which are delivered first. At most
    /// [`MAX_AFTER`](Self::MAX_AFTER).
    pub after: Arc<[Stamp]>,
    /// The body or its length.
    pub said: Said<B>,
    /// What the member that passes it on adds.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub hop: Hop,
}

/// The part of a [`Notice`] that changes from member to member, and so is not signed.
///
/// A codec may leave it out, and decode it as the default. Serde does so.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub struct Hop {
    /// Milliseconds since the origin has sent the event, without the time on the network. A
    /// receiver needs them to tell a late query from a new one. Releases before 0.13.0 state none.
    pub age_ms: Option<u32>,
    /// Set on the last event of a message that travels along the tree.
    #[doc(hidden)]
    pub label: Option<Label>,
}

/// Marks a message as a batch of the tree, or as the confirmation of one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Label {
    /// A hash of the sender's tree and of the batch's event IDs.
    pub token: u32,
    /// The sender's time. A confirmation repeats it, and so measures the round trip.
    pub sent: u16,
    /// The direction of the message.
    pub leg: Leg,
}

/// The direction of a message in the tree. The numbers are those of the schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Leg {
    /// The receiver passes the events on to its children.
    Down = 0,
    /// The receiver also passes them on towards the other members.
    Up = 1,
    /// The sender has all events of the batch.
    Confirmation = 2,
}

impl Hop {
    pub(crate) fn with_age(age: Duration) -> Self {
        Self { age_ms: Some(u32::try_from(age.as_millis()).unwrap_or(u32::MAX)), label: None }
    }

    pub(crate) fn age(self) -> Option<Duration> {
        self.age_ms.map(|ms| Duration::from_millis(ms.into()))
    }
}

/// How an event has reached this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Arrival {
    /// The random part of the event ID.
    pub id: u64,
    /// Whether gossip has missed this node, so that newer events may follow at once.
    pub is_late: bool,
    /// Whether it was sent before this node started.
    pub is_missed: bool,
}

/// The body of an event or a query, or only its length.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Said<B> {
    /// The body.
    Whole(B),
    /// Length of the body in bytes. The body is too long for a datagram, so the receiver fetches it
    /// from the sender by stream.
    Announced(usize),
}

impl<B> Notice<B> {
    /// Maximum number of direct predecessors.
    pub const MAX_AFTER: usize = 8;

    /// Returns an event that this node sends now.
    pub(crate) fn own(stamp: Stamp, after: Arc<[Stamp]>, body: B) -> Self {
        Self { stamp, after, said: Said::Whole(body), hop: Hop::with_age(Duration::ZERO) }
    }
}

impl<B: Body> Notice<B> {
    /// Returns the length of the body in bytes.
    pub fn body_len(&self) -> usize {
        match &self.said {
            Said::Whole(body) => body.wire_len(),
            Said::Announced(len) => *len,
        }
    }

    /// Returns the purpose of the body. An event that is only announced counts as a user event.
    pub(crate) fn purpose(&self) -> Purpose {
        match &self.said {
            Said::Whole(body) => body.purpose(),
            Said::Announced(_) => Purpose::Event,
        }
    }

    /// Returns the event with the length in place of its body.
    pub(crate) fn announced(&self) -> Self {
        Self {
            stamp: self.stamp,
            after: self.after.clone(),
            said: Said::Announced(self.body_len()),
            hop: Hop::default(),
        }
    }
}

/// A hash over the event IDs in a range of Lamport times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Recent {
    /// The sender's Lamport clock.
    pub clock: u64,
    /// Lower bound of the range, exclusive.
    pub above: u64,
    /// Upper bound of the range, inclusive.
    pub upto: u64,
    /// Sum of the hashes of the event IDs. The answer to a join has an empty range, and here the
    /// boot epoch of the joining member's former run, plus 2^32 if that has left; 0 if unknown.
    pub hash: u64,
}
