//! [`Monitor`]: one check of a service with its status, which outlasts an edit.

use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use swim_cluster::internal::lock;
use swim_transport::internal::boxed;
use swim_util::right::User;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, sleep_until};

use crate::local::checks::{Capacity, LastRun, Plan, ReportText, Runner, Verdict};
use crate::local::storage::Report;
use crate::status::Status;

/// A timer that is this late shows that the agent did not run. Waiting reports then get this long.
pub(crate) const STANDSTILL: Duration = Duration::from_secs(1);

/// Time for which a check stays [hurried](Monitor::hurry).
const HURRY_TIME: Duration = Duration::from_secs(2);

/// Is called when a check has a new state to store. It gets the verdict if the status has changed.
pub(crate) type Listener = Box<dyn Fn(Option<Verdict>) + Send + Sync>;

/// One check of a service. It runs from [`start`](Self::start) until it is dropped.
pub(crate) struct Monitor {
    pub(crate) plan: Arc<Plan>,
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
    /// The report from which the check continues after a restart.
    report: Option<Report>,
    /// The first other user of the host that has reported to a TTL check.
    owner: Option<User>,
    /// The latest result before the thresholds, unless the check was restarted since.
    last_result: Option<Status>,
    /// Until then, a check that is not healthy runs each second.
    hurried_until: Instant,
}

impl Health {
    fn new(verdict: Verdict, time_left: Duration, is_borrowed: bool) -> Self {
        let (now, last_run) = (Instant::now(), LastRun::default());
        let deadline = now + time_left;
        Self {
            verdict,
            deadline,
            is_borrowed,
            last_run,
            critical_since: now,
            report: None,
            owner: None,
            last_result: None,
            hurried_until: now,
        }
    }

    /// Makes the report agree with the verdict and the deadline.
    fn renew_report(&mut self, ttl: Option<Duration>) -> &Report {
        let time_left = self.deadline.saturating_duration_since(Instant::now());
        let age = ttl.unwrap_or_default().saturating_sub(time_left);
        self.report.insert(Report::new(self.verdict.clone(), ttl).older_by(age))
    }

    /// Moves the end of a TTL, also for the time after a restart.
    fn set_deadline(&mut self, deadline: Instant, ttl: Duration) {
        self.deadline = deadline;
        if self.verdict.status.is_healthy() {
            self.renew_report(Some(ttl));
        }
    }
}

impl Monitor {
    /// Creates a check without a result. It continues from a report that is still valid.
    pub(crate) fn new(plan: Plan, report: Option<Report>) -> Arc<Self> {
        let mut health = Health::new(Verdict::default(), plan.ttl().unwrap_or_default(), false);
        match (report, plan.ttl()) {
            (None, _) => {
                health.verdict.status = plan.timing.initial_status.unwrap_or(Status::Starting);
                health.is_borrowed = plan.timing.initial_status.is_some();
            }
            (Some(report), _) if !report.status.is_healthy() => {
                health.verdict = report.verdict();
                health.report = Some(report);
            }
            // Only a result of this run may pass to the next one.
            (Some(report), None) => health.verdict = report.verdict(),
            (Some(report), Some(ttl)) if report.age() < ttl.min(report.ttl.unwrap_or(ttl)) => {
                health.verdict = report.verdict();
                health.set_deadline(Instant::now() + ttl.saturating_sub(report.age()), ttl);
            }
            // The initial status must not bring back a service that has stopped reporting.
            (Some(report), Some(_)) => health.report = Some(report.expired()),
        }
        Self::with_health(plan, health)
    }

    fn with_health(plan: Plan, health: Health) -> Arc<Self> {
        let (plan, health) = (Arc::new(plan), Mutex::new(health));
        Arc::new(Self { plan, health, running: OnceLock::new() })
    }

    /// Returns the former monitor that each plan succeeds, if one is left for it.
    fn find_origins<'a>(plans: &[Plan], former: &'a [Arc<Self>]) -> Vec<Option<&'a Arc<Self>>> {
        // From the most similar former check to any.
        let relations: [fn(&Plan, &Plan) -> bool; 5] = [
            Plan::eq,
            |a, b| a.labels.id.is_some() && a.labels.id == b.labels.id,
            Plan::has_same_target,
            |a, b| a.kind() == b.kind(),
            |_, _| true,
        ];
        let mut unused: Vec<&Arc<Self>> = former.iter().collect();
        unused.sort_by_key(|monitor| monitor.status().is_healthy());
        let mut origins = vec![None; plans.len()];
        for is_related in relations {
            for (plan, origin) in plans.iter().zip(&mut origins).filter(|it| it.1.is_none()) {
                let found = unused.iter().position(|old| is_related(&old.plan, plan));
                *origin = found.map(|position| unused.remove(position));
            }
        }
        origins
    }

    /// Returns the monitors of an edited service. They keep the status of the former ones.
    pub(crate) fn inherit(plans: Vec<Plan>, former: &[Arc<Self>]) -> Vec<Arc<Self>> {
        let origins = Self::find_origins(&plans, former);
        let was_healthy = former.iter().all(|monitor| monitor.status().is_healthy());
        let starts_anew = |old: &Plan, new: &Plan| {
            let has_other_id = old.labels.id.is_some() && old.labels.id != new.labels.id;
            has_other_id && new.timing.initial_status.is_some()
        };
        let monitor = |(plan, origin): (Plan, Option<&Arc<Self>>)| match origin {
            Some(old) if *old.plan == plan => Arc::clone(old),
            Some(old) if starts_anew(&old.plan, &plan) => Self::new(plan, None),
            Some(old) if old.plan.has_same_target(&plan) => old.with_settings_of(plan),
            Some(old) => Self::borrowing(plan, old.status()),
            None if was_healthy && plan.timing.initial_status.is_none() => {
                Self::borrowing(plan, Status::Passing)
            }
            None => Self::new(plan, None),
        };
        plans.into_iter().zip(origins).map(monitor).collect()
    }

    fn with_settings_of(&self, plan: Plan) -> Arc<Self> {
        let mut health = lock(&self.health).clone();
        // The edited check may no longer show that the output can have a secret.
        health.verdict.output = self.plan.without_secrets(&health.verdict.output).into();
        health.report = health.report.map(|it| self.without_secrets(it));
        if let (Some(old), Some(new)) = (self.plan.ttl(), plan.ttl()) {
            // A shorter TTL counts from now, because the service could not know it before.
            let deadline = (health.deadline + new.saturating_sub(old)).min(Instant::now() + new);
            health.set_deadline(deadline, new);
        }
        Self::with_health(plan, health)
    }

    fn borrowing(plan: Plan, status: Status) -> Arc<Self> {
        let verdict = Verdict::new(status, "no result since the edit");
        let mut health = Health::new(verdict, plan.ttl().unwrap_or_default(), true);
        if status == Status::Critical || status.is_healthy() && plan.ttl().is_some() {
            health.renew_report(plan.ttl());
        }
        Self::with_health(plan, health)
    }

    /// Runs the check on the current runtime, unless it runs already.
    pub(crate) fn start(self: &Arc<Self>, capacity: &Arc<Capacity>, listener: Listener) {
        self.running.get_or_init(|| {
            let monitor = Arc::downgrade(self);
            let task = match self.plan.ttl() {
                Some(ttl) => tokio::spawn(boxed(expire(monitor, ttl))),
                None if capacity.is_offline => tokio::spawn(boxed(async {})),
                None => {
                    let last_run = lock(&self.health).last_run;
                    let runner =
                        Runner::new(Arc::clone(&self.plan), Arc::clone(capacity), last_run);
                    tokio::spawn(boxed(probe(monitor, runner)))
                }
            };
            (task.abort_handle(), listener)
        });
    }

    /// Returns a critical copy that does not run. It keeps the last report for the next start.
    pub(crate) fn stopped(&self, why: &str) -> Arc<Self> {
        let verdict = Verdict::new(Status::Critical, why);
        let health = Mutex::new(Health { verdict, ..lock(&self.health).clone() });
        Arc::new(Self { plan: Arc::clone(&self.plan), health, running: OnceLock::new() })
    }

    /// Returns a [hurried](Self::hurry) copy that has not started yet, and has no
    /// [last result](Self::last_result). Returns `None` for a check that is stopped.
    pub(crate) fn restarted(&self) -> Option<Arc<Self>> {
        self.running.get()?;
        self.hurry();
        let health = Mutex::new(Health { last_result: None, ..lock(&self.health).clone() });
        Some(Arc::new(Self { plan: Arc::clone(&self.plan), health, running: OnceLock::new() }))
    }

    /// Makes the check run each second for a moment, until it is healthy. Returns true if it does
    /// so already.
    pub(crate) fn hurry(&self) -> bool {
        let now = Instant::now();
        std::mem::replace(&mut lock(&self.health).hurried_until, now + HURRY_TIME) > now
    }

    /// Returns true if its last run has not shown a healthy service.
    pub(crate) fn needs_repeat(&self) -> bool {
        let Health { last_result, verdict, .. } = &*lock(&self.health);
        let is_bad = |result: Status| !result.is_healthy() || !verdict.status.is_healthy();
        self.plan.ttl().is_none() && last_result.is_some_and(is_bad)
    }

    pub(crate) fn last_result(&self) -> Option<Status> {
        lock(&self.health).last_result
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
        let (time, health) = (self.plan.timing.remove_after?, lock(&self.health));
        (health.verdict.status == Status::Critical).then(|| health.critical_since + time)
    }

    /// Gives the service a whole TTL for its next report. The status stays.
    pub(crate) fn restart_ttl(&self) {
        if let Some(ttl) = self.plan.ttl() {
            lock(&self.health).set_deadline(Instant::now() + ttl, ttl);
        }
    }

    /// Lets the time for `remove_after` begin anew.
    pub(crate) fn postpone_removal(&self) {
        let mut health = lock(&self.health);
        health.critical_since = health.critical_since.max(Instant::now());
    }

    pub(crate) fn last_report(&self) -> Option<Report> {
        let mut report = self.without_secrets(lock(&self.health).report.clone()?);
        report.fingerprint = self.plan.ttl().is_none().then(|| self.plan.fingerprint());
        Some(report)
    }

    fn without_secrets(&self, mut report: Report) -> Report {
        let shown = self.plan.without_secrets(&report.output);
        if shown.len() < report.output.len() {
            report.output = shown.into();
        }
        report
    }

    /// Returns whether a user may report this status to a TTL check.
    ///
    /// Only the owner may report a problem or end one. Any user may renew a passing check, so that
    /// an application keeps its service even if another user has come first.
    pub(crate) fn is_open_to(&self, user: User, status: Status) -> bool {
        let Health { owner, verdict, .. } = &*lock(&self.health);
        // A streak counts failures that are still below their threshold.
        let has_problem = verdict.status != Status::Passing || verdict.streak > 0;
        let is_renewal = status == Status::Passing && !has_problem;
        is_renewal || user == User::Trusted || owner.is_none_or(|it| it == user)
    }

    /// Lets the next other user that reports own the check.
    pub(crate) fn release(&self) {
        lock(&self.health).owner = None;
    }

    /// Counts a report to a TTL check, and returns it with the status after the thresholds.
    pub(crate) fn report(
        &self,
        user: User,
        status: Status,
        text: ReportText<'_>,
    ) -> Option<Report> {
        debug_assert!(self.plan.ttl().is_some(), "only a TTL check gets reports");
        // The report to a stopped check would never expire.
        self.running.get()?;
        if user.can_own_checks() {
            lock(&self.health).owner.get_or_insert(user);
        }
        match text {
            ReportText::Note(note) => self.record(status, note, false),
            ReportText::ScriptOutput(output) => self.record(status, output, true),
        }
        Some(lock(&self.health).renew_report(self.plan.ttl()).clone())
    }

    /// Counts a result. For a TTL check, the time begins anew.
    fn record(&self, status: Status, output: &str, is_of_script: bool) {
        let mut health = lock(&self.health);
        if health.verdict.status != Status::Critical {
            health.critical_since = Instant::now();
        } else if status.is_healthy() {
            // The service is recovering, so the time begins only when its next result is due.
            let timing = &self.plan.timing;
            let pause = self.plan.ttl().unwrap_or_else(|| timing.interval() + timing.timeout());
            health.critical_since = Instant::now() + pause;
        }
        if std::mem::take(&mut health.is_borrowed) && !status.is_healthy() {
            health.verdict = Verdict::default();
        }
        health.deadline = Instant::now() + self.plan.ttl().unwrap_or_default();
        health.last_result = Some(status);
        let has_changed = health.verdict.record(&self.plan.timing, status, output);
        health.verdict.is_of_script = is_of_script;
        let Verdict { status, streak, .. } = health.verdict;
        let is_stored =
            health.report.as_ref().is_some_and(|it| it.status == status && it.streak == streak);
        if is_stored && !has_changed {
            return;
        }
        health.renew_report(self.plan.ttl());
        let changed = has_changed.then(|| health.verdict.clone());
        drop(health);
        if let Some((_, listener)) = self.running.get() {
            listener(changed);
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

async fn probe(monitor: Weak<Monitor>, mut runner: Runner) {
    loop {
        let (status, output) = runner.next().await;
        let Some(monitor) = monitor.upgrade() else { return };
        lock(&monitor.health).last_run = runner.last_run();
        // The agent's own trouble may take a service out of the answers, but must not remove it.
        if runner.is_delayed() {
            monitor.postpone_removal();
        }
        monitor.record(status, &output, false);
        if monitor.needs_repeat() && lock(&monitor.health).hurried_until > Instant::now() {
            runner.repeat_soon();
        }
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
            monitor.release();
            monitor.record(Status::Critical, &format!("no report for {ttl:?}"), false);
        }
    }
}

#[cfg(test)]
mod tests {
    use swim_util::right::Obstacle;

    use super::*;
    use crate::check::Check;
    use crate::status::Status::{Critical, Passing, Warning};

    const NO_NOTE: ReportText<'_> = ReportText::Note("");
    const TTL: Duration = Duration::from_secs(10);
    const FIRST: User = User::Other(1);
    const OUTSIDE: User = User::Unknown(Obstacle::Outside);
    const SECOND: User = User::Other(2);
    const UNKNOWN: User = User::Unknown(Obstacle::HungUp);

    fn started(check: &Check) -> Arc<Monitor> {
        let monitor = Monitor::new(check.plan(), None);
        monitor.start(&Arc::default(), Box::new(drop));
        monitor
    }

    fn open_statuses(monitor: &Monitor, user: User) -> [bool; 3] {
        [Passing, Warning, Critical].map(|status| monitor.is_open_to(user, status))
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_owner_reports_and_ends_problems() {
        let monitor = started(&Check::ttl(TTL));
        for user in [User::Trusted, UNKNOWN, FIRST, SECOND] {
            monitor.report(user, Passing, NO_NOTE);
        }
        for (status, may_renew) in [(Passing, true), (Warning, false), (Critical, false)] {
            monitor.report(FIRST, status, NO_NOTE);
            for user in [FIRST, User::Trusted] {
                assert_eq!(open_statuses(&monitor, user), [true; 3], "{status}");
            }
            for user in [SECOND, UNKNOWN] {
                assert_eq!(open_statuses(&monitor, user), [may_renew, false, false], "{status}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn user_outside_the_namespace_owns_its_check() {
        let monitor = started(&Check::ttl(TTL));
        monitor.report(OUTSIDE, Critical, NO_NOTE);
        assert_eq!(open_statuses(&monitor, OUTSIDE), [true; 3]);
        assert_eq!(open_statuses(&monitor, FIRST), [false; 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn failure_below_its_threshold_is_a_problem() {
        let mut check = Check::ttl(TTL);
        check.failures = Some(2);
        let monitor = started(&check);
        monitor.report(FIRST, Passing, NO_NOTE);
        monitor.report(FIRST, Critical, NO_NOTE);
        assert_eq!((monitor.status(), monitor.is_open_to(SECOND, Passing)), (Passing, false));
    }

    #[tokio::test(start_paused = true)]
    async fn ownership_ends_with_the_ttl() {
        let monitor = started(&Check::ttl(TTL));
        monitor.report(FIRST, Critical, NO_NOTE);
        sleep(TTL + STANDSTILL).await;
        assert_eq!(open_statuses(&monitor, SECOND), [true; 3]);
        monitor.report(SECOND, Passing, NO_NOTE);
        assert_eq!(open_statuses(&monitor, FIRST), [true, false, false]);
    }
}
