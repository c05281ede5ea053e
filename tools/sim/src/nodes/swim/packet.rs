//! Packet of the `swim` engine in the simulator: its messages without encoding, and the profiles in
//! them.

use std::ops::Range;

use swim_core::engine::{DigestRef, MemberIdx, Message, NoticeMessage, Outgoing, Profile, Rumor};
use swim_core::{Notice, Recent, Stamp, wire_size};

/// Profile of a simulated member: only whether it reports that its network paths are bad.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Mark(pub bool);

impl Profile for Mark {
    type Address = MemberIdx;
    type Body = u32;

    fn address(&self, of: MemberIdx) -> MemberIdx {
        of
    }

    fn identity(&self, of: MemberIdx) -> u64 {
        ().identity(of)
    }

    fn content(&self) -> u64 {
        u64::from(self.0)
    }

    fn wire_len(&self, with_profile: bool) -> usize {
        let mark = if self.0 && with_profile { MARK } else { 0 };
        ().wire_len(with_profile) + mark
    }

    fn outranks(&self, other: &Self) -> bool {
        self.0 && !other.0
    }

    fn is_degraded(&self) -> bool {
        self.0
    }

    fn marked(&self, degraded: bool) -> Option<Self> {
        Some(Self(degraded))
    }
}

/// Maximum size of the mark in a member's metadata, in bytes.
const MARK: usize = 2 * wire_size::text(swim_core::Member::DEGRADED.len());

/// Message. Its lists are stored in the packet.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Item {
    /// Ping.
    Ping {
        /// Sequence number of the probe.
        seq: u64,
    },
    /// Ack of a ping, by the member itself or through a relay.
    Ack {
        /// Sequence number of the probe.
        seq: u64,
        /// Member that was probed.
        member: Option<MemberIdx>,
    },
    /// Request to ping `target`.
    PingReq {
        /// Sequence number of the probe.
        seq: u64,
        /// Member to ping.
        target: Option<MemberIdx>,
    },
    /// Nack of a relay that has no answer yet.
    Nack {
        /// Sequence number of the probe.
        seq: u64,
        /// Relay that sends it.
        relay: Option<MemberIdx>,
    },
    /// Gossip: range of the packet's rumors.
    Gossip(Range<usize>),
    /// Full view: range of the packet's rumors.
    Sync(Range<usize>),
    /// Request for a full view.
    SyncRequest,
    /// Hash of a view.
    View(u64),
    /// Hashes of all buckets: range of the packet's hashes.
    Buckets(Range<usize>),
    /// Versions of the members of some buckets.
    Versions {
        /// Number of buckets.
        of: u32,
        /// Buckets: range of the packet's numbers.
        buckets: Range<usize>,
        /// Versions of their members: range of the packet's numbers.
        versions: Range<usize>,
    },
    /// Differences between two views.
    Delta {
        /// Records that the receiver lacks: range of the packet's rumors.
        updates: Range<usize>,
        /// Versions that the sender lacks: range of the packet's numbers.
        wanted: Range<usize>,
    },
    /// Message about user events.
    Notice(NoticeItem),
}

/// Message about user events. Its lists are stored in the packet.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum NoticeItem {
    /// Events: range of the packet's notices.
    Tell(Range<usize>),
    /// Request for events: range of the packet's stamps, which are event IDs.
    Fetch(Range<usize>),
    /// Hash of the recently received events.
    Recent(Recent),
    /// IDs of all events received in a time span.
    Held {
        /// Start of the span, exclusive.
        above: u64,
        /// End of the span, inclusive.
        upto: u64,
        /// Event IDs: range of the packet's stamps.
        stamps: Range<usize>,
    },
}

/// Messages in one packet, with their lists.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct SwimPacket {
    /// Messages, in order.
    pub items: Vec<Item>,
    /// Updates of all messages.
    pub rumors: Vec<Rumor>,
    /// Profile of the member of each rumor.
    pub marks: Vec<Mark>,
    /// Hashes of buckets.
    pub hashes: Vec<u64>,
    /// Buckets and versions.
    pub numbers: Vec<u32>,
    /// User events. The body of each is only its length.
    pub notices: Vec<Notice<u32>>,
    /// IDs of the user events that other messages are about.
    pub stamps: Vec<Stamp>,
}

impl SwimPacket {
    /// Removes the contents and keeps the memory.
    pub(super) fn clear(&mut self) {
        self.items.clear();
        self.rumors.clear();
        self.marks.clear();
        self.hashes.clear();
        self.numbers.clear();
        self.notices.clear();
        self.stamps.clear();
    }

    /// Adds a message.
    pub(super) fn add(&mut self, marks: &[Mark], message: &Outgoing<'_>) {
        let rumors = match message {
            Message::Gossip(rumors) | Message::Sync(rumors) => *rumors,
            Message::Delta { updates, .. } => *updates,
            _ => &[],
        };
        self.marks.extend(rumors.iter().map(|rumor| marks[rumor.member.0 as usize]));
        let item = match *message {
            Message::Ping { seq } => Item::Ping { seq },
            // Network coordinates are off.
            Message::Ack { seq, member, .. } => Item::Ack { seq, member },
            Message::PingReq { seq, target } => Item::PingReq { seq, target },
            Message::Nack { seq, relay } => Item::Nack { seq, relay },
            Message::Gossip(rumors) => Item::Gossip(append(&mut self.rumors, rumors)),
            Message::Sync(rumors) => Item::Sync(append(&mut self.rumors, rumors)),
            Message::SyncRequest => Item::SyncRequest,
            Message::Digest(DigestRef::View(hash)) => Item::View(hash),
            Message::Digest(DigestRef::Buckets(hashes)) => {
                Item::Buckets(append(&mut self.hashes, hashes))
            }
            Message::Digest(DigestRef::Versions { of, buckets, versions }) => Item::Versions {
                of,
                buckets: append(&mut self.numbers, buckets),
                versions: append(&mut self.numbers, versions),
            },
            Message::Delta { updates, wanted } => Item::Delta {
                updates: append(&mut self.rumors, updates),
                wanted: append(&mut self.numbers, wanted),
            },
        };
        self.items.push(item);
    }

    /// Adds a message about user events. Answers to queries are not simulated.
    pub(super) fn add_notices(&mut self, message: &NoticeMessage<'_, u32>) {
        let item = match *message {
            NoticeMessage::Tell(notices) => NoticeItem::Tell(append(&mut self.notices, notices)),
            NoticeMessage::Fetch(stamps) => NoticeItem::Fetch(append(&mut self.stamps, stamps)),
            NoticeMessage::Recent(recent) => NoticeItem::Recent(recent),
            NoticeMessage::Held { above, upto, stamps } => {
                NoticeItem::Held { above, upto, stamps: append(&mut self.stamps, stamps) }
            }
            NoticeMessage::Answer(_) => return,
        };
        self.items.push(Item::Notice(item));
    }

    /// Returns a message about user events as the receiver sees it.
    pub(super) fn notice_message(&self, item: &NoticeItem) -> NoticeMessage<'_, u32> {
        match item {
            NoticeItem::Tell(at) => NoticeMessage::Tell(&self.notices[at.clone()]),
            NoticeItem::Fetch(at) => NoticeMessage::Fetch(&self.stamps[at.clone()]),
            NoticeItem::Recent(recent) => NoticeMessage::Recent(*recent),
            NoticeItem::Held { above, upto, stamps } => {
                let stamps = &self.stamps[stamps.clone()];
                NoticeMessage::Held { above: *above, upto: *upto, stamps }
            }
        }
    }
}

fn append<T: Clone>(list: &mut Vec<T>, more: &[T]) -> Range<usize> {
    let start = list.len();
    list.extend_from_slice(more);
    start..list.len()
}
