//! The stored form of a member. Its [`Member`] is made only for a caller who asks for that.

use std::net::SocketAddr;
use std::sync::OnceLock;
use std::time::Instant;

use crate::hash::{FNV_BASIS, fnv, mix};
use crate::member::{Incarnation, Member, MemberId, MemberState};
use crate::message_ref::{MetadataRef, UpdateRef};
use crate::metadata::Metadata;
use crate::term::{StandbyMark, Term};

/// One member as the protocol stores it; from [`record`](crate::GossipProtocol::record). It has the
/// fields of a [`Member`], but shares its metadata.
#[derive(Debug)]
#[non_exhaustive]
pub struct MemberRecord {
    /// Its name.
    pub id: MemberId,
    /// The address at which it receives datagrams and streams.
    pub address: SocketAddr,
    /// Its state.
    pub state: MemberState,
    /// The incarnation at which it has this state.
    pub incarnation: Incarnation,
    /// Its metadata, set by the member itself.
    pub metadata: Metadata,
    /// Time of the last change to this record on this node's clock. It is not sent to others.
    pub last_update: Instant,
    /// A hash of the name that is the same on every node.
    identity: u64,
    member: OnceLock<Box<Member>>,
}

impl MemberRecord {
    /// Creates the record of the member in an update, with this address and metadata.
    #[inline]
    pub(crate) fn new(
        update: &UpdateRef<'_>,
        address: SocketAddr,
        metadata: Metadata,
        now: Instant,
    ) -> Self {
        Self {
            id: update.id.into(),
            address,
            state: update.state,
            incarnation: update.incarnation,
            metadata,
            last_update: now,
            identity: mix(fnv(FNV_BASIS, update.id.as_bytes())),
            member: OnceLock::new(),
        }
    }

    /// Stores this node's own record.
    pub(crate) fn from_member(member: &Member) -> Self {
        let metadata = MetadataRef::from(&member.metadata).into();
        Self::new(&member.into(), member.address, metadata, member.last_update)
    }

    /// Returns the record as a [`Member`]. The first call copies the name and the metadata, and the
    /// record keeps that copy.
    #[inline]
    pub fn member(&self) -> &Member {
        self.member.get_or_init(|| {
            let Self { address, state, incarnation, last_update, .. } = *self;
            let (id, metadata) = (self.id.clone(), self.metadata.to_map());
            Box::new(Member { id, address, state, incarnation, metadata, last_update })
        })
    }

    /// Returns true if the member is in standby: it counts for a quorum, but owns no keys and does
    /// not lead. A node of `swim-node` can set that.
    pub fn is_standby(&self) -> bool {
        self.standby_mark() == StandbyMark::On
    }

    #[doc(hidden)]
    #[inline]
    pub fn standby_mark(&self) -> StandbyMark {
        self.term().mark
    }

    #[inline]
    pub(crate) fn term(&self) -> Term<'_> {
        Term::parse(self.metadata.get(Member::TERM))
    }

    /// Returns true if the member reports that its own network paths are bad.
    pub fn is_degraded(&self) -> bool {
        self.metadata.get(Member::DEGRADED).is_some()
    }

    pub(crate) fn identity(&self) -> u64 {
        self.identity
    }

    /// Changes all that can change in place. A new address or new metadata makes a new record.
    pub(crate) fn set(&mut self, state: MemberState, incarnation: Incarnation, now: Instant) {
        (self.state, self.incarnation, self.last_update) = (state, incarnation, now);
        if let Some(member) = self.member.get_mut() {
            (member.state, member.incarnation, member.last_update) = (state, incarnation, now);
        }
    }
}
