//! Messages of the engine. They name members by index and borrow their lists.

use std::fmt::Debug;

use crate::config::MAX_ACCUSERS;
use crate::coordinate::Coordinate;
use crate::event_envelope::{Notice, Recent, Stamp};
use crate::member::{Incarnation, MemberState};
use crate::user_event::Decline;

/// Index of a member, assigned by the caller. Tables are indexed by it, so indices must be dense.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct MemberIdx(pub u32);

/// Distinct accusers of one suspect, each with its local health when it accused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Accusers {
    members: [u32; MAX_ACCUSERS],
    health: [u8; MAX_ACCUSERS],
    len: u8,
}

impl Accusers {
    /// One accuser.
    pub fn one(member: MemberIdx, health: u8) -> Self {
        let mut accusers = Self::default();
        accusers.insert(member, health);
        accusers
    }

    /// Number of accusers.
    pub fn len(&self) -> usize {
        usize::from(self.len)
    }

    /// Returns true if there is no accuser.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Adds an accuser. Returns false if it is already one, or if the list is full.
    pub fn insert(&mut self, member: MemberIdx, health: u8) -> bool {
        if self.contains(member) || self.len() == MAX_ACCUSERS {
            return false;
        }
        self.members[self.len()] = member.0;
        self.health[self.len()] = health;
        self.len += 1;
        true
    }

    /// Removes an accuser.
    pub fn remove(&mut self, member: MemberIdx) {
        let Some(at) = self.iter().position(|(held, _)| held == member) else { return };
        self.members.copy_within(at + 1.., at);
        self.health.copy_within(at + 1.., at);
        self.len -= 1;
    }

    /// Keeps the accusers for which `holds` returns true.
    pub fn retain(&mut self, holds: impl Fn(MemberIdx) -> bool) {
        let before = *self;
        for (member, _) in before.iter().filter(|(member, _)| !holds(*member)) {
            self.remove(member);
        }
    }

    /// Returns true if `member` is an accuser.
    pub fn contains(&self, member: MemberIdx) -> bool {
        self.members[..self.len()].contains(&member.0)
    }

    /// The accusers in the order in which they were added, each with its local health.
    pub fn iter(&self) -> impl Iterator<Item = (MemberIdx, u8)> + '_ {
        (0..self.len()).map(|i| (MemberIdx(self.members[i]), self.health[i]))
    }
}

/// The way in which a member [`Left`](MemberState::Left). At one incarnation, the later variants
/// take precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Removal {
    /// It left by itself.
    #[default]
    No,
    /// It was forced to leave. No member tries to reconnect to it.
    Removed,
    /// It was forced to leave and is not shown any more.
    Pruned,
}

/// An update about a member, without its profile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Rumor {
    /// The subject.
    pub member: MemberIdx,
    /// The reported state.
    pub state: MemberState,
    /// The incarnation at which the member has this state.
    pub incarnation: Incarnation,
    /// Gossip rounds since the update was made, up to 255; `None` if the sender did not send the
    /// age.
    pub age: Option<u8>,
    /// True if the message includes the member's profile.
    pub with_profile: bool,
    /// The accusers of a suspect. If there are none, the sender counts as one. For a forced leave,
    /// the member that ordered it.
    pub accusers: Accusers,
    /// The kind of leave, if the member left.
    pub removal: Removal,
}

/// A received update.
#[derive(Debug, Clone)]
pub struct Update<P> {
    /// The update.
    pub rumor: Rumor,
    /// The profile, if the sender included it. It may be left out if it is the one that this node
    /// has. The engine takes it when it accepts the update.
    pub profile: Option<P>,
}

/// A message. `U` is a list of [`Rumor`]s when it is sent and of [`Update`]s when it is received.
#[derive(Debug)]
pub enum Message<'a, U> {
    /// Asks for an ack.
    Ping {
        /// The sequence number, chosen by the sender.
        seq: u64,
    },
    /// Answers a ping, or a request to ping `member`.
    Ack {
        /// The sequence number of the ping or the request.
        seq: u64,
        /// The member that is alive; `None` if this node does not know its name.
        member: Option<MemberIdx>,
        /// The sender's network coordinate. Only some acks have one.
        coordinate: Option<Coordinate>,
    },
    /// Asks the receiver to ping `target`.
    PingReq {
        /// The sequence number, chosen by the sender.
        seq: u64,
        /// The member to ping; `None` if this node does not know its name.
        target: Option<MemberIdx>,
    },
    /// Reports that the target of a request has not answered so far.
    Nack {
        /// The sequence number of the request.
        seq: u64,
        /// The relay; `None` if this node does not know its name.
        relay: Option<MemberIdx>,
    },
    /// Gossiped updates.
    Gossip(U),
    /// All records of the sender.
    Sync(U),
    /// Asks for a `Sync`.
    SyncRequest,
    /// Hashes of the sender's live members.
    Digest(DigestRef<'a>),
    /// The differences between two views.
    Delta {
        /// Records that the receiver lacks.
        updates: U,
        /// Versions that the sender lacks.
        wanted: &'a [u32],
    },
}

/// A message about user events and queries.
#[derive(Debug)]
pub enum NoticeMessage<'a, B> {
    /// Gossips events and queries.
    Tell(&'a [Notice<B>]),
    /// Requests the complete events and queries with these IDs.
    Fetch(&'a [Stamp]),
    /// One hash over the latest events and queries of the sender.
    Recent(Recent),
    /// The IDs of all events and queries that the sender has from a range of times.
    Held {
        /// Start of the range, exclusive.
        above: u64,
        /// End of the range, inclusive.
        upto: u64,
        /// The IDs.
        stamps: &'a [Stamp],
    },
    /// Acknowledges or answers a query.
    Answer(Answer<'a>),
}

/// The answer of a member to a query.
#[derive(Debug, Clone, Copy)]
pub struct Answer<'a> {
    /// The random `id` in the query's event ID.
    pub query: u64,
    /// The member that answers; `None` if this node does not know its name.
    pub from: Option<MemberIdx>,
    /// The member that asked; `None` if this node does not know its name.
    pub to: Option<MemberIdx>,
    /// True if the receiver must forward the answer to `to`.
    pub relay: bool,
    /// The content.
    pub response: Response<'a>,
}

/// The content of an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Response<'a> {
    /// The query was received.
    Heard,
    /// The answer of the member's application.
    Answer(&'a [u8]),
    /// The member will not answer.
    Declined(Decline),
}

/// A message to be sent. The driver adds the profiles.
pub type Outgoing<'a> = Message<'a, &'a [Rumor]>;
/// A received message.
pub type Incoming<'a, P> = Message<'a, &'a mut [Update<P>]>;

/// A borrowed [`Digest`](crate::Digest).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DigestRef<'a> {
    /// The hash of the whole view.
    View(u64),
    /// A hash per bucket.
    Buckets(&'a [u64]),
    /// Versions of the members in some buckets.
    Versions {
        /// Total number of buckets in the view.
        of: u32,
        /// The buckets that are listed.
        buckets: &'a [u32],
        /// The versions of the sender's members in these buckets.
        versions: &'a [u32],
    },
}

/// The source of a message.
#[derive(Debug, Clone, Copy)]
pub struct Source<A> {
    /// The member that has this address, if there is one.
    pub member: Option<MemberIdx>,
    /// The address for answers.
    pub address: A,
}

/// The destination of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dest<A> {
    /// A member at its present address.
    Member(MemberIdx),
    /// An address, whether or not a member has it.
    Address(A),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accusers_are_distinct_limited_and_ordered() {
        let mut accusers = Accusers::default();
        let inserted = [1, 2, 1, 3, 4, 5].map(|member| accusers.insert(MemberIdx(member), 0));
        assert_eq!(inserted, [true, true, false, true, true, false]);
        accusers.remove(MemberIdx(2));
        accusers.remove(MemberIdx(9));
        assert!(accusers.insert(MemberIdx(6), 7));
        accusers.remove(MemberIdx(3));
        assert!(accusers.insert(MemberIdx(8), 5));
        let held = |accusers: &Accusers| -> Vec<_> {
            accusers.iter().map(|(member, health)| (member.0, health)).collect()
        };
        assert_eq!(held(&accusers), [(1, 0), (4, 0), (6, 7), (8, 5)]);
        accusers.remove(MemberIdx(1));
        assert_eq!(held(&accusers), [(4, 0), (6, 7), (8, 5)]);
    }
}
