//! A member that can send, but that nobody reaches, is reported and stays dead.

use std::ops::Range;
use std::time::Duration;

use swim_core::engine::MemberIdx;
use swim_core::{MemberState, Time};

use super::assumptions::{FORMED, disturbances};
use super::violation::{Kind, Violation};
use crate::network::{Effect, Protocols};
use crate::search::history::History;
use crate::search::schedule::{Action, Direction, Schedule, Step};

/// Time for the report beyond the tolerated pause.
const REPORT: Duration = Duration::from_secs(40);
/// In a larger cluster than `SMALL`, the member may find a suspicion only by anti-entropy.
const REPORT_IF_LARGE: Duration = Duration::from_secs(100);
const SMALL: u32 = 16;
/// Largest number of members behind one firewall.
const MAX_GROUP: usize = 8;

pub(in crate::search) fn judge(schedule: &Schedule, history: &History) -> Option<Violation> {
    schedule.steps.iter().find_map(|step| judge_step(schedule, history, step))
}

fn judge_step(schedule: &Schedule, history: &History, step: &Step) -> Option<Violation> {
    let Action::Network(Effect::Drop(blocked) | Effect::Reject(blocked), Direction::In) =
        step.action
    else {
        return None;
    };
    let end = step.end().unwrap_or(history.end);
    let report = if schedule.members() > SMALL { REPORT_IF_LARGE } else { REPORT };
    let dead = step.at + schedule.cluster.tolerate_pause + report..end;
    if !matches!(blocked, Protocols::Port | Protocols::Both)
        || !step.others.is_empty()
        || dead.is_empty()
    {
        return None;
    }
    let is_single = step.at >= FORMED && disturbances(schedule, step.at..end).count() == 1;
    let running = history.processes().filter(|it| it.is_running(step.at)).count();
    if !is_single || step.hosts.len() > (running.saturating_sub(1) / 2).clamp(1, MAX_GROUP) {
        return None;
    }
    step.hosts.iter().find_map(|&subject| find_live_listing(history, step, subject, &dead))
}

/// Finds a member outside the firewall that lists `subject` while it should be `dead`.
fn find_live_listing(
    history: &History,
    step: &Step,
    subject: MemberIdx,
    dead: &Range<Time>,
) -> Option<Violation> {
    let name = &history.running(subject, step.at)?.name;
    for process in
        history.processes().filter(|it| !step.hosts.contains(&it.host) && it.is_running(step.at))
    {
        let changes = process.listings.iter().map(|it| it.at).filter(|at| dead.contains(at));
        let mut times = [dead.start].into_iter().chain(changes);
        if let Some(at) =
            times.find(|&at| process.state_of(name, at).is_some_and(MemberState::is_live))
        {
            let observer = process.host;
            let text = format!("{} lists {}, which nobody reaches", observer.0, subject.0);
            return Some(Violation { kind: Kind::LateReport, at, observer, subject, text });
        }
    }
    None
}
