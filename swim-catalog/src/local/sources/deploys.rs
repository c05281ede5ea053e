//! Changes the marks and the records of rolling deploys. Services are named in lower case.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use swim_cluster::internal::lock;
use swim_cluster::kv::KvError;

use super::Sources;
use super::lists::Draining;
use crate::deploy_record::DeployRecord;
use crate::error::CatalogError;
use crate::local::storage::Mark;

impl Sources {
    /// Reserves a service for one step of a deploy. Returns false if it is reserved already.
    pub(crate) fn reserve_for_deploy(&self, service: &str) -> bool {
        lock(&self.lists).deploying.insert(service.to_owned())
    }

    pub(crate) fn release_from_deploy(&self, service: &str) {
        debug_assert!(
            lock(&self.lists).deploying.contains(service),
            "only a reserved service is released"
        );
        lock(&self.lists).deploying.remove(service);
    }

    /// Notes that the step of this run must not begin its command.
    pub(crate) fn cancel_run(&self, service: &str, run: u64) {
        let mut lists = lock(&self.lists);
        if lists.stored.records.contains_key(service) {
            lists.cancelled_runs.insert(service.to_owned(), run);
        }
    }

    pub(crate) fn is_cancelled(&self, service: &str, run: u64) -> bool {
        lock(&self.lists).cancelled_runs.get(service) == Some(&run)
    }

    /// Returns the mark and the record of a service.
    ///
    /// # Errors
    /// The files are not read yet, and may have them.
    pub(crate) fn deploy(
        &self,
        service: &str,
    ) -> Result<(Option<Mark>, Option<DeployRecord>), CatalogError> {
        let lists = lock(&self.lists);
        if let Some(why) = &lists.unread {
            return Err(CatalogError::Storage(why.clone()));
        }
        Ok((lists.stored.marks.get(service).cloned(), lists.stored.records.get(service).cloned()))
    }

    /// Changes the mark and the record of a service, publishes both with its instances in one
    /// write, and then stores them. The change applies despite an error.
    pub(crate) async fn change_deploy(
        self: Arc<Self>,
        service: String,
        change: impl FnOnce(&mut Option<Mark>, &mut DeployRecord),
    ) -> Result<(), CatalogError> {
        let published = {
            let _applying = self.applying.lock().await;
            {
                let mut lists = lock(&self.lists);
                debug_assert!(lists.unread.is_none(), "no deploy begins before the files are read");
                let mut mark = lists.stored.marks.remove(&service);
                let mut record = lists.stored.records.remove(&service).unwrap_or_default();
                change(&mut mark, &mut record);
                lists.stored.marks.extend(mark.map(|it| (service.clone(), it)));
                lists.stored.records.insert(service.clone(), record);
                lists.follow_handlers();
            }
            self.publish_deploys(&[service].into()).await
        };
        // The node may have stopped, and the next start must still know how the step has ended.
        self.save().await.map_err(CatalogError::NotStored)?;
        Ok(published?)
    }

    /// Replaces the draining handlers. A service without one loses its record. If it has no
    /// instance either, it loses its mark too, because no deploy could end that.
    pub(crate) async fn set_draining(self: Arc<Self>, draining: BTreeMap<String, Draining>) {
        {
            let _applying = self.applying.lock().await;
            let changed = {
                let mut lists = lock(&self.lists);
                lists.draining = Some(draining);
                let mut changed = lists.follow_handlers();
                changed.extend(lists.end_orphaned_marks());
                changed
            };
            if changed.is_empty() {
                return;
            }
            // This fails only if the node has stopped.
            let _ = self.publish_deploys(&changed).await;
        }
        // The catalog logs a disk that fails, and tries again.
        let _ = self.save().await;
    }

    /// Gives the marks and records of these services to the next write of instances.
    pub(super) async fn stage_deploys(&self, services: &BTreeSet<String>) {
        for service in services {
            let (mark, record) = {
                let stored = &lock(&self.lists).stored;
                let mark = stored.marks.get(service).map(Mark::to_published);
                (mark, stored.records.get(service).cloned())
            };
            self.registry.stage_deploy(service, mark, record).await;
        }
    }

    async fn publish_deploys(&self, services: &BTreeSet<String>) -> Result<(), KvError> {
        self.stage_deploys(services).await;
        self.registry.publish_services(services).await
    }

    /// Ends the mark that covers this ID, unless its deploy still runs. A service without an
    /// instance is selected by its name. Returns true if a mark has ended.
    pub(super) async fn end_failed_deploy(&self, id: &str) -> Result<bool, CatalogError> {
        let service = {
            let mut lists = lock(&self.lists);
            let instance = lists.wanted(id).service;
            let service = instance.as_ref().map_or(id, |it| &it.name).to_ascii_lowercase();
            if lists.deploying.contains(&service) || lists.stored.marks.remove(&service).is_none() {
                return Ok(false);
            }
            service
        };
        self.publish_deploys(&[service].into()).await?;
        Ok(true)
    }
}
