//! Piggyback (SWIM, section 4.1): fill the rest of a datagram with the updates that are next in the
//! queue.

use super::broadcast_queue::{SENT, UpdateEntry};
use crate::engine::Engine;
use crate::engine::membership::table::NOT_QUEUED;
use crate::engine::message::{Accusers, Dest, MemberIdx, Message, Removal, Rumor};
use crate::engine::output::{Output, Profile};
use crate::member::MemberState;
use crate::wire_size;

/// Room for updates in one datagram.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Room {
    /// Bytes that are left.
    pub(crate) bytes: usize,
    /// The part of `bytes` that is kept for user events. The first update may use it.
    reserved: usize,
    /// True if the message can carry accusers and ages. Suspicions of other members need them.
    pub(crate) evidence: bool,
}

/// The result of filling a datagram.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Filled {
    pub(crate) updates: usize,
    pub(crate) bytes_left: usize,
    /// Number of further datagrams that would get the same updates. It is 0 unless these are the
    /// whole queue.
    pub(crate) repeats: u32,
}

/// A message counts as full after this many updates did not fit.
pub(crate) const MISFITS: usize = 4;

/// Maximum queued updates that are tried all at once.
const SHORT_QUEUE: usize = 64;

impl<P: Profile> Engine<P> {
    /// Sends waiting updates together with a probe message, which has `carried` bytes more than
    /// usual.
    pub(crate) fn piggyback<O: Output<P>>(
        &mut self,
        first: Option<Rumor>,
        carried: usize,
        to: Dest<P::Address>,
        evidence: bool,
        out: &mut O,
    ) -> Filled {
        let unreachable = match to {
            Dest::Member(member) => self.only_streams_reach(member),
            Dest::Address(_) => self.only_streams_pass(),
        };
        if unreachable {
            // The datagram would be lost, but its updates would count as sent.
            let room = self.room_beside(wire_size::PROBE + carried, evidence);
            return Filled { updates: 0, bytes_left: room.bytes, repeats: 0 };
        }
        let used = wire_size::PROBE + carried + self.table.profile(self.table.me).wire_len(false);
        let room = self.room_beside(used, evidence);
        let filled = self.fill(first, self.config.max_piggyback, room);
        self.send_rumors(to, out);
        filled
    }

    /// Fills the buffer for [`send_rumors`](Self::send_rumors) with `first` and then with the next
    /// updates of the queue, at most `max` in all. Each counts as sent.
    pub(crate) fn fill(&mut self, first: Option<Rumor>, max: usize, mut room: Room) -> Filled {
        self.dissemination.rumors.clear();
        if let Some(rumor) = first {
            self.put(&rumor, &mut room);
        }
        let retransmit_limit = self.retransmit_weight();
        if first.is_none()
            && let Some(filled) = self.fill_with_whole_queue(max, room, retransmit_limit)
        {
            return filled;
        }
        let mut misfits = 0;
        while self.dissemination.rumors.len() < max && misfits < MISFITS {
            let Some((mut priority, entry)) = self.dissemination.queue.heap.pop() else { break };
            if let Some(record) = self.table.get_mut(entry.member) {
                record.queued = NOT_QUEUED;
            }
            let limit = self.limit_of(entry.member, retransmit_limit);
            if priority.sent() >= limit {
                continue;
            }
            let rumor = self.rumor(entry.member, self.current_age(&entry));
            let is_first = first.is_some_and(|first| first.member == entry.member);
            if !is_first && self.put(&rumor, &mut room) {
                priority = priority.after(SENT);
            } else if is_first || self.fits_alone(&rumor) {
                misfits += 1;
            } else {
                self.stats.broadcasts_dropped += 1;
                continue;
            }
            if priority.sent() < limit {
                self.dissemination.queue.taken.push((priority, entry));
            }
        }
        while let Some((priority, entry)) = self.dissemination.queue.taken.pop() {
            self.requeue(priority, entry);
        }
        Filled { updates: self.dissemination.rumors.len(), bytes_left: room.bytes, repeats: 0 }
    }

    /// Adds all queued updates to the buffer and counts them as sent. That is four times as fast as
    /// to take out each update and put it back. Changes nothing if they do not all fit.
    fn fill_with_whole_queue(&mut self, max: usize, mut room: Room, limit: u32) -> Option<Filled> {
        let updates = self.dissemination.queue.len();
        if updates > max.min(SHORT_QUEUE) {
            return None;
        }
        let heap = &self.dissemination.queue.heap;
        let mut order: [u8; SHORT_QUEUE] = std::array::from_fn(|place| place as u8);
        order[..updates].sort_unstable_by_key(|&place| heap.key_at(place.into()));
        let mut repeats = if updates == 0 { 0 } else { u32::MAX };
        for &place in &order[..updates] {
            let (priority, entry) = self.dissemination.queue.heap.at(place.into())?;
            let weight_left = self.limit_of(entry.member, limit).saturating_sub(priority.sent());
            let rumor = self.rumor(entry.member, self.current_age(&entry));
            if weight_left == 0 || !self.put(&rumor, &mut room) {
                self.dissemination.rumors.clear();
                return None;
            }
            repeats = repeats.min((weight_left - 1) / SENT);
        }
        self.count_whole_queue_as_sent(repeats);
        Some(Filled { updates, bytes_left: room.bytes, repeats })
    }

    /// Counts one transmission of the buffer, which holds the whole queue. If no `repeats` are
    /// left, the updates that have reached their limit leave the queue.
    pub(crate) fn count_whole_queue_as_sent(&mut self, repeats: u32) {
        // All priorities change alike, so their order stays.
        self.dissemination.queue.heap.map_keys(|priority| priority.after(SENT));
        if repeats > 0 {
            return;
        }
        let limit = self.retransmit_weight();
        for index in 0..self.dissemination.rumors.len() {
            let member = self.dissemination.rumors[index].member;
            if let Some((priority, _)) = self.queued_update(member)
                && priority.sent() >= self.limit_of(member, limit)
            {
                self.dequeue(member);
            }
        }
    }

    /// Returns true if an update fits into a datagram of its own. The caller drops an update that
    /// does not fit, because it would stay at the front of the queue forever. Anti-entropy sends it
    /// by stream.
    fn fits_alone(&self, rumor: &Rumor) -> bool {
        wire_size::GOSSIP + self.rumor_len(rumor) <= self.room_beside(0, true).bytes
    }

    /// Adds an update to the buffer. Returns false if there is no room for it.
    #[inline]
    pub(crate) fn put(&mut self, rumor: &Rumor, room: &mut Room) -> bool {
        let rumors = &self.dissemination.rumors;
        let mut len = self.rumor_len(rumor);
        if rumors.len().is_multiple_of(self.config.max_piggyback) {
            len += wire_size::GOSSIP;
        }
        let reserved = if rumors.is_empty() { 0 } else { room.reserved };
        if len + reserved > room.bytes || (!room.evidence && self.needs_evidence(rumor)) {
            return false;
        }
        room.bytes -= len;
        let age = if room.evidence { rumor.age } else { None };
        self.dissemination.rumors.push(Rumor { age, ..*rumor });
        true
    }

    /// The age of an update in gossip rounds, including those that it waited here.
    fn current_age(&self, entry: &UpdateEntry) -> u8 {
        let waited = self.dissemination.queue.round.wrapping_sub(entry.since);
        entry.age.unwrap_or(0).saturating_add(u8::try_from(waited).unwrap_or(u8::MAX))
    }

    /// The update that other members receive about `member`. A suspicion that is local or has no
    /// accuser is sent as Alive.
    #[inline]
    pub(crate) fn rumor(&self, member: MemberIdx, age: u8) -> Rumor {
        let suspicions = &self.detection.suspicions;
        let (mut state, incarnation) = match self.table.get(member) {
            Some(record) => (record.state(), record.incarnation),
            None => (MemberState::Dead, 0),
        };
        if state == MemberState::Suspect
            && (suspicions.is_local(member) || suspicions.has_no_accuser(member))
        {
            state = MemberState::Alive;
        }
        let (removal, accusers) = match state {
            MemberState::Suspect => (Removal::No, suspicions.accusers_of(member)),
            MemberState::Left => self.membership.forced_leaves.removal_and_accusers(member),
            MemberState::Alive | MemberState::Dead => (Removal::No, Accusers::default()),
        };
        Rumor {
            member,
            state,
            incarnation,
            age: Some(age),
            with_profile: state == MemberState::Alive,
            accusers,
            removal,
        }
    }

    /// Returns true if an update is a suspicion with accusers other than this node. If the accusers
    /// were left out, receivers would take this node for the accuser.
    fn needs_evidence(&self, rumor: &Rumor) -> bool {
        rumor.state == MemberState::Suspect
            && rumor.accusers.iter().any(|(accuser, _)| accuser != self.table.me)
    }

    /// The most bytes that an update takes on the wire, evidence included.
    #[inline]
    fn rumor_len(&self, rumor: &Rumor) -> usize {
        let name_len = |member| self.table.profile(member).wire_len(false);
        let subject = self.table.profile(rumor.member).wire_len(rumor.with_profile);
        let mut evidence = 0;
        if rumor.removed() == Removal::No {
            for (accuser, health) in rumor.accusers.iter() {
                evidence += wire_size::accusation(name_len(accuser), health);
            }
        } else {
            let by = rumor.accusers.iter().next();
            evidence = wire_size::removal(by.map_or(0, |(by, _)| name_len(by)));
        }
        wire_size::record(rumor.incarnation) + subject + evidence
    }

    /// Sends the updates in the buffer, at most `max_piggyback` in one message.
    pub(crate) fn send_rumors<O: Output<P>>(&mut self, to: Dest<P::Address>, out: &mut O) {
        let rumors = std::mem::take(&mut self.dissemination.rumors);
        for part in rumors.chunks(self.config.max_piggyback) {
            self.send_by_working_path(to, Message::Gossip(part), out);
        }
        self.dissemination.rumors = rumors;
    }

    /// Sends one update at once.
    pub(crate) fn send_rumor<O: Output<P>>(
        &mut self,
        rumor: Rumor,
        to: Dest<P::Address>,
        out: &mut O,
    ) {
        self.send_by_working_path(to, Message::Gossip(&[rumor]), out);
    }

    /// The room for updates beside `used` bytes of a datagram.
    pub(crate) fn room_beside(&self, used: usize, evidence: bool) -> Room {
        let bytes = self.config.datagram_budget.saturating_sub(self.config.envelope + used);
        Room { bytes, reserved: self.user_events.share_of(bytes), evidence }
    }
}
