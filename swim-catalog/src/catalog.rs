//! [`Catalog`]: the handle through which a program registers services and finds them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use swim_cluster::diagnostics::{Impairment, Metric};
use swim_cluster::internal::Right;
use swim_cluster::kv::{KvError, Limits};
use swim_cluster::{Node, Stopped};
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use crate::error::CatalogError;
use crate::instance::{Instance, InstanceInfo};
use crate::local::checks::{Capacity, Check};
use crate::local::registry::Registry;
use crate::local::running::{CheckState, OwnService};
use crate::local::sources::{Sources, check_count};
use crate::local::storage::{Disk, Reports};
use crate::record::{encode_plain, key};
use crate::service::Service;
use crate::status::Status;
use crate::view::dead_file::DeadFile;
use crate::view::follower;
use crate::view::index::Index;
use crate::view::listing::{Listing, Listings};
use crate::view::selection::{Policy, Selection};
use crate::view::watch::Watch;

/// Maximum bytes of the reason of a maintenance.
const MAX_REASON: usize = 512;

/// The services of all members. Clones are handles to the same catalog. The last one ends the
/// checks, and until then the node keeps running.
#[derive(Clone)]
pub struct Catalog(Arc<Shared>);

struct Shared {
    node: Node,
    /// Runs the checks, whichever thread has registered them.
    runtime: Handle,
    index: watch::Receiver<Index>,
    policy: watch::Sender<Policy>,
    sources: Arc<Sources>,
    /// `None` without a data directory.
    dead_file: Option<Arc<DeadFile>>,
    _tasks: JoinSet<()>,
}

impl fmt::Debug for Catalog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Catalog").field("member", &self.0.node.name()).finish_non_exhaustive()
    }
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
    /// Problems with this member's stored services. `GET /v1/services` lists them.
    #[serde(default)]
    pub storage_problems: usize,
    /// Services whose instances are all on dead members.
    #[serde(default)]
    pub lost: usize,
}

impl Catalog {
    /// Starts the catalog of a node on the current runtime. Registrations are kept in `data_dir`,
    /// which must exist. A disk that hangs delays the start for three seconds.
    pub async fn start(node: &Node, data_dir: Option<&Path>) -> Self {
        Self::start_before(node, data_dir, &[]).await
    }

    /// Like [`start`](Self::start), but the stored services leave room for a first
    /// [`configure`](Self::configure) with these services, which must be valid.
    #[doc(hidden)]
    pub async fn start_before(node: &Node, data_dir: Option<&Path>, services: &[Service]) -> Self {
        Self::start_with(node, data_dir, services, Arc::default()).await
    }

    /// Like [`start_before`](Self::start_before), but other members get no output of checks.
    #[doc(hidden)]
    pub async fn start_with_local_output(
        node: &Node,
        data_dir: Option<&Path>,
        services: &[Service],
    ) -> Self {
        Self::start_with(node, data_dir, services, Capacity::with_local_output().into()).await
    }

    /// Like [`start`](Self::start), but only TTL checks run, and DNS looks up no host name. For
    /// fuzzers, whose services name arbitrary hosts.
    #[doc(hidden)]
    pub async fn start_offline(node: &Node, data_dir: Option<&Path>) -> Self {
        Self::start_with(node, data_dir, &[], Capacity::offline().into()).await
    }

    async fn start_with(
        node: &Node,
        data_dir: Option<&Path>,
        services: &[Service],
        capacity: Arc<Capacity>,
    ) -> Self {
        let (sender, index) = watch::channel(Index::new(node.members()));
        let (mut tasks, deadline) = (JoinSet::new(), Instant::now() + Disk::HANG);
        let policy = watch::Sender::new(Policy::default());
        let registry = Registry::new(node.clone(), Reports::new(data_dir, node.run()), capacity);
        let maintenance = registry.host_maintenance.subscribe();
        let follow = follower::run(node.clone(), sender.clone(), policy.subscribe(), maintenance);
        let dead_file = data_dir.map(|it| Arc::new(DeadFile::new(it)));
        let (done, dead_restored) = oneshot::channel::<()>();
        let keep_dead = dead_file.clone().map(|file| {
            let node = node.clone();
            async move { file.run(&node, &sender, || drop(done)).await }
        });
        // One task, because watches end only when both have dropped their sender.
        tasks.spawn(async move {
            let Some(keep_dead) = keep_dead else { return follow.await };
            tokio::select! {
                biased;
                () = keep_dead => {}
                () = follow => {}
            }
        });
        let sources = Arc::new(Sources::new(registry, data_dir, services));

        let shared = Arc::clone(&sources);
        tasks.spawn(async move { shared.registry.publish_statuses().await });
        let shared = Arc::clone(&sources);
        tasks.spawn(async move { shared.remove_critical().await });
        // The reports come first, so that no service is published without its status.
        let (shared, (done, restored)) = (Arc::clone(&sources), oneshot::channel());
        tasks.spawn(async move {
            shared.registry.restore_reports().await;
            let _ = done.send(());
            shared.registry.reports.run().await;
        });
        let _ = timeout_at(deadline, restored).await;
        let (shared, (done, restored)) = (Arc::clone(&sources), oneshot::channel());
        tasks.spawn(async move {
            shared.restore().await;
            let _ = done.send(());
            shared.repair().await;
        });
        let _ = timeout_at(deadline, restored).await;
        let _ = timeout_at(deadline, dead_restored).await;

        let (node, runtime) = (node.clone(), Handle::current());
        Self(Arc::new(Shared { node, runtime, index, policy, sources, dead_file, _tasks: tasks }))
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
    pub fn check_size(services: &[Service], limits: Limits) -> Result<(), CatalogError> {
        check_count(services.len())?;
        let entry = |it: &Service| (key(it.id()), encode_plain(it));
        limits.check(services.iter().map(entry)).map_err(|it| CatalogError::Invalid(it.to_string()))
    }

    /// Returns the error that [`configure`](Self::configure) would return now, and changes nothing.
    pub async fn check_configuration(&self, services: &[Service]) -> Result<(), CatalogError> {
        Self::validate(services)?;
        self.0.sources.check_configuration(services).await
    }

    /// Replaces the services from the configuration. They are not stored, and may run commands.
    /// Returns the former ones. An edited service keeps its status until its checks have results.
    ///
    /// # Errors
    /// The list is invalid or too large. Nothing has changed.
    pub async fn configure(&self, services: Vec<Service>) -> Result<Vec<Service>, CatalogError> {
        Self::validate(&services)?;
        self.complete(|sources| async move { sources.configure(services).await }).await
    }

    /// Adds a service, or replaces the one with its ID. Returns when it is stored.
    ///
    /// # Errors
    /// The service is invalid, has a command, or cannot be stored. Nothing has changed, unless the
    /// error is [`CatalogError::OutcomeOpen`].
    pub async fn register(&self, service: Service) -> Result<(), CatalogError> {
        service.validate_registration()?;
        self.complete(|sources| sources.change(service.id().to_owned(), Some(service))).await
    }

    /// Removes a registered service, or a stored one that does not run.
    ///
    /// # Errors
    /// There is none with this ID, or the change cannot be stored. Nothing has changed, unless the
    /// error is [`CatalogError::OutcomeOpen`].
    pub async fn deregister(&self, id: &str) -> Result<(), CatalogError> {
        self.complete(|sources| sources.change(id.to_owned(), None)).await
    }

    /// Takes a service of this member out of all answers, or puts it back. That lasts across
    /// restarts.
    ///
    /// # Errors
    /// There is none with this ID. After [`CatalogError::NotStored`], the change applies.
    pub async fn set_maintenance(&self, id: &str, is_on: bool) -> Result<(), CatalogError> {
        let reason = is_on.then(String::new);
        self.complete(|sources| sources.set_maintenance(id.to_owned(), reason)).await
    }

    /// Starts a [maintenance](Self::set_maintenance) with a reason, which all members show.
    ///
    /// # Errors
    /// Those of [`set_maintenance`](Self::set_maintenance), or the reason has more than 512 bytes.
    pub async fn start_maintenance(&self, id: &str, reason: &str) -> Result<(), CatalogError> {
        let reason = Some(checked_reason(reason)?);
        self.complete(|sources| sources.set_maintenance(id.to_owned(), reason)).await
    }

    /// Takes all services of this member out of all answers, also those that are added later. `None`
    /// ends that, and leaves each service's own maintenance. It lasts across restarts.
    ///
    /// # Errors
    /// The reason has more than 512 bytes. After [`CatalogError::NotStored`], the change applies.
    pub async fn set_host_maintenance(&self, reason: Option<&str>) -> Result<(), CatalogError> {
        let reason = reason.map(checked_reason).transpose()?;
        self.complete(|sources| sources.set_host_maintenance(reason)).await
    }

    /// Returns the reason of the maintenance of this whole member, which may be empty.
    pub fn host_maintenance(&self) -> Option<String> {
        self.0.sources.registry.host_maintenance()
    }

    /// Stores the status of the checks, and all else that is not stored yet. The catalog does that
    /// by itself a moment later, so call this only before the program ends.
    ///
    /// # Errors
    /// The disk fails, or does not respond for three seconds.
    pub async fn save(&self) -> Result<(), CatalogError> {
        let (dead_file, index) = (self.0.dead_file.clone(), self.subscribe());
        self.complete(|sources| async move {
            let others = timeout(Disk::HANG, async {
                sources.registry.save_reports().await?;
                match dead_file {
                    Some(file) => file.save(index).await,
                    None => Ok(()),
                }
            });
            let (services, others) = tokio::join!(Arc::clone(&sources).save(), others);
            let others = others.unwrap_or_else(|late| Err(late.into()));
            services.map_err(CatalogError::Storage)?;
            others.map_err(|error| CatalogError::Storage(error.to_string()))
        })
        .await
    }

    /// Runs a change as a task, so that a caller that goes away leaves nothing half done.
    async fn complete<R, F>(
        &self,
        change: impl FnOnce(Arc<Sources>) -> F,
    ) -> Result<R, CatalogError>
    where
        R: Send + 'static,
        F: Future<Output = Result<R, CatalogError>> + Send + 'static,
    {
        let done = self.0.runtime.spawn(change(Arc::clone(&self.0.sources))).await;
        done.unwrap_or_else(|_| Err(KvError::from(Stopped).into()))
    }

    /// Reports the result of a service's TTL check, with a text for operators. With a data
    /// directory, the report stays valid across a restart. This never waits for the disk.
    ///
    /// # Errors
    /// This member has no such service, cannot read its stored ones, or the service has no TTL
    /// check.
    pub fn report(&self, id: &str, outcome: Result<String, String>) -> Result<(), CatalogError> {
        match outcome {
            Ok(output) => self.report_status(id, Status::Passing, &output),
            Err(output) => self.report_status(id, Status::Critical, &output),
        }
    }

    /// Like [`report`](Self::report), with the status passing, warning or critical.
    ///
    /// # Errors
    /// Those of [`report`](Self::report), or the status is another one.
    pub fn report_status(
        &self,
        id: &str,
        status: Status,
        output: &str,
    ) -> Result<(), CatalogError> {
        let (sources, status) = (&self.0.sources, checked_result(status)?);
        sources.registry.report(id, status, output).map_err(|error| sources.explain(error))
    }

    /// Like [`report_status`](Self::report_status), for the one check with this
    /// [ID](crate::Check::id). Returns the ID of its service.
    ///
    /// # Errors
    /// This member has no such check, cannot read its stored services, or it is no TTL check.
    pub fn report_to_check(
        &self,
        check_id: &str,
        status: Status,
        output: &str,
    ) -> Result<String, CatalogError> {
        let (sources, status) = (&self.0.sources, checked_result(status)?);
        let reported = sources.registry.report_to_check(check_id, status, output);
        reported.map_err(|error| sources.explain(error))
    }

    /// Returns the running services of this member, sorted by ID.
    pub fn own_services(&self) -> Vec<OwnService> {
        self.own_services_for(None, Right::Full)
    }

    /// Returns a running service of this member.
    pub fn own_service(&self, id: &str) -> Option<OwnService> {
        self.own_services_for(Some(id), Right::Full).pop()
    }

    /// Returns the service with this ID or all, with the outputs that such a client may see.
    #[doc(hidden)]
    pub fn own_services_for(&self, id: Option<&str>, right: Right) -> Vec<OwnService> {
        self.0.sources.registry.own_services(id, right)
    }

    /// Returns the right that the maintenance of this service needs.
    #[doc(hidden)]
    pub fn right_to_change(&self, id: &str) -> Right {
        if self.0.sources.is_configured(id) { Right::Full } else { Right::Services }
    }

    /// Restarts the TTLs of these checks, unless a registration of their service would be refused.
    pub(crate) fn restart_ttls(&self, service: &Service, checks: &[Check]) {
        if !self.0.sources.is_configured(service.id()) && service.validate_registration().is_ok() {
            self.0.sources.registry.restart_ttls(service.id(), checks);
        }
    }

    /// Returns the checks of a service of this member.
    pub fn checks(&self, id: &str) -> Vec<CheckState> {
        self.own_service(id).map(|own| own.checks).unwrap_or_default()
    }

    /// Describes each problem with this member's stored services: a disk that fails, a damaged
    /// file, or an entry that does not run.
    pub fn storage_problems(&self) -> Vec<String> {
        self.0.sources.problems()
    }

    /// Returns the instances of a service on live members, healthy or not, sorted by member and ID.
    /// Each call decodes them, so [`watch`](Self::watch) is better than frequent calls.
    ///
    /// Only [`infos`](Self::infos) has the instances with a host name or without a port.
    pub fn instances(&self, service: &str) -> Vec<Arc<Instance>> {
        self.listings(Some(service)).filter_map(|it| it.instance()).map(Arc::new).collect()
    }

    /// Returns the instances of one service or of all on live members, also those with a host name
    /// or without a port. They are sorted by service, member and ID.
    pub fn infos(&self, service: Option<&str>) -> Vec<InstanceInfo> {
        self.listings(service).map(|it| it.info()).collect()
    }

    /// Returns the instances of the services whose members are all dead, as critical. They stay
    /// until their member returns, is forced to leave, or is no longer listed as dead.
    pub fn lost(&self) -> Vec<InstanceInfo> {
        self.lost_listings(None).map(|it| it.info()).collect()
    }

    /// Like [`lost`](Self::lost), for one service or all, without decoding them.
    #[doc(hidden)]
    pub fn lost_listings(
        &self,
        service: Option<&str>,
    ) -> impl Iterator<Item = Listing> + Clone + use<> {
        let (service, index) = (service.map(str::to_ascii_lowercase), self.index());
        index.dead.lost(service.as_deref(), &index.list).flatten()
    }

    /// Returns all instances on dead members, of one service or of all.
    #[doc(hidden)]
    pub fn dead_listings(&self, service: Option<&str>) -> Listings {
        self.index().dead.listings(service.map(str::to_ascii_lowercase).as_deref())
    }

    /// Returns the healthy instances of a service that clients of DNS get, by the [`Policy`].
    pub fn choose(&self, service: &str) -> Vec<Arc<Instance>> {
        let candidates = self.index().candidates(&service.to_ascii_lowercase());
        let chosen = candidates.choose(&Selection {
            needs_ip: true,
            needs_port: true,
            ..Selection::HEALTHY
        });
        chosen.into_iter().filter_map(Listing::instance).map(Arc::new).collect()
    }

    /// Returns the instances of one service or of all that [`choose`](Self::choose) avoids, by
    /// member and ID.
    pub fn avoided(&self, service: Option<&str>) -> BTreeMap<(String, String), Impairment> {
        let mut avoided = BTreeMap::new();
        if !self.index().members.has_impairments() {
            return avoided;
        }
        for (service, _) in self.listings(service).by_service() {
            let candidates = self.index().candidates(&service);
            candidates.choose_and_report(&Selection::HEALTHY, |listing, impairment| {
                let InstanceInfo { member, id, .. } = listing.info();
                avoided.insert((member, id), impairment);
            });
        }
        avoided
    }

    /// Sets how [`choose`](Self::choose), DNS and Consul's `passing` choose among the healthy
    /// instances. Returns when that applies.
    pub async fn set_policy(&self, policy: Policy) {
        self.0.policy.send_replace(policy);
        // An error means that the node has stopped.
        let _ = self.subscribe().wait_for(|index| index.policy == *self.0.policy.borrow()).await;
    }

    /// Returns the instances of all services, sorted by service.
    pub fn all(&self) -> Vec<Arc<Instance>> {
        self.listings(None).filter_map(|it| it.instance()).map(Arc::new).collect()
    }

    /// Returns the instances of one service or of all, without decoding them.
    #[doc(hidden)]
    pub fn listings(&self, service: Option<&str>) -> Listings {
        let index = self.index();
        service.map_or_else(|| index.all(), |name| index.instances(&name.to_ascii_lowercase()))
    }

    /// Returns the instances that exist, and then their changes.
    pub fn watch(&self) -> Watch {
        Watch::new(self.subscribe())
    }

    /// Returns the live members whose latest services do not arrive, sorted by name. Their instances
    /// stay in the answers, with a status that may be old. With a `service`, only the members of its
    /// instances count, unless it has none.
    pub fn stale_members(&self, service: Option<&str>) -> Vec<String> {
        let stale = self.index().stale_members.clone();
        if service.is_none() || stale.is_empty() || self.listings(service).next().is_none() {
            return stale.into_iter().collect();
        }
        let listings = self.listings(service).filter(|it| stale.contains(it.member()));
        let mut members: Vec<String> = listings.map(|it| it.member().to_owned()).collect();
        members.dedup();
        members
    }

    /// Counts the services and their instances.
    pub fn summary(&self) -> Summary {
        let storage_problems = self.storage_problems().len();
        let index = self.index();
        let lost = index.dead.lost(None, &index.list);
        let summary = Summary {
            services: index.services,
            instances: index.list.len(),
            failing: index.failing,
            synced: index.is_synced,
            stale: index.is_isolated,
            storage_problems,
            lost: 0,
        };
        // The count must not delay changes.
        drop(index);
        Summary { lost: lost.count(), ..summary }
    }

    /// Returns the metrics, for exporters.
    pub fn metrics(&self) -> Vec<Metric> {
        let Summary { services, instances, failing, stale, storage_problems, lost, .. } =
            self.summary();
        let all = self.listings(None);
        let critical = all.iter().filter(|it| it.status == Status::Critical);
        let own_failing = critical.filter(|it| it.member() == self.0.node.name()).count();
        let down = all.count_services_down();
        let not_run = self.0.sources.registry.capacity.not_run();
        vec![
            Metric::size("services", services, "Services with an instance on a live member."),
            Metric::size("services_down", down, "Those of them without a healthy instance."),
            Metric::size("services_lost", lost, "Services whose members are all dead."),
            Metric::size("service_instances", instances, "Instances on live members."),
            Metric::size("service_instances_failing", failing, "Instances with a failing check."),
            Metric::size("own_services_failing", own_failing, "Own services with a failing check."),
            Metric::size("checks_not_run", not_run, "Own checks that the agent cannot run."),
            Metric::size("services_stale", stale.into(), "1 while the answers are old."),
            Metric::size(
                "service_storage_problems",
                storage_problems,
                "Problems of stored services.",
            ),
        ]
    }

    /// Sets the number of descriptors that running checks may hold.
    pub fn limit_checks(&self, descriptors: usize) {
        self.0.sources.registry.capacity.set_descriptors(descriptors);
    }

    pub(crate) fn is_offline(&self) -> bool {
        self.0.sources.registry.capacity.is_offline
    }

    pub(crate) fn runtime(&self) -> &Handle {
        &self.0.runtime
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

fn checked_reason(reason: &str) -> Result<String, CatalogError> {
    if reason.len() > MAX_REASON {
        let why = format!("the reason of a maintenance has at most {MAX_REASON} bytes");
        return Err(CatalogError::Invalid(why));
    }
    Ok(reason.to_owned())
}

fn checked_result(status: Status) -> Result<Status, CatalogError> {
    if !status.is_result() {
        return Err(CatalogError::Invalid("a report is passing, warning or critical".to_owned()));
    }
    Ok(status)
}
