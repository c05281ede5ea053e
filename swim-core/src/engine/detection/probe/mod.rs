//! Probes (SWIM, sections 3.1 and 4.3; Lifeguard, section 4.1): ping a member, then ping it through
//! relays.
//!
//! A `place` is an index into the open probes. An [`inquiry`] is the last probe of a suspect in a
//! large cluster. A *sign* of a [crash](super::crash) is an idle connection that its host closed.

pub(crate) mod answers;
pub(crate) mod contacts;
pub(crate) mod failed_probe;
pub(crate) mod inquiry;
mod mass_failure;
pub(crate) mod open_probes;
pub(crate) mod probe_state;
pub(crate) mod probe_timeout;
pub(crate) mod recent_pings;
pub(crate) mod relay;
pub(crate) mod rtt;
pub(crate) mod stream_fallback;

use super::Prober;
use crate::coordinate::Coordinate;
use crate::engine::Engine;
use crate::engine::budget::Budget;
use crate::engine::dissemination::room::Room;
use crate::engine::membership::table::Probed;
use crate::engine::message::{Dest, MemberIdx, Message, Source};
use crate::engine::output::{Output, Profile};
use crate::engine::timers::Timer;
use crate::kind::Seq;
use crate::member::MemberState;
use crate::time::Time;
use crate::wire_size;
use probe_state::{Ack, AskedRelays, NextPing, Probe, ProbePhase};
use relay::is_for_stream;

/// The ping that starts a probe. The caller adds gossip to its datagram, and then passes it to
/// [`Prober::finish_ping`].
#[must_use]
pub(crate) struct SentPing {
    place: usize,
    is_repeated: bool,
}

impl<P: Profile> Engine<P> {
    /// Starts one protocol period: renews the limits, runs the periodic work of each mechanism, and
    /// probes the next member unless this node leaves. Call it every
    /// [`probe_interval`](Self::probe_interval). O(1).
    pub fn start_period<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        self.start(now, out);
        self.cx.budget = Budget::new();
        self.update_absence(now, out);
        self.dissemination.burst.start_period();
        let is_leaving = self.membership.leave.is_some();
        self.membership.incarnation_limit.start_period(now);
        // Members may have rejected an incarnation near the limit, so the record is gossiped again.
        if !is_leaving && self.membership.incarnation_limit.was_recently_above(self.incarnation()) {
            self.gossiper(out).enqueue_own(now);
        }
        let is_joining = self.membership.join.attempts().is_some();
        self.user_events.start_period(now, is_joining, self.cx.table.others() > 0);
        self.check_join_buffer(now, out);
        self.trim_archive(now, 0, out);
        self.send_backlog(now, out);
        self.queries.start_period();
        if self.cx.config.dynamic_tuning {
            self.auto_tune();
        }
        self.prober(out).update_degraded_mark(now);
        self.detection.stream_fallback.start_period();
        self.detection.recent_pings.remove_old(now);
        self.detection.isolation.start_period(now, self.detection.receive_clock.messages());
        if !is_leaving {
            self.send_probe_of_period(now, out);
        }
    }

    /// Probes a live member, unless this node has left. Returns true if the ping carried updates.
    pub(crate) fn probe<O: Output<P>>(
        &mut self,
        now: Time,
        member: MemberIdx,
        out: &mut O,
    ) -> bool {
        let Some(ping) = self.prober(out).start_probe(now, member) else { return false };
        let carried_updates = self.gossip_with_ping(member, out);
        self.prober(out).finish_ping(ping);
        carried_updates
    }

    /// Answers a ping, and adds waiting gossip to the ack.
    pub(crate) fn handle_ping<O: Output<P>>(
        &mut self,
        source: &Source<P::Address>,
        seq: u64,
        out: &mut O,
    ) {
        let coordinate = self.coordinates.as_mut().and_then(|own| own.for_ack(&self.cx, source));
        let Some(member) = self.prober(out).answer_ping(source, seq, coordinate) else {
            return;
        };
        // Another host could use the member's name to divert updates, so they go only to the
        // member's own address.
        if self.has_gossip() && source.address == self.cx.table.address(member) {
            let back = Dest::Address(source.address);
            let used = wire_size::PROBE + coordinate.map_or(0, |_| wire_size::COORDINATE);
            let room = self.room_beside(used);
            let filled = self.gossiper(out).piggyback(None, room, back);
            self.gossip_events(back, filled.bytes_left, out);
        }
    }
}

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Opens a probe of a live member, or repeats the first ping of the open one. Returns `None` if
    /// this node has left.
    #[inline]
    pub(crate) fn start_probe(&mut self, now: Time, member: MemberIdx) -> Option<SentPing> {
        if self.membership.leave.is_some() {
            return None;
        }
        let open = self.detection.probes.place_of(member);
        let place = match open {
            Some(place) => {
                // The deadline does not move. Otherwise the probe of a dead member would never end.
                self.detection.probes[place].pings.is_first_repeated = true;
                place
            }
            None => self.open_timed_probe(now, member),
        };
        let seq = self.detection.probes[place].seq;
        self.cx.transmit(Dest::Member(member), Message::Ping { seq }, self.out);
        Some(SentPing { place, is_repeated: open.is_some() })
    }

    /// Completes the start of a probe. Call it after gossip was added to the ping. A new probe also
    /// pings by stream if its member is suspect or reported dead.
    #[inline]
    pub(crate) fn finish_ping(&mut self, ping: SentPing) {
        let Probe { member, ends, .. } = self.detection.probes[ping.place];
        if ping.is_repeated {
            // A caller that keeps the timers gets a timeout with each ping, here the unchanged one.
            self.out.timer_set(&self.cx.table.profiles, Timer::Probe(member), ends);
        } else if self.needs_both_paths(member) {
            let probe = &mut self.detection.probes[ping.place];
            probe.stream.is_requested = true;
            let ping = Message::Ping { seq: probe.stream_seq() };
            self.cx.send_by_stream(Dest::Member(member), ping, self.out);
        }
    }

    /// Answers a ping, and records its sender as a contact. The sender also receives its own record
    /// if it is dead or has left here, if this node accuses it, or if it pings from a former
    /// address. An unknown sender at an address that this node reconnects to receives a view hash.
    ///
    /// Returns the sender if it is a member and gossip may follow the ack.
    #[inline]
    pub(crate) fn answer_ping(
        &mut self,
        source: &Source<P::Address>,
        seq: u64,
        coordinate: Option<Coordinate>,
    ) -> Option<MemberIdx> {
        let me = self.cx.table.me;
        let back = Dest::Address(source.address);
        self.cx.transmit(back, Message::Ack { seq, member: Some(me), coordinate }, self.out);
        let Some(member) = source.member.filter(|&member| self.cx.table.get(member).is_some())
        else {
            let may_be_reaped = self.membership.reconnect.is_lost(source.address);
            if may_be_reaped && self.cx.take_correction() {
                self.cx.send_view_hash(back, self.out);
            }
            return None;
        };
        self.detection.contacts.record_sender(member);
        // The short list of moves is checked first, because reading an address costs a cache miss.
        let is_former_address =
            self.membership.name_conflicts.moved_away(member, source.address).is_some()
                && source.address != self.cx.table.address(member);
        let is_alive = self.cx.table.state(member) == Some(MemberState::Alive);
        let must_refute =
            !is_alive && (!self.cx.table.is_live(member) || self.suspector().is_accuser_of(member));
        if (is_former_address || must_refute) && self.membership.leave.is_none() {
            self.gossiper().send_correction(member, back);
            return None;
        }
        Some(member)
    }

    /// Handles an ack. If it answers an open probe, the probe is closed and its member is confirmed
    /// alive. Any other ack may still end a suspicion, or be passed on for another member.
    pub(crate) fn handle_ack(
        &mut self,
        now: Time,
        source: &Source<P::Address>,
        seq: u64,
        member: Option<MemberIdx>,
        coordinate: Option<Coordinate>,
    ) {
        let Some(member) = member else { return };
        // A relay repeats the number of the request, which may have the mark of an inquiry.
        let unmarked = Seq::inquired(seq).unwrap_or(seq);
        let (Seq::Probe(seq) | Seq::TryStream(seq)) = Seq::read(unmarked) else { return };
        let ack = Ack { member, from: source.address, seq, coordinate };
        let place = self.detection.probes.by_seq(seq);
        let is_recent = self.detection.probes.is_recent(seq);
        if is_recent || place.is_some() {
            self.detection.receive_clock.record_answer(now);
            self.detection.recent_pings.record_answer(member);
        }
        let Some(place) = place else {
            // The ack is late, or it answers a ping that this node has sent as a relay.
            self.note_late_answer(&ack);
            if is_recent {
                self.handle_late_ack(now, &ack);
            }
            return self.relay_ack(now, &ack);
        };
        if self.detection.probes[place].member != member {
            // A probe also pings the relays that only streams reach, and this may be one of them.
            return self.handle_relay_by_stream(&ack, place);
        }
        let Some(probe) = self.detection.probes.close(place, &mut self.cx.deadlines) else {
            return;
        };
        self.learn_from_ack(now, &ack, &probe);
        self.suspector().confirm_alive(now, member);
    }

    /// Ends the phase of a probe: it asks relays if it still needs them, and otherwise fails.
    /// `room` is for updates by stream. Returns true if the caller must search for more failures.
    #[must_use]
    pub(crate) fn probe_timed_out(&mut self, now: Time, member: MemberIdx, room: Room) -> bool {
        let place = match self.detection.probes.place_of(member) {
            Some(place) => place,
            None => {
                // A caller that keeps the timers may report the timeout of a ping that it has sent
                // itself. If this node has never probed that member, the probe is opened now.
                let record = self.cx.table.get(member);
                let is_unprobed = record.is_some_and(|it| it.is_live() && it.probed == Probed::No);
                if !is_unprobed || member == self.cx.table.me || self.membership.leave.is_some() {
                    return false;
                }
                // Armed without `Output::timer_set`, because it is due now.
                let timer = self.cx.deadlines.arm(Timer::Probe(member), now);
                self.open_probe(member, now, now, timer)
            }
        };
        let is_direct = matches!(self.detection.probes[place].phase, ProbePhase::Direct);
        if is_direct && self.needs_relays(now, member) {
            self.probe_indirectly(now, place, room);
            return false;
        }
        self.probe_failed(now, place)
    }

    /// Starts the indirect phase: asks relays to ping a member that did not answer, and pings it by
    /// stream. If its host has refused a connection after the sign of a crash, the relays are asked
    /// to connect too. Without relays and streams, the probe fails at once.
    pub(super) fn probe_indirectly(&mut self, now: Time, place: usize, room: Room) {
        let probe = &mut self.detection.probes[place];
        let (member, seq, stream_seq) = (probe.member, probe.seq, probe.stream_seq());
        probe.cancel_timers(&mut self.cx.deadlines);
        let shows_crash =
            probe.stream.is_refused && self.detection.crashes.has_closed_watch(now, member);
        let request = if shows_crash { Seq::TryStream(seq) } else { Seq::Probe(seq) };
        let relays = self.pick_relays(now, member, shows_crash);
        for &relay in relays.iter() {
            let request = Message::PingReq { seq: request.write(), target: Some(member) };
            self.cx.transmit(Dest::Member(relay), request, self.out);
        }
        let by_stream = self.cx.config.mechanisms.stream_ping;
        if by_stream {
            self.ping_by_stream(member, stream_seq, room);
        }
        let can_get_answer = !relays.is_empty() || by_stream;
        let mut next_ping = None;
        if can_get_answer {
            let timeout = self.indirect_wait(member);
            let probe = &mut self.detection.probes[place];
            probe.ends = now + timeout;
            probe.timer = self.cx.arm(Timer::Probe(member), now, timeout, self.out);
            if self.repeats_pings(member, &relays, shows_crash) {
                let (first, delay) = self.delays_beside_relays(member, timeout);
                let timer = self.cx.arm(Timer::PingAgain(member), now, first, self.out);
                next_ping = Some(NextPing { timer, delay });
            }
        }
        let relays = AskedRelays::new(now, &relays);
        let probe = &mut self.detection.probes[place];
        probe.stream.is_requested |= by_stream;
        probe.phase = ProbePhase::Indirect { relays, next_ping, repetitions: 0 };
        if !can_get_answer {
            let _ = self.probe_failed(now, place);
        }
    }

    /// Pings `target` for the asker, and sends the asker any update about `target` that it may have
    /// missed. An [inquiry](super::inquiry) is answered from this node's recent pings if possible.
    /// The asker gets a nack at once if `target` is unknown, or too many pings are open.
    pub(crate) fn handle_ping_req(
        &mut self,
        now: Time,
        source: &Source<P::Address>,
        seq: u64,
        target: Option<MemberIdx>,
    ) {
        let back = Dest::Address(source.address);
        let me = self.cx.table.me;
        let inquiry = if self.cx.verifies_beyond_paper() { Seq::inquired(seq) } else { None };
        // An inquiry marks its sequence number, and a nack with that mark reports a failed ping.
        // A nack that is sent before any ping must therefore have no mark.
        let unmarked_seq = inquiry.unwrap_or(seq);
        let Some(target) = target.filter(|&target| self.cx.table.get(target).is_some()) else {
            self.send_nack(unmarked_seq, back);
            return;
        };
        if target == me {
            let ack = Message::Ack { seq, member: Some(me), coordinate: None };
            self.cx.transmit(back, ack, self.out);
            return;
        }
        // The asker may have missed a refutation of the target.
        let is_gossiped_suspect =
            self.detection.suspicions.get(target).is_some_and(|it| it.silence().is_some());
        if inquiry.is_some() || (is_gossiped_suspect && self.cx.verifies_beyond_paper()) {
            self.send_target_record(source, target);
        }
        let has_left = self.cx.table.state(target) == Some(MemberState::Left);
        if !has_left
            && let Some(number) = inquiry
            && self.answer_inquiry(now, source, number, target)
        {
            return;
        }
        if self.detection.relays.open.len() >= relay::MAX_OPEN {
            self.cx.stats.relays_dropped += 1;
            self.send_nack(unmarked_seq, back);
            return;
        }
        if has_left {
            self.send_missed_leave(target, source);
        }
        self.gossiper().send_missed_crash(target, source);
        let needs_early_nack = self.ping_for(now, source.address, seq, target);
        if needs_early_nack {
            self.send_nack(unmarked_seq, back);
        }
    }

    /// Passes an ack of the target on, under the sequence number of the request. It closes this
    /// node's ping, and records the contact and the round trip. Any other ack is ignored.
    pub(crate) fn relay_ack(&mut self, now: Time, ack: &Ack<P::Address>) {
        let member = ack.member;
        let Some(place) = self.detection.relays.by_seq(ack.seq) else { return };
        if self.detection.relays.open[place].target != member {
            return;
        }
        let relay = self.detection.relays.close(place, &mut self.cx.deadlines);
        self.detection.contacts.record_sender(member);
        self.detection.contacts.record_relayed_ack(now);
        // An ack by stream has waited for a handshake, so it gives no round trip.
        if !is_for_stream(relay.asker_seq) {
            self.record_round_trip(now, ack, relay.sent);
        }
        // The requesting member measures the way through this node, so the target's coordinate
        // would mislead it.
        let ack = Message::Ack { seq: relay.asker_seq, member: Some(member), coordinate: None };
        self.cx.transmit(Dest::Address(relay.asker), ack, self.out);
    }

    /// Closes a probe that got no ack, and starts or advances the suspicion of its member. If
    /// another member has reported a crash, the failure makes the member dead instead. Except after
    /// an inquiry, the failure also goes to the output and changes local health.
    /// Returns true if many members may have failed, and the caller must search for them. Each
    /// such search is taken from the budget of the period.
    pub(super) fn probe_failed(&mut self, now: Time, place: usize) -> bool {
        let Some(probe) = self.detection.probes.close(place, &mut self.cx.deadlines) else {
            return false;
        };
        let member = probe.member;
        self.cx.stats.probes_failed += 1;
        self.credit_unnamed_packet(member);
        probe.relays().silent().for_each(|it| self.detection.contacts.record_silent_relay(now, it));
        if probe.stream.is_refused {
            // The refusal confirms a gossiped crash, even one that has arrived after it.
            self.suspector().confirm_report(now, member);
        }
        if let ProbePhase::Inquiry { .. } = probe.phase {
            let has_crashed = self.suspector().apply_report(now, &probe);
            if !has_crashed {
                self.inquiry_failed(now, &probe);
            }
            return false;
        }
        let is_new = self.cx.table.state(member) == Some(MemberState::Alive);
        self.report_failure(&probe);
        self.update_local_health(&probe, is_new);
        let accusers = self.weigh_failure(now, &probe);
        let has_crashed = self.suspector().apply_report(now, &probe);
        if has_crashed || !self.has_tried_needed_path(&probe) {
            return false;
        }
        self.suspector().handle_probe_failure(now, &probe, &accusers);
        let may_be_mass_failure = is_new
            && probe.has_reached_others()
            && self.cx.detects_isolation()
            && self.detection.contacts.suggests_mass_failure(now, self.cx.config.probe_interval);
        may_be_mass_failure && self.cx.budget.take_search()
    }
}
