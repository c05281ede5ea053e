//! [`Hosts`]: the hosts of one service with their health, as the agent has them at one moment.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use swim_admin::routes::services::ServicesBody;
use swim_catalog::internal::deploy::{DeployRecord, MISSED_DEPLOY, MarkState};
use swim_catalog::{InstanceInfo, Status};

use super::order::{Health, Rank, Ranks};
use super::records::{Scope, marks, records};
use crate::client::Client;
use crate::output::failure::Failure;
use crate::output::printable;

/// A member with an instance, a mark or a record of the service. It may be dead, or have left.
#[derive(Debug, Default)]
pub(crate) struct Host {
    has_instance: bool,
    has_mark: bool,
    rank: Rank,
    /// Why it is critical, or which deploy has failed there. It is escaped.
    pub(crate) failure: Option<String>,
    /// The reason of an instance in maintenance, unless a step runs. It may be empty.
    pub(crate) maintenance: Option<String>,
    pub(crate) record: Option<DeployRecord>,
}

impl Host {
    /// Returns false if it has only a handler, which all hosts of a fleet may have.
    pub(crate) fn has_service(&self) -> bool {
        self.has_instance || self.has_mark
    }

    pub(crate) fn is_healthy(&self) -> bool {
        self.rank.health >= Health::Warning
    }

    pub(crate) fn has_failed_deploy(&self) -> bool {
        self.rank.health == Health::FailedDeploy
    }

    /// Returns what is wrong with a live host whose step has succeeded.
    pub(crate) fn breakage(&self) -> Option<String> {
        let is_gone = !self.has_service();
        self.failure.clone().or_else(|| is_gone.then(|| "its instance has gone".to_owned()))
    }

    fn add(&mut self, instance: &InstanceInfo) {
        let health = match instance.status {
            Status::Passing => Health::Passing,
            Status::Warning => Health::Warning,
            _ => Health::Unhealthy,
        };
        let rank = Rank { health, priority: Reverse(instance.priority()), weight: instance.weight };
        (self.has_instance, self.rank) = (true, self.rank.max(rank));
        if instance.status == Status::Critical {
            let reason = instance.reason.as_deref().unwrap_or("a check fails");
            self.failure = Some(format!("critical: {}", printable(reason)));
        }
        if instance.status == Status::Maintenance {
            let reason = instance.reason.clone().unwrap_or_default();
            // The instances may be listed with the mark of a step that has just ended.
            if reason != MISSED_DEPLOY && MarkState::from(reason.clone()) != MarkState::Running {
                self.maintenance = Some(reason);
            }
        }
    }
}

pub(crate) struct Hosts {
    pub(crate) all: BTreeMap<String, Host>,
    /// Whether the agent may lack a part of its cluster.
    pub(crate) is_in_doubt: bool,
    /// The hosts whose latest state does not arrive.
    pub(crate) stale: Vec<String>,
}

impl Hosts {
    pub(crate) fn read(client: &Client, service: &str) -> Result<Self, Failure> {
        let (service, mut all) = (service.to_ascii_lowercase(), BTreeMap::<String, Host>::new());
        let scope = Scope { service: Some(&service), member: None };
        for it in records(client, scope)? {
            all.entry(it.member).or_default().record = Some(it.value);
        }
        let marks = marks(client, scope)?;
        let body: ServicesBody = client.get("/v1/services", &[("name", service)])?.parse()?;
        for it in body.instances.iter().chain(&body.other_instances).chain(&body.on_dead_members) {
            all.entry(it.instance.member.clone()).or_default().add(&it.instance);
        }
        for mark in marks {
            let host = all.entry(mark.member.clone()).or_default();
            host.has_mark = true;
            if mark.value.state != MarkState::Running {
                (host.rank.health, host.failure) = (Health::FailedDeploy, Some(mark.text()));
            }
        }
        let is_in_doubt = !body.synced
            || !body.awaited_members.is_empty()
            || body.stale && body.stale_members.is_empty();
        Ok(Self { all, is_in_doubt, stale: body.stale_members })
    }

    pub(crate) fn ranks(&self) -> Ranks {
        self.all.iter().map(|(name, host)| (name.clone(), host.rank)).collect()
    }
}
