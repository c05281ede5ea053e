//! The search on real members.

use swim_core::Time;

use super::generator::Space;
use super::judge::violation::Kind;
use super::outcome::Outcome;
use super::schedule::Schedule;
use super::shrink::shrink;

fn outcome(line: &str) -> Outcome {
    Outcome::of(line.parse().unwrap())
}

fn kinds(outcome: &Outcome) -> Vec<Kind> {
    outcome.violations.keys().copied().collect()
}

#[test]
fn printed_schedule_parses_to_the_same() {
    let space = Space { members: 2..=300, has_work: true, has_only_absences: false };
    for schedule in (0..1_000).flat_map(|seed| space.schedules(seed)) {
        assert_eq!(schedule.to_string().parse(), Ok(schedule));
    }
}

#[test]
fn wrong_schedule_is_rejected_with_its_cause() {
    for (line, cause) in [
        ("", "members= is missing"),
        ("members=1", "from 2 to 1000"),
        ("members=3 racks=2", "\"racks\""),
        ("members=3; 5s pause 3", "from 0 to 2"),
        ("members=3; 5 pause 1", "unit"),
        ("members=3; NaNs pause 1", "\"NaN\""),
        ("members=3; 5s nap 1", "\"nap\" is unknown"),
        ("members=3; 5s pause 1 out", "\"out\" is unknown"),
        ("members=3; 0s crash 1", "not started"),
        ("members=3; 5s request=9 1", "to= is missing"),
        ("members=3; 5s force-leave 1", "of= is missing"),
        ("members=3; 5s+1s start 1", "no length"),
        ("members=3; 5s crash 0-2", "all members stop"),
    ] {
        let error = line.parse::<Schedule>().unwrap_err();
        assert!(error.contains(cause), "{line}: {error}");
    }
}

#[test]
fn equal_schedules_have_equal_outcomes() {
    let line = "members=5 zones=2 encrypted no-links=1 skew=5s; 3s+9s loss=20 0-4 each; \
        4s keys=9000 0-2; 5s+2s crash 2 successor; 6s request=9000 0 to=1-4; 7s event=3000 3";
    assert_eq!(outcome(line), outcome(line));
}

#[test]
fn long_requests_arrive_after_a_cut() {
    let outcome = outcome(
        "members=3 no-links=2; 4s+9s kbit=512 0; 5s request=40000 0 to=1-2; 5.1s+2s drop=all 0",
    );
    let received = outcome.record.history.processes().map(|it| it.received.len());
    assert_eq!((received.collect::<Vec<_>>(), kinds(&outcome)), (vec![0, 1, 1], vec![]));
}

#[test]
fn lasting_faults_leave_differences() {
    assert_eq!(kinds(&outcome("members=2; 5s drop=all 0")), [Kind::ListsDiffer]);
    assert_eq!(kinds(&outcome("members=2; 5s drop=tcp 0; 6s keys=9000 0")), [Kind::KeysDiffer]);
}

#[test]
fn violation_shrinks_to_its_cause() {
    let found = outcome("members=5 zones=2; 3s+1s pause 0; 4s keys=20 1; 9s drop=all 3");
    let kind = *found.violations.keys().next().unwrap();
    let shrunk = shrink(found, kind).schedule.to_string();
    assert!(shrunk.contains(" members=2 tolerate=5s; 9s drop=all "), "{shrunk}");
}

#[test]
fn tables_fill_with_the_cluster() {
    let entries = |line| {
        let peaks = outcome(line).record.peaks;
        peaks.iter().find(|peak| peak.table == "members").unwrap().entries
    };
    assert_eq!(["members=2", "members=7"].map(entries), [2, 7]);
}

#[test]
fn suspension_stops_the_timers_of_a_host() {
    // Host 0 has the tombstone of 1 for five minutes of its monotonic clock.
    let is_reaped = ["pause", "suspend"].map(|sleep| {
        let outcome = outcome(&format!("members=3; 5s leave 1; 10s+310s {sleep} 0"));
        outcome.record.history.hosts[0][0].listings.iter().any(|it| it.state.is_none())
    });
    assert_eq!(is_reaped, [true, false]);
}

#[test]
fn long_absence_shrinks_to_a_short_one() {
    let found = outcome("members=2; 5s+2000s pause 1; 2010s drop=all 0");
    let shrunk = shrink(found, Kind::ListsDiffer).schedule;
    assert!(shrunk.steps.iter().all(|step| step.at < Time(120_000_000)), "{shrunk}");
}
