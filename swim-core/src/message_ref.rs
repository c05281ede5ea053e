//! Borrowed messages: the names, lists and metadata stay in the packet, the owned message or the
//! member table that they come from.

use std::collections::HashMap;
use std::fmt;
use std::net::SocketAddr;
use std::time::Instant;

use crate::coordinate::Coordinate;
use crate::event_envelope::{Notice, Recent, Stamp};
use crate::member::{Incarnation, Member, MemberId, MemberState};
use crate::message::{Accusation, Digest, GossipMessage, MemberUpdate, Reachability, Signature};
use crate::metadata::{Metadata, NextEntry};
use crate::user_event::{Decline, UserNotice};

/// A [`GossipMessage`] that borrows its content. The variants and fields have the same meaning.
/// Each member of a `Sync` must have an address.
#[derive(Debug, Clone, Copy)]
#[expect(missing_docs, reason = "`GossipMessage` documents the variants and fields")]
pub enum MessageRef<'a> {
    Ping {
        seq: u64,
        from: &'a str,
    },
    Ack {
        seq: u64,
        from: &'a str,
    },
    PingReq {
        seq: u64,
        from: &'a str,
        target: &'a str,
    },
    Gossip {
        updates: Updates<'a>,
    },
    Sync {
        members: Updates<'a>,
    },
    SyncRequest {
        from: &'a str,
    },
    Nack {
        seq: u64,
        from: &'a str,
    },
    LocatedAck {
        seq: u64,
        from: &'a str,
        coordinate: Coordinate,
    },
    Evidence {
        ages: &'a [u8],
        accusations: &'a [Accusation],
    },
    Digest {
        digest: &'a Digest,
    },
    Delta {
        updates: Updates<'a>,
        wanted: &'a [u32],
    },
    Notices {
        notices: &'a [Notice<UserNotice>],
    },
    Fetch {
        stamps: &'a [Stamp],
    },
    Recent {
        recent: Recent,
    },
    Held {
        from: &'a str,
        above: u64,
        upto: u64,
        stamps: &'a [Stamp],
    },
    QueryAnswer {
        query: u64,
        from: &'a str,
        to: &'a str,
        relay: bool,
        payload: Option<&'a [u8]>,
        declined: Option<Decline>,
    },
    Reachability {
        node: &'a str,
        address: SocketAddr,
        incarnation: Incarnation,
        answer: Option<Reachability>,
    },
    Signatures {
        signatures: &'a [Signature],
    },
}

impl<'a> From<&'a GossipMessage> for MessageRef<'a> {
    fn from(message: &'a GossipMessage) -> Self {
        match message {
            GossipMessage::Ping { seq, from } => Self::Ping { seq: *seq, from: &from.0 },
            GossipMessage::Ack { seq, from } => Self::Ack { seq: *seq, from: &from.0 },
            GossipMessage::PingReq { seq, from, target } => {
                Self::PingReq { seq: *seq, from: &from.0, target: &target.0 }
            }
            GossipMessage::Gossip { updates } => Self::Gossip { updates: updates[..].into() },
            GossipMessage::Sync { members } => Self::Sync { members: members[..].into() },
            GossipMessage::SyncRequest { from } => Self::SyncRequest { from: &from.0 },
            GossipMessage::Nack { seq, from } => Self::Nack { seq: *seq, from: &from.0 },
            GossipMessage::LocatedAck { seq, from, coordinate } => {
                Self::LocatedAck { seq: *seq, from: &from.0, coordinate: *coordinate }
            }
            GossipMessage::Evidence { ages, accusations } => Self::Evidence { ages, accusations },
            GossipMessage::Digest { digest } => Self::Digest { digest },
            GossipMessage::Delta { updates, wanted } => {
                Self::Delta { updates: updates[..].into(), wanted }
            }
            GossipMessage::Notices { notices } => Self::Notices { notices },
            GossipMessage::Fetch { stamps } => Self::Fetch { stamps },
            GossipMessage::Recent { recent } => Self::Recent { recent: *recent },
            GossipMessage::Held { from, above, upto, stamps } => {
                Self::Held { from: &from.0, above: *above, upto: *upto, stamps }
            }
            GossipMessage::QueryAnswer { query, from, to, relay, payload, declined } => {
                let (query, relay, declined) = (*query, *relay, *declined);
                let (from, to, payload) = (&from.0, &to.0, payload.as_deref());
                Self::QueryAnswer { query, from, to, relay, payload, declined }
            }
            GossipMessage::Reachability { node, address, incarnation, answer } => {
                let (address, incarnation, answer) = (*address, *incarnation, *answer);
                Self::Reachability { node: &node.0, address, incarnation, answer }
            }
            GossipMessage::Signatures { signatures } => Self::Signatures { signatures },
        }
    }
}

impl MessageRef<'_> {
    /// Copies the message. The members of a `Sync` must have addresses; others are left out.
    pub fn to_message(self) -> GossipMessage {
        match self {
            Self::Ping { seq, from } => GossipMessage::Ping { seq, from: from.into() },
            Self::Ack { seq, from } => GossipMessage::Ack { seq, from: from.into() },
            Self::PingReq { seq, from, target } => {
                GossipMessage::PingReq { seq, from: from.into(), target: target.into() }
            }
            Self::Gossip { updates } => GossipMessage::Gossip { updates: updates.to_updates() },
            Self::Sync { members } => GossipMessage::Sync { members: members.to_members() },
            Self::SyncRequest { from } => GossipMessage::SyncRequest { from: from.into() },
            Self::Nack { seq, from } => GossipMessage::Nack { seq, from: from.into() },
            Self::LocatedAck { seq, from, coordinate } => {
                GossipMessage::LocatedAck { seq, from: from.into(), coordinate }
            }
            Self::Evidence { ages, accusations } => {
                GossipMessage::Evidence { ages: ages.to_vec(), accusations: accusations.to_vec() }
            }
            Self::Digest { digest } => GossipMessage::Digest { digest: digest.clone() },
            Self::Delta { updates, wanted } => {
                GossipMessage::Delta { updates: updates.to_updates(), wanted: wanted.to_vec() }
            }
            Self::Notices { notices } => GossipMessage::Notices { notices: notices.to_vec() },
            Self::Fetch { stamps } => GossipMessage::Fetch { stamps: stamps.to_vec() },
            Self::Recent { recent } => GossipMessage::Recent { recent },
            Self::Held { from, above, upto, stamps } => {
                GossipMessage::Held { from: from.into(), above, upto, stamps: stamps.to_vec() }
            }
            Self::QueryAnswer { query, from, to, relay, payload, declined } => {
                let (from, to, payload) = (from.into(), to.into(), payload.map(<[u8]>::to_vec));
                GossipMessage::QueryAnswer { query, from, to, relay, payload, declined }
            }
            Self::Reachability { node, address, incarnation, answer } => {
                GossipMessage::Reachability { node: node.into(), address, incarnation, answer }
            }
            Self::Signatures { signatures } => {
                GossipMessage::Signatures { signatures: signatures.to_vec() }
            }
        }
    }
}

/// A borrowed list of updates.
#[derive(Clone, Copy)]
pub struct Updates<'a>(List<'a>);

#[derive(Clone, Copy)]
enum List<'a> {
    Borrowed(&'a [UpdateRef<'a>]),
    Updates(&'a [MemberUpdate]),
    Members(&'a [Member]),
    Other(&'a dyn UpdateList),
}

/// A list that creates each update when it is read.
pub(crate) trait UpdateList: Sync {
    /// Returns the number of updates.
    fn count(&self) -> usize;
    /// Returns an update by its index, which is below [`count`](Self::count).
    fn at(&self, index: usize) -> UpdateRef<'_>;
    /// Returns when the record of this member last changed, if it is known.
    fn last_update(&self, index: usize) -> Option<Instant>;
}

impl fmt::Debug for Updates<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<'a> From<&'a [UpdateRef<'a>]> for Updates<'a> {
    fn from(updates: &'a [UpdateRef<'a>]) -> Self {
        Self(List::Borrowed(updates))
    }
}

impl<'a> From<&'a [MemberUpdate]> for Updates<'a> {
    fn from(updates: &'a [MemberUpdate]) -> Self {
        Self(List::Updates(updates))
    }
}

impl<'a> From<&'a [Member]> for Updates<'a> {
    fn from(members: &'a [Member]) -> Self {
        Self(List::Members(members))
    }
}

impl<'a> Updates<'a> {
    pub(crate) fn of_list(updates: &'a dyn UpdateList) -> Self {
        Self(List::Other(updates))
    }

    /// Returns the number of updates.
    pub fn len(self) -> usize {
        match self.0 {
            List::Borrowed(updates) => updates.len(),
            List::Updates(updates) => updates.len(),
            List::Members(members) => members.len(),
            List::Other(updates) => updates.count(),
        }
    }

    /// Returns true if there is no update.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// Returns the updates in their order.
    #[inline]
    pub fn iter(self) -> impl ExactSizeIterator<Item = UpdateRef<'a>> + Clone {
        (0..self.len()).map(move |index| match self.0 {
            List::Borrowed(updates) => updates[index],
            List::Updates(updates) => UpdateRef::from(&updates[index]),
            List::Members(members) => UpdateRef::from(&members[index]),
            List::Other(updates) => updates.at(index),
        })
    }

    /// Calls `f` for each update. Unlike [`iter`](Self::iter), this does not copy them.
    #[inline]
    pub fn for_each(self, mut f: impl FnMut(&UpdateRef<'a>)) {
        for index in 0..self.len() {
            // One call of `f`, so that it is inlined.
            let update = match self.0 {
                List::Borrowed(updates) => &updates[index],
                List::Updates(updates) => &UpdateRef::from(&updates[index]),
                List::Members(members) => &UpdateRef::from(&members[index]),
                List::Other(updates) => &updates.at(index),
            };
            f(update);
        }
    }

    fn to_updates(self) -> Vec<MemberUpdate> {
        self.iter().map(UpdateRef::to_update).collect()
    }

    fn to_members(self) -> Vec<Member> {
        if let List::Members(members) = self.0 {
            return members.to_vec();
        }
        let now = crate::clock::time_of_arrival();
        let last_update = |index| match self.0 {
            List::Other(updates) => updates.last_update(index).unwrap_or(now),
            _ => now,
        };
        let member = |(index, update): (usize, UpdateRef<'_>)| {
            Some(Member {
                id: update.id.into(),
                address: update.address?,
                state: update.state,
                incarnation: update.incarnation,
                metadata: update.metadata.map(MetadataRef::to_map).unwrap_or_default(),
                last_update: last_update(index),
            })
        };
        self.iter().enumerate().filter_map(member).collect()
    }
}

/// A [`MemberUpdate`] that borrows its name and metadata.
#[derive(Debug, Clone, Copy)]
pub struct UpdateRef<'a> {
    /// The member.
    pub id: &'a str,
    /// The state that is reported.
    pub state: MemberState,
    /// The incarnation at which the member has this state.
    pub incarnation: Incarnation,
    /// Its address; `None` keeps the known one.
    pub address: Option<SocketAddr>,
    /// Its complete metadata; `None` keeps the known metadata.
    pub metadata: Option<MetadataRef<'a>>,
}

impl<'a> From<&'a MemberUpdate> for UpdateRef<'a> {
    fn from(update: &'a MemberUpdate) -> Self {
        Self {
            id: &update.id.0,
            state: update.state,
            incarnation: update.incarnation,
            address: update.address,
            metadata: update.metadata.as_ref().map(MetadataRef::from),
        }
    }
}

impl<'a> From<&'a Member> for UpdateRef<'a> {
    fn from(member: &'a Member) -> Self {
        Self {
            id: &member.id.0,
            state: member.state,
            incarnation: member.incarnation,
            address: Some(member.address),
            metadata: Some(MetadataRef::from(&member.metadata)),
        }
    }
}

impl UpdateRef<'_> {
    /// Copies the update.
    pub fn to_update(self) -> MemberUpdate {
        MemberUpdate {
            id: MemberId::from(self.id),
            state: self.state,
            incarnation: self.incarnation,
            address: self.address,
            metadata: self.metadata.map(MetadataRef::to_map),
        }
    }
}

/// Borrowed metadata: a map, a stored [`Metadata`], or entries that are still encoded.
#[derive(Debug, Clone, Copy)]
pub struct MetadataRef<'a>(Entries<'a>);

#[derive(Debug, Clone, Copy)]
enum Entries<'a> {
    Map(&'a HashMap<String, String>),
    One(&'a str, &'a str),
    Stored(&'a Metadata),
    Encoded(&'a [u8], NextEntry),
}

impl<'a> From<&'a HashMap<String, String>> for MetadataRef<'a> {
    fn from(metadata: &'a HashMap<String, String>) -> Self {
        Self(Entries::Map(metadata))
    }
}

impl<'a> From<&'a Metadata> for MetadataRef<'a> {
    fn from(metadata: &'a Metadata) -> Self {
        Self(Entries::Stored(metadata))
    }
}

impl From<MetadataRef<'_>> for Metadata {
    fn from(metadata: MetadataRef<'_>) -> Self {
        let pairs = Vec::from_iter(metadata.iter());
        if pairs.is_sorted_by(|one, next| one.0 < next.0) {
            Self::from_sorted(&pairs, metadata.as_encoded())
        } else {
            Self::from_iter(pairs)
        }
    }
}

impl<'a> MetadataRef<'a> {
    /// Returns metadata with one entry.
    pub(crate) fn one(key: &'a str, value: &'a str) -> Self {
        Self(Entries::One(key, value))
    }

    /// Returns metadata in the encoding of a codec. `next` is called whenever it is read.
    pub const fn encoded(entries: &'a [u8], next: NextEntry) -> Self {
        Self(Entries::Encoded(entries, next))
    }

    /// Returns the entries in any order. If a key is repeated, the last value counts.
    pub fn iter(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let (mut map, mut one, mut stored, mut encoded) = (None, None, None, None);
        match self.0 {
            Entries::Map(metadata) => map = Some(metadata.iter()),
            Entries::One(key, value) => one = Some((key, value)),
            Entries::Stored(metadata) => stored = Some(metadata.iter()),
            Entries::Encoded(entries, next) => encoded = Some((entries, next)),
        }
        std::iter::from_fn(move || {
            if let Some((entries, next)) = &mut encoded {
                return next(entries);
            }
            if let Some(stored) = &mut stored {
                return stored.next();
            }
            let entry = map.as_mut()?.next();
            entry.map(|(key, value)| (key.as_str(), value.as_str()))
        })
        .chain(one)
    }

    /// Returns true if there is no entry.
    #[inline]
    pub fn is_empty(self) -> bool {
        match self.0 {
            Entries::Map(metadata) => metadata.is_empty(),
            Entries::One(..) => false,
            Entries::Stored(metadata) => metadata.is_empty(),
            Entries::Encoded(mut entries, next) => {
                entries.is_empty() || next(&mut entries).is_none()
            }
        }
    }

    /// Returns the value of a key.
    pub fn get(self, key: &str) -> Option<&'a str> {
        match self.0 {
            Entries::Map(metadata) => metadata.get(key).map(String::as_str),
            Entries::Stored(metadata) => metadata.get(key),
            _ => self.iter().filter(|(name, _)| *name == key).last().map(|(_, value)| value),
        }
    }

    /// Copies the entries to a map.
    pub fn to_map(self) -> HashMap<String, String> {
        match self.0 {
            Entries::Map(metadata) => metadata.clone(),
            _ => self.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
        }
    }

    /// Returns the entries as a codec has passed them to [`encoded`](Self::encoded), if it has
    /// passed this `next` too. Their keys are sorted, and they are no longer than
    /// [`metadata_len`](crate::metadata_len).
    ///
    /// A peer has chosen these bytes. A codec that sends them on should pass this `next` only with
    /// bytes that it would write itself.
    ///
    /// `None` means only that the codec has to encode the entries itself.
    #[inline]
    pub fn as_received(self, next: NextEntry) -> Option<&'a [u8]> {
        let Entries::Stored(stored) = self.0 else { return None };
        let (bytes, reader) = stored.encoded()?;
        std::ptr::fn_addr_eq(reader, next).then_some(bytes)
    }

    #[inline]
    pub(crate) fn as_encoded(self) -> Option<(&'a [u8], NextEntry)> {
        match self.0 {
            Entries::Encoded(bytes, next) => Some((bytes, next)),
            _ => None,
        }
    }

    /// Returns true if the entries are those of `stored`. This is exact for a map, and for entries
    /// without repeated keys that are sorted by key. Otherwise it may return false for equal ones.
    #[inline]
    pub(crate) fn is_surely(self, stored: &Metadata) -> bool {
        match self.0 {
            Entries::Encoded([], _) => stored.is_empty(),
            Entries::Encoded(bytes, next) => {
                MetadataRef::from(stored).as_received(next) == Some(bytes)
                    || self.has_entries_of(stored)
            }
            _ => self.has_entries_of(stored),
        }
    }

    fn has_entries_of(self, stored: &Metadata) -> bool {
        let Entries::Map(map) = self.0 else { return self.iter().eq(stored.iter()) };
        let is_in_map = |(key, value)| self.get(key) == Some(value);
        map.len() == stored.len() && stored.iter().all(is_in_map)
    }
}
