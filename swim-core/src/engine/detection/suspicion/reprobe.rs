//! The effect of a failed probe on a suspicion, and the probes that follow before it expires.
//!
//! A node gossips its own suspicion only after a second probe has failed. A gossiped suspicion
//! costs a message to every member, and so does its refutation. The *finder* of a failure is a node
//! whose own probe has failed. A *follower* has only received the suspicion.

use std::time::Duration;

use super::accusers::Confirmations;
use super::{Phase, Role};
use crate::config::Timers;
use crate::engine::detection::probe::probe_state::{Probe, is_stream_seq};
use crate::engine::detection::{Prober, Suspector};
use crate::engine::message::{Accusers, MemberIdx, Source};
use crate::engine::output::{Cause, Output, Profile, Reason};
use crate::engine::timers::Timer;
use crate::formulas;
use crate::time::Time;

/// Maximum delay of a probe that confirms a suspicion, as a fraction of the shortest suspicion.
const LAST_CONFIRMATION: f64 = 0.75;

impl<P: Profile, O: Output<P>> Suspector<'_, P, O> {
    /// Starts a suspicion after a failed probe, or moves it to its next phase. The member is
    /// declared dead if the probe was its last one, or confirms a crash. `accusers` have pinged the
    /// member in vain. There are none if this node may be cut off.
    pub(in crate::engine::detection) fn handle_probe_failure(
        &mut self,
        now: Time,
        probe: &Probe,
        accusers: &Accusers,
    ) {
        let member = probe.member;
        let cause = Cause { by: Some(self.cx.table.me), reason: Reason::ProbeFailed };
        self.start_suspicion(now, member, probe.seq, Confirmations::default(), cause);
        let Some(suspicion) = self.detection.suspicions.get_mut(member) else { return };
        let confirms_crash = self.detection.crashes.count_failure(now, probe);
        if confirms_crash {
            self.detection.suspicions.crashed.insert(member);
            return self.declare_dead(now, member, Reason::Crashed);
        }
        let may_be_cut_off = accusers.is_empty();
        match suspicion.phase {
            Phase::Inconclusive | Phase::Local if may_be_cut_off => {
                self.cx.stats.deaf += 1;
                suspicion.phase = Phase::Inconclusive;
                self.reprobe_after(now, member, self.detection.probe_interval(&self.cx.config));
            }
            // The first failure that counts. A second probe follows before any gossip.
            Phase::Inconclusive if self.cx.probes_twice() => {
                suspicion.confirmations.add(accusers);
                suspicion.phase = Phase::Local;
                self.reprobe_after(now, member, Duration::ZERO);
            }
            Phase::Inconclusive | Phase::Local => {
                suspicion.confirmations.add(accusers);
                suspicion.last_stream = Some(now);
                self.gossip_suspicion(now, member, Role::Finder, Some(0));
                self.inform_suspect(member);
            }
            Phase::Waiting(_) | Phase::Expired(..) if may_be_cut_off => {}
            Phase::Waiting(_) => self.confirm_by_probe(now, member, accusers),
            Phase::Expired(..) => self.decide(now, member),
        }
        if self.detection.crashes.needs_reprobe(now, member) {
            self.reprobe_after(now, member, Duration::ZERO);
        }
    }

    /// Starts the tolerated pause of a suspicion that was local so far, and gossips the suspicion,
    /// unless this node gossips the member's crash already.
    pub(super) fn gossip_suspicion(
        &mut self,
        now: Time,
        member: MemberIdx,
        role: Role,
        age: Option<u8>,
    ) {
        self.start_waiting(now, member, role);
        if !self.detection.suspicions.has_confirmed_report(member) {
            self.gossiper().enqueue(now, member, age);
        }
    }

    pub(super) fn reprobe_after(&mut self, now: Time, member: MemberIdx, delay: Duration) {
        if let Some(suspicion) = self.detection.suspicions.get_mut(member) {
            self.cx.rearm(&mut suspicion.reprobe, Timer::Verify(member), now, delay, self.out);
        }
    }

    /// Arms this node's first ping of a gossiped suspect.
    ///
    /// Normally a follower pings at once, and the finder, which has just probed, after an interval.
    /// If the caller keeps the timers, only a few followers probe at once. The others do so later,
    /// if confirmations are missing, like feedback timers in multicast (Nonnenmacher and Biersack
    /// 1999).
    pub(super) fn arm_first_reprobe(&mut self, now: Time, member: MemberIdx, role: Role) {
        let delay = match role {
            Role::Follower if self.cx.verifies_beyond_paper() => Duration::ZERO,
            Role::Finder if self.cx.verifies_beyond_paper() => self.cx.config.probe_interval,
            Role::Follower if self.cx.config.mechanisms.verify => {
                let share = formulas::feedback_share(self.cx.rng.unit(), self.cx.table.n());
                self.cx.suspicion_min().mul_f64(LAST_CONFIRMATION * share)
            }
            Role::Follower | Role::Finder => return,
        };
        self.reprobe_after(now, member, delay);
    }
}

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Handles the timer of a re-probe, and normally arms it again for the next interval. Returns
    /// true if the caller must start a whole probe, as for a local suspicion or a possible crash. A
    /// gossiped suspect normally gets only a ping, which is sent here.
    #[must_use]
    pub(crate) fn reprobe_timed_out(&mut self, now: Time, member: MemberIdx) -> bool {
        let is_named = self.cx.config.timers == Timers::Named;
        let Some(suspicion) = self.detection.suspicions.get_mut(member) else { return false };
        // `Timer::Verify` also fires for the check of a gossiped death, so this one may not be due.
        let Some(timer) = suspicion.reprobe.take_if(|it| is_named || it.at <= now) else {
            return false;
        };
        self.cx.deadlines.cancel(timer);
        // The first accuser is no confirmation, so an equal number is still too few.
        let lacks_confirmations =
            suspicion.confirmations.accusers.len() <= self.cx.config.confirmations as usize;
        let is_local = suspicion.silence().is_none();
        if is_local || self.cx.verifies_beyond_paper() {
            let interval = self.cx.config.probe_interval;
            self.suspector().reprobe_after(now, member, interval);
        }
        if is_local || self.detection.crashes.needs_reprobe(now, member) {
            return !self.detection.probes.is_open(member);
        }
        if self.cx.verifies_beyond_paper() {
            self.monitor_suspect(now, member);
        }
        // If the caller keeps the timers, nobody monitors a suspect. Followers probe to confirm.
        is_named && lacks_confirmations
    }

    /// Ends a suspicion after an ack that belongs to no open probe, and records the ack's path. A
    /// relay could keep old acks, so a relayed ack must answer a ping from during the suspicion.
    pub(in crate::engine::detection) fn handle_late_ack(
        &mut self,
        now: Time,
        source: &Source<P::Address>,
        member: MemberIdx,
        seq: u64,
    ) {
        let Some(suspicion) = self.detection.suspicions.get(member) else { return };
        let is_direct = self.cx.table.lives_at(member, source.address);
        let answers_suspicion = seq >= suspicion.first_seq;
        let accepts_late_acks = self.cx.verifies_beyond_paper() || self.cx.probes_twice();
        if !accepts_late_acks || !(is_direct || answers_suspicion) {
            return;
        }
        // The path of an older ack by stream is not recorded. That ack may follow one by datagram,
        // which has ended another suspicion, so it does not show that datagrams fail.
        let is_old_stream_ack = is_stream_seq(seq) && !answers_suspicion;
        if is_direct && !is_old_stream_ack {
            self.cx.table.record_path(member, is_stream_seq(seq));
        }
        // An open probe is closed, because the member is slow: the probe would time out too, and
        // start a new suspicion. After the sign of a crash, the probe goes on to check that sign.
        if !self.detection.crashes.has_closed_watch(now, member) {
            self.detection.probes.close_for_member(member, &mut self.cx.deadlines);
        }
        self.suspector().confirm_alive(now, member);
    }
}
