//! The assumptions of `docs/guarantees.md`, besides those about a [usable path](super::paths).
//!
//! Each is a condition on the schedule. It hides every fault that shows only under that condition,
//! so it must be no wider than its sentence in the manual.

use std::ops::Range;
use std::time::Duration;

use swim_core::Time;
use swim_core::engine::MemberIdx;

use super::paths::Paths;
use crate::network::{Effect, Protocols};
use crate::search::history::Process;
use crate::search::schedule::{Action, Direction, Proxy, Schedule, Step, Work};

/// Size up to which all members are monitors, unless the schedule lowers it.
const ALL_MONITORS: u32 = 200;
/// Time in which a member finds out that its port is open again, if it gets no pings.
const REOPENING: Duration = Duration::from_secs(12);
/// Time after a fault and the tolerated pause from which a cluster is calm again.
pub(super) const CALM: Duration = Duration::from_secs(60);
/// Largest difference between the clocks of a calm cluster.
pub(super) const MAX_SKEW: Duration = Duration::from_millis(500);
/// Time after which all members have joined and watch each other.
pub(super) const FORMED: Time = Time(10_000_000);
/// Time after the close of a watch in which its watcher surely checks the crash.
const CRASH_CHECK: Range<Duration> = Duration::from_millis(50)..Duration::from_millis(150);

/// Returns the faults that keep a cluster from being calm within this time.
pub(super) fn disturbances(schedule: &Schedule, time: Range<Time>) -> impl Iterator<Item = &Step> {
    schedule.steps.iter().filter(move |step| {
        let is_instant =
            matches!(step.action, Action::Stop(..) | Action::Start(_) | Action::ForceLeave { .. });
        let end = step.end().or(is_instant.then_some(step.at));
        let calm = end.map(|end| end + schedule.cluster.tolerate_pause + CALM);
        !step.is_work() && step.at <= time.end && calm.is_none_or(|calm| time.start < calm)
    })
}

/// Returns the fault of a cluster that is otherwise calm within this time, if it has one victim.
pub(super) fn only_fault(schedule: &Schedule, time: Range<Time>) -> Option<&Step> {
    let mut faults = disturbances(schedule, time);
    let fault = faults.next()?;
    (fault.at >= FORMED && fault.hosts.len() == 1 && faults.next().is_none()).then_some(fault)
}

/// Returns true if a proxy that keeps the source IP has closed the watches of a process, and no
/// packet of the process was sure to disprove that.
pub(super) fn has_imitated_crash(paths: &Paths<'_>, process: &Process, at: Time) -> bool {
    let schedule = paths.schedule;
    let is_disproved = |close: Time| {
        let reaches_all = |step: &Step| {
            matches!(step.action, Action::Work(Work::Request, bytes) if is_short(bytes))
                && step.hosts.contains(&process.host)
                && step.others.len() as u32 == schedule.members()
                && CRASH_CHECK.contains(&step.at.since(close))
        };
        only_fault(schedule, close..at).is_some() && schedule.steps.iter().any(reaches_all)
    };
    disturbances(schedule, at..at).any(|step| {
        step.action == Action::ProxyRestart(Proxy::Transparent)
            && step.hosts.contains(&process.host)
            && process.is_running(step.at)
            && !is_disproved(step.at)
    })
}

/// Returns true if the monitors of a suspect are too many to ping it by stream too.
pub(super) fn lacks_streams(schedule: &Schedule) -> bool {
    2 * schedule.members() > schedule.cluster.monitors.unwrap_or(ALL_MONITORS)
}

/// Returns true if not all members are monitors, and two were apart from `subject` for the `pause`.
pub(super) fn can_monitors_decide(
    paths: &Paths<'_>,
    subject: MemberIdx,
    at: Time,
    pause: Duration,
) -> bool {
    let mut schedule = paths.schedule.clone();
    for step in schedule.steps.iter_mut().filter(|it| it.hosts.contains(&subject)) {
        step.lasts = step.lasts.map(|it| it + delay_of_return(paths.schedule, step));
    }
    let paths = Paths::new(&schedule);
    let is_apart =
        |&host: &MemberIdx| host != subject && paths.time_apart(host, subject, at) >= pause;
    has_few_monitors(&schedule) && schedule.cluster.hosts().filter(is_apart).count() >= 2
}

fn has_few_monitors(schedule: &Schedule) -> bool {
    schedule.members() > schedule.cluster.monitors.unwrap_or(ALL_MONITORS)
}

/// Returns the time by which a closed port outlasts its fault, if not all members are monitors.
pub(super) fn delay_of_return(schedule: &Schedule, fault: &Step) -> Duration {
    let closes_port = match fault.action {
        Action::Network(Effect::Drop(blocked) | Effect::Reject(blocked), Direction::In) => {
            blocked == Protocols::Port
        }
        Action::ProxyRestart(proxy) => proxy != Proxy::Mesh,
        _ => false,
    };
    if closes_port && has_few_monitors(schedule) { REOPENING } else { Duration::ZERO }
}

/// Returns true if a payload needs no stream.
pub(super) fn is_short(bytes: u32) -> bool {
    bytes < 1_000
}
