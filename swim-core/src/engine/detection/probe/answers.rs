//! The evidence in an ack about the path to its member, for this node and for its caller.

use super::probe_state::{Ack, Probe, ProbePhase};
use crate::engine::detection::Prober;
use crate::engine::output::{Output, Profile};
use crate::time::Time;

/// The evidence in an ack about the path to its member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeAnswer {
    /// The member has answered a probe itself.
    Direct {
        /// The pings by datagram before the answered one. Zero for an answer by stream.
        lost_pings: u8,
    },
    /// A relay has passed the answer to a probe on.
    Relayed,
    /// The member itself has answered a probe that is already closed.
    Late,
}

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Sets `last_answer` from the ack that has closed a probe.
    fn note_answer(&mut self, ack: &Ack<P::Address>, probe: &Probe) {
        let has_relays = !probe.relays().members().is_empty();
        let answer = if has_relays && !self.cx.table.lives_at(probe.member, ack.from) {
            ProbeAnswer::Relayed
        } else {
            let lost_pings = if ack.seq == probe.stream_seq() { 0 } else { ack.seq - probe.seq };
            ProbeAnswer::Direct { lost_pings: lost_pings as u8 }
        };
        self.detection.last_answer = Some((probe.member, answer));
    }

    /// Sets `last_answer` from an ack that belongs to no open probe. The ack must come from the
    /// member itself, and must not answer a ping that this node has sent as a relay.
    pub(super) fn note_late_answer(&mut self, ack: &Ack<P::Address>) {
        let is_for_another = self.detection.relays.by_seq(ack.seq).is_some();
        if !is_for_another && self.cx.table.lives_at(ack.member, ack.from) {
            self.detection.last_answer = Some((ack.member, ProbeAnswer::Late));
        }
    }

    /// Records what the ack that has closed a probe shows: which path reaches the member, that it
    /// has not crashed, how healthy this node and its network are, and the round trip.
    #[inline]
    pub(super) fn learn_from_ack(&mut self, now: Time, ack: &Ack<P::Address>, probe: &Probe) {
        let by_stream = ack.seq == probe.stream_seq();
        self.record_path(now, ack, probe);
        self.note_answer(ack, probe);
        self.detection.crashes.record_answer(probe);
        if self.detection.local_health.score() > 0 {
            self.recover_health(now, probe);
        }
        let directly = !matches!(probe.phase, ProbePhase::Indirect { .. }) && !by_stream;
        self.detection.path_health.record_answer(now, directly);
        // The first ping or its ack was lost if a later ping or a relay got the answer first.
        let answers_later_ping = ack.seq != probe.seq;
        let is_relayed = !directly && !self.cx.table.lives_at(probe.member, ack.from);
        if answers_later_ping || is_relayed {
            self.detection.path_health.record_lost_ping();
        }
        if let Some(sent) = probe.pings.start_of_round_trip(ack.seq - probe.seq) {
            self.record_round_trip(now, ack, sent);
        }
    }
}
