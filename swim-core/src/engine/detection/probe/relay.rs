//! The open pings of a relay, and its nacks (Lifeguard, section 4.1). If no ack arrives in time,
//! the relay sends a nack to the *asker*, the member that has sent the ping-req.

use super::probe_state::{ProbePhase, SEQS};
use crate::engine::detection::Prober;
use crate::engine::message::{Dest, MemberIdx, Message, Removal, Source};
use crate::engine::output::{Output, Profile};
use crate::engine::timers::{Deadlines, Timer, TimerKey};
use crate::formulas;
use crate::kind::Seq;
use crate::member::MemberState;
use crate::time::Time;

/// A ping for another member that is not answered yet.
#[derive(Debug, Clone)]
pub(crate) struct Relay<A> {
    /// Sequence number of this node's ping to the target.
    pub(crate) seq: u64,
    pub(crate) target: MemberIdx,
    /// Sequence number of the request, which the answer repeats.
    pub(crate) asker_seq: u64,
    pub(crate) asker: A,
    pub(crate) sent: Time,
    pub(crate) nacked: bool,
    pub(crate) refused: bool,
    timer: TimerKey,
}

/// Returns true if the request with this sequence number asks for a ping by stream too.
pub(super) fn is_for_stream(seq: u64) -> bool {
    matches!(Seq::read(seq), Seq::TryStream(_))
}

/// The open pings for other members, oldest first.
#[derive(Debug, Clone)]
pub(crate) struct Relays<A> {
    pub(crate) open: Vec<Relay<A>>,
}

/// Maximum number of open pings for others. Further requests are counted and get a nack at once, so
/// that the requesting member's local health does not worsen.
const MAX_OPEN: usize = 128;

impl<A> Relays<A> {
    pub(crate) fn new() -> Self {
        Self { open: Vec::new() }
    }

    pub(in crate::engine::detection) fn by_seq(&self, seq: u64) -> Option<usize> {
        self.open.binary_search_by_key(&seq, |relay| relay.seq).ok()
    }

    /// Removes an open ping and cancels its timer.
    pub(super) fn close(&mut self, place: usize, deadlines: &mut Deadlines) -> Relay<A> {
        let relay = self.open.remove(place);
        deadlines.cancel(relay.timer);
        relay
    }

    /// Marks the open pings to `target` as refused, if their askers have requested a stream.
    pub(crate) fn record_refusal(&mut self, target: MemberIdx) {
        for relay in &mut self.open {
            if relay.target == target && is_for_stream(relay.asker_seq) {
                relay.refused = true;
            }
        }
    }

    /// Returns true if a member waits for the result of a stream to this target.
    pub(crate) fn has_stream_request(&self, target: MemberIdx) -> bool {
        self.open.iter().any(|relay| relay.target == target && is_for_stream(relay.asker_seq))
    }

    /// Returns the target of an open ping, if its asker waits for the result of a stream.
    pub(crate) fn target_of_stream_request(&self, seq: u64) -> Option<MemberIdx> {
        let relay = &self.open[self.by_seq(seq)?];
        is_for_stream(relay.asker_seq).then_some(relay.target)
    }

    /// Closes all pings to a member that is gone.
    pub(crate) fn close_to(&mut self, target: MemberIdx, deadlines: &mut Deadlines) {
        while let Some(place) = self.open.iter().position(|relay| relay.target == target) {
            self.close(place, deadlines);
        }
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("relayed probes", self.open.len(), MAX_OPEN);
    }
}

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Returns the target of a ping-req if this node must ping it, and sends the asker any update
    /// about it that the asker may have missed. An [inquiry](super::inquiry) is answered from
    /// recent pings if possible. An unknown target, or too many open pings, get a nack at once.
    pub(super) fn screen_ping_req(
        &mut self,
        now: Time,
        source: &Source<P::Address>,
        seq: u64,
        target: Option<MemberIdx>,
    ) -> Option<MemberIdx> {
        let back = Dest::Address(source.address);
        let inquiry = self.inquiry_number(seq);
        let Some(target) = target.filter(|&target| self.cx.table.get(target).is_some()) else {
            self.send_early_nack(seq, back);
            return None;
        };
        if target == self.cx.table.me {
            let ack = Message::Ack { seq, member: Some(target), coordinate: None };
            self.cx.transmit(back, ack, self.out);
            return None;
        }
        // The asker may have missed a refutation of the target.
        let is_gossiped_suspect = self.detection.suspicions.is_gossiped(target);
        if inquiry.is_some() || (is_gossiped_suspect && self.cx.verifies_beyond_paper()) {
            self.send_target_record(source, target);
        }
        let has_left = self.cx.table.state(target) == Some(MemberState::Left);
        if !has_left
            && let Some(number) = inquiry
            && self.try_answer_inquiry(now, source, number, target)
        {
            return None;
        }
        if self.detection.relays.open.len() >= MAX_OPEN {
            self.cx.stats.relays_dropped += 1;
            self.send_early_nack(seq, back);
            return None;
        }
        if has_left {
            self.send_missed_leave(target, source);
        }
        self.gossiper().send_missed_crash(target, source);
        Some(target)
    }

    /// Sends the leave of `target` to a member that still probes it, and would report a failure.
    fn send_missed_leave(&mut self, target: MemberIdx, source: &Source<P::Address>) {
        let is_member = source.member.is_some_and(|it| self.cx.table.lives_at(it, source.address));
        // Any other asker would get a forced leave without its mark.
        if is_member || self.membership.forced_leaves.removal_of(target) == Removal::No {
            self.gossiper().correct_sender(target, source);
        }
    }

    /// Stores a ping for an asker, and arms the timer of its nack. Also returns true if the ping
    /// goes by stream too: the request `seq` asks for that, and the budget has a stream left.
    pub(super) fn open_relay(
        &mut self,
        now: Time,
        asker: P::Address,
        seq: u64,
        target: MemberIdx,
    ) -> (Relay<P::Address>, bool) {
        let own_seq = self.detection.probes.next_seq();
        let wants_stream = is_for_stream(seq)
            && self.cx.config.mechanisms.stream_ping
            && self.cx.table.state(target) != Some(MemberState::Left);
        let tries_stream = wants_stream && self.cx.budget.take_relay_stream();
        // If only streams reach the target, a ping by datagram alone will probably fail. The nack
        // is then sent early, so that it does not count as a confirmation.
        let nack_now = self.only_streams_reach(target) && !tries_stream;
        let timeout = self.indirect_timeout();
        let delay = if nack_now { timeout } else { formulas::nack_delay(timeout) };
        let timer = self.cx.arm(Timer::Relay(own_seq), now, delay, self.out);
        let relay = Relay {
            seq: own_seq,
            target,
            asker_seq: seq,
            asker,
            sent: now,
            nacked: nack_now,
            refused: false,
            timer,
        };
        self.detection.relays.open.push(relay.clone());
        self.detection.recent_pings.record_ping(now, target, now);
        (relay, tries_stream)
    }

    /// Sends what goes with a relayed ping: the target's accusation, a stream, and an early nack.
    pub(super) fn follow_relayed_ping(&mut self, relay: &Relay<P::Address>, by_stream: bool) {
        let to = Dest::Member(relay.target);
        if let Some(rumor) = self.gossiper().accusation_of(relay.target) {
            // By datagram, because streams on request are limited.
            self.cx.transmit(to, Message::Gossip(&[rumor]), self.out);
        }
        if by_stream {
            self.cx.send_by_stream(to, Message::Ping { seq: relay.seq }, self.out);
        }
        if relay.nacked {
            self.send_early_nack(relay.asker_seq, Dest::Address(relay.asker));
        }
    }

    fn inquiry_number(&self, seq: u64) -> Option<u64> {
        if self.cx.verifies_beyond_paper() { Seq::inquired(seq) } else { None }
    }

    /// Sends a nack without the mark of an inquiry, because that mark would report a failed ping.
    fn send_early_nack(&mut self, seq: u64, to: Dest<P::Address>) {
        self.send_nack(self.inquiry_number(seq).unwrap_or(seq), to);
    }

    fn send_nack(&mut self, seq: u64, to: Dest<P::Address>) {
        if self.cx.config.mechanisms.nack {
            let relay = Some(self.cx.table.me);
            self.cx.transmit(to, Message::Nack { seq, relay }, self.out);
        }
    }

    /// Restarts the pings that this node sends for members that check the crash of `target`. The
    /// nacks are postponed, so those members count a silent relay, and delay their verdicts.
    pub(in crate::engine::detection) fn repeat_stream_requests(
        &mut self,
        now: Time,
        target: MemberIdx,
    ) {
        let delay = formulas::nack_delay(self.indirect_timeout());
        for relay in &mut self.detection.relays.open {
            if relay.target != target || !is_for_stream(relay.asker_seq) {
                continue;
            }
            let (to, seq) = (Dest::Member(target), relay.seq);
            self.cx.deadlines.cancel(relay.timer);
            relay.timer = self.cx.arm(Timer::Relay(seq), now, delay, self.out);
            self.cx.transmit(to, Message::Ping { seq }, self.out);
            if self.cx.config.mechanisms.stream_ping && self.cx.budget.take_relay_stream() {
                self.cx.send_by_stream(to, Message::Ping { seq }, self.out);
            }
        }
    }

    /// Closes the pings to `target` whose streams were refused, and sends each asker an ack. Call
    /// it after a packet of `target` has shown that it runs, and that a firewall has refused.
    pub(in crate::engine::detection) fn answer_refused_requests(&mut self, target: MemberIdx) {
        let is_refused = |relay: &Relay<_>| relay.target == target && relay.refused;
        while let Some(place) = self.detection.relays.open.iter().position(is_refused) {
            let relay = self.detection.relays.close(place, &mut self.cx.deadlines);
            let ack = Message::Ack { seq: relay.asker_seq, member: Some(target), coordinate: None };
            self.cx.transmit(Dest::Address(relay.asker), ack, self.out);
        }
    }

    /// Sends the nack when the timer of a relayed ping fires for the first time. The second time,
    /// the ping is closed, because the requesting member has stopped waiting.
    pub(crate) fn relay_timed_out(&mut self, now: Time, seq: u64) {
        if let Some(target) = self.detection.relays.target_of_stream_request(seq) {
            // A packet from the target's address may still disprove its crash, and close this ping.
            self.credit_unnamed_packet(target);
        }
        let Some(place) = self.detection.relays.by_seq(seq) else { return };
        if self.detection.relays.open[place].nacked {
            self.detection.relays.close(place, &mut self.cx.deadlines);
            return;
        }
        self.cx.deadlines.cancel(self.detection.relays.open[place].timer);
        let timeout = self.indirect_timeout();
        let rest = timeout.saturating_sub(formulas::nack_delay(timeout));
        let timer = self.cx.arm(Timer::Relay(seq), now, rest, self.out);
        let relay = &mut self.detection.relays.open[place];
        relay.nacked = true;
        relay.timer = timer;
        let asker_seq = match Seq::read(relay.asker_seq) {
            Seq::TryStream(number) if relay.refused => Seq::Refused(number).write(),
            _ => relay.asker_seq,
        };
        let Relay { asker, target, refused, .. } = *relay;
        self.send_nack(asker_seq, Dest::Address(asker));
        // In a small cluster, the time until the target is dead counts from this unanswered ping.
        // The target may answer only streams, so it gets a ping by stream too, if a stream is left.
        let may_start_pause = self.cx.counts_from_first_ping()
            && self.cx.table.state(target) == Some(MemberState::Alive);
        let wants_stream = may_start_pause && !refused && self.cx.tries_streams();
        if wants_stream && self.take_monitor_stream(now) {
            // The last number of a block marks a ping by stream.
            let seq = self.detection.probes.next_seqs() + SEQS - 1;
            self.cx.send_by_stream(Dest::Member(target), Message::Ping { seq }, self.out);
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
