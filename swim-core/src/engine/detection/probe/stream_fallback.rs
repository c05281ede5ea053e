//! Stream fallback: where a firewall drops UDP, a node uses streams instead of datagrams.
//!
//! Without datagrams, relays, nacks and gossip fail, and only pings by stream get through. After
//! several probes in a row that were answered by stream, a node also gossips, compares views and
//! checks its relays by stream. One answer by datagram ends that.
//!
//! The engine decides this, and not the outbox that sends the packets. The outbox does not match
//! probes with answers, so it would open a stream for each lost datagram.
//!
//! One answer by stream switches one member to streams, because a mistake costs only a stream or
//! two. A packet loss of 20 % switches all members one time in a thousand.
//!
//! If the network also drops many TCP packets, a running member may be listed as dead for a second.

use std::time::Duration;

use super::probe_state::{Ack, Probe, ProbePhase};
use crate::config::Config;
use crate::engine::context::Context;
use crate::engine::detection::Prober;
use crate::engine::dissemination::room::Room;
use crate::engine::message::{Dest, DigestRef, MemberIdx, Message, Rumor, Source};
use crate::engine::output::{Output, Profile};
use crate::engine::table::Probed;
use crate::engine::table::view_hash::buckets_for;
use crate::time::Time;

/// Evidence that only streams get through.
#[derive(Debug, Clone)]
pub(crate) struct StreamFallback<A> {
    /// Number of consecutive answers by stream, up to [`ROW`].
    row: u8,
    /// The latest comparisons of views that began by stream.
    comparisons: Vec<StreamComparison<A>>,
}

/// A comparison of views that continues by stream.
#[derive(Debug, Clone)]
struct StreamComparison<A> {
    with: A,
    /// Messages that this node may still send by a stream of its own.
    streams_left: u8,
    /// Number of protocol periods until this comparison is dropped.
    periods_left: u8,
}

/// Number of consecutive answers by stream after which datagrams count as blocked. At 20 % loss,
/// one answer in thirty comes by stream.
const ROW: u8 = 2;
/// Number of streams that this node opens for one comparison in addition to the first stream.
const MORE_STREAMS: u8 = 2;
/// Maximum number of protocol periods that a comparison takes. TCP repeats the opening of a
/// connection after one and three seconds.
const PERIODS: u8 = 4;
/// Maximum number of comparisons at a time.
const COMPARISONS: usize = 16;

impl<A: PartialEq> StreamFallback<A> {
    pub(crate) fn new() -> Self {
        Self { row: 0, comparisons: Vec::new() }
    }

    /// Counts consecutive answers by stream. An answer by datagram resets the count.
    pub(crate) fn record_answer(&mut self, by_stream: bool) {
        self.row = if by_stream { self.row.saturating_add(1).min(ROW) } else { 0 };
    }

    /// Returns true if this node's latest answers came by stream only.
    pub(crate) fn only_streams_pass(&self, config: &Config) -> bool {
        self.row >= ROW && config.mechanisms.by_stream
    }

    /// Returns true if only streams reach this member, or if this node reaches all members only by
    /// stream.
    pub(crate) fn only_streams_reach<P: Profile>(
        &self,
        cx: &Context<P>,
        member: MemberIdx,
    ) -> bool {
        if self.only_streams_pass(&cx.config) {
            return true;
        }
        let record = cx.table.get(member);
        cx.config.mechanisms.by_stream
            && record.is_some_and(|record| record.probed == Probed::ByStream)
    }

    /// The time between two gossip rounds. It is longer if each round has to open streams.
    pub(crate) fn gossip_interval(&self, config: &Config) -> Duration {
        match self.only_streams_pass(config) {
            true => config.gossip_interval.max(config.probe_interval),
            false => config.gossip_interval,
        }
    }

    /// Drops old comparisons at the start of a protocol period.
    pub(crate) fn start_period(&mut self) {
        self.comparisons.retain_mut(|comparison| {
            comparison.periods_left -= 1;
            comparison.periods_left > 0
        });
    }

    /// Records that a comparison with the member at `with` began by stream, unless too many run.
    fn start_comparison(&mut self, with: A) {
        self.comparisons.retain(|comparison| comparison.with != with);
        if self.comparisons.len() < COMPARISONS {
            let comparison =
                StreamComparison { with, streams_left: MORE_STREAMS, periods_left: PERIODS };
            self.comparisons.push(comparison);
        }
    }

    /// Takes a stream for the next message of a comparison. Returns false if it began by datagram
    /// or has used up its streams.
    fn take_stream(&mut self, with: A) -> bool {
        for comparison in &mut self.comparisons {
            if comparison.with == with && comparison.streams_left > 0 {
                comparison.streams_left -= 1;
                return true;
            }
        }
        false
    }
}

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Records the path of the ack that has closed a probe. If a relay passed the ack on, that
    /// relay is noted as useful. Otherwise the member is noted as reachable by datagram or by
    /// stream. An ack counts as one by stream only if it comes from the member's own address.
    pub(crate) fn record_path(&mut self, now: Time, ack: &Ack<P::Address>, probe: &Probe) {
        let from_member = self.cx.table.lives_at(probe.member, ack.from);
        let by_stream = ack.seq == probe.stream_seq() && from_member;
        self.cx.stats.answers_by_stream += u64::from(by_stream);
        self.detection.stream_fallback.record_answer(by_stream);
        let mut relay = None;
        if !from_member {
            let mut asked = probe.relays().members().iter().copied();
            relay = asked.find(|&it| self.cx.table.lives_at(it, ack.from));
        }
        // An ack from an address that is no relay's counts as the member's own.
        match relay {
            Some(relay) => self.detection.contacts.record_useful_relay(now, relay),
            None => {
                self.detection.contacts.record_sender(probe.member);
                self.cx.table.record_path(probe.member, by_stream);
            }
        }
    }

    pub(in crate::engine::detection) fn only_streams_reach(&self, member: MemberIdx) -> bool {
        self.detection.stream_fallback.only_streams_reach(self.cx, member)
    }

    /// Pings the member of an open probe by stream.
    pub(crate) fn request_stream(&mut self, place: usize) {
        let probe = &mut self.detection.probes[place];
        probe.stream.is_requested = true;
        let ping = Message::Ping { seq: probe.stream_seq() };
        self.cx.send_by_stream(Dest::Member(probe.member), ping, self.out);
    }

    /// Pings a member by stream after it did not answer by datagram. If only streams reach it, the
    /// stream also carries the updates that fit into `room`, and starts a comparison of views.
    pub(super) fn fall_back_to_stream(&mut self, place: usize, room: Room) {
        self.request_stream(place);
        let member = self.detection.probes[place].member;
        let to = Dest::Member(member);
        if !self.only_streams_reach(member) {
            return;
        }
        let accusation = self.gossiper().accusation_of(member);
        let max = self.cx.config.max_piggyback;
        self.gossiper().fill(accusation, max, room);
        self.gossiper().send_rumors(to);
        self.compare_by_stream(to, self.cx.table.address(member));
    }

    /// Returns true if a probe of this member must use datagrams and streams from the start. This
    /// applies to suspects: the probe may be the last one before the suspicion is gossiped or the
    /// member is marked dead. It applies to members whose death was gossiped too.
    pub(crate) fn needs_both_paths(&self, member: MemberIdx) -> bool {
        let suspicions = &self.detection.suspicions;
        let is_suspect = suspicions.get(member).is_some() && self.cx.detects_isolation();
        (is_suspect || suspicions.reports.contains_key(&member)) && self.cx.tries_streams()
    }

    /// Starts a comparison of views by stream.
    fn compare_by_stream(&mut self, to: Dest<P::Address>, address: P::Address) {
        let hashes: Vec<u64> = self.cx.table.view.buckets(buckets_for(self.cx.table.n())).collect();
        self.detection.stream_fallback.start_comparison(address);
        self.cx.send_by_stream(to, Message::Digest(DigestRef::Buckets(&hashes)), self.out);
    }

    /// Sends a failed member this node's record, a ping and the start of a comparison, by stream.
    /// The record identifies this node, so that the other side can answer with its record of it.
    pub(crate) fn reconnect_by_stream(&mut self, address: P::Address) {
        let to = Dest::Address(address);
        let me = self.cx.table.me;
        let own = self.gossiper().rumor(me, 0);
        let seq = self.detection.probes.next_seq();
        self.cx.send_by_stream(to, Message::Gossip(&[own]), self.out);
        self.cx.send_by_stream(to, Message::Ping { seq }, self.out);
        self.compare_by_stream(to, address);
    }

    /// Counts a repeated ping while relays try, and may repeat the ping by stream too, because a
    /// segment may have been lost. The first repetition also pings the relays that only streams
    /// reach. Their answers show that this node is not isolated.
    pub(crate) fn ping_again_by_stream(&mut self, place: usize) {
        let probe = &mut self.detection.probes[place];
        let (member, seq) = (probe.member, probe.stream_seq());
        let ProbePhase::Indirect { relays, repetitions, .. } = &mut probe.phase else { return };
        *repetitions += 1;
        let repetition = *repetitions;
        let relays = relays.clone();
        // No stream follows the third repetition, because its answer would arrive too late.
        if repetition > 3 {
            return;
        }
        // A member that only streams reach gets the first and the third repetition.
        let is_only_path = matches!(repetition, 1 | 3) && self.only_streams_reach(member);
        // Earlier probes of a suspect need no repetitions, because further probes follow.
        let may_be_last = self.detection.suspicions.is_expired(member);
        if is_only_path || (may_be_last && self.needs_both_paths(member)) {
            self.cx.send_by_stream(Dest::Member(member), Message::Ping { seq }, self.out);
        }
        for &relay in relays.members() {
            if repetition == 1 && self.only_streams_reach(relay) {
                self.cx.send_by_stream(Dest::Member(relay), Message::Ping { seq }, self.out);
            }
        }
    }

    /// Handles an ack that names another member than the probed one. If a relay of the probe has
    /// answered its ping by stream, that relay is marked as reached.
    pub(crate) fn handle_relay_by_stream(&mut self, ack: &Ack<P::Address>, place: usize) {
        let probe = &mut self.detection.probes[place];
        let by_stream = ack.seq == probe.stream_seq();
        if let Some(relays) = probe.relays_mut()
            && let Some(bit) = relays.bit_of(ack.member)
            && by_stream
            && self.cx.table.lives_at(ack.member, ack.from)
        {
            relays.reached |= bit;
        }
    }

    /// Gives a probe one more probe interval if only streams reach its member. The default interval
    /// is a second, which is when TCP repeats the lost opening of a connection.
    pub(crate) fn extra_time_for_streams(&self, member: MemberIdx) -> Duration {
        match self.only_streams_reach(member) {
            true => self.cx.config.probe_interval,
            false => Duration::ZERO,
        }
    }

    /// Sends the `Delta` of a comparison of views, by stream if the comparison began by stream.
    ///
    /// Otherwise a `Delta` that exceeds a datagram is split, because only streams carry it whole.
    /// A member that no stream reaches then still gets the first part. Gossip would not help it,
    /// because gossip does not carry a burst of joins.
    pub(crate) fn answer_comparison(
        &mut self,
        source: &Source<P::Address>,
        updates: &[Rumor],
        wanted: &[u32],
    ) {
        let back = Dest::Address(source.address);
        if self.detection.stream_fallback.take_stream(source.address) {
            return self.cx.send_by_stream(back, Message::Delta { updates, wanted }, self.out);
        }
        let (first, rest) = updates.split_at(self.gossiper().count_fitting(updates));
        if first.is_empty() || rest.is_empty() {
            return self.cx.transmit(back, Message::Delta { updates, wanted }, self.out);
        }
        // A receiver takes a `Delta` that wants nothing for the whole difference. If it rejects all
        // records in that, it stops comparing. So the first part asks for version 0, which hardly
        // any member has.
        self.cx.transmit(back, Message::Delta { updates: first, wanted: &[0] }, self.out);
        self.cx.transmit(back, Message::Delta { updates: rest, wanted }, self.out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comparison_has_two_more_streams() {
        let mut fallback = StreamFallback::new();
        fallback.start_comparison(1);
        let taken = [1, 2, 1, 1].map(|with| fallback.take_stream(with));
        assert_eq!(taken, [true, false, true, false]);
    }

    #[test]
    fn comparison_ends_after_four_periods() {
        let mut fallback = StreamFallback::new();
        fallback.start_comparison(1);
        (0..PERIODS).for_each(|_| fallback.start_period());
        assert!(!fallback.take_stream(1));
    }

    #[test]
    fn sixteen_view_comparisons_continue_by_stream() {
        let mut fallback = StreamFallback::new();
        (0..20).for_each(|with| fallback.start_comparison(with));
        let continued = (0..20).filter(|&with| fallback.take_stream(with)).count();
        assert_eq!(continued, 16);
    }
}
