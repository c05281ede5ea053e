//! Decides when the log gets a line about a service, and what that line must make up for.
//!
//! A limit delays a line, and never drops it. The line then has the latest state, and counts the
//! outages in between. So the last line about a service always ends up true.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use super::condition::{Cause, Condition, Fault, State};

/// Lines about one service that may come at once, and the time between further ones.
const BURST: u32 = 6;
const INTERVAL: Duration = Duration::from_secs(60);
/// Time in which a new service may wait for its first check without a line.
const START_TIME: Duration = Duration::from_secs(60);
/// Time for which a service that is gone can be back, with a duration. It is new after that.
const GONE_RETENTION: Duration = Duration::from_hours(24);
/// Limit of the entries of services that are up or gone. All others are in the index too.
const MAX_SETTLED: usize = 4_096;
/// Time after a pause in which a change may be an old one.
const CATCH_UP_TIME: Duration = Duration::from_secs(5);
/// A smaller difference between the two clocks is not worth a remark.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(5);

/// A reading of both clocks. The monotonic one may stand still while the host is suspended, and the
/// system clock may be set.
#[derive(Debug, Clone, Copy)]
pub(super) struct Moment {
    pub(super) instant: Instant,
    pub(super) system: SystemTime,
}

/// A time in which a service is not up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Outage {
    /// Its first cause.
    pub(super) fault: Option<Fault>,
    /// By the monotonic clock.
    pub(super) lasted: Duration,
    /// By the system clock, if that has run ahead.
    pub(super) lasted_by_system: Option<Duration>,
    /// False if this member has never seen the service up.
    pub(super) has_known_start: bool,
    /// Whether clients have got unreachable instances all the time.
    pub(super) was_only_unreachable: bool,
    /// Whether this member has been in doubt during it.
    was_in_doubt: bool,
    /// Whether an earlier line has reported it.
    pub(super) is_reported: bool,
}

/// The content of a line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Report {
    pub(super) service: Arc<str>,
    pub(super) condition: Condition,
    /// The current outage, or the one that has just ended.
    pub(super) outage: Option<Outage>,
    /// The number and the sum of the further outages that have ended since the last line.
    pub(super) earlier: (u32, Duration),
    /// Time since the last change.
    pub(super) delay: Duration,
}

#[derive(Debug)]
struct Entry {
    condition: Condition,
    changed: Instant,
    /// With its start.
    open: Option<(Outage, Moment)>,
    /// The last outage, until a line reports its end.
    ended: Option<Outage>,
    earlier: (u32, Duration),
    /// When the service has its whole burst of lines again.
    rested: Instant,
    /// Its place in `due` or in `settled`.
    queued: Option<Instant>,
}

/// The services that are not up, or have changed a short time ago.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    entries: BTreeMap<Arc<str>, Entry>,
    /// The services that need a line, by its earliest time.
    due: BTreeSet<(Instant, Arc<str>)>,
    /// The services that are up or gone and need no line, by the end of their entry.
    settled: BTreeSet<(Instant, Arc<str>)>,
}

impl Outage {
    fn until(self, start: Moment, now: Moment) -> Self {
        let lasted = now.instant - start.instant;
        let by_system = now.system.duration_since(start.system).ok();
        let lasted_by_system = by_system.filter(|it| *it > lasted + CLOCK_TOLERANCE);
        Self { lasted, lasted_by_system, ..self }
    }
}

impl Report {
    /// Adds a doubt if this member may have seen the start or the end of the outage late. Its last
    /// pause has ended `since_pause` ago.
    pub(super) fn qualify(&mut self, since_pause: Option<Duration>) {
        let Some(outage) = self.outage.as_ref().filter(|it| !it.was_only_unreachable) else {
            return;
        };
        let since_end = if self.condition.state == State::Up { self.delay } else { Duration::ZERO };
        let since_start = outage.lasted + since_end;
        let why = if outage.was_in_doubt {
            "the times may be wrong, because this agent may have been cut off"
        } else if since_pause.is_some_and(|it| it <= since_start + CATCH_UP_TIME) {
            "the times may be wrong, because this agent was paused"
        } else {
            return;
        };
        self.condition.doubt.get_or_insert_with(|| why.to_owned());
    }
}

impl Entry {
    fn follow_outage(&mut self, has_known_start: bool, now: Moment) {
        let Condition { state, fault, doubt } = &self.condition;
        if *state == State::Up {
            let Some((outage, start)) = self.open.take() else { return };
            let is_start = outage.fault.as_ref().is_some_and(|it| it.cause == Cause::Starting);
            if outage.has_known_start || outage.is_reported || !is_start {
                self.ended = Some(outage.until(start, now));
            }
            return;
        }
        if let Some(ended) = self.ended.take() {
            self.earlier = (self.earlier.0 + 1, self.earlier.1 + ended.lasted);
        }
        let (outage, _) = self.open.get_or_insert_with(|| {
            let outage = Outage {
                fault: fault.clone(),
                lasted: Duration::ZERO,
                lasted_by_system: None,
                has_known_start,
                was_only_unreachable: true,
                was_in_doubt: false,
                is_reported: false,
            };
            (outage, now)
        });
        outage.was_only_unreachable &= *state == State::Unreachable;
        outage.was_in_doubt |= doubt.is_some();
    }

    fn take_report(&mut self, service: Arc<str>, now: Moment) -> Report {
        let open = self.open.clone().map(|(outage, start)| outage.until(start, now));
        if let Some((outage, _)) = &mut self.open {
            outage.is_reported = true;
        }
        self.rested = self.rested.max(now.instant) + INTERVAL;
        Report {
            service,
            condition: self.condition.clone(),
            outage: open.or(self.ended.take()),
            earlier: std::mem::take(&mut self.earlier),
            delay: now.instant - self.changed,
        }
    }
}

impl Ledger {
    pub(super) fn condition(&self, service: &str) -> Option<&Condition> {
        self.entries.get(service).map(|it| &it.condition)
    }

    /// Returns the services that are down or unreachable. O(n) in the entries.
    pub(super) fn failing(&self) -> Vec<Arc<str>> {
        let is_failing =
            |it: &Entry| matches!(it.condition.state, State::Down | State::Unreachable);
        self.entries.iter().filter(|(_, it)| is_failing(it)).map(|(it, _)| it.clone()).collect()
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Notes the condition of a service. One without an entry was up, unless it `is_new`.
    pub(super) fn update(
        &mut self,
        service: &str,
        condition: Condition,
        is_new: bool,
        now: Moment,
    ) {
        let (service, mut entry, is_new) = match self.entries.get_mut(service) {
            Some(entry) if !condition.is_new_since(&entry.condition) => {
                entry.condition = condition;
                return;
            }
            Some(_) => {
                let (service, entry) = self.remove(service);
                (service, Entry { condition, changed: now.instant, ..entry }, false)
            }
            None if condition.state == State::Up && !is_new => return,
            None => {
                let entry = Entry {
                    condition,
                    changed: now.instant,
                    open: None,
                    ended: None,
                    earlier: Default::default(),
                    rested: now.instant,
                    queued: None,
                };
                (service.into(), entry, is_new)
            }
        };
        entry.follow_outage(!is_new, now);
        let wait = if is_new && entry.condition.cause() == Some(Cause::Starting) {
            START_TIME
        } else {
            (entry.rested - now.instant).saturating_sub(INTERVAL * (BURST - 1))
        };
        entry.queued = Some(now.instant + wait);
        self.due.insert((now.instant + wait, Arc::clone(&service)));
        self.entries.insert(service, entry);
    }

    /// Returns the lines that the limits of their services allow now.
    pub(super) fn take_due(&mut self, now: Moment) -> Vec<Report> {
        let mut reports = Vec::new();
        while let Some((_, service)) = self.due.first().filter(|it| it.0 <= now.instant).cloned() {
            let (service, mut entry) = self.remove(&service);
            let report = entry.take_report(Arc::clone(&service), now);
            entry.queued = match entry.condition.state {
                // Most services have only this first line, and need no memory.
                State::Up if report.outage.is_none() => {
                    reports.push(report);
                    continue;
                }
                State::Up => Some(entry.rested),
                State::Gone => Some(now.instant + GONE_RETENTION),
                State::Down | State::Unreachable => None,
            };
            self.settled.extend(entry.queued.map(|end| (end, Arc::clone(&service))));
            self.entries.insert(service, entry);
            reports.push(report);
        }
        while let Some((end, service)) = self.settled.first().cloned()
            && (end <= now.instant || self.settled.len() > MAX_SETTLED)
        {
            self.remove(&service);
        }
        reports
    }

    /// Returns the last lines: all delayed ones, and one for each outage that goes on.
    pub(super) fn finish(&mut self, now: Moment) -> Vec<Report> {
        let mut services = BTreeSet::from_iter(self.failing());
        services.extend(self.due.iter().map(|(_, service)| Arc::clone(service)));
        let report = |service: Arc<str>| self.remove(&service).1.take_report(service, now);
        services.into_iter().map(report).collect()
    }

    fn remove(&mut self, service: &str) -> (Arc<str>, Entry) {
        let (service, entry) = self.entries.remove_entry(service).expect("callers have found it");
        if let Some(at) = entry.queued {
            let place = (at, Arc::clone(&service));
            let was_queued = self.due.remove(&place) || self.settled.remove(&place);
            debug_assert!(was_queued, "an entry knows its place");
        }
        (service, entry)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn condition(state: State) -> Condition {
        Condition { state, fault: None, doubt: None }
    }

    fn start() -> Moment {
        Moment { instant: Instant::now(), system: SystemTime::now() }
    }

    #[test]
    fn removed_services_take_bounded_memory() {
        let (mut ledger, now) = (Ledger::default(), start());
        for number in 0..2 * MAX_SETTLED {
            ledger.update(&format!("job-{number}"), condition(State::Gone), false, now);
        }
        assert_eq!(ledger.take_due(now).len(), 2 * MAX_SETTLED);
        assert_eq!(ledger.entries.len(), MAX_SETTLED);
        ledger.take_due(Moment { instant: now.instant + GONE_RETENTION, ..now });
        assert_eq!((ledger.entries.len(), ledger.settled.len()), (0, 0));
    }

    #[test]
    fn last_line_keeps_a_doubt_about_its_times() {
        let (now, minute) = (start(), Duration::from_mins(1));
        let end = Moment { instant: now.instant + minute, system: now.system + minute };
        for (doubt, since_pause, expected) in [
            (Some("cut off"), None, Some("cut off")),
            (None, Some(minute + CATCH_UP_TIME), Some("paused")),
            (None, Some(2 * minute), None),
        ] {
            let mut ledger = Ledger::default();
            let down = Condition { doubt: doubt.map(str::to_owned), ..condition(State::Down) };
            ledger.update("web", down, false, now);
            ledger.update("web", condition(State::Up), false, end);
            let mut report = ledger.take_due(end).remove(0);
            report.qualify(since_pause);
            let doubt = report.condition.doubt;
            assert_eq!(doubt.is_some(), expected.is_some(), "{doubt:?}");
            assert!(doubt.unwrap_or_default().ends_with(expected.unwrap_or_default()));
        }
    }

    #[test]
    fn system_clock_changes_no_duration() {
        let (now, minute, hour) = (start(), Duration::from_mins(1), Duration::from_hours(1));
        for (system, by_system) in [
            (now.system + minute, None),
            (now.system + hour, Some(hour)),
            (now.system - hour, None),
        ] {
            let (mut ledger, end) =
                (Ledger::default(), Moment { instant: now.instant + minute, system });
            ledger.update("web", condition(State::Down), false, now);
            ledger.update("web", condition(State::Up), false, end);
            let outage = ledger.take_due(end).remove(0).outage.unwrap();
            assert_eq!((outage.lasted, outage.lasted_by_system), (minute, by_system));
        }
    }
}
