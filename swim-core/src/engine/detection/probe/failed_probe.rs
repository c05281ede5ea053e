//! A probe without an ack: decides whether it is evidence against its member or against this node.

use super::probe_state::Probe;
use crate::engine::detection::Prober;
use crate::engine::message::Accusers;
use crate::engine::output::{FailedProbe, Output, Profile};
use crate::time::Time;

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Records what a failed probe shows about its relays, and about a crash of its member.
    pub(super) fn learn_from_failure(&mut self, now: Time, probe: &Probe) {
        self.cx.stats.probes_failed += 1;
        self.credit_unnamed_packet(probe.member);
        probe.relays().silent().for_each(|it| self.detection.contacts.record_silent_relay(now, it));
        if probe.stream.is_refused {
            // The refusal confirms a gossiped crash, even one that has arrived after it.
            self.suspector().confirm_report(now, probe.member);
        }
    }

    /// Takes a search from the period's budget, if a new failure suggests a mass failure.
    pub(super) fn take_search(&mut self, now: Time, probe: &Probe) -> bool {
        // Few nodes see a silent relay if only a tenth of the members is gone.
        let many_may_have_failed = self.detection.suspicions.needs_hurry(self.cx)
            || self.detection.contacts.suggests_mass_failure(now, self.cx.config.probe_interval);
        probe.has_reached_others()
            && self.cx.detects_isolation()
            && many_may_have_failed
            && self.cx.budget.take_search()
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
    pub(crate) fn is_connected(&self, probe: &Probe) -> bool {
        probe.has_reached_others() || self.has_answer_by_stream(probe)
    }

    pub(crate) fn has_received_nothing(&self, probe: &Probe) -> bool {
        probe.messages_before == self.detection.receive_clock.messages()
    }

    pub(super) fn report_failure(&mut self, probe: &Probe) {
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
    pub(super) fn weigh_failure(&mut self, now: Time, probe: &Probe) -> Accusers {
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
}
