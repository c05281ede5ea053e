//! The probe (SWIM, section 3.1): each period pings one member, and without an ack pings it through
//! relays. The comments that begin with "SWIM" mark the steps of the paper.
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
mod round_trips;
pub(crate) mod stream_fallback;

use super::Prober;
use crate::coordinate::Coordinate;
use crate::engine::Engine;
use crate::engine::dissemination::room::Room;
use crate::engine::message::{Dest, MemberIdx, Message, Source};
use crate::engine::output::{Output, Profile};
use crate::engine::timers::Timer;
use crate::kind::Seq;
use crate::member::MemberState;
use crate::time::Time;
use crate::wire_size;
use probe_state::{Ack, AskedRelays, ProbePhase};
use relay::is_for_stream;

impl<P: Profile> Engine<P> {
    /// Starts one protocol period: renews the limits, runs the periodic work of each mechanism, and
    /// probes the next member unless this node leaves. Call it every
    /// [`probe_interval`](Self::probe_interval). O(1).
    pub fn start_period<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        self.start(now, out);
        self.run_periodic_work(now, out);
        if self.membership.leave.is_some() {
            return;
        }
        let Some(target) = self.pick_target(now) else { return };
        let target = self.replace_lone_suspect(target);
        // SWIM 3.1: probe one member in each period.
        let carried_updates = self.probe(now, target, out);
        self.send_missed_gossip(now, target, carried_updates, out);
        self.resume_search(now, out);
    }

    /// Follows the shared schedule or the neighbours, or else the round robin of `probe_order.rs`.
    #[inline]
    fn pick_target(&mut self, now: Time) -> Option<MemberIdx> {
        if let Some(member) = self.cx.scheduled_or_neighbour(now) {
            return Some(member);
        }
        // SWIM 4.3: take the members in turn, in an order that is shuffled for each pass.
        let member = self.cx.table.next_target(&mut self.cx.rng)?;
        self.cx.adopt_neighbour(member);
        Some(member)
    }

    /// Pings a live member, unless this node has left. Returns true if the ping carried updates.
    pub(crate) fn probe<O: Output<P>>(&mut self, now: Time, to: MemberIdx, out: &mut O) -> bool {
        if self.membership.leave.is_some() {
            return false;
        }
        // SWIM 3.1: start the timeout, and send the ping.
        let open = self.detection.probes.place_of(to);
        let place = open.unwrap_or_else(|| self.prober(out).open_timed_probe(now, to));
        let seq = self.detection.probes[place].seq;
        self.cx.transmit(Dest::Member(to), Message::Ping { seq }, out);
        let carried_updates = self.piggyback_on_ping(now, to, out);
        if open.is_some() {
            self.prober(out).keep_timeout(place);
        } else if self.prober(out).needs_both_paths(to) {
            self.prober(out).request_stream(place);
        }
        carried_updates
    }

    pub(crate) fn handle_ping<O: Output<P>>(
        &mut self,
        now: Time,
        source: &Source<P::Address>,
        seq: u64,
        out: &mut O,
    ) {
        let coordinate = self.coordinates.as_mut().and_then(|own| own.for_ack(&self.cx, source));
        // SWIM 3.1: answer each ping with an ack.
        let ack = Message::Ack { seq, member: Some(self.cx.table.me), coordinate };
        self.cx.transmit(Dest::Address(source.address), ack, out);
        let Some(member) = self.merger(out).check_prober(source) else { return };
        // Another host could use the member's name to divert updates, so they go only to the
        // member's own address.
        if self.has_gossip() && source.address == self.cx.table.address(member) {
            let used = wire_size::PROBE + coordinate.map_or(0, |_| wire_size::COORDINATE);
            self.piggyback_on_ack(now, Dest::Address(source.address), used, out);
        }
    }
}

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Closes the probe that an ack answers, directly or through a relay.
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
        // SWIM 3.1 and 4.2: the ack ends the probe, and any suspicion of the member.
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
        let open = self.detection.probes.place_of(member);
        let Some(place) = open.or_else(|| self.open_callers_probe(now, member)) else {
            return false;
        };
        // SWIM 3.1: after the first timeout ask relays, and after the second one give up.
        let is_direct = matches!(self.detection.probes[place].phase, ProbePhase::Direct);
        if is_direct && self.needs_relays(now, member) {
            self.probe_indirectly(now, place, room);
            return false;
        }
        self.probe_failed(now, place)
    }

    /// Asks relays to ping a member that did not answer. If its host has refused a connection after
    /// the sign of a crash, they connect too. Without relays and streams, the probe fails at once.
    pub(super) fn probe_indirectly(&mut self, now: Time, place: usize, room: Room) {
        let probe = &mut self.detection.probes[place];
        let (member, seq) = (probe.member, probe.seq);
        probe.cancel_timers(&mut self.cx.deadlines);
        let shows_crash =
            probe.stream.is_refused && self.detection.crashes.has_closed_watch(now, member);
        let request = if shows_crash { Seq::TryStream(seq) } else { Seq::Probe(seq) };
        // SWIM 3.1: send a ping-req to k = `indirect_probes` random members.
        let relays = self.pick_relays(now, member, shows_crash);
        for &relay in relays.iter() {
            let request = Message::PingReq { seq: request.write(), target: Some(member) };
            self.cx.transmit(Dest::Member(relay), request, self.out);
        }
        let asked = AskedRelays::new(now, &relays);
        self.detection.probes[place].phase =
            ProbePhase::Indirect { relays: asked, next_ping: None, repetitions: 0 };
        if self.cx.config.mechanisms.stream_ping {
            self.fall_back_to_stream(place, room);
        } else if relays.is_empty() {
            let _ = self.probe_failed(now, place);
            return;
        }
        let wait = self.indirect_wait(member);
        let probe = &mut self.detection.probes[place];
        probe.ends = now + wait;
        probe.timer = self.cx.arm(Timer::Probe(member), now, wait, self.out);
        if self.repeats_pings(member, &relays, shows_crash) {
            self.arm_repeated_pings(now, place, wait);
        }
    }

    /// Pings `target` as a relay, for the member that has sent a ping-req.
    pub(crate) fn handle_ping_req(
        &mut self,
        now: Time,
        source: &Source<P::Address>,
        seq: u64,
        target: Option<MemberIdx>,
    ) {
        let Some(target) = self.screen_ping_req(now, source, seq, target) else { return };
        // SWIM 3.1: ping the target, under a sequence number of this node.
        let (relay, by_stream) = self.open_relay(now, source.address, seq, target);
        self.cx.transmit(Dest::Member(target), Message::Ping { seq: relay.seq }, self.out);
        self.follow_relayed_ping(&relay, by_stream);
    }

    /// Passes an ack on, if it answers a ping that this node has sent as a relay.
    fn relay_ack(&mut self, now: Time, ack: &Ack<P::Address>) {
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
        // SWIM 3.1: return the ack under the sequence number of the request. The target's
        // coordinate would mislead the asker, which measures the way through this node.
        let ack = Message::Ack { seq: relay.asker_seq, member: Some(member), coordinate: None };
        self.cx.transmit(Dest::Address(relay.asker), ack, self.out);
    }

    /// Closes a probe that got no ack, and suspects its member. Returns true if many members may
    /// have failed, and the caller must search for them.
    fn probe_failed(&mut self, now: Time, place: usize) -> bool {
        let Some(probe) = self.detection.probes.close(place, &mut self.cx.deadlines) else {
            return false;
        };
        self.learn_from_failure(now, &probe);
        if let ProbePhase::Inquiry { .. } = probe.phase {
            self.inquiry_failed(now, &probe);
            return false;
        }
        let is_new = self.cx.table.state(probe.member) == Some(MemberState::Alive);
        self.report_failure(&probe);
        self.update_local_health(&probe, is_new);
        let accusers = self.weigh_failure(now, &probe);
        let has_crashed = self.suspector().apply_report(now, &probe);
        if has_crashed || !self.has_tried_needed_path(&probe) {
            return false;
        }
        // SWIM 4.2: the member becomes a suspect, and is not yet dead.
        self.suspector().handle_probe_failure(now, &probe, &accusers);
        is_new && self.take_search(now, &probe)
    }
}
