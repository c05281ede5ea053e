//! Messages between members. They refer to members by name.
//!
//! The first six kinds are plain SWIM and anti-entropy. The other kinds carry data for which the
//! first six have no fields.

// These files of the repository have a part for each kind of message:
//
// - `proto/swim/v1/swim.proto`: the schema. After a change, run
//   `GENERATE=1 cargo test -p swim-wire --test it generated`.
// - `swim-core/src/engine/message.rs`: the variant with indices in place of names. It exists only
//   if the engine handles the kind itself. `protocol/dispatch.rs` translates to it.
// - `swim-wire/src/message/`: the encoder and the decoder.
// - `swim-node/src/packet/rules.rs`: its cost, the sources that may send it, and whether it goes by
//   datagram or stream.
// - `swim-wire/tests/it/common/schema.rs`: the comparison with the codec that prost generates.
// - `swim-wire/src/conformance/messages.rs`, `tools/fuzz/src/choices.rs`: random messages.
// - `swim-wire/tests/it/golden.rs`, `swim-wire/testdata/v1.txt`: a recorded packet, which shows any
//   change of the wire format.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::coordinate::Coordinate;
use crate::event_envelope::{Notice, Recent, Stamp};
use crate::member::{Incarnation, Member, MemberId, MemberState};
use crate::user_event::{Decline, UserNotice};

/// A message between two members.
///
/// The feature `serde` implements `Serialize` and `Deserialize` for wire formats other than
/// protobuf. Names of wrong length, more than 64 KiB of metadata for one member, and queries with
/// too many filters are errors.
///
/// The enum gets no further variants or fields, so a codec may match it without a `_` arm.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum GossipMessage {
    /// Asks for an `Ack` with the same `seq` (SWIM, section 3.1).
    Ping {
        /// Sequence number, chosen by the sender. The answer repeats it.
        seq: u64,
        /// The sender.
        from: MemberId,
    },
    /// Answers a `Ping` or a `PingReq`. A relay passes it on with the name of the probed member.
    Ack {
        /// The `seq` of the `Ping` or `PingReq` that it answers.
        seq: u64,
        /// The member that was probed.
        from: MemberId,
    },
    /// Asks the receiver to ping `target` (SWIM, section 3.1).
    PingReq {
        /// Sequence number, chosen by the sender. The `Ack` or `Nack` repeats it.
        seq: u64,
        /// The sender.
        from: MemberId,
        /// The member to ping.
        target: MemberId,
    },
    /// Updates about members.
    Gossip {
        /// At most `max_piggyback` updates.
        updates: Vec<MemberUpdate>,
    },
    /// The sender's member table; answers a `SyncRequest`.
    Sync {
        /// All members, including the sender. In a datagram, they can be a part.
        members: Vec<Member>,
    },
    /// Asks for a `Sync`. Nodes of `swim-cluster` send all members only on a stream. By datagram,
    /// they answer a member that has just joined, with as many as fit into one datagram.
    SyncRequest {
        /// The sender.
        from: MemberId,
    },
    /// Answers a `PingReq`: its `target` has not answered the relay so far (Lifeguard, section
    /// 4.1).
    Nack {
        /// The `seq` of the `PingReq`.
        seq: u64,
        /// The relay.
        from: MemberId,
    },
    /// An `Ack` with the network coordinate of its sender.
    LocatedAck {
        /// The `seq` of the `Ping` that it answers.
        seq: u64,
        /// The member that was probed and sends this.
        from: MemberId,
        /// The network coordinate of that member.
        coordinate: Coordinate,
    },
    /// Ages and accusers for the updates in the preceding `Gossip` of the same sender, because a
    /// [`MemberUpdate`] has no fields for them. An `Evidence` refers to updates by their index in
    /// that `Gossip`. If the `Gossip` did not arrive, the `Evidence` is ignored.
    Evidence {
        /// Gossip rounds since update `i` of that `Gossip` was made. The list may be shorter.
        ages: Vec<u8>,
        /// The accusers of the suspects in that `Gossip`.
        accusations: Vec<Accusation>,
    },
    /// A summary of the sender's live members, which shows whether two views differ.
    Digest {
        /// The summary.
        digest: Digest,
    },
    /// Differences found by digests.
    Delta {
        /// Records that the receiver lacks or has in another version.
        updates: Vec<MemberUpdate>,
        /// Version hashes (see [`Digest::Versions`]) that the sender lacks.
        wanted: Vec<u32>,
    },
    /// User events and queries.
    Notices {
        /// Events and queries that wait to be gossiped, or that the receiver requested or lacks.
        notices: Vec<Notice<UserNotice>>,
    },
    /// Asks for whole user events and queries. Send it by stream, because the answer comes back on
    /// the same stream.
    Fetch {
        /// Their IDs, ascending.
        stamps: Vec<Stamp>,
    },
    /// A hash over the sender's recent user events, which shows whether one member has missed some.
    Recent {
        /// The hash, with the sender's clock.
        recent: Recent,
    },
    /// The IDs of the sender's user events from a range of times. Send it by stream, because the
    /// events that the sender lacks come back on the same stream.
    Held {
        /// The sender.
        from: MemberId,
        /// Lower bound of the Lamport times, exclusive.
        above: u64,
        /// Upper bound of the Lamport times, inclusive.
        upto: u64,
        /// All IDs in the range, ascending.
        stamps: Vec<Stamp>,
    },
    /// Acknowledges, answers or declines a query.
    QueryAnswer {
        /// The `id` of the query's [`Stamp`].
        query: u64,
        /// The member that answers.
        from: MemberId,
        /// The member that sent the query.
        to: MemberId,
        /// True if the receiver is to relay the answer to `to`.
        relay: bool,
        /// The answer; `None` for an acknowledgement or a refusal.
        payload: Option<Vec<u8>>,
        /// The reason why no answer comes. It is ignored if there is a payload.
        declined: Option<Decline>,
    },
    /// Asks whether the receiver reaches a joining node at its advertised address, or answers that.
    /// Send the question by stream, because the answer comes back on the same stream. The protocol
    /// ignores this kind: the program that owns the sockets asks and answers.
    Reachability {
        /// The joining node.
        node: MemberId,
        /// Its advertised address. In an answer, the address at which the sender lists it.
        address: SocketAddr,
        /// Its incarnation.
        incarnation: Incarnation,
        /// `None` in a question.
        answer: Option<Reachability>,
    },
    /// Signatures of members whose acks, events, answers or leaves the sender passes on. The
    /// protocol ignores this kind: the program that owns the transport signs and checks.
    Signatures {
        /// At most one for each subject.
        signatures: Vec<Signature>,
    },
}

/// The signature of a member under something that other members pass on.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Signature {
    /// The signed content.
    pub subject: Signed,
    /// Includes everything that is needed to check it, such as a certificate.
    pub signature: Arc<[u8]>,
}

/// The content that a [`Signature`] belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Signed {
    /// A user event or a query.
    Event(Stamp),
    /// The acknowledgement of a query.
    Ack {
        /// The `id` of the query's [`Stamp`].
        query: u64,
        /// The member that acknowledges it.
        from: MemberId,
    },
    /// An answer to a query, or the reason for no answer.
    Answer {
        /// The `id` of the query's [`Stamp`].
        query: u64,
        /// The member that answers or declines.
        from: MemberId,
    },
    /// A leave.
    Leave {
        /// The member that leaves.
        member: MemberId,
        /// Its incarnation.
        incarnation: Incarnation,
    },
    /// The answer to a ping that goes through a relay. An empty signature asks for it.
    RelayedAck {
        /// Sequence number of the request to the relay.
        seq: u64,
        /// Random number, so that no relay can collect signatures in advance.
        nonce: u64,
        /// The member that answers.
        from: MemberId,
        /// The member that asked the relay.
        to: MemberId,
    },
}

/// Whether a member reaches a joining node at its advertised address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Reachability {
    /// The node is listed, and has answered a ping at its address.
    Reached,
    /// The member does not know so far. Ask again.
    Pending,
    /// The node is not reached or not listed.
    Unreached(UnreachedReason),
}

/// Why a member does not reach or list a joining node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum UnreachedReason {
    /// The node does not answer at its advertised address.
    NoAnswer,
    /// The advertised address is outside of the networks that the member allows.
    AddressNotAllowed,
    /// The incarnation is too high, because the node's clock is or was decades ahead.
    ClockAhead,
    /// The member table is full.
    TableFull,
    /// The member's program rejects the node.
    Rejected,
    /// Another member has the node's name.
    NameConflict,
}

/// An update about one member.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct MemberUpdate {
    /// The member.
    pub id: MemberId,
    /// The state that is reported.
    pub state: MemberState,
    /// The incarnation at which the member has this state.
    pub incarnation: Incarnation,
    /// Its address; `None` keeps the known one.
    pub address: Option<SocketAddr>,
    /// Its complete metadata; `None` keeps the known metadata.
    #[cfg_attr(
        feature = "serde",
        serde(default, deserialize_with = "deserialize_metadata_change")
    )]
    pub metadata: Option<HashMap<String, String>>,
}

/// Deserializes metadata that may be absent, and checks its length.
#[cfg(feature = "serde")]
fn deserialize_metadata_change<'de, D>(
    deserializer: D,
) -> Result<Option<HashMap<String, String>>, D::Error>
where
    D: serde::Deserializer<'de>,
{
    #[derive(serde::Deserialize)]
    #[serde(transparent)]
    struct Metadata(
        #[serde(deserialize_with = "crate::member::deserialize_metadata")] HashMap<String, String>,
    );
    let metadata: Option<Metadata> = serde::Deserialize::deserialize(deserializer)?;
    Ok(metadata.map(|it| it.0))
}

/// An accuser of a suspect. Members that gossip the suspicion further do not change the accuser, so
/// that only distinct accusers count as confirmations (Lifeguard, section 4.2).
///
/// Accusations that belong to one update are adjacent.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Accusation {
    /// Index of the suspicion or death in the preceding `Gossip`.
    pub update: u8,
    /// The member whose probe failed. For a death, the dead member itself: it has crashed.
    pub accuser: MemberId,
    /// The accuser's local health when it accused: 0 is healthy.
    pub health: u8,
}

/// A summary of live members, from coarse to fine. `docs/internals/protocol.md` explains the
/// exchange under anti-entropy.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Digest {
    /// One hash over the whole view. A receiver with the same view does not answer.
    View {
        /// Sum of the hashes of all live members.
        hash: u64,
    },
    /// One hash per bucket of members; the number of buckets is a power of two.
    Buckets {
        /// Sum of the hashes of the bucket's live members.
        hashes: Vec<u64>,
    },
    /// The live members in the buckets that differ, each as a 32-bit hash of its version.
    Versions {
        /// Total number of buckets; a power of two.
        of: u32,
        /// The buckets that are listed, ascending.
        buckets: Vec<u32>,
        /// The version hashes of the sender's live members in those buckets.
        versions: Vec<u32>,
    },
}
