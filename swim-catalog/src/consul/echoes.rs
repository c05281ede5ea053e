//! Keeps the fields of a registration that have no effect in swim, for `agent/services`.
//!
//! Nomad and Ansible register a service again whenever it reads back differently. The fields are
//! only in memory, so these clients do that once after a restart of the agent.

use std::collections::HashMap;
use std::sync::Mutex;

use swim_cluster::internal::lock;

use crate::catalog::Catalog;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Echo {
    /// `EnableTagOverride`. Only a write to the catalog of Consul's servers overrides tags.
    pub(super) tag_override: bool,
    /// `Weights.Warning`, if it differs from the weight.
    pub(super) warning_weight: Option<u16>,
}

/// By the ID of the service.
#[derive(Default)]
pub(super) struct Echoes(Mutex<HashMap<String, Echo>>);

impl Echoes {
    pub(super) fn get(&self, id: &str) -> Echo {
        lock(&self.0).get(id).copied().unwrap_or_default()
    }

    pub(super) fn set(&self, id: &str, echo: Echo, catalog: &Catalog) {
        let mut all = lock(&self.0);
        if echo == Echo::default() {
            all.remove(id);
            return;
        }
        // Services also disappear without a request to this API.
        if all.len() == all.capacity() {
            all.retain(|id, _| catalog.own_service(id).is_some());
        }
        all.insert(id.to_owned(), echo);
    }
}
