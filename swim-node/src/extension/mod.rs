//! Gossip data of your own: an [`Extension`] exchanges frames with the members that run it too.
//!
//! A frame is any bytes. Frames are encrypted like all traffic, and come only from live members at
//! validated addresses. Like datagrams, they can be lost, repeated or reordered.
//! `examples/counter.rs` of `swim-cluster` is a replicated counter.
//!
//! # Guarantees
//!
//! - A node sends frames only to members that have announced the extension. Members without it
//!   stay in the cluster, and receive none.
//! - Frames have limits of their own, and leave the streams for probes and joins free. A slow or
//!   frozen member delays no frame to another member.
//! - Without certificates, a frame shows only the address of its sender. By stream, it comes from
//!   that host, or from a process that answers at that address. So members on one host can use each
//!   other's names.
//! - An extension that panics is stopped, and the node goes on.
//! - An extension runs on the thread of its node. A call that blocks delays probes too.
//!
//! A node has at most eight extensions, apart from the
//! [optional](crate::Config::optional_extensions) ones. The methods of [`Context`] state the other
//! limits.

pub(crate) mod announcement;
pub(crate) mod calls;
mod context;
pub(crate) mod parcel;
pub(crate) mod path;
mod peers;
pub(crate) mod runner;

use std::any::Any;
use std::fmt;
use std::time::Instant;

use bytes::BytesMut;
use swim_core::MemberId;

use crate::api::event::MemberEvent;
pub use crate::packet::links::transfer::Transfer;
pub use announcement::ExtensionError;
pub use context::{Context, SendError};
pub use path::Need;

/// Announces that a node has links.
pub(crate) const LINKS: ExtensionId =
    ExtensionId::numbered("swim.links.v1", crate::packet::links::packet::NUMBER);
/// Announces the second revision of the frames, which wire format 1 negotiates.
pub(crate) const REVISION: ExtensionId = ExtensionId::numbered("swim.revision.2", 2);
/// The questions about unlisted members.
pub(crate) const UNLISTED: ExtensionId = ExtensionId::numbered("swim.unlisted.v1", 3);

/// A protocol that runs beside membership, without I/O of its own.
pub trait Extension: Any + Send {
    /// Returns the ID, which is the same on all members. It is read once.
    fn id(&self) -> ExtensionId;

    /// Handles a frame of another member. The bytes can be anything.
    fn on_frame(&mut self, cx: &mut Context<'_>, from: &MemberId, frame: &[u8]);

    /// Handles a change of any member. [`Context::members`] shows it already. The start of this
    /// node itself is no change.
    fn on_member(&mut self, _cx: &mut Context<'_>, _event: &MemberEvent) {}

    /// Follows the calls of `on_member` for one input, which can have thousands of events.
    #[doc(hidden)]
    fn after_members(&mut self, _cx: &mut Context<'_>) {}

    /// Appends a frame of at most `room` bytes to `out`, or nothing. The frame travels in a
    /// datagram that goes to this member anyway. A longer frame is dropped. Several extensions take
    /// turns at being first.
    fn fill(&mut self, _to: &MemberId, _room: usize, _out: &mut BytesMut) {}

    /// Returns false while [`fill`](Self::fill) would append nothing for any member. The node then
    /// saves the search for the receiver of each datagram.
    fn has_fill(&self) -> bool {
        true
    }

    /// Does periodic work. It is called when the node starts, and then at the time that it has
    /// returned or that [`Context::wake_at`] has set, but at most once a millisecond.
    fn on_timeout(&mut self, _cx: &mut Context<'_>) -> Option<Instant> {
        None
    }

    /// Handles the start of a graceful leave. The node is still a member, and exchanges frames.
    fn on_leave(&mut self, _cx: &mut Context<'_>) {}

    /// Returns true to delay the leave message, after which no member accepts a frame of this node.
    /// It is called after [`on_leave`](Self::on_leave) and each later input, until the node has no
    /// unfinished work or its [time](crate::Config::leave_timeout) is over.
    fn has_unfinished_work(&self, _cx: &Context<'_>) -> bool {
        false
    }

    /// Calls `visit` with the name, the entries or bytes, and the limit of each bounded table.
    ///
    /// For simulators; not part of the stable API.
    #[doc(hidden)]
    #[cfg(feature = "model")]
    fn visit_tables(&self, _visit: &mut dyn FnMut(&'static str, usize, usize)) {}
}

/// Identifies an extension among the members, by a 32-bit hash of its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ExtensionId {
    name: &'static str,
    number: u32,
    /// Whether the extension limits its unanswered datagrams itself, and needs no rate limit.
    has_window: bool,
    /// Whether the extension is a part of the node, which must not go on without it.
    is_essential: bool,
}

/// FNV-1a, which is the same in every release.
#[doc(hidden)]
pub const fn hash_name(name: &str) -> u32 {
    let (mut hash, mut index) = (0x811c_9dc5_u32, 0);
    while index < name.len() {
        hash = (hash ^ name.as_bytes()[index] as u32).wrapping_mul(0x0100_0193);
        index += 1;
    }
    hash
}

impl ExtensionId {
    /// Creates the ID for a name, such as `acme.counter.v1`. Change the name when older versions of
    /// the extension cannot read its frames. Names that begin with `swim.` belong to this project.
    pub const fn new(name: &'static str) -> Self {
        Self::numbered(name, hash_name(name))
    }

    /// A small number takes two bytes in each record of the member, and a hash nine.
    const fn numbered(name: &'static str, number: u32) -> Self {
        Self { name, number, has_window: false, is_essential: false }
    }

    pub(crate) const fn with_window(self) -> Self {
        Self { has_window: true, ..self }
    }

    pub(crate) const fn essential(self) -> Self {
        Self { is_essential: true, ..self }
    }
}

impl fmt::Display for ExtensionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
