//! The *monitors* of a suspect: the members that ping it during its tolerated pause.
//!
//! Together they send it at most `max_monitors` packets in a probe interval, so that it can still
//! refute when it returns. Up to that size, all members are monitors, and divide those packets
//! among them. In a larger cluster, a hash of both names picks half as many, so that each member
//! knows which others to [ask](crate::engine::detection::probe::inquiry).
//!
//! The core does not ration the last ping: each member sends its own, because its verdict rests on
//! that. The driver can still lack streams. `swim-node/src/outbox/pings.rs` has two limits that
//! apply to the last ping too:
//!
//! - While streams are scarce, it drops a ping if a recent one to that address is still open. It
//!   does not inform the core, which counts the ping as sent.
//! - When the streams for suspects are used up, it reports `Connection::NotOpened`.

use std::time::Duration;

use super::Phase;
use super::state::Role;
use crate::engine::detection::Prober;
use crate::engine::detection::probe::probe_state::{PINGS, SEQS};
use crate::engine::message::{Accusers, Dest, MemberIdx, Message, Rumor};
use crate::engine::output::{Output, Profile};
use crate::hash::mix;
use crate::time::Time;

/// The packets that a member receives in its last probe: directly, by stream and from relays.
const WHOLE_PROBE: usize = 2 * PINGS;
/// The packets of one stream to a silent host, and the probe intervals in which TCP repeats its
/// opening.
const STREAM: usize = 5;
/// Maximum number of streams to silent members in a probe interval. Each stays open for seconds,
/// and the probes of healthy members need streams too.
const MAX_STREAMS: usize = 4;

/// The limited streams that this node has opened in this probe interval, as a monitor or a relay.
///
/// The limit is renewed by time, because poor local health makes a protocol period up to nine times
/// as long. A monitor without streams can miss the gap between two outages.
#[derive(Debug, Default, Clone)]
pub(crate) struct MonitorStreams {
    opened: usize,
    until: Time,
}

impl MonitorStreams {
    /// Takes one of the streams of this probe interval. Returns false when none is left.
    fn take(&mut self, now: Time, probe_interval: Duration) -> bool {
        if now >= self.until {
            *self = Self { opened: 0, until: now + probe_interval };
        }
        let is_free = self.opened < MAX_STREAMS;
        if is_free {
            self.opened += 1;
        }
        is_free
    }

    /// The state as a model checker compares it, with the time left in place of its end.
    #[cfg(feature = "model")]
    pub(crate) fn fingerprint(&self, now: Time) -> impl std::hash::Hash + use<> {
        (now < self.until).then(|| (self.opened, self.until.since(now)))
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("monitor streams per interval", self.opened, MAX_STREAMS);
    }
}

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Returns true in a cluster so small that a suspect can get a whole probe from each member.
    pub(in crate::engine::detection) fn can_all_probe(&self) -> bool {
        self.cx.table.alive() * WHOLE_PROBE <= self.cx.config.max_monitors
    }

    /// Returns true if `member` is a monitor of `suspect`.
    pub(crate) fn is_monitor(&self, member: MemberIdx, suspect: MemberIdx) -> bool {
        let alive = self.cx.table.alive() as u64;
        let max = self.cx.config.max_monitors as u64;
        if alive <= max {
            return true;
        }
        let identity = |member| self.cx.table.profile(member).identity(member);
        let draw = mix(identity(member) ^ mix(identity(suspect)));
        // The hash is uniform, so about `max / 2` of the Alive members are below this limit.
        draw < u64::MAX / alive * (max / 2)
    }

    /// Returns true if this node pings a suspect. A bridge always does, because the suspicions of
    /// one group reach the other one only through it.
    pub(in crate::engine::detection) fn must_monitor(&self, now: Time, suspect: MemberIdx) -> bool {
        self.is_monitor(self.cx.table.me, suspect)
            || self.detection.contacts.is_bridge(now, self.cx.config.probe_interval)
    }

    /// Returns how many packets this node may send to a suspect in a probe interval. A node that
    /// has found the failure sends a whole probe, and the others share `max_monitors` packets.
    pub(crate) fn share_of_packets(&self, now: Time, suspect: MemberIdx) -> usize {
        let Some(suspicion) = self.detection.suspicions.get(suspect) else { return 0 };
        if suspicion.role() == Role::Finder {
            return WHOLE_PROBE;
        }
        // Until the suspicion expires, only monitors ping. Then each member sends its last ping.
        if !self.detection.suspicions.is_expired(suspect) && !self.must_monitor(now, suspect) {
            return 0;
        }
        (self.cx.config.max_monitors / self.cx.table.alive().max(1)).max(1)
    }

    /// Pings a suspect during its pause, if this node has a share of the packets. Call it once in
    /// each probe interval, so that two outages with a gap between them do not add up. If the
    /// previous ping has failed, this node also adds itself to the accusers.
    pub(super) fn monitor_suspect(&mut self, now: Time, member: MemberIdx) {
        let Some(Phase::Waiting(silence)) = self.detection.suspicions.phase(member) else { return };
        let share = self.share_of_packets(now, member);
        let left = self.suspector().time_left(now, member, silence);
        // A node with few packets saves them for the last probe, which comes when the pause ends.
        let has_few_packets = share < WHOLE_PROBE;
        let ends_well_before_next_ping = left < self.cx.config.probe_interval * 9 / 10;
        let saves_packets = has_few_packets && ends_well_before_next_ping;
        if share == 0 || saves_packets || self.membership.leave.is_some() {
            return;
        }
        if self.has_fresh_failure(now, member) {
            let own = Accusers::one(self.cx.table.me, self.detection.local_health.score());
            self.suspector().confirm(now, member, &own);
        }
        let seq = self.detection.probes.next_seqs();
        self.ping_suspect(now, member, seq, self.wants_stream(now, member, share));
    }

    /// Returns true if a monitor that may send `share` packets is to ping by stream too. One open
    /// stream is enough: TCP repeats its opening, or it waits in the queue of a slow member.
    fn wants_stream(&self, now: Time, member: MemberIdx, share: usize) -> bool {
        let last = self.detection.suspicions.get(member).and_then(|it| it.last_stream);
        let lifetime = self.cx.config.probe_interval * STREAM as u32;
        let has_recent_stream = last.is_some_and(|opened| now.since(opened) < lifetime);
        if has_recent_stream {
            // A second stream is opened only if the first may have ended early by a refusal. That
            // is always possible with a driver that reports no results.
            let may_have_ended =
                self.is_refusing(member) || !self.detection.crashes.has_connected();
            let affords_stream_per_ping = share > STREAM;
            return affords_stream_per_ping && may_have_ended;
        }
        share > 1
    }

    /// Returns true if the host has refused the last stream. Older refusals do not count, because
    /// the host may have fallen silent since.
    fn is_refusing(&self, suspect: MemberIdx) -> bool {
        self.detection.suspicions.get(suspect).is_some_and(|it| it.is_refusing)
    }

    /// Sends a suspect a ping and the suspicion in one datagram, and records the ping. If a stream
    /// is left, it repeats both by stream when the caller `wants_stream` or only streams reach the
    /// member. `seq` starts a block of sequence numbers, and the stream gets the last one.
    pub(in crate::engine::detection) fn ping_suspect(
        &mut self,
        now: Time,
        member: MemberIdx,
        seq: u64,
        wants_stream: bool,
    ) {
        let to = Dest::Member(member);
        // The suspect can refute without the names of its accusers.
        let without_evidence = |it| Rumor { age: None, accusers: Accusers::default(), ..it };
        let accusation = self.gossiper().accusation_of(member).map(without_evidence);
        self.cx.transmit(to, Message::Ping { seq }, self.out);
        if let Some(rumor) = accusation {
            self.cx.transmit(to, Message::Gossip(&[rumor]), self.out);
        }
        let needs_stream = self.only_streams_reach(member);
        let is_stream_due = (wants_stream || needs_stream) && self.cx.tries_streams();
        let is_limited = is_stream_due && self.is_stream_limited(now, member);
        let has_stream = if is_limited { self.take_monitor_stream(now) } else { is_stream_due };
        if has_stream {
            if let Some(suspicion) = self.detection.suspicions.get_mut(member) {
                suspicion.last_stream = Some(now);
                suspicion.is_refusing = false;
            }
            self.cx.send_by_stream(to, Message::Ping { seq: seq + SEQS - 1 }, self.out);
            if let Some(rumor) = accusation {
                self.cx.send_by_stream(to, Message::Gossip(&[rumor]), self.out);
            }
        } else if is_stream_due {
            // No stream is left, so a return could be missed. The unreached time starts again.
            self.detection.suspicions.set_unreached_since(member, now);
        }
        // A missing ack shows nothing if the member needs a stream, and got only a datagram.
        let has_used_working_path = has_stream || !needs_stream;
        if has_used_working_path {
            self.detection.recent_pings.record_ping(now, member, now);
        }
    }

    /// Returns true if a stream to a suspect counts towards [`MAX_STREAMS`].
    ///
    /// The last ping never counts, because the verdict rests on it.
    fn is_stream_limited(&self, now: Time, member: MemberIdx) -> bool {
        if self.detection.suspicions.is_expired(member) {
            return false;
        }
        // Two kinds of stream are exempt: one that the host refuses, because it does not stay open,
        // and one to a member that datagrams do not reach, because it gets no other ping.
        let is_exempt = self.is_refusing(member) || self.only_streams_reach(member);
        // If this node may send only one packet, even those count. They would otherwise use up the
        // streams that the last pings need.
        !is_exempt || self.share_of_packets(now, member) <= 1
    }

    /// Takes a limited stream for the ping of a silent member. Returns false when none is left.
    pub(in crate::engine::detection) fn take_monitor_stream(&mut self, now: Time) -> bool {
        self.detection.monitor_streams.take(now, self.cx.config.probe_interval)
    }

    /// Returns true if this node has just pinged a member in vain, although it reaches others.
    pub(crate) fn has_fresh_failure(&self, now: Time, member: MemberIdx) -> bool {
        let unanswered = self.detection.recent_pings.unanswered_for(now, member);
        let first_ping = now.before(unanswered);
        let has_timed_out = unanswered >= self.indirect_timeout();
        has_timed_out && self.detection.receive_clock.has_answer_since(first_ping)
    }
}
