//! Inquiries: the last probe of a suspect in a cluster that is too large for whole probes by all.
//!
//! The node sends only its share of the pings, and asks [monitors] as relays. They have just pinged
//! the suspect, so they answer at once and send it nothing.
//!
//! [monitors]: crate::engine::detection::suspicion::monitors

use super::probe_state::{AskedRelays, NextPing, PINGS, Probe, ProbePhase};
use crate::config::MAX_RELAYS;
use crate::engine::detection::Prober;
use crate::engine::message::{Dest, MemberIdx, Message, Rumor, Source};
use crate::engine::output::{Output, Profile};
use crate::engine::table::sample::Sample;
use crate::engine::timers::Timer;
use crate::kind::Seq;
use crate::member::MemberState;
use crate::time::Time;

/// Number of monitors that an inquiry asks.
const ASKED: usize = 3;

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Opens an inquiry, pings the suspect and asks monitors. Returns false, and sends nothing, if
    /// the caller must start a whole probe instead, as in a small cluster or without a monitor.
    #[must_use]
    pub(crate) fn start_inquiry(&mut self, now: Time, member: MemberIdx) -> bool {
        if self.can_all_probe()
            || !self.cx.verifies_beyond_paper()
            || self.membership.leave.is_some()
        {
            return false;
        }
        let relays = self.pick_monitors(now, member);
        if relays.is_empty() {
            return false;
        }
        // This node may send the suspect `share` packets. If they are several, one goes by stream.
        let share = self.share_of_packets(now, member);
        let wants_stream = share > 1;
        let pings = (share - usize::from(wants_stream)).min(PINGS);
        // A stream also goes to the suspect or a relay if datagrams do not reach that member.
        let by_stream =
            wants_stream || relays.iter().chain([&member]).any(|&it| self.only_streams_reach(it));
        let ping_timeout = self.ping_timeout(member);
        let ping_delay = self.direct_timeout(member, ping_timeout);
        let wait = self.indirect_wait(member).max(ping_delay);
        let timer = self.cx.arm(Timer::Probe(member), now, wait, self.out);
        let place = self.open_probe(member, now, now + wait, timer);
        let probe = &mut self.detection.probes[place];
        let timer = self.cx.arm(Timer::PingAgain(member), now, ping_delay, self.out);
        probe.phase = ProbePhase::Inquiry {
            relays: AskedRelays::new(now, &relays),
            next_ping: Some(NextPing { timer, delay: ping_delay }),
            max_pings: pings,
        };
        probe.stream.is_requested = by_stream;
        let (seq, stream_seq) = (probe.seq, probe.stream_seq());
        self.ping_suspect(now, member, seq, wants_stream);
        for &relay in relays.iter() {
            let request = Message::PingReq { seq: Seq::inquiry(seq), target: Some(member) };
            self.cx.transmit(Dest::Member(relay), request, self.out);
            if self.only_streams_reach(relay) {
                // A ping-req by stream is not relayed, so this relay gets a ping. Its ack shows at
                // least that this node is not isolated.
                let ping = Message::Ping { seq: stream_seq };
                self.cx.send_by_stream(Dest::Member(relay), ping, self.out);
            }
        }
        true
    }

    /// Picks the relays of an inquiry: first those that have lately reached a member that this node
    /// did not, and then [`ASKED`] Alive monitors of the suspect, or more after a mass failure.
    fn pick_monitors(&mut self, now: Time, suspect: MemberIdx) -> Sample {
        let contacts = &self.detection.contacts;
        let interval = self.cx.config.probe_interval;
        let wanted = if contacts.suggests_mass_failure(now, interval) { MAX_RELAYS } else { ASKED };
        let (table, rng) = (&self.cx.table, &mut self.cx.rng);
        // The neighbours come first, then all members. Each list starts at a random place.
        let candidates = [table.nearest(), table.ring.members()].map(|members| {
            let (before, after) = members.split_at(rng.below(members.len() + 1));
            after.iter().chain(before).copied()
        });
        let is_alive =
            |member| member != table.me && table.state(member) == Some(MemberState::Alive);
        let mut relays = Sample::new();
        for relay in contacts.useful_relays(now, interval) {
            if is_alive(relay) {
                relays.push(relay);
            }
        }
        let wanted = (relays.len() + wanted).min(MAX_RELAYS);
        for member in candidates.into_iter().flatten() {
            if relays.len() == wanted {
                break;
            }
            if is_alive(member) && !relays.contains(&member) && self.is_monitor(member, suspect) {
                relays.push(member);
            }
        }
        relays
    }

    /// Sends this node's record of `target` to a member that probes it. That member may have missed
    /// a refutation, and would count two outages as one. A leave is left to `send_missed_leave`.
    pub(super) fn send_target_record(&mut self, source: &Source<P::Address>, target: MemberIdx) {
        // A member that this node has not confirmed since an absence is sent without its address.
        let with_profile = !self.cx.table.is_unconfirmed(target);
        let record = Rumor { age: None, with_profile, ..self.gossiper().rumor(target, 0) };
        let is_member = source.member.is_some_and(|it| self.cx.table.lives_at(it, source.address));
        if is_member && record.state != MemberState::Left {
            self.gossiper().send_rumor(record, Dest::Address(source.address));
        }
    }

    /// Answers an inquiry about `target` from this node's own pings, and returns true. Returns false
    /// if this node monitors `target` but has not pinged it lately. The caller then relays a ping.
    pub(super) fn try_answer_inquiry(
        &mut self,
        now: Time,
        source: &Source<P::Address>,
        number: u64,
        target: MemberIdx,
    ) -> bool {
        let me = self.cx.table.me;
        let back = Dest::Address(source.address);
        if self.must_monitor(now, target) && !self.detection.recent_pings.has_ping(now, target) {
            return false;
        }
        // A plain nack shows only that this node is reachable. One whose number keeps the mark of
        // an inquiry also reports that this node's own ping has failed.
        let seq = if self.has_fresh_failure(now, target) { Seq::inquiry(number) } else { number };
        self.cx.transmit(back, Message::Nack { seq, relay: Some(me) }, self.out);
        true
    }

    /// Decides on the suspect after an inquiry without an ack, if the relays' answers show that
    /// this node is not cut off. Otherwise the suspect stays, and its timer starts another inquiry.
    /// It also stays if it can be reached only by a stream, and this node could open none.
    pub(super) fn inquiry_failed(&mut self, now: Time, probe: &Probe) {
        let has_crashed = self.suspector().apply_report(now, probe);
        let relays = probe.relays();
        // A relay has had time to ping the suspect, and reports a failure too.
        let has_report = relays.tried != 0;
        // This node's streams reach other members, such as a relay.
        let has_stream_answer = relays.reached != 0 || self.has_answer_by_stream(probe);
        // Relays that have reaped the member never report a failure. So in a repeated inquiry, any
        // answer is enough.
        let is_retry =
            self.detection.suspicions.get(probe.member).is_some_and(|it| it.retries() > 0);
        let is_answered_retry = is_retry && probe.has_reached_others();
        let is_conclusive = has_report || has_stream_answer || is_answered_retry;
        if !has_crashed && is_conclusive && self.has_tried_needed_path(probe) {
            self.suspector().decide(now, probe.member);
        }
    }
}
