//! Decides which services this member has, from its configuration and its data directory.
//!
//! A registration is tested against the limits, then stored, and only then applied. So a refusal
//! has nothing to undo. Maintenance is applied first, because operators need it most when the disk
//! fails. Only the storing waits for the disk. Changes that wait together are stored together.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use swim_cluster::internal::file::is_unconfirmed;
use swim_cluster::internal::lock;
use swim_transport::internal::boxed;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::error::CatalogError;
use crate::local::edits::{Edit, Edits};
use crate::local::registry::{Registry, Wanted};
use crate::local::storage::{Disk, Entry, Stored, Turn};
use crate::record::encode_plain;
use crate::service::{MAINTENANCE_CHECK, Service};

/// Operators filter by this name, so it does not follow the module.
const LOG_TARGET: &str = "swim_catalog::sources";
/// Maximum number of services of one member, of each source.
const MAX_SERVICES: usize = 4_096;
/// Maximum size of the checks of all registered services, in MiB. The limits of keys bound the rest
/// of a service. Stored services are restored even above this limit.
const MAX_CHECK_MEBIBYTES: usize = 32;
/// Pause before the disk is tried again, or a service that did not fit.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Time in which a burst of changes can grow. A fast disk would write all services for each few.
const GATHER_TIME: Duration = Duration::from_millis(10);
pub(crate) const NO_RESPONSE: &str = "the data directory does not respond";

pub(crate) fn check_count(services: usize) -> Result<(), CatalogError> {
    match services {
        ..=MAX_SERVICES => Ok(()),
        _ => Err(CatalogError::Invalid(format!("an agent has at most {MAX_SERVICES} services"))),
    }
}

/// The services of this member. The async methods need the catalog's runtime, and must not be
/// cancelled.
pub(crate) struct Sources {
    pub(crate) registry: Registry,
    disk: Disk,
    lists: Mutex<Lists>,
    waiting: Mutex<Edits>,
    /// Held while the lists and the registry change. Never held during an access to the disk.
    applying: tokio::sync::Mutex<()>,
    needs_repair: Notify,
}

#[derive(Default)]
struct Lists {
    /// As it was given.
    configuration: Vec<Arc<Service>>,
    configured: BTreeMap<String, Arc<Service>>,
    stored: Stored,
    /// Why the files are not read yet. They must not be overwritten then.
    unread: Option<String>,
    /// The maintenance that was ended meanwhile, and so overrides the files.
    ended: BTreeSet<String>,
    /// Whether the maintenance of the host was started or ended meanwhile.
    overrides_host: bool,
    /// Why the files lack a change of maintenance.
    unwritten: Option<String>,
    damage: Vec<String>,
    /// The stored services that do not run because of a size limit, and that limit.
    unfit: BTreeSet<String>,
    limit: String,
}

/// The behaviour of a stored service when the configured one with its ID is removed.
#[derive(Clone, Copy)]
enum Hidden {
    Runs,
    /// It must not keep a configuration from applying.
    Waits,
}

impl Lists {
    fn set_configuration(&mut self, services: Vec<Arc<Service>>) -> Vec<Arc<Service>> {
        self.configured = services.iter().map(|it| (it.id().to_owned(), Arc::clone(it))).collect();
        self.unfit.retain(|id| !self.configured.contains_key(id));
        std::mem::replace(&mut self.configuration, services)
    }

    /// Adds, replaces or removes registered services in a copy of the stored ones.
    fn edited(&self, edits: &[Edit]) -> Stored {
        let mut stored = self.stored.clone();
        for Edit { id, entry, .. } in edits {
            let is_replaced = match entry {
                Some(entry) => stored.services.insert(id.to_owned(), Arc::clone(entry)).is_some(),
                None => {
                    stored.services.remove(id);
                    false
                }
            };
            // A new service does not inherit the maintenance of one that is no longer configured.
            if !is_replaced && !self.configured.contains_key(id) {
                stored.maintenance.remove(id);
            }
        }
        stored
    }

    /// A configured service hides a stored one with its ID.
    fn wanted(&self, id: &str) -> Wanted {
        wanted(id, self.configured.get(id), &self.stored)
    }
}

fn wanted(id: &str, configured: Option<&Arc<Service>>, stored: &Stored) -> Wanted {
    let registered = || stored.services.get(id)?.service.as_ref().ok();
    let service = configured.or_else(registered).cloned();
    Wanted { id: id.to_owned(), service, maintenance: stored.maintenance.get(id).cloned() }
}

fn log_removal(id: &str) {
    let service = id.escape_debug();
    tracing::warn!(target: LOG_TARGET, %service, "service removed: it was critical for too long");
}

impl Sources {
    /// Nothing runs until the files are read, or until [`configure`](Self::configure).
    pub(crate) fn new(registry: Registry, disk: Disk, services: &[Service]) -> Self {
        let mut lists = Lists { unread: Some(NO_RESPONSE.to_owned()), ..Lists::default() };
        lists.set_configuration(services.iter().cloned().map(Arc::new).collect());
        let (lists, (applying, needs_repair)) = (Mutex::new(lists), Default::default());
        Self { registry, disk, lists, waiting: Mutex::default(), applying, needs_repair }
    }

    /// Returns the changes that lead to another configuration.
    fn changes_for(&self, services: &[Arc<Service>], hidden: Hidden) -> Vec<Wanted> {
        let lists = lock(&self.lists);
        let mut all: BTreeMap<&str, _> = lists.configured.keys().map(|id| (&**id, None)).collect();
        all.extend(services.iter().map(|service| (service.id(), Some(service))));
        let change = |(id, service): (&str, _)| match (service, hidden) {
            (None, Hidden::Waits) => wanted(id, None, &Stored::default()),
            _ => wanted(id, service, &lists.stored),
        };
        all.into_iter().map(change).collect()
    }

    pub(crate) async fn check_configuration(
        &self,
        services: &[Service],
    ) -> Result<(), CatalogError> {
        let services: Vec<_> = services.iter().cloned().map(Arc::new).collect();
        Ok(self.registry.check(&self.changes_for(&services, Hidden::Waits)).await?)
    }

    pub(crate) fn is_configured(&self, id: &str) -> bool {
        lock(&self.lists).configured.contains_key(id)
    }

    /// Returns the IDs of the configured checks, and of those that stand for a maintenance.
    pub(crate) fn configured_check_ids(&self) -> BTreeSet<String> {
        let services = &lock(&self.lists).configured;
        let checks =
            services.values().flat_map(|it| (0..it.checks.len()).map(|at| it.check_id(at)));
        checks.chain(services.keys().map(|id| format!("{MAINTENANCE_CHECK}{id}"))).collect()
    }

    /// Refuses a check with the ID of a configured one. Consul's clients know a check only by its ID.
    fn refuse_configured_checks(&self, service: &Service) -> Result<(), CatalogError> {
        let lists = lock(&self.lists);
        for check in (0..service.checks.len()).map(|at| service.check_id(at)) {
            let maintained = check.strip_prefix(MAINTENANCE_CHECK);
            let is_owner =
                |it: &Service| maintained == Some(it.id()) || it.find_check(&check).is_some();
            if let Some(owner) = lists.configured.values().find(|it| is_owner(it)) {
                return Err(CatalogError::Invalid(format!(
                    "the configured service {:?} has a check with the ID {check:?}: set another ID",
                    owner.id()
                )));
            }
        }
        Ok(())
    }

    /// Replaces the configured services, and returns the former ones.
    pub(crate) async fn configure(
        &self,
        services: Vec<Service>,
    ) -> Result<Vec<Service>, CatalogError> {
        let services: Vec<_> = services.into_iter().map(Arc::new).collect();
        let _applying = self.applying.lock().await;
        if self.registry.apply(&self.changes_for(&services, Hidden::Runs)).await.is_err() {
            self.registry.apply(&self.changes_for(&services, Hidden::Waits)).await?;
        }
        let former = lock(&self.lists).set_configuration(services);
        for id in former.iter().map(|it| it.id()).filter(|id| self.registry.service(id).is_none()) {
            let mut lists = lock(&self.lists);
            if lists.stored.services.contains_key(id) {
                lists.unfit.insert(id.to_owned());
                self.needs_repair.notify_one();
            }
        }
        self.admit(Vec::new()).await;
        Ok(former.into_iter().map(Arc::unwrap_or_clone).collect())
    }

    /// Adds, replaces or removes a registered service.
    pub(crate) async fn change(
        self: Arc<Self>,
        id: String,
        service: Option<Service>,
    ) -> Result<(), CatalogError> {
        if self.is_configured(&id) {
            return Err(CatalogError::Configured(id));
        }
        if let Some(service) = &service {
            service.validate_registration()?;
            self.refuse_configured_checks(service)?;
        }
        let entry = service.map(|service| Arc::new(Entry::new(service)));
        let mut outcome = lock(&self.waiting).push(id, entry);
        let decided = async {
            loop {
                let turn = tokio::select! {
                    biased;
                    result = &mut outcome => return result,
                    turn = self.disk.turn() => turn,
                };
                // The task goes on when the disk answers, so that memory then agrees with it.
                tokio::spawn(boxed(Arc::clone(&self).commit_waiting(turn)));
            }
        };
        if let Some(Ok(result)) = self.disk.unless_hanging(decided).await {
            return result;
        }
        match lock(&self.waiting).withdraw(outcome) {
            true => Err(CatalogError::Storage(NO_RESPONSE.to_owned())),
            false => Err(CatalogError::OutcomeOpen(NO_RESPONSE.to_owned())),
        }
    }

    async fn commit_waiting(self: Arc<Self>, turn: Turn) {
        if lock(&self.waiting).has_several() {
            sleep(GATHER_TIME).await;
        }
        let group = lock(&self.waiting).take_group(&lock(&self.lists).stored);
        self.commit(turn, group).await;
    }

    /// Stores and applies the edits that are within the limits, and refuses the others.
    async fn commit(&self, mut turn: Turn, group: Vec<Edit>) {
        let group = self.refuse_large_checks(self.refuse_invalid(group));
        let group = self.refuse_oversized(group).await;
        if group.is_empty() {
            return;
        }
        let next = lock(&self.lists).edited(&group);
        let written = turn.write(next).await.map_err(|error| match is_unconfirmed(&error) {
            true => CatalogError::OutcomeOpen(error.to_string()),
            false => CatalogError::Storage(error.to_string()),
        });
        if written.is_ok() {
            self.apply_stored(&group).await;
        }
        group.into_iter().for_each(|edit| edit.finish(written.clone()));
        self.needs_repair.notify_one();
    }

    /// Returns the edits that the list of stored services allows.
    fn refuse_invalid(&self, group: Vec<Edit>) -> Vec<Edit> {
        let Lists { stored, unread, .. } = &*lock(&self.lists);
        let (mut accepted, mut count) = (Vec::new(), stored.services.len());
        for edit in group {
            let checked = match (unread, &edit.entry) {
                (Some(why), _) => Err(CatalogError::Storage(why.clone())),
                _ if stored.services.contains_key(&edit.id) => Ok(()),
                (None, None) => Err(CatalogError::Unknown(edit.id.clone())),
                (None, Some(_)) => {
                    count += 1;
                    check_count(count)
                }
            };
            match checked {
                Ok(()) => accepted.push(edit),
                refusal => edit.finish(refusal),
            }
        }
        accepted
    }

    /// Returns the edits whose checks fit into the limit, or do not grow.
    fn refuse_large_checks(&self, group: Vec<Edit>) -> Vec<Edit> {
        let services = &lock(&self.lists).stored.services;
        let size = |entry: Option<&Arc<Entry>>| entry.map_or(0, |it| it.size_of_checks);
        let used = services.values().map(|it| it.size_of_checks).sum();
        let (mut accepted, mut room) =
            (Vec::new(), (MAX_CHECK_MEBIBYTES << 20).saturating_sub(used));
        for edit in group {
            let growth = size(edit.entry.as_ref()).saturating_sub(size(services.get(&edit.id)));
            if growth <= room {
                room -= growth;
                accepted.push(edit);
            } else {
                edit.finish(Err(CatalogError::Invalid(format!(
                    "the checks of all added services have at most {MAX_CHECK_MEBIBYTES} MiB: \
                     remove services, or shorten the notes, headers and bodies of checks"
                ))));
            }
        }
        accepted
    }

    /// Returns the edits that fit into this member's keys. Earlier ones get the room first.
    async fn refuse_oversized(&self, group: Vec<Edit>) -> Vec<Edit> {
        let next = lock(&self.lists).edited(&group);
        let changes = Vec::from_iter(group.iter().map(|edit| wanted(&edit.id, None, &next)));
        if self.registry.check(&changes).await.is_ok() {
            return group;
        }
        let (mut accepted, mut fitting) = (Vec::new(), Vec::new());
        for (edit, change) in group.into_iter().zip(changes) {
            fitting.push(change);
            match self.registry.check(&fitting).await {
                Ok(()) => accepted.push(edit),
                Err(error) => {
                    fitting.pop();
                    edit.finish(Err(error.into()));
                }
            }
        }
        accepted
    }

    async fn apply_stored(&self, group: &[Edit]) {
        let _applying = self.applying.lock().await;
        let changes = {
            // Edited again, because maintenance may have changed during the write.
            let mut lists = lock(&self.lists);
            lists.stored = lists.edited(group);
            group.iter().for_each(|edit| _ = lists.unfit.remove(&edit.id));
            Vec::from_iter(group.iter().map(|edit| lists.wanted(&edit.id)))
        };
        // Other keys may have taken the room meanwhile. The services are stored, so they wait.
        if let Err(error) = self.registry.apply(&changes).await {
            let mut lists = lock(&self.lists);
            lists.unfit.extend(changes.into_iter().map(|it| it.id));
            lists.limit = error.to_string();
        }
        // A program that restarts and registers again gets the whole time to recover.
        group.iter().for_each(|edit| self.registry.postpone_removal(&edit.id));
    }

    /// Removes each service with a check that has been critical for its `remove_after`. Never
    /// returns.
    pub(crate) async fn remove_critical(&self) {
        loop {
            let ids = self.registry.next_removals().await;
            // The services stay critical meanwhile, so no client gets them.
            if self.remove_due(ids).await.is_err() {
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    async fn remove_due(&self, ids: Vec<String>) -> Result<(), CatalogError> {
        let (is_due, mut registered) =
            (|id: &String| self.registry.is_due_for_removal(id), Vec::new());
        for id in ids.into_iter().filter(is_due) {
            if self.is_configured(&id) {
                self.remove_configured_if_due(&id).await?;
            } else {
                registered.push(id);
            }
        }
        if registered.is_empty() {
            return Ok(());
        }
        let (turn, mut edits) = (self.disk.turn().await, Edits::default());
        // Checked again, because a service may have been registered anew during the wait.
        registered.retain(is_due);
        let outcomes = Vec::from_iter(registered.iter().map(|id| edits.push(id.clone(), None)));
        let group = edits.take_group(&lock(&self.lists).stored);
        self.commit(turn, group).await;
        for (id, mut outcome) in registered.iter().zip(outcomes) {
            // The services outside the group are still due in the next round.
            if let Ok(result) = outcome.try_recv() {
                result?;
                log_removal(id);
            }
        }
        Ok(())
    }

    async fn remove_configured_if_due(&self, id: &str) -> Result<(), CatalogError> {
        let _applying = self.applying.lock().await;
        if !self.registry.is_due_for_removal(id) {
            return Ok(());
        }
        {
            let mut lists = lock(&self.lists);
            lists.configured.remove(id);
            lists.configuration.retain(|service| service.id() != id);
            // A stored service that it has hidden runs if there is room.
            if lists.stored.services.contains_key(id) {
                lists.unfit.insert(id.to_owned());
                self.needs_repair.notify_one();
            }
        }
        self.registry.apply(&[wanted(id, None, &Stored::default())]).await?;
        log_removal(id);
        Ok(())
    }

    /// Starts or ends the maintenance of the whole host, and then stores that.
    pub(crate) async fn set_host_maintenance(
        self: Arc<Self>,
        reason: Option<String>,
    ) -> Result<(), CatalogError> {
        {
            let _applying = self.applying.lock().await;
            self.registry.set_host_maintenance(reason.clone()).await?;
            let mut lists = lock(&self.lists);
            (lists.stored.host_maintenance, lists.overrides_host) = (reason, true);
        }
        self.save().await.map_err(CatalogError::NotStored)
    }

    /// Starts a maintenance with this reason or ends it, and then stores that.
    pub(crate) async fn set_maintenance(
        self: Arc<Self>,
        id: String,
        reason: Option<String>,
    ) -> Result<(), CatalogError> {
        {
            let _applying = self.applying.lock().await;
            let service = self.registry.service(&id);
            if service.is_none() {
                let Lists { stored, unread, .. } = &*lock(&self.lists);
                if !stored.services.contains_key(&id) && !stored.maintenance.contains_key(&id) {
                    return Err(unread
                        .clone()
                        .map_or(CatalogError::Unknown(id), CatalogError::Storage));
                }
            }
            let wanted = Wanted { id: id.clone(), service, maintenance: reason.clone() };
            self.registry.apply(&[wanted]).await?;
            let mut lists = lock(&self.lists);
            if let Some(reason) = reason {
                lists.stored.maintenance.insert(id, reason);
            } else {
                lists.stored.maintenance.remove(&id);
                if lists.unread.is_some() {
                    lists.ended.insert(id);
                }
            }
        }
        self.save().await.map_err(CatalogError::NotStored)
    }

    /// Corrects the error of a report. An unknown ID may be in files that are not read yet.
    pub(crate) fn explain(&self, error: CatalogError) -> CatalogError {
        match (error, &lock(&self.lists).unread) {
            (CatalogError::Unknown(_) | CatalogError::UnknownCheck(_), Some(why)) => {
                CatalogError::Storage(why.clone())
            }
            (error, _) => error,
        }
    }

    /// Writes what the files lack. After an error, [`repair`](Self::repair) tries again.
    pub(crate) async fn save(self: Arc<Self>) -> Result<(), String> {
        let mut saved = None;
        if let Some(mut turn) = self.disk.unless_hanging(self.disk.turn()).await {
            let sources = Arc::clone(&self);
            let write = tokio::spawn(boxed(async move { sources.write(&mut turn).await }));
            saved = self.disk.unless_hanging(write).await.and_then(Result::ok);
        }
        let saved = saved.unwrap_or_else(|| Err(NO_RESPONSE.to_owned()));
        saved.inspect_err(|_| self.needs_repair.notify_one())
    }

    async fn write(&self, turn: &mut Turn) -> Result<(), String> {
        let stored = {
            let lists = lock(&self.lists);
            lists.unread.clone().map_or_else(|| Ok(lists.stored.clone()), Err)?
        };
        let written = turn.write(stored).await.map_err(|error| error.to_string());
        let before = std::mem::replace(&mut lock(&self.lists).unwritten, written.clone().err());
        match (&written, before) {
            (Err(why), None) => {
                tracing::error!(target: LOG_TARGET, "changes of services are not stored yet: {why}");
            }
            (Ok(()), Some(_)) => {
                tracing::info!(target: LOG_TARGET, "all changes of services are stored now");
            }
            _ => {}
        }
        written
    }

    /// Reads the files unless that is done, and runs their services.
    pub(crate) async fn restore(&self) {
        let mut turn = self.disk.turn().await;
        if lock(&self.lists).unread.is_none() {
            return;
        }
        let (mut stored, damage) = match turn.read().await {
            Ok(read) => read,
            Err(error) => {
                if lock(&self.lists).unread.replace(error.to_string()) != Some(error.to_string()) {
                    tracing::error!(
                        target: LOG_TARGET,
                        "the stored services are not restored yet: {error}"
                    );
                }
                return;
            }
        };
        let _applying = self.applying.lock().await;
        let (configuration, host_maintenance) = {
            let mut lists = lock(&self.lists);
            stored.maintenance.retain(|id, _| !lists.ended.contains(id));
            stored.maintenance.append(&mut lists.stored.maintenance);
            if lists.overrides_host {
                stored.host_maintenance = lists.stored.host_maintenance.take();
            }
            let is_shown = |id: &&String| !lists.configured.contains_key(*id);
            lists.unfit = stored.services.keys().filter(is_shown).cloned().collect();
            (lists.stored, lists.damage, lists.unread) = (stored, damage, None);
            (lists.configuration.clone(), lists.stored.host_maintenance.clone())
        };
        // This fails only if the node has stopped.
        let _ = self.registry.set_host_maintenance(host_maintenance).await;
        // The configuration gets its room first. `configure` reports if it has none.
        self.admit(self.changes_for(&configuration, Hidden::Waits)).await;
        self.registry.reports.end_restore();
        self.problems()
            .iter()
            .for_each(|it| tracing::error!(target: LOG_TARGET, "{}", it.escape_debug()));
    }

    /// Runs as many of the unfit services as the limits allow, the smallest first. They are
    /// published in one write with `changes`, so that no member sees only a part after a restart.
    async fn admit(&self, mut changes: Vec<Wanted>) {
        let mut waiting: Vec<Wanted> = {
            let lists = lock(&self.lists);
            lists.unfit.iter().map(|id| lists.wanted(id)).collect()
        };
        let size = |it: &Service| encode_plain(it).len() + it.id().len();
        waiting.sort_by_cached_key(|wanted| wanted.service.as_deref().map(size));
        if self.registry.check(&changes).await.is_err() {
            changes.clear();
        }
        let (mut fitting, mut step) = (changes.len(), waiting.len());
        changes.append(&mut waiting);
        while step > 0 {
            match self.registry.check(&changes[..fitting + step]).await {
                Ok(()) => fitting += step,
                Err(error) => {
                    lock(&self.lists).limit = error.to_string();
                    step /= 2;
                }
            }
            step = step.min(changes.len() - fitting);
        }
        changes.truncate(fitting);
        let applied = self.registry.apply(&changes).await;
        let mut lists = lock(&self.lists);
        match applied {
            Ok(()) => changes.iter().for_each(|wanted| _ = lists.unfit.remove(&wanted.id)),
            Err(error) => lists.limit = error.to_string(),
        }
    }

    /// Makes the files and the running services agree with the lists. Never returns.
    pub(crate) async fn repair(&self) {
        loop {
            {
                let _applying = self.applying.lock().await;
                self.admit(Vec::new()).await;
            }
            let is_written = self.write(&mut self.disk.turn().await).await.is_ok();
            if is_written && lock(&self.lists).unfit.is_empty() {
                self.needs_repair.notified().await;
            } else {
                let _ = timeout(RETRY_PAUSE, self.needs_repair.notified()).await;
                self.restore().await;
            }
        }
    }

    pub(crate) fn problems(&self) -> Vec<String> {
        let lists = lock(&self.lists);
        let unwritten =
            self.disk.is_hanging().then_some(NO_RESPONSE).or(lists.unwritten.as_deref());
        let mut problems = Vec::from_iter(match (&lists.unread, unwritten) {
            (Some(why), _) => Some(format!("the stored services are not restored yet: {why}")),
            (None, why) => why.map(|why| format!("changes of services are not stored yet: {why}")),
        });
        problems.extend_from_slice(&lists.damage);
        for (id, entry) in &lists.stored.services {
            let why = match &entry.service {
                Err(why) => why,
                Ok(_) if lists.unfit.contains(id) => &lists.limit,
                Ok(_) => continue,
            };
            if !lists.configured.contains_key(id) {
                problems.push(format!("the stored service {id:?} does not run: {why}"));
            }
        }
        problems
    }
}
