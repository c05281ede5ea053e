//! A member reports a running one dead only if the two were apart for the tolerated pause.

use std::time::Duration;

use swim_core::{MemberState, Reason};

use super::assumptions;
use super::paths::Paths;
use super::violation::{Kind, Violation};
use crate::search::history::History;
use crate::search::schedule::{Schedule, Step};

/// Time by which an outage may fall short. A ping can be on its way at the start, and clocks drift.
const PRECISION: Duration = Duration::from_millis(250);

pub(in crate::search) fn judge(paths: &Paths<'_>, history: &History) -> Vec<Violation> {
    let pause = paths.schedule.cluster.tolerate_pause.saturating_sub(PRECISION);
    let by_udp = paths.without_tcp();
    let mut violations = Vec::new();
    for process in history.processes() {
        for (death, running) in history.entries(process) {
            let at = death.at;
            // An entry from the data directory is no report.
            let is_report = death.state == Some(MemberState::Dead) && death.reason.is_some();
            if !is_report || !running.is_running(at) {
                continue;
            }
            let (observer, subject) = (process.host, running.host);
            let apart = paths.time_apart(observer, subject, at);
            if apart >= pause {
                continue;
            }
            let breaks_assumption = match death.reason {
                // A report counts only after an own probe has failed, which needs an outage.
                Some(Reason::Crashed) => {
                    !apart.is_zero() && assumptions::has_imitated_crash(paths, running, at)
                }
                _ if !apart.is_zero() && assumptions::lacks_streams(paths.schedule) => {
                    by_udp.time_apart(observer, subject, at) >= pause
                        || assumptions::can_monitors_decide(paths, subject, at, pause)
                }
                _ => assumptions::can_monitors_decide(paths, subject, at, pause),
            };
            if !breaks_assumption {
                let text =
                    format!("{} reports {} dead after {apart:.1?} apart", observer.0, subject.0);
                violations.push(Violation { kind: Kind::FalseDeath, at, observer, subject, text });
            }
        }
    }
    violations
}

/// Returns true if a running member went silent in some view, although no single fault was as long
/// as the tolerated pause. That breaks no promise, because faults can add up.
pub(in crate::search) fn have_short_faults_killed(schedule: &Schedule, history: &History) -> bool {
    let is_short = |it: &Step| it.lasts.is_some_and(|it| it < schedule.cluster.tolerate_pause);
    let mut entries = history.processes().flat_map(|process| history.entries(process));
    schedule.steps.iter().all(|step| step.is_work() || is_short(step))
        && entries.any(|(entry, subject)| {
            let is_silence = entry.reason.is_some_and(|it| it != Reason::Crashed);
            entry.state == Some(MemberState::Dead) && is_silence && subject.is_running(entry.at)
        })
}
