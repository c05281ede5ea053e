//! The methods of [`Catalog`] that find the instances of all members.

use std::collections::BTreeMap;
use std::sync::Arc;

use swim_cluster::diagnostics::Impairment;

use super::Catalog;
use crate::instance::{Instance, InstanceInfo};
use crate::view::selection::{Omission, Policy, Selection};
use crate::view::watch::Watch;

/// # The instances of all members
impl Catalog {
    /// Returns the instances of a service on live members, healthy or not, sorted by member and ID.
    /// Each call decodes them, so [`watch`](Self::watch) is better than frequent calls.
    ///
    /// Instances with a host name or without a port are left out. [`infos`](Self::infos) has them.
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

    /// Returns the healthy instances of a service that clients of DNS get: those with the best
    /// [priority](crate::Service::set_priority), chosen by the [`Policy`].
    pub fn choose(&self, service: &str) -> Vec<Arc<Instance>> {
        let candidates = self.index().candidates(&service.to_ascii_lowercase());
        let selection = Selection { needs_ip: true, needs_port: true, ..Selection::HEALTHY };
        let chosen = candidates.choose(&selection);
        chosen.into_iter().filter_map(|it| it.as_published().instance()).map(Arc::new).collect()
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
            candidates.choose_and_report(&Selection::HEALTHY, |listing, omission| {
                if let Omission::Avoided(impairment) = omission {
                    let InstanceInfo { member, id, .. } = listing.info();
                    avoided.insert((member, id), impairment);
                }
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
            return stale.into_keys().collect();
        }
        let listings = self.listings(service).filter(|it| stale.contains_key(it.member()));
        let mut members: Vec<String> = listings.map(|it| it.member().to_owned()).collect();
        members.dedup();
        members
    }
}
