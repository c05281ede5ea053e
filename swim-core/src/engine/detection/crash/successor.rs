//! Distinguishes a crashed member from its *successor*, a process with another name at its address.
//!
//! The host of a successor refuses no connection, and most packets do not name their sender. So
//! while a [crash](super) is checked, the name in a fresh ack decides which process is there:
//!
//! - Another name counts like a refusal. Only packets with the member's name disprove that.
//! - A packet without a name starts the check again. It counts for the member at the end of that
//!   check, unless another name has answered.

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

    /// Handles another name in a fresh answer from the address of a member. While the member's
    /// crash is checked, that counts like a refused connection.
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
        if self.detection.crashes.can_refuse(now, member) {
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
        if self.is_checking_crash(now, member) && self.detection.crashes.is_against(member) {
            self.ask_for_name(now, member, out);
        } else {
            self.handle_connection(now, member, Connection::Accepted, out);
        }
    }

    /// Handles a packet without a name from the address of a member. It usually counts for the
    /// member. While a crash is checked, a successor may have sent it, so the name must decide.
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

    /// Returns true if the member's host has closed an idle connection: that of this node, of a
    /// member that has reported the crash, or of one that asks this node as a relay.
    fn is_checking_crash(&self, now: Time, member: MemberIdx) -> bool {
        self.detection.crashes.has_closed_watch(now, member)
            || self.detection.suspicions.crashed.contains(&member)
            || self.detection.relays.has_stream_request(member)
    }

    /// Starts the open pings of a member again, so that a successor has their whole time to answer.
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
