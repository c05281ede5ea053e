//! The services of this member: runs their checks, and publishes their status.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};

use serde::{Deserialize, Serialize};
use swim_cluster::Node;
use swim_cluster::internal::lock;
use swim_cluster::kv::KvError;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::checks::{Capacity, Outcome, Runner, Verdict};
use crate::error::CatalogError;
use crate::instance::{KEY_PREFIX, encode};
use crate::service::Service;
use crate::status::Status;
use crate::storage::Stored;

/// One check of a service of this member. Only this member knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "_schemas", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct CheckState {
    /// `http`, `tcp`, `ttl` or `command`.
    pub kind: String,
    /// The status after the thresholds.
    pub status: Status,
    /// The last result in words.
    pub output: String,
}

/// A service with its running checks.
#[derive(Debug)]
struct Running {
    service: Service,
    verdicts: Vec<Arc<Mutex<Verdict>>>,
    /// Passes reports to the checks with a TTL.
    reports: watch::Sender<Outcome>,
    _tasks: JoinSet<()>,
}

#[derive(Debug, Default)]
struct State {
    running: BTreeMap<String, Running>,
    maintenance: BTreeSet<String>,
}

/// The services of this member.
#[derive(Debug)]
pub(crate) struct Registry {
    node: Node,
    pub(crate) capacity: Arc<Capacity>,
    state: Mutex<State>,
    /// Held from reading the state until it is published, so that no older state comes last.
    publishing: tokio::sync::Mutex<()>,
}

impl State {
    fn value(&self, id: &str) -> Option<Vec<u8>> {
        let running = self.running.get(id)?;
        let has = |status| running.verdicts.iter().any(|it| lock(it).status == status);
        let status = match self.maintenance.contains(id) {
            true => Some(Status::Maintenance),
            false => [Status::Critical, Status::Starting].into_iter().find(|status| has(*status)),
        };
        Some(encode(&running.service, status.unwrap_or(Status::Passing)))
    }
}

impl Registry {
    pub(crate) fn new(node: Node) -> Arc<Self> {
        Arc::new(Self {
            node,
            capacity: Arc::default(),
            state: Mutex::default(),
            publishing: tokio::sync::Mutex::default(),
        })
    }

    /// Runs and publishes exactly these services. Those whose checks are unchanged keep their
    /// status. A configured service hides a stored one with its ID.
    pub(crate) async fn replace(
        self: &Arc<Self>,
        configured: &[Service],
        stored: &Stored,
    ) -> Result<(), KvError> {
        let all = stored.services.values().chain(configured);
        let wanted: BTreeMap<&str, &Service> = all.map(|service| (service.id(), service)).collect();
        let ids = {
            let mut state = lock(&self.state);
            let mut former = std::mem::take(&mut state.running);
            for (id, service) in wanted {
                let kept = former.remove(id).filter(|it| it.service.checks == service.checks);
                let mut running = kept.unwrap_or_else(|| self.start(service));
                running.service.clone_from(service);
                state.running.insert(id.to_owned(), running);
            }
            state.maintenance.clone_from(&stored.maintenance);
            state.running.keys().cloned().chain(former.into_keys()).collect()
        };
        self.publish(ids).await
    }

    fn start(self: &Arc<Self>, service: &Service) -> Running {
        let (reports, mut tasks) = (watch::Sender::new(Ok(String::new())), JoinSet::new());
        let verdicts: Vec<Arc<Mutex<Verdict>>> =
            service.checks.iter().map(|_| Arc::default()).collect();
        for (check, verdict) in service.checks.iter().zip(&verdicts) {
            let runner =
                Runner::new(check.clone(), reports.subscribe(), Arc::clone(&self.capacity));
            let run = run_check(
                Arc::downgrade(self),
                service.id().to_owned(),
                runner,
                Arc::clone(verdict),
            );
            tasks.spawn(run);
        }
        Running { service: service.clone(), verdicts, reports, _tasks: tasks }
    }

    async fn publish(&self, ids: Vec<String>) -> Result<(), KvError> {
        let (_publishing, kv) = (self.publishing.lock().await, self.node.kv());
        let written = kv.update(|batch| {
            let state = lock(&self.state);
            for id in ids {
                match state.value(&id) {
                    Some(value) => batch.set(format!("{KEY_PREFIX}{id}"), value),
                    None => batch.remove(format!("{KEY_PREFIX}{id}")),
                }
            }
        });
        written.await.map(drop)
    }

    pub(crate) fn report(&self, id: &str, outcome: Outcome) -> Result<(), CatalogError> {
        let state = lock(&self.state);
        let running = state.running.get(id).ok_or_else(|| CatalogError::Unknown(id.to_owned()))?;
        if running.service.checks.iter().all(|check| check.ttl.is_none()) {
            return Err(CatalogError::Invalid(format!("the service {id:?} has no TTL check")));
        }
        running.reports.send_modify(|last| *last = outcome);
        Ok(())
    }

    pub(crate) fn checks(&self, id: &str) -> Vec<CheckState> {
        let state = lock(&self.state);
        let Some(running) = state.running.get(id) else { return Vec::new() };
        let checks = running.service.checks.iter().zip(&running.verdicts);
        let describe = |(check, verdict): (&crate::checks::Check, &Arc<Mutex<Verdict>>)| {
            let Verdict { status, output, .. } = lock(verdict).clone();
            CheckState { kind: check.kind().to_owned(), status, output }
        };
        checks.map(describe).collect()
    }
}

/// Runs one check, and publishes each change of its status.
async fn run_check(
    registry: Weak<Registry>,
    id: String,
    mut runner: Runner,
    verdict: Arc<Mutex<Verdict>>,
) {
    loop {
        let outcome = runner.next().await;
        let Some(changed) = lock(&verdict).record(&runner.check, outcome) else { continue };
        let (service, check) = (id.escape_debug(), runner.check.kind());
        match changed {
            Ok(_) => tracing::info!(%service, check, "check passes"),
            Err(why) => tracing::warn!(%service, check, "check fails: {}", why.escape_debug()),
        }
        let Some(registry) = registry.upgrade() else { return };
        if let Err(error) = registry.publish(vec![id.clone()]).await {
            tracing::debug!("the status of a service is not published: {error}");
        }
    }
}
