//! Probes (SWIM, sections 3.1 and 4.3; Lifeguard, section 4.1): ping a member, then ping it through
//! relays.
//!
//! A `place` is an index into the open probes. An [`inquiry`] is the last probe of a suspect in a
//! large cluster. A *sign* of a [crash](super::crash) is an idle connection that its host closed.

pub(crate) mod answers;
pub(crate) mod contacts;
pub(crate) mod failed_probe;
pub(crate) mod inquiry;
pub(crate) mod open_probes;
pub(crate) mod probe_state;
pub(crate) mod probe_timeout;
pub(crate) mod recent_pings;
pub(crate) mod relay;
pub(crate) mod rtt;
pub(crate) mod stream_fallback;

use super::Prober;
use crate::config::MAX_RELAYS;
use crate::coordinate::Coordinate;
use crate::engine::context::{Context, LEAST_DELAY};
use crate::engine::dissemination::piggyback::Room;
use crate::engine::membership::sample::Sample;
use crate::engine::membership::table::Probed;
use crate::engine::message::{Dest, MemberIdx, Message, Source};
use crate::engine::output::{Output, Profile};
use crate::engine::timers::{Timer, TimerKey};
use crate::formulas;
use crate::kind::Seq;
use crate::member::MemberState;
use crate::time::Time;
use probe_state::{AskedRelays, NextPing, Pings, Probe, ProbePhase, StreamPing};

/// The ping that starts a probe. The caller adds gossip to its datagram, and then passes it to
/// [`Prober::finish_ping`].
#[must_use]
pub(crate) struct SentPing {
    place: usize,
    is_repeated: bool,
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

    /// Opens a probe with the timer of its direct phase, and returns its place.
    fn open_timed_probe(&mut self, now: Time, member: MemberIdx) -> usize {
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

    /// Sends the next ping of an open probe, because a datagram may be lost, and arms the timer of
    /// the next step. While relays try, it may repeat the ping by stream too. If all pings are
    /// sent, it only ends an inquiry that has all its answers.
    pub(crate) fn ping_again(&mut self, now: Time, member: MemberIdx) {
        let Some(place) = self.detection.probes.place_of(member) else { return };
        let probe = &mut self.detection.probes[place];
        if !probe.can_ping_again() {
            if probe.is_complete_inquiry() {
                let _ = self.probe_failed(now, place);
            }
            return;
        }
        let seq = probe.seq + probe.pings.push(now);
        self.cx.transmit(Dest::Member(member), Message::Ping { seq }, self.out);
        if let ProbePhase::Direct = probe.phase {
            self.cx.deadlines.cancel(probe.timer);
            // The second ping is out, so the next timer ends the phase. An end that has passed is
            // moved after `now`, because it would keep other timers from firing in the same call.
            let ends = probe.ends.max(now + LEAST_DELAY);
            probe.timer = self.cx.deadlines.arm(Timer::Probe(member), ends);
            return;
        }
        self.ping_again_by_stream(place);
        if let Some(next) = self.detection.probes[place].next_ping() {
            self.cx.deadlines.cancel(next.timer);
            next.timer = self.cx.arm(Timer::PingAgain(member), now, next.delay, self.out);
        }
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

    /// Returns true if a member that has not answered directly must be pinged through relays.
    fn needs_relays(&self, now: Time, member: MemberIdx) -> bool {
        let is_confirmed_crash = self.detection.suspicions.has_confirmed_report(member);
        if !is_confirmed_crash {
            return true;
        }
        // Another member has reported the crash, and the host has refused this node too. The
        // reporter has asked relays already. They are asked again only if some of them have
        // recently reached members that this node did not.
        let interval = self.cx.config.probe_interval;
        self.detection.contacts.useful_relays(now, interval).next().is_some()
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

    /// Returns true if this node goes on pinging while the relays try. That would fill the queue of
    /// a slow member, so it is done only if a verdict may follow, or datagrams may get lost.
    fn repeats_pings(&self, member: MemberIdx, relays: &[MemberIdx], shows_crash: bool) -> bool {
        let is_expired = self.detection.suspicions.is_expired(member);
        let may_be_last = shows_crash || is_expired || !self.cx.verifies_beyond_paper();
        let needs_streams = relays.iter().chain([&member]).any(|&it| self.only_streams_reach(it));
        let may_lose_datagrams = needs_streams || self.detection.path_health.has_lost_pings();
        self.cx.config.mechanisms.repeated_pings && (may_be_last || may_lose_datagrams)
    }

    /// Picks Alive members as relays. Up to half of them, rounded up, are members whose paths have
    /// lately worked, and the others are random. Degraded ones are the last random choice.
    fn pick_relays(&mut self, now: Time, target: MemberIdx, shows_crash: bool) -> Sample {
        let verifies = self.cx.verifies_beyond_paper();
        let Context { table, rng, config, .. } = self.cx;
        let wanted = config.indirect_probes;
        let live = table.ring.members();
        let is_alive = |relay| {
            // A new process at a crashed target's address would connect to itself, to no avail.
            let is_successor = || shows_crash && table.address(relay) == table.address(target);
            relay != target && table.state(relay) == Some(MemberState::Alive) && !is_successor()
        };
        let mut relays = Sample::new();
        for relay in self.detection.contacts.preferred_relays(now, config.probe_interval) {
            if !verifies || relays.len() == wanted.div_ceil(2) {
                break;
            }
            if relay != table.me && is_alive(relay) && !relays.contains(&relay) {
                relays.push(relay);
            }
        }
        // More relays are asked while many are silent. The same holds if the target seems to have
        // crashed, because no later probe corrects that verdict.
        let lacks_relays =
            verifies && self.detection.contacts.lacks_relays(now, config.probe_interval);
        let needs_more = wanted > 0 && (shows_crash || lacks_relays);
        let wanted = if needs_more { MAX_RELAYS } else { wanted };
        // Relays are usually neighbours. If more are needed, the neighbours may have failed too.
        let candidates = if needs_more { live } else { table.nearest() };
        relays.fill(wanted, candidates, rng, |relay| is_alive(relay) && !table.is_degraded(relay));
        if relays.len() < wanted {
            relays.fill(wanted, live, rng, is_alive);
        }
        relays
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
        let place = self.detection.probes.by_seq(seq);
        let is_recent = self.detection.probes.is_recent(seq);
        if is_recent || place.is_some() {
            self.detection.receive_clock.record_answer(now);
            self.detection.recent_pings.record_answer(member);
        }
        let Some(place) = place else {
            // The ack is late, or it answers a ping that this node has sent as a relay.
            self.note_late_answer(source, member, seq);
            if is_recent {
                self.handle_late_ack(now, source, member, seq);
            }
            self.relay_ack(now, source, seq, member, coordinate);
            return;
        };
        if self.detection.probes[place].member != member {
            // A probe also pings the relays that only streams reach, and this may be one of them.
            self.handle_relay_by_stream(source, place, seq, member);
            return;
        }
        let Some(probe) = self.detection.probes.close(place, &mut self.cx.deadlines) else {
            return;
        };
        self.learn_from_ack(now, source, &probe, seq);
        if let Some(sent) = probe.pings.start_of_round_trip(seq - probe.seq) {
            self.record_round_trip(now, source, member, sent, coordinate);
        }
        self.suspector().confirm_alive(now, member);
    }

    /// Records what the ack that has closed a probe shows: which path reaches the member, that it
    /// has not crashed, and how healthy this node and its network are.
    #[inline]
    fn learn_from_ack(&mut self, now: Time, source: &Source<P::Address>, probe: &Probe, seq: u64) {
        let by_stream = seq == probe.stream_seq();
        self.record_answer(now, source, probe, by_stream);
        self.note_answer(source, probe, seq);
        self.detection.crashes.record_answer(probe);
        if self.detection.local_health.score() > 0 {
            self.recover_health(now, probe);
        }
        let directly = !matches!(probe.phase, ProbePhase::Indirect { .. }) && !by_stream;
        self.detection.path_health.record_answer(now, directly);
        // The first ping or its ack was lost if a later ping or a relay got the answer first.
        let answers_later_ping = seq != probe.seq;
        let is_relayed = !directly && !self.cx.table.lives_at(probe.member, source.address);
        if answers_later_ping || is_relayed {
            self.detection.path_health.record_lost_ping();
        }
    }

    /// Improves local health after an answered probe. Poor health makes probes rare, so a recovery
    /// from the worst score would take 44 s. After an ack that a healthy node would have had in
    /// time, the next period therefore starts after the normal interval.
    fn recover_health(&mut self, now: Time, probe: &Probe) {
        self.detection.local_health.improve();
        let config = &self.cx.config;
        let started = probe.pings.first();
        let learned = self.cx.table.rtt(probe.member).timeout(config.probe_timeout);
        let is_timely = now.since(started) <= learned.unwrap_or(config.probe_timeout);
        let normal_start = started + self.detection.auto_tune.scaled(config.probe_interval);
        let armed_start = self.cx.deadlines.deadline(Timer::Period);
        let is_period_delayed = armed_start.is_some_and(|at| at > normal_start);
        if is_timely && is_period_delayed && config.mechanisms.absolve {
            self.cx.arm(Timer::Period, now, normal_start.since(now), self.out);
        }
    }

    /// Records the round trip of a ping that was `sent` then, and the coordinate that came with its
    /// ack. Both count only if the ack came directly from the member's own address.
    pub(crate) fn record_round_trip(
        &mut self,
        now: Time,
        source: &Source<P::Address>,
        member: MemberIdx,
        sent: Time,
        coordinate: Option<Coordinate>,
    ) {
        if !self.cx.table.lives_at(member, source.address) {
            return;
        }
        self.cx.stats.round_trips += 1;
        let rtt = self.cx.table.rtt(member);
        let round_trip = now.since(sent);
        // A delayed packet must not move the coordinates.
        let usual = rtt.usual().map_or(round_trip, |usual| round_trip.min(usual));
        // An ack that may have waited for a pause of the member must not lengthen the timeouts.
        let measures_link = self.detection.probes.late_acks.record(now, member, sent, *rtt);
        if measures_link {
            rtt.sample(round_trip);
            self.detection.probes.typical.sample(round_trip);
        }
        if let Some(coordinates) = self.coordinates {
            coordinates.update_own(self.cx, member, usual, coordinate);
        }
    }

    /// Records the nack of a relay in its open probe. The nack shows that the relay and this node
    /// reach each other. If the relay had time to ping the member, it also confirms the failure.
    pub(crate) fn handle_nack(
        &mut self,
        now: Time,
        source: &Source<P::Address>,
        seq: u64,
        relay: Option<MemberIdx>,
    ) {
        let Some(relay) = relay else { return };
        // Beside the number of the probe, `seq` can mark an inquiry or a refused connection.
        let inquired = Seq::inquired(seq);
        let nack = Seq::read(inquired.unwrap_or(seq));
        let (Seq::Probe(seq) | Seq::TryStream(seq) | Seq::Refused(seq)) = nack else { return };
        let Some(place) = self.detection.probes.by_seq(seq) else { return };
        let time_to_try = formulas::nack_delay(self.indirect_timeout()) / 2;
        let probe = &mut self.detection.probes[place];
        let is_inquiry = matches!(probe.phase, ProbePhase::Inquiry { .. });
        let Some(relays) = probe.relays_mut() else { return };
        let Some(bit) = relays.bit_of(relay) else { return };
        relays.nacked |= bit;
        let had_time = now.since(relays.asked_at) >= time_to_try;
        // In an inquiry, a relay answers at once. It marks the nack if its own ping has failed.
        let has_tried = if is_inquiry { inquired.is_some() } else { had_time };
        if has_tried && self.cx.table.lives_at(relay, source.address) {
            relays.tried |= bit;
            relays.has_refusal |= nack == Seq::Refused(seq);
        }
        self.detection.contacts.record_sender(relay);
        self.detection.receive_clock.record_answer(now);
        // A nack comes by datagram, so it ends the fallback to streams.
        let by_stream = false;
        self.detection.stream_fallback.record_answer(by_stream);
    }
}
