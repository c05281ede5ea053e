//! The running services of this member: starts their checks, and publishes their status.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use serde::{Deserialize, Serialize};
use swim_cluster::Node;
use swim_cluster::internal::lock;
use swim_cluster::kv::{Batch, KvError};
use tokio::sync::Notify;

use crate::checks::{Capacity, Outcome, Verdict};
use crate::error::CatalogError;
use crate::instance::{KEY_PREFIX, encode};
use crate::monitor::Monitor;
use crate::service::Service;
use crate::status::Status;
use crate::storage::Reports;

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

/// The next state of one ID.
pub(crate) struct Wanted {
    pub(crate) id: String,
    /// `None` removes the service.
    pub(crate) service: Option<Arc<Service>>,
    pub(crate) is_in_maintenance: bool,
}

/// A service with its checks.
struct Running {
    service: Arc<Service>,
    is_in_maintenance: bool,
    monitors: Vec<Arc<Monitor>>,
}

/// The IDs whose status has changed and is not published yet.
#[derive(Default)]
struct Outdated {
    ids: Mutex<BTreeSet<String>>,
    added: Notify,
}

/// The services of this member.
pub(crate) struct Registry {
    node: Node,
    pub(crate) capacity: Arc<Capacity>,
    pub(crate) reports: Reports,
    running: Mutex<BTreeMap<String, Running>>,
    outdated: Arc<Outdated>,
    /// Held from reading a status until it is published, so that no older one comes last.
    publishing: tokio::sync::Mutex<()>,
}

/// Returns the status of checks that must all pass.
fn worst<'a>(monitors: impl Iterator<Item = &'a Arc<Monitor>> + Clone) -> Status {
    let has = |status: &Status| monitors.clone().any(|monitor| monitor.status() == *status);
    [Status::Critical, Status::Starting].into_iter().find(has).unwrap_or(Status::Passing)
}

impl Running {
    fn status(&self) -> Status {
        if self.is_in_maintenance { Status::Maintenance } else { worst(self.monitors.iter()) }
    }

    fn ttl_monitors(&self) -> impl Iterator<Item = &Arc<Monitor>> + Clone {
        self.monitors.iter().filter(|monitor| monitor.check.ttl.is_some())
    }
}

/// Adds the key of a service to a batch, or its removal.
fn put(batch: &mut Batch, id: &str, running: Option<&Running>) {
    match running {
        Some(it) => batch.set(format!("{KEY_PREFIX}{id}"), encode(&it.service, it.status())),
        None => batch.remove(format!("{KEY_PREFIX}{id}")),
    }
}

impl Outdated {
    fn add(&self, id: &str) {
        lock(&self.ids).insert(id.to_owned());
        self.added.notify_one();
    }
}

impl Registry {
    pub(crate) fn new(node: Node, reports: Reports) -> Self {
        let (capacity, running, outdated, publishing) = Default::default();
        Self { node, capacity, reports, running, outdated, publishing }
    }

    pub(crate) fn service(&self, id: &str) -> Option<Arc<Service>> {
        lock(&self.running).get(id).map(|running| Arc::clone(&running.service))
    }

    /// Returns the error that [`apply`](Self::apply) would return now, and changes nothing.
    pub(crate) async fn check(&self, changes: &[Wanted]) -> Result<(), KvError> {
        if changes.is_empty() { Ok(()) } else { self.node.kv().check(self.batch(changes)).await }
    }

    /// Publishes all of the changes and runs their checks, or after an error none.
    pub(crate) async fn apply(&self, changes: &[Wanted]) -> Result<(), KvError> {
        if changes.is_empty() {
            return Ok(());
        }
        let _publishing = self.publishing.lock().await;
        self.node.kv().update(|batch| *batch = self.batch(changes)).await?;
        let mut running = lock(&self.running);
        for wanted in changes {
            let (id, old) = (&wanted.id, running.remove(&wanted.id));
            // Planned again, because results may have arrived since the batch was made.
            let new = self.plan(wanted, old.as_ref());
            let has_ttl = |it: &Running| it.ttl_monitors().next().is_some();
            if old.as_ref().is_some_and(has_ttl) && !new.as_ref().is_some_and(has_ttl) {
                self.reports.remove(id);
            }
            if let Some(new) = new {
                new.monitors.iter().for_each(|monitor| self.start(id, monitor));
                running.insert(id.clone(), new);
            }
        }
        Ok(())
    }

    fn batch(&self, changes: &[Wanted]) -> Batch {
        let (mut batch, running) = (Batch::default(), lock(&self.running));
        for wanted in changes {
            put(&mut batch, &wanted.id, self.plan(wanted, running.get(&wanted.id)).as_ref());
        }
        batch
    }

    /// Returns a service as it will be after a change. Its new checks do not run yet.
    fn plan(&self, wanted: &Wanted, old: Option<&Running>) -> Option<Running> {
        let service = wanted.service.clone()?;
        let monitors = match old {
            Some(old) => Monitor::inherit(&service.checks, &old.monitors),
            None => {
                let report = self.reports.latest(&wanted.id);
                service.checks.iter().map(|check| Monitor::new(check, report.as_ref())).collect()
            }
        };
        Some(Running { service, is_in_maintenance: wanted.is_in_maintenance, monitors })
    }

    fn start(&self, id: &str, monitor: &Arc<Monitor>) {
        let (id, check, outdated) = (id.to_owned(), monitor.check.kind(), self.outdated.clone());
        let listener = move |outcome: Outcome| {
            let service = id.escape_debug();
            match outcome {
                Ok(_) => tracing::info!(%service, check, "check passes"),
                Err(why) => tracing::warn!(%service, check, "check fails: {}", why.escape_debug()),
            }
            outdated.add(&id);
        };
        monitor.start(&self.capacity, Box::new(listener));
    }

    /// Publishes each change of a status. Never returns.
    pub(crate) async fn publish_statuses(&self) {
        loop {
            self.outdated.added.notified().await;
            let (_publishing, kv) = (self.publishing.lock().await, self.node.kv());
            let ids = std::mem::take(&mut *lock(&self.outdated.ids));
            let written = kv.update(|batch| {
                let running = lock(&self.running);
                ids.iter().for_each(|id| put(batch, id, running.get(id)));
            });
            if let Err(error) = written.await {
                tracing::debug!("the status of a service is not published: {error}");
            }
        }
    }

    /// Reads the stored reports. Services that have started meanwhile get them too.
    pub(crate) async fn restore_reports(&self) {
        self.reports.read().await;
        let _publishing = self.publishing.lock().await;
        for (id, running) in lock(&self.running).iter_mut() {
            let Some(report) = self.reports.latest(id) else { continue };
            for monitor in &mut running.monitors {
                if monitor.check.ttl.is_some() && monitor.status() == Status::Starting {
                    *monitor = Monitor::new(&monitor.check, Some(&report));
                    self.start(id, monitor);
                    self.outdated.add(id);
                }
            }
        }
    }

    pub(crate) fn report(&self, id: &str, outcome: Outcome) -> Result<(), CatalogError> {
        let running = lock(&self.running);
        let running = running.get(id).ok_or_else(|| CatalogError::Unknown(id.to_owned()))?;
        let Some(first) = running.ttl_monitors().next() else {
            return Err(CatalogError::Invalid(format!("the service {id:?} has no TTL check")));
        };
        running.ttl_monitors().for_each(|monitor| monitor.record(outcome.clone()));
        self.reports.record(id, worst(running.ttl_monitors()), first.verdict().output);
        Ok(())
    }

    pub(crate) fn checks(&self, id: &str) -> Vec<CheckState> {
        let describe = |monitor: &Arc<Monitor>| {
            let Verdict { status, output, .. } = monitor.verdict();
            CheckState { kind: monitor.check.kind().to_owned(), status, output }
        };
        let running = lock(&self.running);
        running.get(id).into_iter().flat_map(|it| &it.monitors).map(describe).collect()
    }
}
