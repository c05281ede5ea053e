//! In a calm cluster with a quorum, exactly one member leads. Somebody leads soon after a minority
//! has returned from a pause or a fault of its network.

use std::time::Duration;

use swim_core::{MemberIdx, Time};

use super::assumptions::{FORMED, disturbances};
use super::violation::{Kind, Violation};
use crate::search::history::History;
use crate::search::schedule::{Action, Schedule};

/// The argument of `is_leader`.
pub(in crate::search) const STABLE_FOR: Duration = Duration::from_secs(10);
/// Longest time without a leader after the end of a single fault.
const HANDOVER: Duration = Duration::from_secs(5);

pub(in crate::search) fn judge(schedule: &Schedule, history: &History) -> Option<Violation> {
    let mut last_led = Time::ZERO;
    for &(at, leaders) in &history.leaders {
        if leaders > 0 {
            last_led = at;
        }
        if leaders == 1 || at < FORMED + STABLE_FOR || !history.has_quorum(at) {
            continue;
        }
        let is_wrong = match Vec::from_iter(disturbances(schedule, at..at))[..] {
            [] => true,
            [fault] if !matches!(fault.action, Action::Stop(..)) => {
                let spared = history.processes().filter(|it| !fault.hosts.contains(&it.host));
                let spared = spared.filter(|it| it.is_running(at)).count() as u32;
                fault.at >= FORMED
                    && 2 * spared > schedule.members()
                    && disturbances(schedule, fault.at..at).count() == 1
                    && fault.end().is_some_and(|end| at.since(end.max(last_led)) > HANDOVER)
            }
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
