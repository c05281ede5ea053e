//! The sink for the engine's effects, which is passed to each call and never stored.

use std::fmt::{self, Debug};

use super::message::{Dest, MemberIdx, NoticeMessage, Outgoing, Response};
use super::timers::Timer;
use crate::event_envelope::{Arrival, Body, Notice};
use crate::hash::mix;
use crate::member::{Incarnation, MemberState};
use crate::time::Time;
use crate::wire_size;

/// The data of a member that the engine does not interpret: its address and its metadata.
///
/// `()` in a simulation, where a member has only its index.
pub trait Profile: Default + PartialEq {
    /// The destination of messages.
    type Address: Copy + PartialEq + Debug;
    /// The content of a user event or a query.
    type Body: Body;

    /// The address of the member.
    fn address(&self, of: MemberIdx) -> Self::Address;
    /// A hash of the member's name. It is the same on all nodes and does not depend on the profile.
    fn identity(&self, of: MemberIdx) -> u64;
    /// A hash of the profile.
    fn content(&self) -> u64;
    /// Maximum number of bytes that an update takes on the wire, headers included. The profile is
    /// included only if `with_profile` is true. See [`wire_size`].
    fn wire_len(&self, with_profile: bool) -> usize;
    /// Returns true if the member reports that its own network paths are bad.
    fn is_degraded(&self) -> bool {
        false
    }
    /// A hash of the member's zone. Few copies of an event cross between zones.
    #[doc(hidden)]
    fn zone(&self) -> u32 {
        0
    }
    /// Returns the profile with or without the degraded mark; `None` if it has no room for the
    /// mark.
    fn marked(&self, degraded: bool) -> Option<Self> {
        let _ = degraded;
        None
    }
    /// Returns true if this profile wins when two differ at one incarnation. Any total order will
    /// do.
    fn outranks(&self, other: &Self) -> bool;
}

/// For simulations and measurements: a member is its index. On the wire it counts as a name of 11
/// bytes and an IPv4 address without metadata.
impl Profile for () {
    type Address = MemberIdx;
    type Body = u32;

    fn address(&self, of: MemberIdx) -> MemberIdx {
        of
    }

    fn identity(&self, of: MemberIdx) -> u64 {
        mix(u64::from(of.0) + 1)
    }

    fn content(&self) -> u64 {
        0
    }

    fn wire_len(&self, with_profile: bool) -> usize {
        wire_size::text(11) + if with_profile { 6 } else { 0 }
    }

    fn outranks(&self, _other: &Self) -> bool {
        false
    }
}

/// Receives the effects of one call of the engine.
pub trait Output<P: Profile> {
    /// Sends a message. `profiles` are indexed by member.
    fn send(&mut self, profiles: &[P], to: Dest<P::Address>, message: Outgoing<'_>);
    /// Sends the message of the last call to another destination. An output that encodes messages
    /// can reuse the bytes.
    fn send_again(&mut self, profiles: &[P], to: Dest<P::Address>, message: Outgoing<'_>) {
        self.send(profiles, to, message);
    }
    /// Sends a message by stream, because datagrams from `to` do not arrive. Consecutive messages
    /// to one destination may share a stream.
    fn send_by_stream(&mut self, profiles: &[P], to: Dest<P::Address>, message: Outgoing<'_>) {
        self.send(profiles, to, message);
    }
    /// Reports a failed probe: no ack arrived in time, neither directly nor through a relay. The
    /// resulting changes are reported later.
    fn probe_failed(&mut self, profiles: &[P], probe: &FailedProbe<'_>) {
        let _ = (profiles, probe);
    }
    /// Reports a changed record. `profiles[change.member]` is the new profile. `replaced` is the
    /// former one, if it changed.
    fn changed(&mut self, profiles: &mut [P], change: Change, replaced: Option<P>);
    /// Reports the address of another node that uses the name of a member. The next reported change
    /// is about that member.
    fn claimed(&mut self, at: P::Address) {
        let _ = at;
    }
    /// Sends a message about user events and queries.
    fn send_notices(
        &mut self,
        profiles: &[P],
        to: Dest<P::Address>,
        message: NoticeMessage<'_, P::Body>,
    ) {
        let _ = (profiles, to, message);
    }
    /// Sends such a message by stream, because datagrams may not reach `to`.
    fn send_notices_by_stream(
        &mut self,
        profiles: &[P],
        to: Dest<P::Address>,
        message: NoticeMessage<'_, P::Body>,
    ) {
        self.send_notices(profiles, to, message);
    }
    /// Delivers a user event or a query to this node's application. Each is delivered once, after
    /// its predecessors.
    fn notice(&mut self, profiles: &[P], notice: &Notice<P::Body>) {
        let _ = (profiles, notice);
    }
    /// Like [`notice`](Self::notice), which it calls by default.
    #[doc(hidden)]
    fn deliver(&mut self, profiles: &[P], notice: &Notice<P::Body>, arrival: Arrival) {
        let _ = arrival;
        self.notice(profiles, notice);
    }
    /// Returns the member that has sent a query, if it is known.
    #[doc(hidden)]
    fn origin_of(&self, profiles: &[P], query: &Notice<P::Body>) -> Option<MemberIdx> {
        let _ = (profiles, query);
        None
    }
    /// Reports the response of a member to a query of this node.
    fn answered(&mut self, profiles: &[P], query: u64, from: MemberIdx, response: Response<'_>) {
        let _ = (profiles, query, from, response);
    }
    /// Reports a timer that was armed, for drivers that keep timers themselves.
    fn timer_set(&mut self, profiles: &[P], timer: Timer, at: Time) {
        let _ = (profiles, timer, at);
    }
}

/// The attempts of a failed probe.
#[derive(Debug, Clone, Copy)]
pub struct FailedProbe<'a> {
    /// The member that was probed.
    pub member: MemberIdx,
    /// When each ping was sent by datagram.
    pub pings: &'a [Time],
    /// When relays were asked and a ping was sent by stream.
    pub asked_at: Time,
    /// The relays that were asked, at most 8.
    pub relays: &'a [MemberIdx],
    /// Bit `i`: relay `i` sent a nack.
    pub nacked: u8,
    /// True if a ping was also sent by stream.
    pub by_stream: bool,
    /// True if this node received nothing at all during the probe. Then it is probably isolated.
    pub silence: bool,
}

/// A change of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    /// The member of the record.
    pub member: MemberIdx,
    /// The former state; `None` for a new member.
    pub old: Option<MemberState>,
    /// True if the member was pruned and therefore not shown before this change.
    pub hidden: bool,
    /// The new state; `None` when the member was reaped.
    pub new: Option<MemberState>,
    /// The new incarnation.
    pub incarnation: Incarnation,
    /// The cause.
    pub cause: Cause,
}

/// The cause of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cause {
    /// The member that caused it: an accuser, or the sender of the update; `None` if unknown.
    pub by: Option<MemberIdx>,
    /// The kind of cause.
    pub reason: Reason,
}

/// The kind of cause of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum Reason {
    /// A probe of this node got no ack, neither directly nor through a relay.
    ProbeFailed,
    /// A gossiped update.
    Rumor,
    /// An exchange of views.
    AntiEntropy,
    /// The suspicion was not refuted in time.
    SuspicionExpired,
    /// The suspect answered a probe of this node.
    FirstHand,
    /// The member raised its incarnation.
    Refutation,
    /// The member restarted.
    Restarted,
    /// The member reported the change itself.
    OwnWord,
    /// The tombstone expired.
    Reaped,
    /// Two nodes use this name.
    Conflict,
    /// The member was forced to leave.
    Removed,
    /// The member was forced to leave and is not shown any more.
    Pruned,
    /// The member's host refuses connections, so its process has ended. A death for any other
    /// reason means that the member went silent.
    Crashed,
}

impl Reason {
    /// The reason in lower case with underscores, as logs and interfaces print it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ProbeFailed => "probe_failed",
            Self::Rumor => "rumor",
            Self::AntiEntropy => "anti_entropy",
            Self::SuspicionExpired => "suspicion_expired",
            Self::FirstHand => "first_hand",
            Self::Refutation => "refutation",
            Self::Restarted => "restarted",
            Self::OwnWord => "own_word",
            Self::Reaped => "reaped",
            Self::Conflict => "conflict",
            Self::Removed => "removed",
            Self::Pruned => "pruned",
            Self::Crashed => "crashed",
        }
    }

    /// Returns true if a change of the node's own record with this reason is its refutation.
    pub(crate) fn is_refuted(self) -> bool {
        self == Self::Refutation || self.is_removal()
    }

    /// Returns true if it is a forced leave.
    pub fn is_removal(self) -> bool {
        matches!(self, Self::Removed | Self::Pruned)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}
