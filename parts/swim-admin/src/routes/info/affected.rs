//! Finds the members and services that the problems of a cluster are about.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::MemberState;

use super::MAX_NAMES;
use crate::Admin;

/// The members and services that are in trouble.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Affected {
    pub dead_members: Names,
    pub suspect_members: Names,
    /// Services whose instances are all on dead members.
    pub lost_services: Names,
    /// Services with a failing check on a live member.
    pub failing_services: Names,
    /// Services whose instances are all starting or in maintenance.
    pub unavailable_services: Names,
    /// Services with a check that warns on a live member.
    pub warning_services: Names,
    /// Services that a failed deploy keeps out on a live member.
    pub failed_deploys: Names,
    /// Services with a live host that has missed a deploy.
    #[serde(default)]
    pub missed_deploys: Names,
}

/// Some members or services.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Names {
    pub count: usize,
    /// The first of their names, at most 16.
    pub names: Vec<String>,
}

impl Names {
    fn add(&mut self, name: &str) {
        self.count += 1;
        self.names.insert(self.names.partition_point(|it| it.as_str() < name), name.to_owned());
        self.names.truncate(MAX_NAMES);
    }
}

/// Returns the affected members and services. O(n) in all members and instances.
pub(super) fn find(admin: &Admin) -> Affected {
    let mut affected = Affected::default();
    let members = admin.node.members();
    let members = members.views();
    for member in members.iter().chain(members.failed()) {
        match member.state() {
            MemberState::Dead => affected.dead_members.add(member.name()),
            MemberState::Suspect => affected.suspect_members.add(member.name()),
            _ => {}
        }
    }
    #[cfg(feature = "catalog")]
    if let Some(catalog) = &admin.catalog {
        add_services(catalog, &mut affected);
        catalog.failed_deploys().iter().for_each(|service| affected.failed_deploys.add(service));
        catalog.missed_deploys().iter().for_each(|service| affected.missed_deploys.add(service));
    }
    affected
}

#[cfg(feature = "catalog")]
fn add_services(catalog: &swim_catalog::Catalog, affected: &mut Affected) {
    for (service, instances) in catalog.listings(None).by_service() {
        if instances.iter().any(|it| it.status() == swim_catalog::Status::Critical) {
            affected.failing_services.add(&service);
        } else if !instances.iter().any(|it| it.is_healthy()) {
            affected.unavailable_services.add(&service);
        }
        if instances.iter().any(|it| it.status() == swim_catalog::Status::Warning) {
            affected.warning_services.add(&service);
        }
    }
    let mut last = String::new();
    for instance in catalog.lost_listings(None) {
        if instance.service() != last {
            instance.service().clone_into(&mut last);
            affected.lost_services.add(&last);
        }
    }
}
