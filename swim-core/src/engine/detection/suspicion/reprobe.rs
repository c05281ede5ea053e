//! Re-probes: the probes of a suspect before its suspicion expires.
//!
//! A node gossips its own suspicion only after a second probe has failed. A gossiped suspicion
//! costs a message to every member, and so does its refutation. The *finder* of a failure is a node
//! whose own probe has failed. A *follower* has only received the suspicion.

use std::time::Duration;

use super::state::Role;
use crate::config::Timers;
use crate::engine::detection::probe::probe_state::{Ack, is_stream_seq};
use crate::engine::detection::{Prober, Suspector};
use crate::engine::message::MemberIdx;
use crate::engine::output::{Output, Profile};
use crate::engine::timers::Timer;
use crate::formulas;
use crate::time::Time;

/// Maximum delay of a probe that confirms a suspicion, as a fraction of the shortest suspicion.
const LAST_CONFIRMATION: f64 = 0.75;

impl<P: Profile, O: Output<P>> Suspector<'_, P, O> {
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
    pub(crate) fn handle_late_ack(&mut self, now: Time, ack: &Ack<P::Address>) {
        let Ack { member, seq, .. } = *ack;
        let Some(suspicion) = self.detection.suspicions.get(member) else { return };
        let is_direct = self.cx.table.lives_at(member, ack.from);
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
