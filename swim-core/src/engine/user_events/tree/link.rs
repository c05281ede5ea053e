//! A link of the tree: the events on their way to one member, in batches that it confirms.
//! A `Stamp` is the ID of an event.

use std::collections::VecDeque;
use std::time::Duration;

use super::layout::Role;
use crate::engine::message::MemberIdx;
use crate::engine::table::rtt::Rtt;
use crate::event_envelope::Stamp;
use crate::time::Time;

/// Maximum bytes of the events that are in no batch yet. Further events are gossiped.
pub(super) const MAX_WAITING: usize = 256 * 1_024;
/// Maximum number of unconfirmed batches.
pub(super) const MAX_BATCHES: usize = 256;
/// Least number of unconfirmed sends after which gossip takes over. A member that has confirmed
/// other batches meanwhile gets twice as many.
pub(super) const SENDS: u32 = 4;

/// The times that a link keeps.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pace {
    /// The wait for a confirmation.
    pub(super) timeout: Duration,
    /// The time between copies that do not wait for a confirmation.
    pub(super) step: Duration,
    /// Least time and least number of sends after which gossip takes over.
    pub(super) give_up: (Duration, u32),
}

/// Events that were sent together, and are not confirmed.
#[derive(Debug, Clone)]
pub(super) struct Batch {
    pub(super) stamps: Vec<Stamp>,
    pub(super) token: u32,
    pub(super) sends: u32,
    /// The number of copies before the first wait for a confirmation.
    pub(super) early_sends: u32,
    first_sent: Time,
    last_sent: Time,
}

impl Batch {
    pub(super) fn new(now: Time, stamps: Vec<Stamp>, token: u32, early_sends: u32) -> Self {
        Self { stamps, token, sends: 0, early_sends, first_sent: now, last_sent: now }
    }

    /// Returns when the next copy is due.
    pub(super) fn due(&self, pace: Pace) -> Time {
        // After the first timeout, the rest of the least sends follows early too.
        let is_early = self.sends != self.early_sends && self.sends < SENDS;
        self.last_sent + if is_early { pace.step } else { pace.timeout }
    }

    pub(super) fn record_send(&mut self, now: Time) {
        (self.last_sent, self.sends) = (now, self.sends + 1);
    }
}

/// A member that has not confirmed a batch.
#[derive(Debug, Clone, Copy)]
struct Failure {
    since: Time,
    next_probe: Time,
}

#[derive(Debug, Clone)]
pub(super) struct Link {
    pub(super) member: MemberIdx,
    pub(super) role: Role,
    /// The events that are in no batch yet, each with its bytes.
    waiting: VecDeque<(Stamp, usize)>,
    waiting_bytes: usize,
    pub(super) batches: Vec<Batch>,
    pub(super) paused_until: Time,
    /// From confirmations, because probes reach each member of a large cluster only rarely.
    pub(super) rtt: Rtt,
    last_confirmation: Time,
    failure: Option<Failure>,
}

impl Link {
    pub(super) fn new(member: MemberIdx, role: Role) -> Self {
        let (waiting, waiting_bytes, batches, paused_until) = Default::default();
        let (rtt, last_confirmation, failure) = Default::default();
        Self {
            member,
            role,
            waiting,
            waiting_bytes,
            batches,
            paused_until,
            rtt,
            last_confirmation,
            failure,
        }
    }

    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    #[cfg(feature = "model")]
    pub(super) fn waiting_bytes(&self) -> usize {
        self.waiting_bytes
    }

    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.batches.is_empty()
    }

    /// Returns true if the member confirms, and an event of `len` bytes has room.
    pub(super) fn is_usable(&self, len: usize) -> bool {
        self.failure.is_none() && self.waiting_bytes + len <= MAX_WAITING
    }

    pub(super) fn push(&mut self, stamp: Stamp, len: usize) {
        self.waiting.push_back((stamp, len));
        self.waiting_bytes += len;
    }

    /// Returns true if a new batch may be sent.
    pub(super) fn has_next_batch(&self) -> bool {
        !self.waiting.is_empty() && self.batches.len() < MAX_BATCHES
    }

    /// Takes the next events that fit into `room` bytes, and at least one.
    pub(super) fn take_waiting(&mut self, mut room: usize) -> Vec<Stamp> {
        let mut stamps = Vec::new();
        while let Some((stamp, len)) =
            self.waiting.pop_front_if(|(_, len)| *len <= room || stamps.is_empty())
        {
            room = room.saturating_sub(len);
            self.waiting_bytes -= len;
            stamps.push(stamp);
        }
        stamps
    }

    /// Takes all events that the member has not confirmed.
    pub(super) fn take_all(&mut self) -> Vec<Stamp> {
        let mut stamps = Vec::from_iter(self.batches.drain(..).flat_map(|batch| batch.stamps));
        stamps.extend(self.take_waiting(usize::MAX));
        stamps
    }

    /// Takes the events that gossip must bring: those of overdue batches, and all if the member has
    /// confirmed nothing since. The link has failed then.
    pub(super) fn take_overdue(&mut self, now: Time, pace: Pace) -> Vec<Stamp> {
        let last_confirmation = self.last_confirmation;
        let (give_up, sends) = pace.give_up;
        let is_overdue = |batch: &Batch, sends| {
            batch.sends >= sends && batch.due(pace).max(batch.first_sent + give_up) <= now
        };
        if self.batches.iter().any(|it| last_confirmation <= it.first_sent && is_overdue(it, sends))
        {
            self.failure = Some(Failure { since: now, next_probe: now });
            return self.take_all();
        }
        let overdue = self.batches.extract_if(.., |batch| is_overdue(batch, 2 * SENDS));
        overdue.flat_map(|batch| batch.stamps).collect()
    }

    /// Returns true if a failed link should get a single copy now, which its member may confirm.
    /// The pauses double up to `max_pause`.
    pub(super) fn take_probe(&mut self, now: Time, max_pause: Duration) -> bool {
        let Some(failure) = self.failure.as_mut().filter(|it| it.next_probe <= now) else {
            return false;
        };
        failure.next_probe = now + now.since(failure.since).min(max_pause);
        true
    }

    /// Ends the repeats of a batch. Returns its events, and whether it has taken over `timeout`.
    pub(super) fn confirm(
        &mut self,
        now: Time,
        token: u32,
        timeout: Duration,
    ) -> (Vec<Stamp>, bool) {
        self.last_confirmation = now;
        let has_failed = self.failure.take().is_some();
        let Some(index) = self.batches.iter().position(|batch| batch.token == token) else {
            return (Vec::new(), has_failed);
        };
        let batch = self.batches.remove(index);
        (batch.stamps, now.since(batch.first_sent) > timeout)
    }

    /// Returns when this link has to send next.
    pub(super) fn due(&self, pace: Pace) -> Option<Time> {
        let repeats = self.batches.iter().map(|batch| batch.due(pace));
        let due = repeats.chain(self.has_next_batch().then_some(Time::ZERO)).min()?;
        Some(due.max(self.paused_until))
    }
}
