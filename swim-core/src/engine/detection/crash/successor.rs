//! Distinguishes a crashed member from its *successor*, a process with another name at its address.
//!
//! The host of a successor refuses no connection, and most packets do not name their sender. So
//! while a [crash](super) is checked, the name in an ack decides which process is there. The ack
//! must answer a ping from after the *sign* of the crash, the orderly close of an idle connection.
//!
//! - Another name counts like a refusal. Only packets with the member's name disprove that.
//! - A packet without a name starts the check again. It counts for the member at the end of that
//!   check, unless another name has answered.
//!
//! The old name stays for the whole tolerated pause if the successor cannot answer, as with another
//! cluster name or key. It also stays if there is no sign: after a stop for a restart, after a
//! power cut, behind a proxy, or with `crash_evidence` off.

use super::Connection;
use crate::engine::Engine;
use crate::engine::message::{MemberIdx, Source};
use crate::engine::output::{Output, Profile};
use crate::time::Time;

impl<P: Profile> Engine<P> {
    /// Detects a successor: an ack from the address of the pinged member has another name. `named`
    /// is `None` for an unknown name.
    #[cold]
    pub(crate) fn check_name_in_ack<O: Output<P>>(
        &mut self,
        now: Time,
        source: &Source<P::Address>,
        seq: u64,
        named: Option<MemberIdx>,
        out: &mut O,
    ) {
        if let Some(member) = self.member_checked_by(now, seq)
            && named != Some(member)
            && self.cx.table.address(member) == source.address
        {
            self.handle_successor(now, member, out);
        }
    }

    /// Returns the target of an open ping, unless that ping may be older than the sign of a crash.
    fn member_checked_by(&self, now: Time, seq: u64) -> Option<MemberIdx> {
        let Some(place) = self.detection.probes.by_seq(seq) else {
            return self.detection.relays.target_of_stream_request(seq);
        };
        let probe = &self.detection.probes[place];
        let closed_at = self.detection.crashes.watch_closed_at(now, probe.member);
        let started_after_close = closed_at.is_none_or(|at| at <= probe.pings.first());
        started_after_close.then_some(probe.member)
    }

    /// Records a successor, and handles it like a refused connection, if the member's crash is
    /// being checked. Call it after another name has answered from the address of the member.
    pub(crate) fn handle_successor<O: Output<P>>(
        &mut self,
        now: Time,
        member: MemberIdx,
        out: &mut O,
    ) {
        if !self.is_checking_crash(now, member) {
            return;
        }
        if self.cx.table.is_live(member) {
            self.detection.crashes.record_successor(member);
        }
        if self.detection.crashes.can_trust_refusal(now, member) {
            self.handle_connection(now, member, Connection::Refused, out);
        }
    }

    /// Handles a stream that some process at the address of a member has answered. That usually
    /// shows that the member runs. While its crash is checked, a successor may have answered.
    pub(crate) fn handle_unnamed_answer<O: Output<P>>(
        &mut self,
        now: Time,
        member: MemberIdx,
        out: &mut O,
    ) {
        let crashes = &self.detection.crashes;
        if self.is_checking_crash(now, member) && crashes.has_evidence_against(member) {
            self.ask_for_name(now, member, out);
        } else {
            self.handle_connection(now, member, Connection::Accepted, out);
        }
    }

    /// Handles a packet without a name from the address of a member. It usually counts for the
    /// member. While a crash is checked, a successor may have sent it, so this node asks for the
    /// name. A packet before the first refusal or answer may predate the crash, and is ignored.
    #[cold]
    pub(crate) fn handle_unnamed_packet<O: Output<P>>(
        &mut self,
        now: Time,
        member: MemberIdx,
        out: &mut O,
    ) {
        if !self.is_checking_crash(now, member) {
            self.prober(out).record_packet(member);
        } else if self.detection.crashes.can_be_disproved(member) {
            self.ask_for_name(now, member, out);
        }
    }

    /// Returns true if this node checks whether a member has crashed, for itself or as a relay.
    fn is_checking_crash(&self, now: Time, member: MemberIdx) -> bool {
        let has_own_sign = self.detection.crashes.has_closed_watch(now, member);
        let is_reported_crashed = || self.detection.suspicions.crashed.contains(&member);
        let is_asked_as_relay = || self.detection.relays.has_stream_request(member);
        has_own_sign || is_reported_crashed() || is_asked_as_relay()
    }

    /// Records an unnamed sender at the address of a member. The first time, it starts the open
    /// pings of the member again, so that a successor has their whole time to answer with its name.
    fn ask_for_name<O: Output<P>>(&mut self, now: Time, member: MemberIdx, out: &mut O) {
        if !self.detection.crashes.record_unnamed_sender(member) {
            return;
        }
        self.prober(out).repeat_stream_requests(now, member);
        if self.detection.probes.is_open(member) {
            self.detection.probes.close_for_member(member, &mut self.cx.deadlines);
            self.probe(now, member, out);
        }
    }
}
