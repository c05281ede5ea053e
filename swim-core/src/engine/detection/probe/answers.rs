//! The way in which a member has answered a ping, for a caller that judges the paths to members.

use super::probe_state::Probe;
use crate::engine::detection::Prober;
use crate::engine::message::{MemberIdx, Source};
use crate::engine::output::{Output, Profile};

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
    /// Sets `last_answer` from the ack with `seq` that has closed a probe.
    pub(super) fn note_answer(&mut self, source: &Source<P::Address>, probe: &Probe, seq: u64) {
        let has_relays = !probe.relays().members().is_empty();
        let answer = if has_relays && !self.cx.table.lives_at(probe.member, source.address) {
            ProbeAnswer::Relayed
        } else {
            let lost_pings = if seq == probe.stream_seq() { 0 } else { (seq - probe.seq) as u8 };
            ProbeAnswer::Direct { lost_pings }
        };
        self.detection.last_answer = Some((probe.member, answer));
    }

    /// Sets `last_answer` from an ack that belongs to no open probe. The ack must come from the
    /// member itself, and must not answer a ping that this node has sent as a relay.
    pub(super) fn note_late_answer(
        &mut self,
        source: &Source<P::Address>,
        member: MemberIdx,
        seq: u64,
    ) {
        let is_for_another = self.detection.relays.by_seq(seq).is_some();
        if !is_for_another && self.cx.table.lives_at(member, source.address) {
            self.detection.last_answer = Some((member, ProbeAnswer::Late));
        }
    }
}
