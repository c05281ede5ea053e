//! Complete searches of small clusters, and nodes with a mistake. Each mistake violates the
//! expected property: a checker that never fails would prove nothing.

use std::time::Duration;

use crate::mistake::Mistake;
use crate::model::{Check, Report};
use crate::scenario::Scenario;

/// Time limit far above the usual duration, because an incomplete search proves nothing.
const TIME_LIMIT: Duration = Duration::from_secs(600);

fn search(scenario: Scenario) -> Report {
    let name = scenario.name;
    let report = Check::new(scenario).run(2, TIME_LIMIT);
    let Report { states, reached, depth, took, .. } = &report;
    println!("{name}: {states} states, reached {reached} times, depth {depth}, {took:?}");
    assert!(report.exhausted, "incomplete or violated: {:#?}", report.broken);
    report
}

#[test]
#[ignore = "needs --release"]
fn crash_is_detected_in_every_order_of_messages() {
    let report = search(Scenario::crash());
    assert!(report.unseen.is_empty(), "never reached: {:?}", report.unseen);
    assert!(report.states > 1_000, "too few states");
}

#[test]
#[ignore = "needs --release"]
fn false_death_is_refuted_whichever_packet_is_lost() {
    let report = search(Scenario::loss());
    assert_eq!(report.unseen, ["a crash is detected"], "no member crashes");
}

/// Returns the violated properties, and checks that each has a path.
fn broken(scenario: Scenario) -> Vec<&'static str> {
    let report = Check::new(scenario).run(2, TIME_LIMIT);
    assert!(!report.exhausted);
    assert!(report.broken.iter().all(|(_, steps)| steps.len() > 1), "{report:?}");
    report.broken.into_iter().map(|(property, _)| property).collect()
}

#[test]
fn member_that_never_refutes_stays_dead() {
    let broken = broken(Scenario::loss().with(Mistake::NoRefutation));
    assert!(broken.contains(&"no live member is dead for good"), "{broken:?}");
}

#[test]
#[ignore = "needs --release"]
fn final_death_breaks_refutation() {
    let broken = broken(Scenario::loss().with(Mistake::DeathIsFinal));
    assert!(broken.contains(&"refutation wins"), "{broken:?}");
}

#[test]
fn reviving_answers_cause_resurrection() {
    let broken = broken(Scenario::crash().with(Mistake::AnswersRevive));
    assert!(broken.contains(&"no resurrection by outdated updates"), "{broken:?}");
}

#[test]
fn missing_suspicions_hide_crashes() {
    let broken = broken(Scenario::crash().with(Mistake::NoSuspicion));
    assert!(broken.contains(&"every crash is detected"), "{broken:?}");
}

#[test]
#[ignore = "needs --release"]
fn plain_swim_does_not_heal_by_itself() {
    let broken = broken(Scenario::unhealed());
    assert!(broken.contains(&"no live member is dead for good"), "{broken:?}");
}

#[test]
#[ignore = "needs --release"]
fn refusals_convict_only_crashed_members() {
    assert!(!search(Scenario::refusals()).unseen.contains(&"refusals end a suspicion"));
    search(Scenario::firewall());
    assert!(!search(Scenario::new_firewall()).unseen.contains(&"refusals end a suspicion"));
}

#[test]
#[ignore = "needs --release"]
fn trusting_a_refusal_convicts_a_running_member() {
    let broken = broken(Scenario::new_firewall().with(Mistake::TrustsRefusal));
    assert!(broken.contains(&"no running member is declared crashed"), "{broken:?}");
}

#[test]
#[ignore = "needs --release"]
fn only_the_tolerated_pause_prevents_early_verdicts() {
    assert!(!search(Scenario::pause()).unseen.contains(&"a crash is detected"));
    let broken = broken(Scenario::pause().with(Mistake::IgnoresPause));
    assert!(broken.contains(&"no verdict within the tolerated pause"), "{broken:?}");
}

#[test]
#[ignore = "needs --release"]
fn gossiped_verdict_never_ends_the_pause() {
    assert!(!search(Scenario::old_verdict()).unseen.contains(&"a crash is detected"));
    let broken = broken(Scenario::old_verdict().with(Mistake::AcceptsVerdicts));
    assert!(broken.contains(&"no verdict within the tolerated pause"), "{broken:?}");
}
