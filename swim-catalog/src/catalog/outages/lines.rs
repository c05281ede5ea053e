//! Words the lines about services. Many at once become summaries, which still name each service.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use swim_util::duration;
use swim_util::right::MEMBER_IS_DEAD;

use super::condition::{Cause, Fault, State};
use super::ledger::Report;

/// Most services at once that get a line each.
pub(super) const MAX_SINGLE_LINES: usize = 10;
/// Bytes of services after which a summary goes on in another line. Syslog cuts lines at 8 KiB.
const SUMMARY_BYTES: usize = 4_000;
/// A line that is later than this says so.
const NOTABLE_DELAY: Duration = Duration::from_secs(2);

/// The part of a line that the services of a summary share.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Heading<'a> {
    message: &'static str,
    is_warning: bool,
    cause: Option<&'static str>,
    doubt: Option<&'a str>,
}

macro_rules! log {
    ($is_warning:expr, $($event:tt)+) => {
        if $is_warning {
            tracing::warn!(target: "swim_catalog::outages", $($event)+)
        } else {
            tracing::info!(target: "swim_catalog::outages", $($event)+)
        }
    };
}

fn cause_text(cause: Cause) -> &'static str {
    match cause {
        Cause::Check => "failed check",
        Cause::Starting => "first check is pending",
        Cause::Maintenance => "maintenance",
        Cause::HostMaintenance => "maintenance of its host",
        Cause::Dead => MEMBER_IS_DEAD,
        Cause::Isolated => "this agent is isolated",
        Cause::Left => "its member has left, or was removed",
        Cause::Removed => "its instance was removed",
    }
}

/// Formats a duration in whole seconds, or in milliseconds below one second.
fn rounded(time: Duration) -> String {
    let seconds = Duration::from_secs(time.as_secs());
    duration::format(if seconds.is_zero() { time } else { seconds })
}

impl Report {
    /// Returns the present fault, or the one that has begun the outage that is over.
    fn fault(&self) -> Option<&Fault> {
        self.condition.fault.as_ref().or_else(|| self.outage.as_ref()?.fault.as_ref())
    }

    fn heading(&self) -> Heading<'_> {
        let cause = self.fault().map(|it| it.cause);
        let (message, is_warning) = match (self.condition.state, &self.outage) {
            (_, None) => ("service is up", false),
            // A short outage may get only this line, which must then be a warning.
            (State::Up, Some(it)) if it.was_only_unreachable => {
                ("service is reachable again", !it.is_reported)
            }
            (State::Up, Some(it)) if !it.has_known_start => ("service is up", false),
            (State::Up, Some(it)) => ("service is back", !it.is_reported),
            (State::Gone, _) => ("service is gone", cause != Some(Cause::Removed)),
            (State::Unreachable, _) => (
                "service may be down: clients get only instances that this agent cannot reach",
                true,
            ),
            (State::Down, Some(it)) if !it.has_known_start => {
                ("service is down, and this agent has never seen it up", false)
            }
            (State::Down, Some(it)) if it.is_reported => ("service is still down", true),
            (State::Down, _) => ("service is down", true),
        };
        let doubt = self.condition.doubt.as_deref();
        Heading { message, is_warning, cause: cause.map(cause_text), doubt }
    }

    fn times(&self) -> Times {
        let (count, sum) = self.earlier;
        let is_up = self.condition.state == State::Up;
        let outage = self.outage.as_ref().filter(|it| is_up || it.lasted >= NOTABLE_DELAY);
        let lasted = |has_known_start| {
            outage.filter(|it| it.has_known_start == has_known_start).map(|it| rounded(it.lasted))
        };
        let by_system = self.outage.as_ref().and_then(|it| it.lasted_by_system).map(rounded);
        Times {
            down_for: lasted(true),
            down_for_at_least: lasted(false),
            up_for: (is_up && self.delay >= NOTABLE_DELAY).then(|| rounded(self.delay)),
            earlier_outages: (count > 0).then_some(count),
            earlier_down_for: (count > 0).then(|| rounded(sum)),
            clock: by_system
                .map(|it| format!("{it} if this host was suspended, or its clock was set")),
        }
    }

    fn log(&self) {
        let (Heading { message, is_warning, cause, doubt }, times) = (self.heading(), self.times());
        let (service, fault) = (&*self.service, self.fault());
        log!(
            is_warning,
            service,
            down_for = times.down_for,
            down_for_at_least = times.down_for_at_least,
            up_for = times.up_for,
            cause,
            member = fault.map(|it| it.member.as_str()),
            id = fault.map(|it| it.id.as_str()).filter(|id| *id != service),
            reason = fault.and_then(|it| it.reason.as_deref()),
            earlier_outages = times.earlier_outages,
            earlier_down_for = times.earlier_down_for,
            clock = times.clock,
            doubt,
            "{message}"
        );
    }

    /// Returns the service with its details, for a summary.
    fn item(&self) -> String {
        let (times, fault) = (self.times(), self.fault());
        let earlier = times.earlier_outages.zip(times.earlier_down_for);
        let details = [
            fault.map(|it| format!("on {}", it.member)),
            times.down_for.map(|it| format!("down for {it}")),
            times.down_for_at_least.map(|it| format!("down for at least {it}")),
            times.clock,
            times.up_for.map(|it| format!("up for {it}")),
            earlier.map(|(count, sum)| format!("earlier outages: {count} of {sum} in all")),
            fault.and_then(|it| it.reason.clone()),
        ];
        let (mut item, details) =
            (self.service.to_string(), Vec::from_iter(details.into_iter().flatten()));
        if !details.is_empty() {
            let _ = write!(item, " ({})", details.join("; "));
        }
        item
    }
}

/// The fields about time. A line has those that are set.
struct Times {
    down_for: Option<String>,
    down_for_at_least: Option<String>,
    up_for: Option<String>,
    earlier_outages: Option<u32>,
    earlier_down_for: Option<String>,
    clock: Option<String>,
}

/// Logs the reports, and returns the number of lines.
pub(super) fn log(reports: &[Report]) -> usize {
    if reports.len() <= MAX_SINGLE_LINES {
        reports.iter().for_each(Report::log);
        return reports.len();
    }
    let mut groups = BTreeMap::<Heading<'_>, Vec<&Report>>::new();
    for report in reports {
        groups.entry(report.heading()).or_default().push(report);
    }
    groups.iter().map(|(heading, reports)| log_group(heading, reports)).sum()
}

fn log_group(heading: &Heading<'_>, reports: &[&Report]) -> usize {
    if let [only] = reports {
        only.log();
        return 1;
    }
    let Heading { message, is_warning, cause, doubt } = *heading;
    let (mut rest, mut lines) = (reports.iter(), 0);
    while let Some(first) = rest.next() {
        let (mut services, mut count) = (first.item(), 1_usize);
        while services.len() < SUMMARY_BYTES
            && let Some(next) = rest.next()
        {
            let _ = write!(services, ", {}", next.item());
            count += 1;
        }
        log!(is_warning, count, cause, doubt, services, "summary: {message}");
        lines += 1;
    }
    lines
}
