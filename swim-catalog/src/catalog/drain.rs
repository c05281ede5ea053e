//! [`Drain`]: keeps a service of this member out of the answers during a step of a rolling deploy.
//!
//! The mark is stored before anything is updated, with the reason that holds if the agent is killed.
//! So only a step that has seen the new version pass its checks puts the service back.

use std::time::Duration;

use swim_cluster::MemberState;
use swim_util::shell::start_of_process;
use tokio::time::{Instant, sleep};

use super::Catalog;
use crate::error::CatalogError;
use crate::local::storage::Mark;
use crate::published_mark::PublishedMark;
use crate::view::certainty::{Certainty, Scope, certainty};
use crate::view::listing::Listing;

/// Pause between two looks at the instances and the checks. Neither a suspicion nor a result that
/// keeps the status wakes a watch.
const POLL: Duration = Duration::from_millis(50);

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
    #[error("it would take the last healthy instance: put that into maintenance first")]
    LastInstance,
    /// The mark would not outlast a restart.
    #[error("cannot take the service out: {0}")]
    NotMarked(CatalogError),
}

/// One step of a deploy. Dropping it leaves the mark.
#[derive(Debug)]
pub struct Drain {
    catalog: Catalog,
    /// In lower case.
    service: String,
    query: String,
    /// The mark of a deploy that has failed before.
    former: Option<Mark>,
    /// Such a service cannot be updated without an outage. It is decided once, because a host that
    /// leaves during the step is a reason to stop.
    has_no_other_host: bool,
}

/// Returns true if no other live or dead member has an instance or a mark, and that is known.
fn has_no_other_host(catalog: &Catalog, service: &str) -> bool {
    let (own, key) = (catalog.node().name(), format!("{}{service}", PublishedMark::PREFIX));
    let (members, copies) = (catalog.node().members(), catalog.node().kv().all());
    let has_left =
        |member| members.views().get(member).is_some_and(|it| it.state() == MemberState::Left);
    let marked = copies.iter().filter(|(it, keys)| keys.get(&key).is_some() && !has_left(it));
    let index = catalog.index();
    let (live, dead) = (index.instances(service), index.dead.listings(Some(service)));
    let hosts = live.iter().chain(dead.iter()).map(Listing::member);
    hosts.chain(marked.map(|(member, _)| member)).all(|member| member == own)
        && certainty(&index, Scope::Service(service)) == Certainty::Known
}

/// An instance counts only if its member is not suspected, and its latest status arrives.
fn has_other_healthy_instance(catalog: &Catalog, service: &str) -> bool {
    let (members, index) = (catalog.node().members(), catalog.index());
    let is_reliable = |member: &str| {
        members.views().get(member).is_some_and(|it| it.state() == MemberState::Alive)
            && !index.stale_members.contains_key(member)
    };
    let instances = index.instances(service);
    let mut healthy = instances.iter().filter(|it| it.is_healthy()).map(Listing::member);
    healthy.any(|member| member != catalog.node().name() && is_reliable(member))
}

impl Drain {
    /// Marks all present and future instances of a service on this host as out.
    pub async fn begin(
        catalog: &Catalog,
        service: &str,
        query: &str,
    ) -> Result<Self, DrainRefusal> {
        let (sources, service) = (&catalog.0.sources, service.to_ascii_lowercase());
        if !sources.reserve_for_deploy(&service) {
            return Err(DrainRefusal::Deploying);
        }
        let (query, has_no_other_host) = (query.to_owned(), has_no_other_host(catalog, &service));
        let mut drain =
            Self { catalog: catalog.clone(), service, query, former: None, has_no_other_host };
        drain.former = sources.mark(&drain.service).map_err(DrainRefusal::NotMarked)?;
        if let Some((id, start)) = drain.former.as_ref().and_then(|it| it.process)
            && start_of_process(id) == Some(start)
        {
            return Err(DrainRefusal::FormerCommand(id));
        }
        if drain.takes_last_instance() {
            return Err(DrainRefusal::LastInstance);
        }
        if let Err(error) = drain.mark_as_running(None).await {
            drain.undo().await;
            return Err(DrainRefusal::NotMarked(match error {
                CatalogError::NotStored(why) => CatalogError::Storage(why),
                error => error,
            }));
        }
        Ok(drain)
    }

    fn takes_last_instance(&self) -> bool {
        let registry = &self.catalog.0.sources.registry;
        let had_clients = self.former.is_none() && registry.is_healthy_without_mark(&self.service);
        had_clients
            && !self.has_no_other_host
            && !has_other_healthy_instance(&self.catalog, &self.service)
    }

    /// Gives the load balancers this time to drop the instances.
    ///
    /// # Errors
    /// The last other healthy instance has gone meanwhile. Call [`undo`](Self::undo) then.
    pub async fn wait(&self, time: Duration) -> Result<(), DrainRefusal> {
        let end = Instant::now() + time;
        while !self.takes_last_instance() {
            if Instant::now() >= end {
                return Ok(());
            }
            sleep(POLL).await;
        }
        Err(DrainRefusal::LastInstance)
    }

    /// Stores the process of the command, so that no deploy after a restart runs beside it.
    pub async fn note_command(&self, process: u32) {
        if let Some(start) = start_of_process(process) {
            // The catalog logs a disk that fails.
            let _ = self.mark_as_running(Some((process, start))).await;
        }
    }

    /// Runs the checks at once. Waits until the service has an instance, and each check has passed
    /// or warned in a run or a report that began after this call.
    ///
    /// # Errors
    /// Says what was missing at the deadline.
    pub async fn confirm(&self, deadline: Instant) -> Result<(), String> {
        let service = self.service.clone();
        let restart = self.catalog.complete(|sources| async move {
            sources.registry.restart_checks(&service);
            Ok(())
        });
        restart.await.map_err(|error| error.to_string())?;
        while let Some(obstacle) = self.catalog.0.sources.registry.obstacle(&self.service) {
            if Instant::now() >= deadline {
                return Err(obstacle);
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    /// Puts the service back. No other step can begin until this one is dropped.
    pub async fn succeed(&self) {
        self.leave(None).await;
    }

    /// Keeps the service out, with a reason that all clients may read.
    pub async fn fail(self, why: &str) {
        self.leave(Some(self.failed(why))).await;
    }

    /// Leaves the service as it was before, because the command has not begun.
    pub async fn undo(self) {
        self.leave(self.former.clone()).await;
    }

    async fn mark_as_running(&self, process: Option<(u32, u64)>) -> Result<(), CatalogError> {
        let why = match process {
            Some((id, _)) => format!("the agent has stopped, and its command was process {id}"),
            None => "the agent has stopped".to_owned(),
        };
        self.set_mark(Some(Mark { process, ..self.failed(&why) }), true).await
    }

    fn failed(&self, why: &str) -> Mark {
        Mark {
            query: self.query.clone(),
            reason: format!("deploy failed: {why}"),
            ..Mark::default()
        }
    }

    async fn leave(&self, mark: Option<Mark>) {
        // The change applies despite an error. The catalog logs a disk that fails, and tries again.
        let _ = self.set_mark(mark, false).await;
    }

    async fn set_mark(&self, mark: Option<Mark>, is_running: bool) -> Result<(), CatalogError> {
        let service = self.service.clone();
        self.catalog.complete(|sources| sources.set_mark(service, mark, is_running)).await
    }
}

impl Drop for Drain {
    fn drop(&mut self) {
        self.catalog.0.sources.release_from_deploy(&self.service);
    }
}
