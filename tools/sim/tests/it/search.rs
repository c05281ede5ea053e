//! The schedules of `regressions.txt` keep all promises.

use swim_sim::search::Outcome;

#[test]
fn repaired_faults_stay_repaired() {
    let lines = include_str!("regressions.txt").lines();
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let schedule = line.trim_start_matches("swim-sim search --replay ").trim_matches('\'');
        let outcome = Outcome::of(schedule.parse().unwrap());
        assert!(outcome.is_clean(), "{}", outcome.timelines());
    }
}
