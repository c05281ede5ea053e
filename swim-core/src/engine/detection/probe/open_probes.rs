//! The open probes of a node, found by member and by sequence number.

use std::collections::VecDeque;
use std::ops::{Index, IndexMut};

use hashbrown::HashTable;

use super::probe_state::{Pings, Probe, ProbePhase, SEQS, StreamPing, is_stream_seq};
use super::round_trips::LateAcks;
use crate::engine::context::LEAST_DELAY;
use crate::engine::detection::Prober;
use crate::engine::message::MemberIdx;
use crate::engine::output::{Output, Profile};
use crate::engine::table::Probed;
use crate::engine::table::rtt::Rtt;
use crate::engine::timers::{Deadlines, Timer, TimerKey};
use crate::hash::mix;
use crate::time::Time;

/// Number of sequence numbers for which a late ack counts. They last for up to two minutes, and
/// are few among those that a node can start with.
const RECENT_SEQS: u64 = 1_024;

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
        self.last_seq += 1;
        // An ack with such a number would count as an answer by stream.
        if is_stream_seq(self.last_seq) {
            self.last_seq += 1;
        }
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
        // `members` omits the newest probe, so the one that was the newest until now is added.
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
        self.place_of(member).is_some()
    }

    /// The place of a member's open probe.
    #[inline]
    pub(crate) fn place_of(&self, member: MemberIdx) -> Option<usize> {
        if self.open.back()?.member == member {
            return Some(self.open.len() - 1);
        }
        let (_, seq) = self.members.find(hash(member), |(listed, _)| *listed == member)?;
        self.open.binary_search_by_key(seq, |probe| probe.seq).ok()
    }

    /// Removes an open probe and cancels its timers.
    pub(crate) fn close(&mut self, place: usize, deadlines: &mut Deadlines) -> Option<Probe> {
        let mut probe = self.open.remove(place)?;
        // The closed probe leaves `members`. But `members` omits the newest probe, so if the closed
        // one was the newest, the probe that is now the newest leaves instead.
        let was_newest = place == self.open.len();
        let unlisted = if was_newest { self.open.back() } else { Some(&probe) };
        if let Some(&Probe { member, .. }) = unlisted
            && let Ok(entry) =
                self.members.find_entry(hash(member), |(listed, _)| *listed == member)
        {
            entry.remove();
        }
        probe.cancel_timers(deadlines);
        Some(probe)
    }

    /// Closes all probes, because this node leaves.
    pub(crate) fn close_all(&mut self, deadlines: &mut Deadlines) {
        while !self.open.is_empty() {
            self.close(self.open.len() - 1, deadlines);
        }
    }

    /// Closes the probe of a member, if it has one.
    pub(crate) fn close_for_member(&mut self, member: MemberIdx, deadlines: &mut Deadlines) {
        if let Some(place) = self.place_of(member) {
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

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Opens a probe with the timer of its direct phase, and returns its place.
    pub(super) fn open_timed_probe(&mut self, now: Time, member: MemberIdx) -> usize {
        let ping_timeout = self.ping_timeout(member);
        let direct_timeout = self.direct_timeout(member, ping_timeout);
        let ends = now + direct_timeout.max(LEAST_DELAY);
        self.out.timer_set(&self.cx.table.profiles, Timer::Probe(member), ends);
        // The end of the phase is only reported so far. Most members answer the first ping, so if
        // there is time for a second ping, only its timer is armed. `ping_again` then arms the end.
        let timer = match ping_timeout < direct_timeout {
            true => self.cx.arm(Timer::PingAgain(member), now, ping_timeout, self.out),
            false => self.cx.deadlines.arm(Timer::Probe(member), ends),
        };
        self.open_probe(member, now, ends, timer)
    }

    /// Opens a probe in its direct phase, marks the member as probed, and returns the place. The
    /// caller has armed `timer`, and sends the ping.
    pub(super) fn open_probe(
        &mut self,
        member: MemberIdx,
        now: Time,
        ends: Time,
        timer: TimerKey,
    ) -> usize {
        self.cx.stats.probes += 1;
        if let Some(record) = self.cx.table.get_mut(member) {
            record.probed = record.probed.max(Probed::Yes);
        }
        let seq = self.detection.probes.next_seqs();
        self.detection.probes.open(Probe {
            member,
            seq,
            pings: Pings::new(now),
            stream: StreamPing::default(),
            messages_before: self.detection.receive_clock.messages(),
            phase: ProbePhase::Direct,
            ends,
            timer,
        })
    }

    /// Notes that the first ping of an open probe was repeated. The timeout does not move, or the
    /// probe of a dead member would never end. With named timers, each ping must report a timeout.
    pub(super) fn keep_timeout(&mut self, place: usize) {
        let probe = &mut self.detection.probes[place];
        probe.pings.is_first_repeated = true;
        self.out.timer_set(&self.cx.table.profiles, Timer::Probe(probe.member), probe.ends);
    }

    /// Opens a probe of a member that this node has never probed, and returns its place. A caller
    /// that keeps the timers may report the timeout of a ping that it has sent itself.
    pub(super) fn open_callers_probe(&mut self, now: Time, member: MemberIdx) -> Option<usize> {
        let record = self.cx.table.get(member)?;
        let is_unprobed = record.is_live() && record.probed == Probed::No;
        if !is_unprobed || member == self.cx.table.me || self.membership.leave.is_some() {
            return None;
        }
        // Armed without `Output::timer_set`, because it is due now.
        let timer = self.cx.deadlines.arm(Timer::Probe(member), now);
        Some(self.open_probe(member, now, now, timer))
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
