//! One open probe, and its phases.

use std::time::Duration;

use crate::config::MAX_RELAYS;
use crate::coordinate::Coordinate;
use crate::engine::message::MemberIdx;
use crate::engine::timers::{Deadlines, TimerKey};
use crate::time::Time;

/// Maximum number of datagram pings in the direct phase of a probe.
const DIRECT_PINGS: usize = 2;
/// Maximum number of datagram pings in one probe.
pub(crate) const PINGS: usize = 7;
/// Sequence numbers of one probe. Each ping has its own, so that any ack gives a round trip. The
/// last one belongs to the ping by stream.
pub(crate) const SEQS: u64 = PINGS as u64 + 1;

/// Returns true if a probe would use `seq` for its ping by stream.
pub(crate) fn is_stream_seq(seq: u64) -> bool {
    seq % SEQS == SEQS - 1
}

/// An open probe. A member has at most one.
#[derive(Debug, Clone)]
pub(crate) struct Probe {
    pub(crate) member: MemberIdx,
    /// The first of the [`SEQS`] sequence numbers of this probe.
    pub(crate) seq: u64,
    pub(crate) pings: Pings,
    pub(crate) stream: StreamPing,
    /// Messages that this node had received before the first ping.
    pub(crate) messages_before: u64,
    pub(crate) phase: ProbePhase,
    /// When the phase ends.
    pub(crate) ends: Time,
    /// Ends the phase. In the direct phase, it first sends the second ping, if there is one.
    pub(crate) timer: TimerKey,
}

/// The answers that a probe waits for. The member's own answer counts in each phase.
#[derive(Debug, Clone)]
pub(crate) enum ProbePhase {
    Direct,
    /// Relays ping the member too, and this node has repeated its own pings so many times.
    Indirect {
        relays: AskedRelays,
        next_ping: Option<NextPing>,
        repetitions: u8,
    },
    /// The only phase of an [inquiry](super::inquiry).
    Inquiry {
        relays: AskedRelays,
        next_ping: Option<NextPing>,
        max_pings: usize,
    },
}

/// A received ack.
pub(crate) struct Ack<A> {
    /// The member that has answered. It is not the sender if a relay has passed the ack on.
    pub(crate) member: MemberIdx,
    pub(crate) from: A,
    pub(crate) seq: u64,
    pub(crate) coordinate: Option<Coordinate>,
}

/// The pings of a probe by datagram.
#[derive(Debug, Clone)]
pub(crate) struct Pings {
    sent: [Time; PINGS],
    count: usize,
    /// An ack of a repeated ping gives no round trip, because it may answer either copy.
    pub(crate) is_first_repeated: bool,
}

/// The ping of a probe by stream.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct StreamPing {
    pub(crate) is_requested: bool,
    /// True if this process could not open the stream.
    pub(crate) is_missing: bool,
    /// True if the member's host has refused a connection during the probe.
    pub(crate) is_refused: bool,
}

/// The timer of the next ping while relays are asked, and the delay between further ones.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NextPing {
    pub(crate) timer: TimerKey,
    pub(crate) delay: Duration,
}

/// The relays of a probe, and their answers. Bit `i` of each set stands for relay `i`.
#[derive(Debug, Clone)]
pub(crate) struct AskedRelays {
    members: [MemberIdx; MAX_RELAYS],
    count: usize,
    pub(crate) asked_at: Time,
    /// The relays that have sent a nack.
    pub(crate) nacked: u8,
    /// Those that have sent it after they had time to ping the member.
    pub(crate) tried: u8,
    /// Those that have answered this node's ping by stream.
    pub(crate) reached: u8,
    /// True if the member's host has refused the connection of a relay.
    pub(crate) has_refusal: bool,
}

impl Probe {
    /// The sequence number of the ping by stream.
    pub(crate) fn stream_seq(&self) -> u64 {
        self.seq + SEQS - 1
    }

    /// Returns true if a ping of this probe was sent under `seq`, which must be `self.seq` or more.
    pub(super) fn has_sent(&self, seq: u64) -> bool {
        let by_datagram = seq - self.seq < self.pings.count as u64;
        let by_stream = seq == self.stream_seq() && self.stream.is_requested;
        by_datagram || by_stream
    }

    pub(super) fn can_ping_again(&self) -> bool {
        let limit = match self.phase {
            ProbePhase::Direct => DIRECT_PINGS,
            ProbePhase::Indirect { .. } => PINGS,
            ProbePhase::Inquiry { max_pings, .. } => max_pings,
        };
        self.pings.count < limit
    }

    /// The relays that were asked, which are none in the direct phase.
    pub(crate) fn relays(&self) -> &AskedRelays {
        match &self.phase {
            ProbePhase::Direct => &AskedRelays::NONE,
            ProbePhase::Indirect { relays, .. } | ProbePhase::Inquiry { relays, .. } => relays,
        }
    }

    pub(super) fn relays_mut(&mut self) -> Option<&mut AskedRelays> {
        match &mut self.phase {
            ProbePhase::Direct => None,
            ProbePhase::Indirect { relays, .. } | ProbePhase::Inquiry { relays, .. } => {
                Some(relays)
            }
        }
    }

    pub(super) fn next_ping(&mut self) -> Option<&mut NextPing> {
        match &mut self.phase {
            ProbePhase::Direct => None,
            ProbePhase::Indirect { next_ping, .. } | ProbePhase::Inquiry { next_ping, .. } => {
                next_ping.as_mut()
            }
        }
    }

    #[inline]
    pub(super) fn cancel_timers(&mut self, deadlines: &mut Deadlines) {
        deadlines.cancel(self.timer);
        if let Some(next) = self.next_ping() {
            deadlines.cancel(next.timer);
        }
    }

    /// Returns true for an inquiry that awaits no further answer: all relays have reported a failed
    /// ping, and no ping went by stream.
    pub(super) fn is_complete_inquiry(&self) -> bool {
        let ProbePhase::Inquiry { relays, .. } = &self.phase else { return false };
        let all_have_tried = relays.among(!relays.tried).next().is_none();
        all_have_tried && !self.stream.is_requested
    }

    /// Returns true if a relay has answered, or the member's host has refused a connection.
    pub(super) fn has_reached_others(&self) -> bool {
        let relays = self.relays();
        (relays.nacked | relays.reached) != 0 || self.stream.is_refused
    }
}

impl Pings {
    pub(in crate::engine::detection) fn new(first: Time) -> Self {
        Self { sent: [first; PINGS], count: 1, is_first_repeated: false }
    }

    pub(crate) fn first(&self) -> Time {
        self.sent[0]
    }

    /// When each ping was sent.
    pub(crate) fn times(&self) -> &[Time] {
        &self.sent[..self.count]
    }

    /// Records a further ping, and returns its number. The first ping of a probe has the number 0.
    pub(in crate::engine::detection) fn push(&mut self, now: Time) -> u64 {
        self.sent[self.count] = now;
        self.count += 1;
        self.count as u64 - 1
    }

    /// Returns when the ping with this number was sent, if its ack gives a round trip.
    #[inline]
    pub(super) fn start_of_round_trip(&self, number: u64) -> Option<Time> {
        if number == 0 && self.is_first_repeated {
            return None;
        }
        self.times().get(number as usize).copied()
    }
}

impl AskedRelays {
    const NONE: Self = Self {
        members: [MemberIdx(0); MAX_RELAYS],
        count: 0,
        asked_at: Time::ZERO,
        nacked: 0,
        tried: 0,
        reached: 0,
        has_refusal: false,
    };

    pub(in crate::engine::detection) fn new(now: Time, members: &[MemberIdx]) -> Self {
        let mut relays = Self { count: members.len(), asked_at: now, ..Self::NONE };
        relays.members[..members.len()].copy_from_slice(members);
        relays
    }

    #[inline]
    pub(crate) fn members(&self) -> &[MemberIdx] {
        &self.members[..self.count]
    }

    /// The bit of a relay that was asked.
    pub(super) fn bit_of(&self, member: MemberIdx) -> Option<u8> {
        Some(1 << self.members().iter().position(|&relay| relay == member)?)
    }

    /// The relays that sent nothing at all.
    pub(in crate::engine::detection) fn silent(&self) -> impl Iterator<Item = MemberIdx> {
        self.among(!(self.nacked | self.reached))
    }

    /// The relays that have one of these `bits`.
    pub(super) fn among(&self, bits: u8) -> impl Iterator<Item = MemberIdx> {
        (0..self.count).filter(move |i| bits & 1 << i != 0).map(|i| self.members[i])
    }
}
