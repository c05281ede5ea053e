//! The configured and the stored services, and how far the files and the registry lag behind.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::local::edits::Edit;
use crate::local::registry::Wanted;
use crate::local::storage::Stored;
use crate::service::Service;

#[derive(Default)]
pub(super) struct Lists {
    /// As it was given.
    pub(super) configuration: Vec<Arc<Service>>,
    pub(super) configured: BTreeMap<String, Arc<Service>>,
    pub(super) stored: Stored,
    /// Why the files are not read yet. They must not be overwritten then.
    pub(super) unread: Option<String>,
    /// The maintenance that was ended meanwhile, and so overrides the files.
    pub(super) ended: BTreeSet<String>,
    /// Whether the maintenance of the host was started or ended meanwhile.
    pub(super) overrides_host: bool,
    /// Why the files lack a change of maintenance.
    pub(super) unwritten: Option<String>,
    pub(super) damage: Vec<String>,
    /// The stored services that do not run because of a size limit, and that limit.
    pub(super) unfit: BTreeSet<String>,
    pub(super) limit: String,
}

impl Lists {
    pub(super) fn set_configuration(&mut self, services: Vec<Arc<Service>>) -> Vec<Arc<Service>> {
        self.configured = services.iter().map(|it| (it.id().to_owned(), Arc::clone(it))).collect();
        self.unfit.retain(|id| !self.configured.contains_key(id));
        std::mem::replace(&mut self.configuration, services)
    }

    /// Adds, replaces or removes registered services in a copy of the stored ones.
    pub(super) fn edited(&self, edits: &[Edit]) -> Stored {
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
            // That one is still in maintenance if it returns to the configuration first.
            if !is_replaced && !self.configured.contains_key(id) {
                stored.maintenance.remove(id);
            }
        }
        stored
    }

    /// A configured service hides a stored one with its ID.
    pub(super) fn wanted(&self, id: &str) -> Wanted {
        wanted(id, self.configured.get(id), &self.stored)
    }
}

pub(super) fn wanted(id: &str, configured: Option<&Arc<Service>>, stored: &Stored) -> Wanted {
    let registered = || stored.services.get(id)?.service.as_ref().ok();
    let service = configured.or_else(registered).cloned();
    Wanted { id: id.to_owned(), service, maintenance: stored.maintenance.get(id).cloned() }
}
