//! [`Monitor`]: one check of a service with its status, which outlasts an edit.

use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use swim_cluster::internal::lock;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, sleep_until};

use crate::local::checks::{Capacity, Check, LastRun, Runner, Verdict};
use crate::local::storage::Report;
use crate::status::Status;

/// A timer that is this late shows that the agent did not run. Waiting reports then get this long.
pub(crate) const STANDSTILL: Duration = Duration::from_secs(1);

/// Receives each result that changes the status of a check.
pub(crate) type Listener = Box<dyn Fn(Status, &str) + Send + Sync>;

/// One check of a service. It runs from [`start`](Self::start) until it is dropped.
pub(crate) struct Monitor {
    pub(crate) check: Check,
    health: Mutex<Health>,
    running: OnceLock<(AbortHandle, Listener)>,
}

#[derive(Clone)]
struct Health {
    verdict: Verdict,
    /// When a TTL check fails without a report.
    deadline: Instant,
    /// Whether the status is not of this target. The first failure then needs no threshold.
    is_borrowed: bool,
    /// Without it, an edit would put a slow service behind all those that hang.
    last_run: LastRun,
    /// The start of the time that counts for `remove_after`.
    critical_since: Instant,
    /// The report from which a TTL check continues after a restart.
    report: Option<Report>,
}

impl Health {
    fn new(verdict: Verdict, time_left: Duration, is_borrowed: bool) -> Self {
        let (now, last_run) = (Instant::now(), LastRun::default());
        Self {
            verdict,
            deadline: now + time_left,
            is_borrowed,
            last_run,
            critical_since: now,
            report: None,
        }
    }
}

impl Monitor {
    /// Creates a check without a result. A TTL check continues a report that is still valid.
    pub(crate) fn new(check: &Check, report: Option<&Report>) -> Arc<Self> {
        let (mut verdict, mut time_left) = (Verdict::default(), check.ttl.unwrap_or_default());
        if let Some((report, age)) = report.map(|report| (report, report.age()))
            && age < time_left
        {
            (verdict.status, verdict.output) = (report.status, report.output.clone());
            time_left -= age;
        }
        // The initial status must not bring back a service that has stopped reporting.
        let initial = check.initial_status.filter(|_| report.is_none());
        verdict.status = initial.unwrap_or(verdict.status);
        let health = Health::new(verdict, time_left, initial.is_some());
        Self::with_health(check, Health { report: report.cloned(), ..health })
    }

    fn with_health(check: &Check, health: Health) -> Arc<Self> {
        Arc::new(Self {
            check: check.clone(),
            health: Mutex::new(health),
            running: OnceLock::new(),
        })
    }

    /// Returns the monitors of an edited service. They keep the status of the former ones.
    pub(crate) fn inherit(checks: &[Check], former: &[Arc<Self>]) -> Vec<Arc<Self>> {
        // From the most similar former check to any.
        let relations: [fn(&Check, &Check) -> bool; 5] = [
            Check::eq,
            |a, b| a.id.is_some() && a.id == b.id,
            has_same_target,
            |a, b| a.kind() == b.kind(),
            |_, _| true,
        ];
        let mut unused: Vec<&Arc<Self>> = former.iter().collect();
        unused.sort_by_key(|monitor| monitor.status().is_healthy());
        let mut origins = vec![None; checks.len()];
        for is_related in relations {
            for (check, origin) in checks.iter().zip(&mut origins).filter(|it| it.1.is_none()) {
                let found = unused.iter().position(|old| is_related(&old.check, check));
                *origin = found.map(|position| unused.remove(position));
            }
        }
        let passes = former.iter().all(|monitor| monitor.status().is_healthy());
        let is_another = |old: &Check, new: &Check| old.id.is_some() && old.id != new.id;
        let monitor = |(check, origin): (&Check, Option<&Arc<Self>>)| match origin {
            Some(old) if old.check == *check => Arc::clone(old),
            Some(old) if check.initial_status.is_some() && is_another(&old.check, check) => {
                Self::new(check, None)
            }
            Some(old) if has_same_target(&old.check, check) => old.with_settings_of(check),
            Some(old) => Self::borrowing(check, old.status()),
            None if passes && check.initial_status.is_none() => {
                Self::borrowing(check, Status::Passing)
            }
            None => Self::new(check, None),
        };
        checks.iter().zip(origins).map(monitor).collect()
    }

    fn with_settings_of(&self, check: &Check) -> Arc<Self> {
        let mut health = lock(&self.health).clone();
        if let (Some(old), Some(new)) = (self.check.ttl, check.ttl) {
            // A shorter TTL counts from now, because the service could not know it before.
            health.deadline = (health.deadline + new.saturating_sub(old)).min(Instant::now() + new);
        }
        Self::with_health(check, health)
    }

    fn borrowing(check: &Check, status: Status) -> Arc<Self> {
        let mut verdict = Verdict::default();
        (verdict.status, verdict.output) = (status, "no result since the edit".to_owned());
        Self::with_health(check, Health::new(verdict, check.ttl.unwrap_or_default(), true))
    }

    /// Runs the check on the current runtime, unless it runs already.
    pub(crate) fn start(self: &Arc<Self>, capacity: &Arc<Capacity>, listener: Listener) {
        self.running.get_or_init(|| {
            let monitor = Arc::downgrade(self);
            let task = match self.check.ttl {
                Some(ttl) => tokio::spawn(expire(monitor, ttl)),
                None if capacity.is_offline => tokio::spawn(async {}),
                None => {
                    let (check, last_run) = (self.check.clone(), lock(&self.health).last_run);
                    tokio::spawn(probe(monitor, Runner::new(check, Arc::clone(capacity), last_run)))
                }
            };
            (task.abort_handle(), listener)
        });
    }

    pub(crate) fn status(&self) -> Status {
        lock(&self.health).verdict.status
    }

    pub(crate) fn verdict(&self) -> Verdict {
        lock(&self.health).verdict.clone()
    }

    /// Returns true once the check has run, or has a report.
    pub(crate) fn has_result(&self) -> bool {
        let health = lock(&self.health);
        health.verdict.status != Status::Starting && !health.is_borrowed
    }

    /// Returns when the service is removed, unless the check recovers.
    pub(crate) fn removal_time(&self) -> Option<Instant> {
        let (time, health) = (self.check.remove_after?, lock(&self.health));
        (health.verdict.status == Status::Critical).then(|| health.critical_since + time)
    }

    /// Gives the service a whole TTL for its next report. The status stays.
    pub(crate) fn restart_ttl(&self) {
        lock(&self.health).deadline = Instant::now() + self.check.ttl.unwrap_or_default();
    }

    /// Lets the time for `remove_after` begin anew.
    pub(crate) fn postpone_removal(&self) {
        let mut health = lock(&self.health);
        health.critical_since = health.critical_since.max(Instant::now());
    }

    pub(crate) fn last_report(&self) -> Option<Report> {
        lock(&self.health).report.clone()
    }

    /// Counts a report to a TTL check, and returns it with the status after the thresholds.
    pub(crate) fn report(&self, status: Status, output: &str) -> Report {
        self.record(status, output);
        let mut health = lock(&self.health);
        let report = Report::new(health.verdict.status, health.verdict.output.clone());
        health.report.insert(report).clone()
    }

    /// Counts a result. For a TTL check, the time begins anew.
    fn record(&self, status: Status, output: &str) {
        let mut health = lock(&self.health);
        if health.verdict.status != Status::Critical {
            health.critical_since = Instant::now();
        } else if status.is_healthy() {
            // The service is recovering, so the time begins only when its next result is due.
            let pause =
                self.check.ttl.unwrap_or_else(|| self.check.interval() + self.check.timeout());
            health.critical_since = Instant::now() + pause;
        }
        if std::mem::take(&mut health.is_borrowed) && !status.is_healthy() {
            health.verdict = Verdict::default();
        }
        health.deadline = Instant::now() + self.check.ttl.unwrap_or_default();
        let has_changed = health.verdict.record(&self.check, status, output);
        if self.check.ttl.is_some() && health.report.is_none() && !status.is_healthy() {
            // Otherwise a restart would give the check its initial status again.
            health.report = Some(Report::new(status, health.verdict.output.clone()));
        }
        let output = has_changed.then(|| health.verdict.output.clone());
        drop(health);
        if let (Some(output), Some((_, listener))) = (output, self.running.get()) {
            listener(status, &output);
        }
    }
}

impl Drop for Monitor {
    fn drop(&mut self) {
        if let Some((task, _)) = self.running.get() {
            task.abort();
        }
    }
}

fn has_same_target(a: &Check, b: &Check) -> bool {
    (a.kind(), &a.http, &a.tcp, &a.command) == (b.kind(), &b.http, &b.tcp, &b.command)
}

async fn probe(monitor: Weak<Monitor>, mut runner: Runner) {
    loop {
        let (status, output) = runner.next().await;
        let Some(monitor) = monitor.upgrade() else { return };
        lock(&monitor.health).last_run = runner.last_run();
        // The agent's own trouble may take a service out of the answers, but must not remove it.
        if runner.is_delayed() {
            monitor.postpone_removal();
        }
        monitor.record(status, &output);
    }
}

/// Counts a failure for each TTL without a report. A report only moves the deadline.
async fn expire(monitor: Weak<Monitor>, ttl: Duration) {
    let deadline = || monitor.upgrade().map(|monitor| lock(&monitor.health).deadline);
    while let Some(awaited) = deadline() {
        sleep_until(awaited).await;
        if awaited.elapsed() >= STANDSTILL {
            sleep(STANDSTILL).await;
        }
        if deadline() == Some(awaited)
            && let Some(monitor) = monitor.upgrade()
        {
            monitor.record(Status::Critical, &format!("no report for {ttl:?}"));
        }
    }
}
