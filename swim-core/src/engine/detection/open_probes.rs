//! The open probes of a node, found by member and by sequence number.

use std::collections::VecDeque;
use std::ops::{Index, IndexMut};
use std::time::Duration;

use hashbrown::HashTable;

use super::rtt::{LateAcks, Rtt};
use crate::config::MAX_RELAYS;
use crate::engine::message::MemberIdx;
use crate::engine::timers::{Deadlines, TimerKey};
use crate::hash::mix;
use crate::time::Time;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProbeStage {
    /// Waiting for the member's own answer.
    Direct,
    /// Waiting for relays and for the ping by stream. The member's own answer still counts.
    Indirect,
    /// The only stage of an [inquiry](super::inquiry), which may send so many pings by datagram.
    Inquiry { pings: usize },
}

/// Maximum number of datagram pings in the direct stage of a probe.
pub(crate) const DIRECT_PINGS: usize = 2;
/// Maximum number of datagram pings in one probe.
pub(crate) const PINGS: usize = 7;
/// Sequence numbers of one probe. Each ping has its own, so that any ack gives a round trip. The
/// last one belongs to the ping by stream.
pub(crate) const SEQS: u64 = PINGS as u64 + 1;
/// Number of sequence numbers for which a late ack counts. They last for up to two minutes, and
/// are few among those that a node can start with.
const RECENT_SEQS: u64 = 1_024;

/// An open probe. A member has at most one.
#[derive(Debug, Clone)]
pub(crate) struct Probe {
    pub(crate) member: MemberIdx,
    /// The first of the [`SEQS`] sequence numbers of this probe.
    pub(crate) seq: u64,
    /// When each ping was sent.
    pub(crate) sent: [Time; PINGS],
    pub(crate) pings: usize,
    pub(crate) stage: ProbeStage,
    /// True if the member was also pinged by stream.
    pub(crate) by_stream: bool,
    /// True if this process could not open such a stream.
    pub(crate) lacks_stream: bool,
    /// True if an ack to the first ping gives a round trip. False if that ping was repeated under
    /// the same sequence number, because the ack may answer either ping.
    pub(crate) measurable: bool,
    pub(crate) relays: [MemberIdx; MAX_RELAYS],
    /// Number of `relays` that were asked.
    pub(crate) asked: usize,
    /// When the relays were asked.
    pub(crate) asked_at: Time,
    /// Bit `i`: relay `i` sent a nack.
    pub(crate) nacked: u8,
    /// Bit `i`: relay `i` sent its nack after it had time to ping the member.
    pub(crate) tried: u8,
    /// Bit `i`: relay `i` answered this node's ping by stream.
    pub(crate) reached: u8,
    /// True if the member's host has refused a connection during this probe.
    pub(crate) refused: bool,
    /// True if it has refused the connection of a relay too.
    pub(crate) relay_refused: bool,
    /// Pings by stream since the relays were asked.
    pub(crate) stream_pings: u8,
    /// Messages that this node had received before the first ping.
    pub(crate) messages_before: u64,
    /// When the stage ends.
    pub(crate) ends: Time,
    /// Ends the stage. In the direct stage, it first sends the second ping, if there is one.
    pub(crate) timer: TimerKey,
    /// Sends the next ping by datagram while relays ping the member too.
    pub(crate) ping_timer: Option<TimerKey>,
    /// The delay between these pings.
    pub(crate) ping_delay: Duration,
}

/// Returns true if a probe would use `seq` for its ping by stream.
pub(crate) fn is_stream_seq(seq: u64) -> bool {
    seq % SEQS == SEQS - 1
}

impl Probe {
    /// The sequence number of the ping by stream.
    pub(crate) fn stream_seq(&self) -> u64 {
        self.seq + SEQS - 1
    }

    /// Records that these relays are asked now.
    pub(super) fn set_relays(&mut self, now: Time, relays: &[MemberIdx]) {
        self.relays[..relays.len()].copy_from_slice(relays);
        self.asked = relays.len();
        self.asked_at = now;
        (self.nacked, self.tried, self.reached) = (0, 0, 0);
    }

    /// Returns true for an inquiry whose relays have all reported a failure, and that has no
    /// stream.
    pub(super) fn is_complete_inquiry(&self) -> bool {
        matches!(self.stage, ProbeStage::Inquiry { .. })
            && !self.by_stream
            && self.relays_in(!self.tried).next().is_none()
    }

    /// Returns true if a relay has answered, or the member's host has refused a connection.
    pub(super) fn has_reached_others(&self) -> bool {
        (self.nacked | self.reached) != 0 || self.refused
    }

    /// The relays that were asked.
    pub(crate) fn asked_relays(&self) -> &[MemberIdx] {
        &self.relays[..self.asked]
    }

    /// The bit of a relay that was asked.
    pub(crate) fn relay_bit(&self, member: MemberIdx) -> Option<u8> {
        let at = self.asked_relays().iter().position(|&relay| relay == member)?;
        Some(1 << at)
    }

    /// Returns true if a ping of this probe was sent under `seq`.
    fn has_sent(&self, seq: u64) -> bool {
        let number = seq - self.seq;
        number < self.pings as u64 || (number == SEQS - 1 && self.by_stream)
    }

    /// The relays that sent nothing at all.
    pub(crate) fn silent_relays(&self) -> impl Iterator<Item = MemberIdx> {
        self.relays_in(!(self.nacked | self.reached))
    }

    /// The asked relays that have one of these `bits`.
    pub(crate) fn relays_in(&self, bits: u8) -> impl Iterator<Item = MemberIdx> {
        (0..self.asked).filter(move |i| bits & 1 << i != 0).map(|i| self.relays[i])
    }
}

/// The open probes, oldest first. A healthy node has one or two open probes. A node that lost half
/// of a large cluster has thousands, so a search must not be linear: with 5,000 probes, it would
/// read 800 KB for each answer. Removal moves the probes on the shorter side. With 5,000 probes,
/// this takes about 1 us.
#[derive(Debug, Clone)]
pub(crate) struct Probes {
    pub(crate) open: VecDeque<Probe>,
    /// The probed members, each with the first sequence number of its probe. The newest probe is
    /// left out, so that a node with one probe at a time hashes nothing.
    members: HashTable<(MemberIdx, u64)>,
    pub(crate) last_seq: u64,
    /// Smoothed round trip over all members.
    pub(crate) typical: Rtt,
    pub(crate) late_acks: LateAcks,
}

fn hash(member: MemberIdx) -> u64 {
    mix(u64::from(member.0))
}

impl Probes {
    /// `last_seq` is random, so that sequence numbers cannot be guessed. Acks of pings from an
    /// earlier run of this node do not match them either.
    pub(crate) fn new(last_seq: usize) -> Self {
        Self {
            open: VecDeque::new(),
            members: HashTable::new(),
            last_seq: last_seq as u64,
            typical: Rtt::default(),
            late_acks: LateAcks::default(),
        }
    }

    /// Takes a sequence number that no open probe or relay of this node uses.
    pub(crate) fn next_seq(&mut self) -> u64 {
        self.last_seq += 1 + u64::from(is_stream_seq(self.last_seq + 1));
        self.last_seq
    }

    /// Returns true if this node has lately used this sequence number.
    #[inline]
    pub(super) fn is_recent(&self, seq: u64) -> bool {
        self.last_seq.checked_sub(seq).is_some_and(|age| age < RECENT_SEQS)
    }

    /// Takes the sequence numbers of a new probe and returns the first one.
    pub(crate) fn next_seqs(&mut self) -> u64 {
        let first = (self.last_seq + 1).next_multiple_of(SEQS);
        self.last_seq = first + SEQS - 1;
        first
    }

    /// Adds a probe under [`next_seqs`](Self::next_seqs) and returns its place. The member must not
    /// have another open probe.
    #[inline]
    pub(crate) fn open(&mut self, probe: Probe) -> usize {
        debug_assert!(!self.is_open(probe.member), "a member has one open probe");
        if let Some(&Probe { member, seq, .. }) = self.open.back() {
            self.members.insert_unique(hash(member), (member, seq), |(listed, _)| hash(*listed));
        }
        self.open.push_back(probe);
        debug_assert_eq!(self.members.len() + 1, self.open.len(), "the newest is not listed");
        self.open.len() - 1
    }

    /// The place of the open probe that sent a ping under `seq`.
    pub(crate) fn by_seq(&self, seq: u64) -> Option<usize> {
        // Probes are in the order of their sequence numbers.
        let at = self.open.partition_point(|probe| probe.seq <= seq).checked_sub(1)?;
        self.open[at].has_sent(seq).then_some(at)
    }

    /// Returns true if a member is being probed.
    pub(crate) fn is_open(&self, member: MemberIdx) -> bool {
        self.of(member).is_some()
    }

    /// The place of a member's open probe.
    #[inline]
    pub(crate) fn of(&self, member: MemberIdx) -> Option<usize> {
        if self.open.back()?.member == member {
            return Some(self.open.len() - 1);
        }
        let (_, seq) = self.members.find(hash(member), |(listed, _)| *listed == member)?;
        self.open.binary_search_by_key(seq, |probe| probe.seq).ok()
    }

    /// Removes an open probe and cancels its timers.
    pub(crate) fn close(&mut self, place: usize, deadlines: &mut Deadlines) -> Option<Probe> {
        let probe = self.open.remove(place)?;
        // `members` omits the newest probe. If that was closed, the one before it is removed.
        let unlisted = if place == self.open.len() { self.open.back() } else { Some(&probe) };
        if let Some(&Probe { member, .. }) = unlisted
            && let Ok(entry) =
                self.members.find_entry(hash(member), |(listed, _)| *listed == member)
        {
            entry.remove();
        }
        deadlines.cancel(probe.timer);
        if let Some(timer) = probe.ping_timer {
            deadlines.cancel(timer);
        }
        Some(probe)
    }

    /// Closes all probes, because this node leaves.
    pub(crate) fn close_all(&mut self, deadlines: &mut Deadlines) {
        while !self.open.is_empty() {
            self.close(self.open.len() - 1, deadlines);
        }
    }

    /// Closes the probe of a member, if it has one.
    pub(crate) fn close_of(&mut self, member: MemberIdx, deadlines: &mut Deadlines) {
        if let Some(place) = self.of(member) {
            self.close(place, deadlines);
        }
    }
}

impl Index<usize> for Probes {
    type Output = Probe;

    #[inline]
    fn index(&self, place: usize) -> &Probe {
        &self.open[place]
    }
}

impl IndexMut<usize> for Probes {
    #[inline]
    fn index_mut(&mut self, place: usize) -> &mut Probe {
        &mut self.open[place]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_have_distinct_sequence_numbers() {
        let mut probes = Probes::new(0);
        let first = probes.next_seqs();
        let relay = probes.next_seq();
        let second = probes.next_seqs();
        assert_ne!(relay, probes.next_seq(), "each relay has its own");
        assert!(first + SEQS <= relay && relay < second);
        assert!(is_stream_seq(second + SEQS - 1));
        assert!((0..20).all(|_| !is_stream_seq(probes.next_seq())));
    }
}
