//! [`Drain`]: keeps a service of this member out of the answers during a step of a rolling deploy.
//!
//! The mark is stored before anything is updated, with the reason that holds if the agent is
//! killed. So only a step that has seen the new version pass its checks puts the service back. The
//! new version is stored before its command begins, so a record never names one that is gone.

use std::collections::BTreeMap;
use std::time::Duration;

use swim_util::shell::start_of_process;
use tokio::time::{Instant, sleep, sleep_until};

use super::other_hosts::{Announced, broken_host, has_no_other_host, has_other_healthy_instance};
use super::{Change, millis};
use crate::catalog::Catalog;
use crate::deploy_record::{DeployRecord, Outcome, Phase, Step, StepFailure};
use crate::error::CatalogError;
use crate::local::registry::{Awaited, Former};
use crate::local::storage::Mark;

/// Pause between two looks at the checks. A result that keeps the status wakes no watch.
const POLL: Duration = Duration::from_millis(50);
/// The same for the other hosts. A suspicion wakes no watch either.
const POLL_OF_HOSTS: Duration = Duration::from_millis(250);

/// Why a step of a deploy has not begun. The service is as it was before.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum DrainRefusal {
    /// Another step has the service.
    #[error("another deploy of the service runs on this host")]
    Deploying,
    /// The command of a killed agent continues as this process.
    #[error("the command of a deploy before the agent's restart still runs, as process {0}")]
    FormerCommand(u32),
    /// No other instance is known to be healthy.
    #[error(
        "it has the last healthy instance: repair another one, or accept the outage with `swim \
         service maintenance ID on` on that host, and `off` after the deploy; a host that is dead \
         or has left counts until it is reaped, or until `swim force-leave --prune NAME`"
    )]
    LastInstance,
    /// All other healthy hosts have announced their steps too.
    #[error("all healthy hosts would go out together")]
    AllAtOnce,
    /// The mark would not outlast a restart.
    #[error("cannot take the service out: {0}")]
    NotMarked(CatalogError),
    /// A run with a higher number has changed this host.
    #[error("a later deploy has reached this host")]
    OlderRun,
    /// The operator has ended the run.
    #[error("the run was stopped")]
    Cancelled,
    /// The run has broken this other host.
    #[error("the version has failed on {0}")]
    Broken(String),
}

/// All that a step knows in advance.
#[derive(Debug, Clone, Default)]
pub struct StepPlan {
    /// The name, in any case.
    pub service: String,
    /// The query of the handler.
    pub query: String,
    /// `None` if the handler installs no version.
    pub change: Option<Change>,
    /// The time that clients need to drop the instances.
    pub wait: Duration,
    /// The limit for the command and the checks.
    pub timeout: Duration,
    /// The time for which the instances must stay healthy when they are back.
    pub watch: Duration,
}

/// One step of a deploy. Dropping it leaves the mark.
#[derive(Debug)]
pub struct Drain {
    catalog: Catalog,
    plan: StepPlan,
    /// The mark of a deploy that has failed before, and the record before this step.
    former: (Option<Mark>, DeployRecord),
    former_instances: BTreeMap<String, Former>,
    /// Such a service cannot be updated without an outage. It is decided once, because a host that
    /// leaves during the step is a reason to stop.
    has_no_other_host: bool,
}

fn not_marked(error: CatalogError) -> DrainRefusal {
    DrainRefusal::NotMarked(match error {
        CatalogError::NotStored(why) => CatalogError::Storage(why),
        error => error,
    })
}

impl Drain {
    /// Time in which the announcement of a step reaches the other hosts.
    pub const ANNOUNCE_TIME: Duration = Duration::from_secs(1);
    /// Longest wait for the last run of the checks.
    pub const LAST_CHECK_TIME: Duration = Duration::from_secs(15);

    /// Marks all present and future instances of a service on this host as out. A host that has
    /// clients announces that first, or the last two hosts could go out together.
    pub async fn begin(catalog: &Catalog, mut plan: StepPlan) -> Result<Self, DrainRefusal> {
        plan.service.make_ascii_lowercase();
        let sources = &catalog.0.sources;
        let (mark, record) = sources.deploy(&plan.service).map_err(DrainRefusal::NotMarked)?;
        if !sources.reserve_for_deploy(&plan.service) {
            return Err(DrainRefusal::Deploying);
        }
        let drain = Self {
            catalog: catalog.clone(),
            has_no_other_host: has_no_other_host(catalog, &plan.service),
            plan,
            former: (mark, record.unwrap_or_default()),
            former_instances: BTreeMap::new(),
        };
        if let Some((id, start)) = drain.former.0.as_ref().and_then(|it| it.process)
            && start_of_process(id) == Some(start)
        {
            return Err(DrainRefusal::FormerCommand(id));
        }
        if drain.run().is_some_and(|run| run <= drain.former.1.run) {
            return Err(DrainRefusal::OlderRun);
        }
        drain.check_hosts()?;
        match drain.go_out().await {
            Ok(()) => Ok(drain),
            Err(refusal) => {
                drain.undo(&refusal.to_string()).await;
                Err(refusal)
            }
        }
    }

    async fn go_out(&self) -> Result<(), DrainRefusal> {
        if self.needs_other_host() {
            let step = self.step(Phase::Announced, Self::ANNOUNCE_TIME);
            self.change(|_, record| record.step = step).await.map_err(not_marked)?;
            sleep(Self::ANNOUNCE_TIME).await;
            self.check_hosts()?;
            if self.takes_last_instance(Announced::IsOut) {
                return Err(DrainRefusal::AllAtOnce);
            }
        }
        let (running, step) = (self.running_mark(None), self.step(Phase::Draining, self.plan.wait));
        self.change(|mark, record| (*mark, record.step) = (running, step)).await.map_err(not_marked)
    }

    fn run(&self) -> Option<u64> {
        self.plan.change.as_ref()?.run
    }

    fn needs_other_host(&self) -> bool {
        let registry = &self.catalog.0.sources.registry;
        let had_clients =
            self.former.0.is_none() && registry.is_healthy_without_mark(&self.plan.service);
        had_clients && !self.has_no_other_host
    }

    fn takes_last_instance(&self, announced: Announced) -> bool {
        self.needs_other_host()
            && !has_other_healthy_instance(&self.catalog, &self.plan.service, announced)
    }

    /// # Errors
    /// The command must not begin.
    fn check_hosts(&self) -> Result<(), DrainRefusal> {
        if let Some(run) = self.run() {
            if self.catalog.0.sources.is_cancelled(&self.plan.service, run) {
                return Err(DrainRefusal::Cancelled);
            }
            if let Some(host) = broken_host(&self.catalog, &self.plan.service, run) {
                return Err(DrainRefusal::Broken(host));
            }
        }
        match self.takes_last_instance(Announced::IsIn) {
            true => Err(DrainRefusal::LastInstance),
            false => Ok(()),
        }
    }

    /// Gives the load balancers their time to drop the instances.
    ///
    /// # Errors
    /// The last other healthy instance has gone, or the run is over. Call [`undo`](Self::undo)
    /// then.
    pub async fn wait(&self) -> Result<(), DrainRefusal> {
        let end = Instant::now() + self.plan.wait;
        loop {
            self.check_hosts()?;
            if Instant::now() >= end {
                return Ok(());
            }
            sleep_until(end.min(Instant::now() + POLL_OF_HOSTS)).await;
        }
    }

    /// Stores the new version. Call it just before the command begins.
    ///
    /// # Errors
    /// The disk fails. Call [`undo`](Self::undo) then.
    pub async fn begin_update(&mut self) -> Result<(), DrainRefusal> {
        let sources = &self.catalog.0.sources;
        self.former_instances = sources.registry.former_instances(&self.plan.service);
        for (_, state) in self.former_instances.iter_mut().filter(|it| sources.is_configured(it.0))
        {
            *state = Former::Configured;
        }
        let (change, step) =
            (self.plan.change.clone(), self.step(Phase::Updating, self.plan.timeout));
        let begun = self.change(|_, record| {
            record.step = step;
            if let Some(change) = change {
                change.apply(record, Outcome::Unfinished);
            }
        });
        begun.await.map_err(not_marked)
    }

    /// Stores the process of the command, so that no deploy after a restart runs beside it.
    pub async fn note_command(&self, process: u32) {
        if let Some(start) = start_of_process(process) {
            let running = self.running_mark(Some((process, start)));
            // The catalog logs a disk that fails.
            let _ = self.change(|mark, _| *mark = running).await;
        }
    }

    /// Runs the checks at once. Waits until the service has an instance, and each check has passed
    /// or warned in a run or a report that began after this call.
    ///
    /// # Errors
    /// Says what was missing at the deadline.
    pub async fn confirm(&self, deadline: Instant) -> Result<(), StepFailure> {
        self.restart_checks(Awaited::All);
        while let Some(obstacle) = self.obstacle(Awaited::All).await {
            if Instant::now() >= deadline {
                return Err(obstacle);
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    fn restart_checks(&self, awaited: Awaited) {
        let _runtime = self.catalog.runtime().enter();
        self.catalog.0.sources.registry.restart_checks(&self.plan.service, awaited);
    }

    /// Repeats the checks that are not healthy, and returns the first of them.
    async fn obstacle(&self, awaited: Awaited) -> Option<StepFailure> {
        self.remove_replaced().await;
        let (registry, _runtime) =
            (&self.catalog.0.sources.registry, self.catalog.runtime().enter());
        let obstacle = registry.obstacle(&self.plan.service, awaited);
        registry.hurry_checks(&self.plan.service);
        obstacle
    }

    async fn remove_replaced(&self) {
        let registry = &self.catalog.0.sources.registry;
        let ids = registry.replaced(&self.plan.service, &self.former_instances);
        if !ids.is_empty() {
            // After an error, they remain an obstacle.
            let _ = self.catalog.complete(|sources| sources.remove_replaced(ids)).await;
        }
    }

    /// Puts the service back. No other step can begin until this one is dropped.
    pub async fn put_back(&self) {
        let step = self.step(Phase::Watching, self.plan.watch + Self::LAST_CHECK_TIME);
        // The change applies despite an error. The catalog logs a disk that fails, and tries again.
        let _ = self.change(|mark, record| (*mark, record.step) = (None, step)).await;
    }

    /// Waits for the time of the watch, and then runs the checks once more.
    ///
    /// # Errors
    /// An instance is critical, or none is left.
    pub async fn watch(&self) -> Result<(), StepFailure> {
        let (begun, registry) = (Instant::now(), &self.catalog.0.sources.registry);
        let check = async || {
            self.remove_replaced().await;
            let Some(failure) = registry.critical_check(&self.plan.service) else { return Ok(()) };
            let why = format!("critical after {} s", begun.elapsed().as_secs());
            let cause = if failure.cause.is_empty() { failure.why } else { failure.cause };
            Err(StepFailure { why, cause })
        };
        while begun.elapsed() < self.plan.watch {
            check().await?;
            sleep(POLL).await;
        }
        self.restart_checks(Awaited::WithoutTtl);
        let deadline = Instant::now() + Self::LAST_CHECK_TIME;
        // A failure below its threshold repeats, until the check passes or is critical.
        while let Some(obstacle) = self.obstacle(Awaited::WithoutTtl).await {
            check().await?;
            if Instant::now() >= deadline {
                let has_instance = registry.has_instance(&self.plan.service);
                return if has_instance { Ok(()) } else { Err(obstacle) };
            }
            sleep(POLL).await;
        }
        check().await
    }

    /// Ends the step after its watch.
    pub async fn succeed(self) {
        self.end(None, Outcome::Ok).await;
    }

    /// Ends the step, and takes the service out or keeps it out.
    pub async fn fail(self, failure: StepFailure) {
        let mark = Mark { cause: failure.cause.clone(), ..self.failed_mark(&failure.why) };
        self.end(Some(mark), Outcome::Failed(failure)).await;
    }

    /// Ends the step during its watch. The service stays in, because it has passed its checks.
    pub async fn interrupt(self, why: &str) {
        self.end(None, Outcome::Failed(StepFailure::new(why))).await;
    }

    async fn end(self, new_mark: Option<Mark>, outcome: Outcome) {
        let has_update = self.plan.change.is_some();
        let ended = self.change(move |mark, record| {
            (*mark, record.step) = (new_mark, None);
            if let Some(update) = record.update.as_mut().filter(|_| has_update) {
                update.outcome = outcome;
            }
        });
        let _ = ended.await;
    }

    /// Leaves the service as it was before, because the command has not begun.
    pub async fn undo(self, why: &str) {
        let refused = self.step(Phase::Refused(why.to_owned()), Duration::ZERO);
        let ((former_mark, former), step) = (self.former.clone(), self.run().and(refused));
        let undone = self.change(move |mark, record| {
            *mark = former_mark;
            (record.run, record.update, record.step) = (former.run, former.update, step);
        });
        let _ = undone.await;
    }

    fn step(&self, phase: Phase, limit: Duration) -> Option<Step> {
        let (run, sources) = (self.run(), &self.catalog.0.sources);
        let is_last = run.is_some_and(|run| sources.is_cancelled(&self.plan.service, run));
        Some(Step { run, phase, limit_ms: millis(limit), is_last })
    }

    fn running_mark(&self, process: Option<(u32, u64)>) -> Option<Mark> {
        let why = match process {
            Some((id, _)) => format!("the agent has stopped, and its command was process {id}"),
            None => "the agent has stopped".to_owned(),
        };
        Some(Mark { process, is_running: true, ..self.failed_mark(&why) })
    }

    fn failed_mark(&self, why: &str) -> Mark {
        let (query, reason) = (self.plan.query.clone(), format!("deploy failed: {why}"));
        Mark { query, reason, ..Mark::default() }
    }

    async fn change(
        &self,
        change: impl FnOnce(&mut Option<Mark>, &mut DeployRecord) + Send + 'static,
    ) -> Result<(), CatalogError> {
        let service = self.plan.service.clone();
        self.catalog.complete(|sources| sources.change_deploy(service, change)).await
    }
}

impl Drop for Drain {
    fn drop(&mut self) {
        self.catalog.0.sources.release_from_deploy(&self.plan.service);
    }
}
