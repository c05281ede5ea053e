//! In a calm cluster with a quorum, exactly one member leads. Somebody leads soon after a minority
//! has returned from a pause or a fault of its network.

use std::time::Duration;

use swim_core::{MemberIdx, Time};

use super::assumptions::{FORMED, disturbances};
use super::completeness::AMONG_FAULTS;
use super::violation::{Kind, Violation};
use crate::search::history::History;
use crate::search::schedule::{Action, Schedule, Step};

/// The argument of `is_leader`.
pub(in crate::search) const STABLE_FOR: Duration = Duration::from_secs(10);
/// Longest time without a leader after the end of a single fault, or after its report.
const HANDOVER: Duration = Duration::from_secs(5);

pub(in crate::search) fn judge(schedule: &Schedule, history: &History) -> Option<Violation> {
    let (mut last_led, mut last_clear) = (Time::ZERO, Time::ZERO);
    for &(at, leaders) in &history.leaders {
        if leaders > 0 {
            last_led = at;
        }
        if leaders == 1 || at < FORMED + STABLE_FOR || !history.has_quorum(at) {
            last_clear = at;
            continue;
        }
        let is_wrong = match Vec::from_iter(disturbances(schedule, at..at))[..] {
            [] => true,
            [fault] => end_of_single_fault(schedule, history, fault, at).is_some_and(|end| {
                at.since(end.max(last_led)) > HANDOVER
                    || at.since(end.max(last_clear)) > STABLE_FOR + HANDOVER
            }),
            _ => false,
        };
        if is_wrong {
            let (host, text) = (MemberIdx(0), format!("{leaders} members lead"));
            return Some(Violation {
                kind: Kind::WrongLead,
                at,
                observer: host,
                subject: host,
                text,
            });
        }
    }
    None
}

/// Returns when a fault has ended or must have been reported, if it has spared a calm majority.
fn end_of_single_fault(
    schedule: &Schedule,
    history: &History,
    fault: &Step,
    at: Time,
) -> Option<Time> {
    let running = history.processes().filter(|it| it.is_running(at));
    let spared = running.filter(|it| !fault.hosts.contains(&it.host)).count() as u32;
    let is_single = fault.at >= FORMED && disturbances(schedule, fault.at..at).count() == 1;
    if !is_single || 2 * spared <= schedule.members() {
        return None;
    }
    match fault.action {
        Action::Stop(..) => Some(fault.at + schedule.cluster.tolerate_pause + AMONG_FAULTS),
        _ => fault.end(),
    }
}
