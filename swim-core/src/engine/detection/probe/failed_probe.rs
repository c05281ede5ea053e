//! A probe without an ack: decides whether it is evidence against its member or against this node.

use super::probe_state::{Probe, ProbePhase};
use crate::engine::detection::Prober;
use crate::engine::message::Accusers;
use crate::engine::output::{FailedProbe, Output, Profile};
use crate::member::MemberState;
use crate::time::Time;

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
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

    /// Returns true if the pings of a probe could reach its member. They could not if the member
    /// needs a stream, and this process has failed to open one.
    pub(super) fn has_tried_needed_path(&self, probe: &Probe) -> bool {
        let needs_stream =
            self.only_streams_reach(probe.member) || self.cx.table.is_degraded(probe.member);
        !needs_stream || !probe.stream.is_missing
    }

    /// Returns true if only streams pass, and some member has answered during a probe. Relays fail
    /// then, so any answer takes the place of a nack: it shows that this node is not cut off.
    pub(super) fn has_answer_by_stream(&self, probe: &Probe) -> bool {
        self.detection.stream_fallback.only_streams_pass(&self.cx.config)
            && self.detection.receive_clock.has_answer_since(probe.pings.first())
    }

    /// Returns true if some answer during the probe shows that this node is not cut off.
    fn is_connected(&self, probe: &Probe) -> bool {
        probe.has_reached_others() || self.has_answer_by_stream(probe)
    }

    fn has_received_nothing(&self, probe: &Probe) -> bool {
        probe.messages_before == self.detection.receive_clock.messages()
    }

    fn report_failure(&mut self, probe: &Probe) {
        // This probe has only checked a gossiped crash. Reporting it would blame the network.
        if self.detection.suspicions.has_confirmed_report(probe.member) {
            return;
        }
        let report = FailedProbe {
            member: probe.member,
            pings: probe.pings.times(),
            asked_at: probe.relays().asked_at,
            relays: probe.relays().members(),
            nacked: probe.relays().nacked,
            by_stream: self.cx.config.mechanisms.stream_ping,
            silence: self.has_received_nothing(probe),
        };
        self.out.probe_failed(&self.cx.table.profiles, &report);
    }

    /// Records the unanswered pings, and returns the accusers: this node, and the relays whose
    /// pings have failed too. If not even a relay has answered, this node is probably cut off. It
    /// then returns no accuser, stops the clock of suspicions, and may worsen its path health.
    fn weigh_failure(&mut self, now: Time, probe: &Probe) -> Accusers {
        let expects_nacks = self.cx.config.indirect_probes > 0 && self.cx.config.mechanisms.nack;
        if expects_nacks && !self.is_connected(probe) && self.cx.detects_isolation() {
            if self.cx.verifies_beyond_paper() {
                self.detection.receive_clock.stop(now, probe.pings.first());
            }
            if self.has_received_nothing(probe) {
                self.detection.path_health.record_isolation(now);
            }
            return Accusers::default();
        }
        self.detection.recent_pings.record_ping(now, probe.member, probe.pings.first());
        let mut accusers = Accusers::one(self.cx.table.me, self.detection.local_health.score());
        // Relays ping by datagram, so they confirm nothing about a member that only streams reach.
        if self.cx.probes_twice() && !self.only_streams_reach(probe.member) {
            let relays = probe.relays();
            for relay in relays.among(relays.tried) {
                accusers.insert(relay, 0);
            }
        }
        accusers
    }

    /// Updates local health after a failed probe. An answer of another member improves it.
    /// Otherwise each silent relay worsens it, but only at the member's first failure (`is_new`),
    /// or at its last probe if this node may be overloaded.
    fn update_local_health(&mut self, probe: &Probe, is_new: bool) {
        let mechanisms = self.cx.config.mechanisms;
        if !mechanisms.local_health {
            return;
        }
        let is_last_probe =
            self.detection.suspicions.is_expired(probe.member) && self.cx.detects_isolation();
        // Other packets have arrived during the last probe, so its nacks may wait behind them.
        let may_be_overloaded = is_last_probe && !self.has_received_nothing(probe);
        if self.is_connected(probe) && self.cx.detects_isolation() && mechanisms.absolve {
            // The silent relays are dead or cut off, because others answer in time.
            self.detection.local_health.improve();
        } else if is_new || may_be_overloaded {
            let silent_relays = if mechanisms.nack { probe.relays().silent().count() } else { 0 };
            // Without `absolve`, the failure itself counts too, as in Lifeguard.
            let for_failure = u8::from(!mechanisms.absolve);
            self.detection.local_health.worsen(silent_relays as u8 + for_failure);
        }
    }
}
