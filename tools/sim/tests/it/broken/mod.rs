//! Each invariant fails on an engine with the mistake that it is meant to find. In the same
//! scenario, the correct engine breaks no invariant.

mod mistake;
mod mistakes;
mod scenario;

use std::time::Duration;

use mistake::{FaultyNode, Mistake, NoMistake};
use mistakes::{
    AcceptsAnyAlive, AccusesAbove, CountsBack, ForwardsNothing, GossipsToAll, IgnoresRefutations,
    NeverIncrements, NeverRefutes, SkipsMember, SkipsSuspicion,
};
use scenario::Scenario;
use swim_core::Options;
use swim_sim::invariants::{Checker, Limits, TimeLimits};
use swim_sim::network::Network;
use swim_sim::nodes::swim::Setup;
use swim_sim::world::World;

const WITHIN: TimeLimits =
    TimeLimits { complete: Duration::from_secs(60), converged: Duration::from_secs(60) };

/// Scenario and configuration that show a mistake.
struct Case {
    scenario: Scenario,
    /// Options that the invariants check against.
    correct: Options,
    /// Options of the nodes with the mistake.
    faulty: Options,
    tolerate_pause: Option<Duration>,
}

impl Case {
    /// Creates a case whose mistake is not in the configuration.
    fn with_faulty_code(scenario: Scenario) -> Self {
        Self { scenario, correct: Options::lan(), faulty: Options::lan(), tolerate_pause: None }
    }

    /// Creates a case whose mistake is in the configuration. The invariants check against
    /// `correct`.
    fn with_faulty_options(scenario: Scenario, mistake: impl FnOnce(&mut Options)) -> Self {
        let mut case = Self::with_faulty_code(scenario);
        mistake(&mut case.faulty);
        case
    }

    fn with_options(mut self, change: impl Fn(&mut Options)) -> Self {
        change(&mut self.correct);
        change(&mut self.faulty);
        self
    }

    /// Removes the tolerated pause, which outlasts the mistakes of a suspicion.
    fn without_pause(self) -> Self {
        Self { tolerate_pause: Some(Duration::ZERO), ..self }
    }

    fn run<M: Mistake>(&self, options: &Options) -> Checker<FaultyNode<M>> {
        let checker = Checker::new(&Limits::of(&self.correct), WITHIN);
        let setup = Setup { tolerate_pause: self.tolerate_pause, ..Setup::of(options.clone()) };
        let make = move |me, boot, seed| FaultyNode::new(&setup, me, boot, seed);
        let mut world = World::new(1, Network::default(), make, checker);
        self.scenario.run(&mut world);
        Checker::finish(&mut world)
    }

    /// Checks that the mistake breaks the invariant `name`, with `message` in a violation, and that
    /// no invariant fails without it.
    fn assert_violates<M: Mistake>(&self, name: &str, message: &str) {
        let correct = self.run::<NoMistake>(&self.correct);
        assert!(correct.holds(), "{correct}");
        let faulty = self.run::<M>(&self.faulty);
        let violations = faulty.findings().filter(|(named, _)| *named == name);
        let mut violation = violations.flat_map(|(_, violations)| violations.first());
        assert!(
            violation.any(|violation| violation.what.contains(message)),
            "{name} was not broken as expected:\n{faulty}"
        );
    }
}

#[test]
fn endless_suspicions_break_completeness() {
    Case::with_faulty_options(Scenario::MixedFaults, |o| {
        o.gossip.base.suspicion_multiplier = 1_000;
    })
    .assert_violates::<NoMistake>("completeness", "still suspect");
}

#[test]
fn skipped_member_breaks_the_first_probe_bound() {
    Case::with_faulty_code(Scenario::MixedFaults)
        .assert_violates::<SkipsMember>("first probe", "not pinged for");
}

#[test]
fn stale_alive_update_resurrects_a_dead_member() {
    Case::with_faulty_code(Scenario::StaleRecord)
        .assert_violates::<AcceptsAnyAlive>("no resurrection", "live again");
}

#[test]
fn short_tombstones_resurrect_dead_members() {
    Case::with_faulty_options(Scenario::StaleRecord, |o| o.dead_retention = 1)
        .assert_violates::<NoMistake>("no resurrection", "crashed and recorded dead");
}

#[test]
fn accusation_cannot_raise_the_incarnation() {
    Case::with_faulty_code(Scenario::MixedFaults)
        .assert_violates::<AccusesAbove>("own incarnation", "sends incarnation");
}

#[test]
fn refutation_recorded_too_low_decreases_the_incarnation() {
    Case::with_faulty_code(Scenario::MixedFaults)
        .assert_violates::<CountsBack>("own incarnation", "had incarnation");
}

#[test]
fn ignored_refutation_kills_a_live_member() {
    // A suspect that is notified at once refutes in time, and an answer to a probe ends the
    // suspicion too.
    let gossip_decides = |o: &mut Options| {
        o.mechanisms.quiet = false;
        o.mechanisms.first_hand = false;
        o.mechanisms.verify = false;
    };
    Case::with_faulty_code(Scenario::MixedFaults)
        .with_options(gossip_decides)
        .without_pause()
        .assert_violates::<IgnoresRefutations>("refuted suspicion", "refuted at");
}

#[test]
fn short_suspicion_timeout_kills_too_early() {
    Case::with_faulty_options(Scenario::MixedFaults, |o| o.gossip.base.suspicion_multiplier = 1)
        .without_pause()
        .assert_violates::<NoMistake>("refuted suspicion", "minimum");
}

#[test]
fn suspicion_without_indirect_probe_is_detected() {
    let faulty = |o: &mut Options| {
        o.gossip.base.indirect_probes = 0;
        o.mechanisms.stream_ping = false;
    };
    Case::with_faulty_options(Scenario::MixedFaults, faulty)
        .assert_violates::<NoMistake>("indirect probe", "without an indirect probe");
}

#[test]
fn suspicion_before_relays_can_answer_is_detected() {
    Case::with_faulty_options(Scenario::MixedFaults, |o| o.gossip.base.probe_timeout = 100)
        .assert_violates::<NoMistake>("indirect probe", "after the indirect probe");
}

#[test]
fn death_without_suspicion_is_detected() {
    Case::with_faulty_code(Scenario::MixedFaults)
        .assert_violates::<SkipsSuspicion>("never straight to dead", "no suspicion came before");
}

#[test]
fn gossip_to_all_breaks_the_fan_out() {
    Case::with_faulty_code(Scenario::MixedFaults)
        .assert_violates::<GossipsToAll>("bounded fan-out", "to 14 members at once");
}

#[test]
fn unlimited_piggyback_is_detected() {
    Case::with_faulty_options(Scenario::JoinStorm, |o| o.gossip.base.max_piggyback = 255)
        .assert_violates::<NoMistake>("bounded piggyback", "updates in one gossip");
}

#[test]
fn datagrams_above_the_budget_are_detected() {
    Case::with_faulty_options(Scenario::JoinStorm, |o| o.datagram_budget = 9_000)
        .assert_violates::<NoMistake>("bounded piggyback", "bytes in one datagram");
}

#[test]
fn endless_gossip_breaks_the_retransmit_limit() {
    Case::with_faulty_options(Scenario::MixedFaults, |o| o.gossip.retransmit_mult = 100)
        .assert_violates::<NoMistake>("bounded retransmission", "9 times, 8 allowed");
}

#[test]
fn unlimited_queue_is_detected() {
    let mut case = Case::with_faulty_code(Scenario::JoinStorm);
    case.correct.gossip.broadcast_queue_size = 16;
    case.assert_violates::<NoMistake>("bounded queue", "updates wait");
}

/// Leaves only gossip. With anti-entropy, a member that stays dead and the members that have it as
/// dead would exchange differences forever. The correct engine needs it to converge for certain.
fn gossip_only(options: &mut Options) {
    options.mechanisms.anti_entropy = false;
    options.mechanisms.checks = false;
    options.mechanisms.healing = false;
}

#[test]
fn refutation_without_increment_is_detected() {
    Case::with_faulty_options(Scenario::MixedFaults, gossip_only)
        .assert_violates::<NeverIncrements>("refutation", "answers 0x");
}

#[test]
fn missing_refutation_is_detected() {
    Case::with_faulty_options(Scenario::MixedFaults, gossip_only)
        .assert_violates::<NeverRefutes>("refutation", "called suspect");
}

#[test]
fn node_that_forwards_nothing_breaks_convergence() {
    Case::with_faulty_code(Scenario::MixedFaults)
        .assert_violates::<ForwardsNothing>("convergence", "differs from most");
}

#[test]
fn every_invariant_has_a_failing_case() {
    let broken = [
        "completeness",
        "first probe",
        "no resurrection",
        "own incarnation",
        "refuted suspicion",
        "indirect probe",
        "never straight to dead",
        "bounded fan-out",
        "bounded piggyback",
        "bounded retransmission",
        "bounded queue",
        "refutation",
        "convergence",
    ];
    let checker = Checker::<FaultyNode<NoMistake>>::new(&Limits::of(&Options::lan()), WITHIN);
    assert!(checker.findings().map(|(name, _)| name).eq(broken));
}
