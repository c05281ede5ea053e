//! [`Catalog`]: the handle through which a program registers services and finds them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use swim_cluster::Node;
use swim_cluster::diagnostics::Metric;
use swim_cluster::kv::Limits;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, watch};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;

use crate::error::CatalogError;
use crate::follower;
use crate::index::Index;
use crate::instance::{Instance, KEY_PREFIX, encode};
use crate::registry::{CheckState, Registry};
use crate::service::Service;
use crate::status::Status;
use crate::storage::{self, Stored};
use crate::watch::Watch;

/// Maximum number of services of one member, of each source.
const MAX_SERVICES: usize = 4_096;
/// Longest wait for the data directory.
const DISK_TIMEOUT: Duration = Duration::from_secs(3);

/// The services of all members. Clones are handles to the same catalog. The last one ends the
/// checks, and until then the node keeps running.
#[derive(Debug, Clone)]
pub struct Catalog(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    node: Node,
    /// Runs the checks, whichever thread has registered them.
    runtime: Handle,
    index: watch::Receiver<Index>,
    registry: Arc<Registry>,
    sources: Arc<Mutex<Sources>>,
    /// The file. It is locked while it is read or written, also after a caller has stopped waiting.
    file: Arc<Mutex<Option<PathBuf>>>,
    _tasks: JoinSet<()>,
}

#[derive(Debug, Clone, Default)]
struct Sources {
    configured: Vec<Service>,
    stored: Stored,
    /// Why the file was not read. It must not be overwritten then.
    unread: Option<String>,
}

/// The size and the state of a catalog.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "_schemas", derive(schemars::JsonSchema), schemars(rename = "CatalogSummary"))]
#[non_exhaustive]
pub struct Summary {
    /// Services with an instance on a live member.
    pub services: usize,
    /// Their instances.
    pub instances: usize,
    /// Instances with a failing check.
    pub failing: usize,
    /// Whether this member has fetched the services of the others.
    pub synced: bool,
    /// Whether this member is isolated. Its answers are then those from before.
    pub stale: bool,
}

fn check_count(services: usize) -> Result<(), CatalogError> {
    match services {
        ..=MAX_SERVICES => Ok(()),
        _ => Err(CatalogError::Invalid(format!("an agent has at most {MAX_SERVICES} services"))),
    }
}

impl Catalog {
    /// Starts the catalog of a node on the current runtime. Registrations are kept in `data_dir`,
    /// which must exist. A disk that hangs delays the start for three seconds.
    pub async fn start(node: &Node, data_dir: Option<&Path>) -> Self {
        let (sender, index) = watch::channel(Index::new(node.members()));
        let (registry, mut tasks) = (Registry::new(node.clone()), JoinSet::new());
        tasks.spawn(follower::run(node.clone(), sender));
        let path = data_dir.map(storage::path);
        let unread = path.as_ref().map(|path| format!("{} does not respond", path.display()));
        let sources = Arc::new(Mutex::new(Sources { unread, ..Sources::default() }));
        if let Some(path) = path.clone() {
            tasks.spawn(restore(path, Arc::clone(&sources), Arc::clone(&registry)));
            // The task may end later.
            let _ = timeout(DISK_TIMEOUT, tasks.join_next()).await;
        }
        let (node, file) = (node.clone(), Arc::new(Mutex::new(path)));
        Self(Arc::new(Shared {
            node,
            runtime: Handle::current(),
            index,
            registry,
            sources,
            file,
            _tasks: tasks,
        }))
    }

    /// Checks a list for [`configure`](Self::configure).
    ///
    /// # Errors
    /// A service is invalid, two have the same ID, or there are too many.
    pub fn validate(services: &[Service]) -> Result<(), CatalogError> {
        check_count(services.len())?;
        services.iter().try_for_each(Service::validate)?;
        let mut ids = BTreeSet::new();
        match services.iter().map(Service::id).find(|id| !ids.insert(*id)) {
            Some(id) => {
                Err(CatalogError::Invalid(format!("two services have the ID {id:?}: set `id`")))
            }
            None => Ok(()),
        }
    }

    /// Checks that the number and the size of these services are within the limits.
    #[doc(hidden)]
    pub fn check_size(services: &[Service], limits: Limits) -> Result<(), CatalogError> {
        check_count(services.len())?;
        let entry =
            |it: &Service| (format!("{KEY_PREFIX}{}", it.id()), encode(it, Status::Passing));
        limits.check(services.iter().map(entry)).map_err(|it| CatalogError::Invalid(it.to_string()))
    }

    /// Replaces the services from the configuration. They are not stored, and may run commands.
    /// Returns the former ones.
    ///
    /// # Errors
    /// The list is invalid or too large. Nothing has changed.
    pub async fn configure(
        &self,
        mut services: Vec<Service>,
    ) -> Result<Vec<Service>, CatalogError> {
        Self::validate(&services)?;
        let swapped = self.change(|sources| {
            std::mem::swap(&mut sources.configured, &mut services);
            Ok(())
        });
        swapped.await.map(|()| services)
    }

    /// Adds a service, or replaces the one with its ID. Returns when it is stored.
    ///
    /// # Errors
    /// The service is invalid, has a command, or cannot be stored. Nothing has changed.
    pub async fn register(&self, service: Service) -> Result<(), CatalogError> {
        service.validate()?;
        if service.checks.iter().any(|check| check.command.is_some()) {
            let why = "a check with a command is allowed only in the configuration file";
            return Err(CatalogError::Invalid(why.to_owned()));
        }
        self.change(|sources| {
            sources.check_not_configured(service.id())?;
            let id = service.id().to_owned();
            if sources.stored.services.insert(id.clone(), service).is_none() {
                // That of a service which is no longer configured.
                sources.stored.maintenance.remove(&id);
            }
            check_count(sources.stored.services.len())
        })
        .await
    }

    /// Removes a registered service.
    ///
    /// # Errors
    /// There is none with this ID, or the change cannot be stored.
    pub async fn deregister(&self, id: &str) -> Result<(), CatalogError> {
        self.change(|sources| {
            sources.check_not_configured(id)?;
            sources.stored.maintenance.remove(id);
            let removed = sources.stored.services.remove(id);
            removed.map(drop).ok_or_else(|| CatalogError::Unknown(id.to_owned()))
        })
        .await
    }

    /// Takes a service of this member out of all answers, or puts it back. That lasts across
    /// restarts.
    ///
    /// # Errors
    /// There is none with this ID, or the change cannot be stored.
    pub async fn set_maintenance(&self, id: &str, is_on: bool) -> Result<(), CatalogError> {
        self.change(|sources| {
            let is_configured = sources.check_not_configured(id).is_err();
            let was_on = sources.stored.maintenance.remove(id);
            if !was_on && !is_configured && !sources.stored.services.contains_key(id) {
                return Err(CatalogError::Unknown(id.to_owned()));
            }
            sources.stored.maintenance.extend(is_on.then(|| id.to_owned()));
            Ok(())
        })
        .await
    }

    /// Applies a change, or undoes it if it cannot be published or stored.
    async fn change(
        &self,
        change: impl FnOnce(&mut Sources) -> Result<(), CatalogError>,
    ) -> Result<(), CatalogError> {
        let mut sources = Arc::clone(&self.0.sources).lock_owned().await;
        let mut changed = sources.clone();
        change(&mut changed)?;
        let needs_write = changed.stored != sources.stored;
        if let Some(why) = sources.unread.clone().filter(|_| needs_write) {
            return Err(CatalogError::Storage(why));
        }
        let (registry, file) = (Arc::clone(&self.0.registry), Arc::clone(&self.0.file));
        // In a task, so that a caller that goes away leaves nothing half done.
        let done = self.0.runtime.spawn(async move {
            let published = registry.replace(&changed.configured, &changed.stored).await;
            let mut result = published.map_err(CatalogError::from);
            if result.is_ok() && needs_write {
                result = store(file, changed.stored.clone()).await.map_err(CatalogError::Storage);
            }
            match result {
                Ok(()) => *sources = changed,
                Err(_) => drop(registry.replace(&sources.configured, &sources.stored).await),
            }
            result
        });
        done.await
            .unwrap_or_else(|_| Err(swim_cluster::kv::KvError::from(swim_cluster::Stopped).into()))
    }

    /// Reports the result of a service's TTL check, with a text for operators.
    ///
    /// # Errors
    /// This member has no such service, or it has no TTL check.
    pub fn report(&self, id: &str, outcome: Result<String, String>) -> Result<(), CatalogError> {
        self.0.registry.report(id, outcome)
    }

    /// Returns the checks of a service of this member.
    pub fn checks(&self, id: &str) -> Vec<CheckState> {
        self.0.registry.checks(id)
    }

    /// Returns the instances of a service on live members, healthy or not, sorted by member and ID.
    pub fn instances(&self, service: &str) -> Vec<Arc<Instance>> {
        self.index().instances(&service.to_ascii_lowercase()).cloned().collect()
    }

    /// Returns the instances of all services, sorted by service.
    pub fn all(&self) -> Vec<Arc<Instance>> {
        self.index().all().cloned().collect()
    }

    /// Returns the instances that exist, and then their changes.
    pub fn watch(&self) -> Watch {
        Watch::new(self.subscribe())
    }

    /// Counts the services and their instances.
    pub fn summary(&self) -> Summary {
        let index = self.index();
        Summary {
            services: index.services.len(),
            instances: index.services.values().map(|entry| entry.instances.len()).sum(),
            failing: index.all().filter(|instance| instance.status == Status::Critical).count(),
            synced: index.is_synced,
            stale: index.is_stale,
        }
    }

    /// Returns the metrics, for exporters.
    pub fn metrics(&self) -> Vec<Metric> {
        let Summary { services, instances, failing, stale, .. } = self.summary();
        let index = self.index();
        let own = index.all().filter(|it| it.member == self.0.node.name());
        let own_failing = own.filter(|instance| instance.status == Status::Critical).count();
        let down = index.services.values().filter(|entry| entry.healthy("").is_none()).count();
        vec![
            Metric::size("services", services, "Services with an instance on a live member."),
            Metric::size("services_down", down, "Those of them without a healthy instance."),
            Metric::size("service_instances", instances, "Instances on live members."),
            Metric::size("service_instances_failing", failing, "Instances with a failing check."),
            Metric::size("own_services_failing", own_failing, "Own services with a failing check."),
            Metric::size("services_stale", stale.into(), "1 while the answers are old."),
        ]
    }

    pub(crate) fn node(&self) -> &Node {
        &self.0.node
    }

    /// Returns the index. Changes wait while it is borrowed.
    pub(crate) fn index(&self) -> watch::Ref<'_, Index> {
        self.0.index.borrow()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Index> {
        self.0.index.clone()
    }
}

impl Sources {
    fn check_not_configured(&self, id: &str) -> Result<(), CatalogError> {
        match self.configured.iter().any(|service| service.id() == id) {
            true => Err(CatalogError::Configured(id.to_owned())),
            false => Ok(()),
        }
    }
}

async fn restore(path: PathBuf, sources: Arc<Mutex<Sources>>, registry: Arc<Registry>) {
    let name = path.display().to_string();
    let Ok(read) = spawn_blocking(move || storage::read(&path)).await else { return };
    let mut sources = sources.lock().await;
    sources.unread = read.as_ref().err().map(|error| format!("{name}: {error}"));
    sources.stored = read.unwrap_or_default();
    let published = registry.replace(&sources.configured, &sources.stored).await;
    if let Some(why) = sources.unread.clone().or(published.err().map(|error| error.to_string())) {
        tracing::error!("the stored services are not restored: {why}");
    }
}

async fn store(file: Arc<Mutex<Option<PathBuf>>>, stored: Stored) -> Result<(), String> {
    let write = async {
        let file = file.lock_owned().await;
        let Some(path) = file.clone() else { return Ok(()) };
        let written = spawn_blocking(move || {
            let _locked = file;
            storage::write(&path, &stored).map_err(|error| format!("{}: {error}", path.display()))
        });
        written.await.map_err(|error| error.to_string())?
    };
    let late = |_| Err("the data directory does not respond".to_owned());
    timeout(DISK_TIMEOUT, write).await.unwrap_or_else(late)
}
