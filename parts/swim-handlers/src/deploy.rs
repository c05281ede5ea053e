//! Runs the command of a handler with `drain`, as one step of a rolling deploy.
//!
//! The step takes the service out, runs the command, waits for the checks, and puts the service
//! back. Until the command has begun, any trouble leaves the service as it was. After that, any
//! trouble leaves it out.

use swim_catalog::internal::{Drain, DrainRefusal};
use swim_cluster::Decline;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use crate::command::{self, Failed, Surroundings};
use crate::filter::{Draining, Handler};
use crate::shell::Running;
use crate::stderr::Quota;
use crate::trigger::Trigger;

/// One step on this host.
pub(super) struct Step<'a> {
    pub(super) surroundings: &'a Surroundings,
    pub(super) handler: &'a Handler,
    pub(super) draining: &'a Draining,
    pub(super) trigger: &'a Trigger,
    /// Becomes true when the agent begins to stop. No command starts after that.
    pub(super) stopping: watch::Receiver<bool>,
    /// Becomes true when the commands must end.
    pub(super) terminate: watch::Receiver<bool>,
}

/// Why the command has not begun.
enum NotBegun {
    Refused(DrainRefusal),
    Stopping,
    CannotRun(std::io::Error),
}

async fn until_set(signal: &watch::Receiver<bool>) {
    // An error means that the dispatcher has ended.
    let _ = signal.clone().wait_for(|is_set| *is_set).await;
}

impl Step<'_> {
    pub(super) async fn run(self, quota: Quota) -> Result<(), Failed> {
        let (drain, running) = match self.begin().await {
            Ok(begun) => begun,
            Err(why) => return self.refuse(why),
        };
        let output = match self.update(&drain, running, quota).await {
            Ok(output) => output,
            Err(why) => {
                drain.fail(&why).await;
                self.warn(&format!("failed, and the service stays out: {why}"));
                self.trigger.decline(Decline::Failed);
                return Err(Failed);
            }
        };
        drain.succeed().await;
        self.log("the service is healthy, and back");
        let _ = timeout(self.draining.wait, until_set(&self.stopping)).await;
        // The answer can cause the next step for this host.
        drop(drain);
        self.log("done");
        command::respond(self.handler, self.trigger, output).await
    }

    /// Takes the service out, waits for the load balancers, and starts the command.
    async fn begin(&self) -> Result<(Drain, Running), NotBegun> {
        let mut catalog = self.surroundings.catalog.clone();
        let catalog = catalog.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
        let catalog = catalog.ok_or(NotBegun::Stopping)?;
        let Draining { service, wait } = self.draining;
        let query = self.handler.only_query().unwrap_or_default();
        let drain = Drain::begin(&catalog, service, query).await.map_err(NotBegun::Refused)?;
        self.log("took the service out");
        let started = async {
            tokio::select! {
                biased;
                () = until_set(&self.stopping) => return Err(NotBegun::Stopping),
                waited = drain.wait(*wait) => waited.map_err(NotBegun::Refused)?,
            }
            let terminate = &mut self.terminate.clone();
            let started = command::start(self.surroundings, self.handler, self.trigger, terminate);
            started.await.map_err(NotBegun::CannotRun)
        };
        match started.await {
            Ok(running) => Ok((drain, running)),
            Err(why) => {
                drain.undo().await;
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
    ) -> Result<Vec<u8>, String> {
        self.log("runs the command");
        let (limit, process) = (self.handler.timeout, running.shell().id());
        let (deadline, terminate) = (Instant::now() + limit, self.terminate.clone());
        let noted = async {
            if let Some(process) = process {
                drain.note_command(process).await;
            }
        };
        let finished = command::finish(running, self.handler, self.trigger, terminate, quota);
        let output = tokio::join!(noted, finished).1.map_err(|error| format!("command {error}"))?;
        self.log("waits for the checks");
        tokio::select! {
            confirmed = drain.confirm(deadline) => {
                confirmed.map_err(|obstacle| format!("{obstacle} after {limit:?}"))?;
            }
            () = until_set(&self.terminate) => return Err("the agent has stopped".to_owned()),
        }
        Ok(output)
    }

    fn refuse(&self, why: NotBegun) -> Result<(), Failed> {
        let (decline, why) = match why {
            NotBegun::CannotRun(error) => {
                return command::decline(self.handler, self.trigger, &error);
            }
            NotBegun::Stopping => (Decline::Busy, "the agent stops".to_owned()),
            NotBegun::Refused(refusal) => match refusal {
                DrainRefusal::LastInstance => (Decline::LastInstance, refusal.to_string()),
                DrainRefusal::NotMarked(_) => (Decline::Failed, refusal.to_string()),
                _ => (Decline::Deploying, refusal.to_string()),
            },
        };
        self.warn(&format!("refused: {why}"));
        self.trigger.decline(decline);
        if decline == Decline::Failed { Err(Failed) } else { Ok(()) }
    }

    fn sender(&self) -> &str {
        self.trigger.query().map_or("", |query| query.origin())
    }

    fn log(&self, step: &str) {
        info!(service = self.draining.service, by = self.sender(), "deploy: {step}");
    }

    fn warn(&self, step: &str) {
        warn!(service = self.draining.service, by = self.sender(), "deploy: {step}");
    }
}
