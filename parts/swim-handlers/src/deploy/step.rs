//! Runs the command of a handler with `drain`, as one step of a rolling deploy.
//!
//! The step takes the service out, runs the command, waits for the checks, puts the service back,
//! and watches it. Until the command has begun, any trouble leaves the service as it was. After
//! that, any trouble leaves it out.

use std::time::Duration;

use swim_catalog::internal::deploy::{
    Change, DeployAction, Drain, DrainRefusal, StepFailure, StepPlan, is_deploy_query,
};
use swim_cluster::Decline;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{info, warn};

use super::orders;
use crate::command::{self, Failed, Surroundings};
use crate::filter::{Draining, Handler};
use crate::shell::Running;
use crate::stderr::Quota;
use crate::trigger::Trigger;

/// The waits without a `drain_wait`. That of `swim deploy` covers Traefik, which polls every 15 s.
const QUERY_WAIT: Duration = Duration::from_secs(5);
const DEPLOY_WAIT: Duration = Duration::from_secs(20);
const STOPPED: &str = "the agent has stopped";

/// One step on this host.
pub(crate) struct Step<'a> {
    surroundings: &'a Surroundings,
    handler: &'a Handler,
    trigger: &'a Trigger,
    plan: StepPlan,
    /// Becomes true when the agent begins to stop. No command starts after that.
    stopping: watch::Receiver<bool>,
    /// Becomes true when the commands must end.
    terminate: watch::Receiver<bool>,
}

/// Why the command has not begun.
enum NotBegun {
    Refused(DrainRefusal),
    Stopping,
    CannotRun(std::io::Error),
}

impl NotBegun {
    fn text(&self) -> String {
        match self {
            Self::Refused(refusal) => refusal.to_string(),
            Self::Stopping => "the agent stops".to_owned(),
            Self::CannotRun(error) => format!("its command cannot start: {error}"),
        }
    }
}

async fn until_set(signal: &watch::Receiver<bool>) {
    // An error means that the dispatcher has ended.
    let _ = signal.clone().wait_for(|is_set| *is_set).await;
}

fn plan(handler: &Handler, draining: &Draining, trigger: &Trigger) -> StepPlan {
    let origin = trigger.query().map_or("", |query| query.origin());
    let query = handler.only_query().unwrap_or_default().to_owned();
    let wait = |usual| draining.wait.unwrap_or(usual) + draining.dns_ttl;
    let (change, wait, watch) = match trigger {
        Trigger::Deploy(step) if let DeployAction::Step { watch_ms } = step.order.action => {
            let change = orders::change_of(&step.order, origin);
            (Some(change), wait(DEPLOY_WAIT), Duration::from_millis(watch_ms))
        }
        _ => {
            let unknown = Change { run: None, version: None, by: origin.to_owned() };
            (is_deploy_query(&query).then_some(unknown), wait(QUERY_WAIT), wait(QUERY_WAIT))
        }
    };
    let (service, timeout) = (draining.service.clone(), handler.timeout);
    StepPlan { service, query, change, wait, timeout, watch }
}

impl<'a> Step<'a> {
    pub(crate) fn new(
        surroundings: &'a Surroundings,
        handler: &'a Handler,
        draining: &Draining,
        trigger: &'a Trigger,
        [stopping, terminate]: [watch::Receiver<bool>; 2],
    ) -> Self {
        let plan = plan(handler, draining, trigger);
        Self { surroundings, handler, trigger, plan, stopping, terminate }
    }

    pub(crate) async fn run(self, quota: Quota) -> Result<(), Failed> {
        let (drain, running) = match self.begin().await {
            Ok(begun) => begun,
            Err(why) => return self.refuse(why),
        };
        let output = match self.update(&drain, running, quota).await {
            Ok(output) => output,
            Err(failure) => return self.fail(drain, failure).await,
        };
        drain.put_back().await;
        self.log("the service is healthy, and back");
        let watched = tokio::select! {
            biased;
            () = until_set(&self.stopping) => None,
            watched = drain.watch() => Some(watched),
        };
        match watched {
            Some(Ok(())) => drain.succeed().await,
            Some(Err(failure)) => return self.fail(drain, failure).await,
            None => {
                drain.interrupt(STOPPED).await;
                self.warn("the stop of the agent has ended the step, and the service stays in");
                self.trigger.decline(Decline::Failed);
                return Err(Failed);
            }
        }
        // The answer can cause the next step for this host, so the service is released by now.
        self.log("done");
        command::respond(self.handler, self.trigger, output).await
    }

    /// Takes the service out, waits for the load balancers, and starts the command.
    async fn begin(&self) -> Result<(Drain, Running), NotBegun> {
        let drain = async {
            let catalog = super::started(&self.surroundings.catalog).await;
            let begun =
                Drain::begin(catalog.as_ref().ok_or(NotBegun::Stopping)?, self.plan.clone());
            begun.await.map_err(NotBegun::Refused)
        };
        let drain = drain.await;
        if let Trigger::Deploy(step) = self.trigger {
            orders::answer(&step.query, drain.as_ref().map(drop).map_err(NotBegun::text)).await;
        }
        let mut drain = drain?;
        self.log("took the service out");
        let started = async {
            tokio::select! {
                biased;
                () = until_set(&self.stopping) => return Err(NotBegun::Stopping),
                waited = drain.wait() => waited.map_err(NotBegun::Refused)?,
            }
            drain.begin_update().await.map_err(NotBegun::Refused)?;
            let terminate = &mut self.terminate.clone();
            let started = command::start(self.surroundings, self.handler, self.trigger, terminate);
            started.await.map_err(NotBegun::CannotRun)
        };
        match started.await {
            Ok(running) => Ok((drain, running)),
            Err(why) => {
                drain.undo(&why.text()).await;
                self.log("the service is as before");
                Err(why)
            }
        }
    }

    /// Waits for the command, and then for the checks. Returns the output of the command.
    async fn update(
        &self,
        drain: &Drain,
        mut running: Running,
        quota: Quota,
    ) -> Result<Vec<u8>, StepFailure> {
        self.log("runs the command");
        let (limit, process) = (self.handler.timeout, running.shell().id());
        let (deadline, terminate) = (Instant::now() + limit, self.terminate.clone());
        let noted = async {
            if let Some(process) = process {
                drain.note_command(process).await;
            }
        };
        let finished = command::finish(running, self.handler, self.trigger, terminate, quota);
        let output = tokio::join!(noted, finished).1.map_err(|error| StepFailure {
            why: format!("command {error}"),
            cause: format!("see the log of the agent {}", self.surroundings.node.name()),
        })?;
        self.log("waits for the checks");
        // An agent that stops cannot watch a new version, so that must get no clients.
        // `swim query` promises no watch.
        let is_run = self.plan.change.as_ref().is_some_and(|it| it.run.is_some());
        let end = if is_run { &self.stopping } else { &self.terminate };
        tokio::select! {
            biased;
            () = until_set(end) => return Err(StepFailure::new(STOPPED)),
            confirmed = drain.confirm(deadline) => confirmed.map_err(|obstacle| StepFailure {
                why: format!("{} after {limit:?}", obstacle.why),
                ..obstacle
            })?,
        }
        Ok(output)
    }

    async fn fail(&self, drain: Drain, failure: StepFailure) -> Result<(), Failed> {
        self.warn(&format!("failed, and the service stays out: {}", failure.text()));
        drain.fail(failure).await;
        self.trigger.decline(Decline::Failed);
        Err(Failed)
    }

    fn refuse(&self, why: NotBegun) -> Result<(), Failed> {
        let decline = match &why {
            NotBegun::CannotRun(error) => {
                return command::decline(self.handler, self.trigger, error);
            }
            NotBegun::Stopping => Decline::Busy,
            NotBegun::Refused(DrainRefusal::LastInstance | DrainRefusal::AllAtOnce) => {
                Decline::LastInstance
            }
            NotBegun::Refused(DrainRefusal::NotMarked(_)) => Decline::Failed,
            NotBegun::Refused(_) => Decline::Deploying,
        };
        self.warn(&format!("refused: {}", why.text()));
        self.trigger.decline(decline);
        if decline == Decline::Failed { Err(Failed) } else { Ok(()) }
    }

    /// Returns the service, the version and the sender.
    fn fields(&self) -> (&str, Option<&str>, &str) {
        let origin = self.trigger.query().map_or("", |query| query.origin());
        match &self.plan.change {
            Some(Change { version, by, .. }) => (&self.plan.service, version.as_deref(), by),
            None => (&self.plan.service, None, origin),
        }
    }

    fn log(&self, step: &str) {
        let (service, version, by) = self.fields();
        info!(service, version, by, "deploy: {step}");
    }

    fn warn(&self, step: &str) {
        let (service, version, by) = self.fields();
        warn!(service, version, by, "deploy: {step}");
    }
}
