//! The schedules of `regressions.txt` keep all promises.

use swim_sim::search::{Outcome, Schedule};

#[test]
#[ignore = "needs --release"]
fn repaired_faults_stay_repaired() {
    for schedule in Schedule::listed_in(include_str!("regressions.txt")) {
        let outcome = Outcome::of(schedule);
        assert!(outcome.is_clean(), "{}", outcome.timelines());
    }
}
