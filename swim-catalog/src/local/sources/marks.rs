//! Starts and ends the marks of rolling deploys.

use std::sync::Arc;

use swim_cluster::internal::lock;

use super::Sources;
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

    /// # Errors
    /// The files are not read yet, and may have a mark.
    pub(crate) fn mark(&self, service: &str) -> Result<Option<Mark>, CatalogError> {
        let lists = lock(&self.lists);
        match &lists.unread {
            Some(why) => Err(CatalogError::Storage(why.clone())),
            None => Ok(lists.stored.marks.get(service).cloned()),
        }
    }

    /// Sets or ends the mark of a service, and then stores that. While the deploy `is_running`, the
    /// reason of the mark is only stored.
    pub(crate) async fn set_mark(
        self: Arc<Self>,
        service: String,
        mark: Option<Mark>,
        is_running: bool,
    ) -> Result<(), CatalogError> {
        let published = {
            let _applying = self.applying.lock().await;
            debug_assert!(
                lock(&self.lists).unread.is_none(),
                "no deploy begins before the files are read"
            );
            let shown = mark.as_ref().map(|it| it.to_published(is_running));
            let reason = shown.as_ref().map(|it| it.reason.clone());
            let published = self.registry.set_mark(&service, reason).await;
            self.registry.publish_mark(&service, shown).await;
            debug_assert_eq!(
                self.registry.has_mark(&service),
                mark.is_some(),
                "a mark applies even if it cannot be published"
            );
            // The node may have stopped, and the next start must still know how the step has ended.
            let marks = &mut lock(&self.lists).stored.marks;
            match mark {
                Some(mark) => marks.insert(service, mark),
                None => marks.remove(&service),
            };
            debug_assert!(self.registry.has_only_stored_marks(marks), "the copies of a mark agree");
            published
        };
        self.save().await.map_err(CatalogError::NotStored)?;
        Ok(published?)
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
        self.registry.set_mark(&service, None).await?;
        self.registry.publish_mark(&service, None).await;
        debug_assert!(
            self.registry.has_only_stored_marks(&lock(&self.lists).stored.marks),
            "the copies of a mark end together"
        );
        Ok(true)
    }
}
