//! The methods of [`Catalog`] for rolling deploys. They are not part of the public API.

pub(crate) mod drain;
mod other_hosts;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use swim_cluster::MemberState;

use super::Catalog;
use crate::deploy_record::{DeployRecord, Outcome, StepFailure, Target, Update};
use crate::local::sources::Draining;
use crate::published_mark::{MarkState, PublishedMark};
use drain::DrainRefusal;

/// The version that a step installs, and its sender.
#[derive(Debug, Clone, Default)]
pub struct Change {
    /// The number of the run. It and the version are `None` for a step of `swim query`.
    pub run: Option<u64>,
    /// The version for the record.
    pub version: Option<String>,
    /// `USER@MEMBER`, or the member that has sent the query.
    pub by: String,
}

/// The record of one service on one member.
#[derive(Debug, Clone)]
pub struct HostDeploy {
    /// In lower case.
    pub service: String,
    /// The name of the host.
    pub member: String,
    /// Its state as a member.
    pub state: MemberState,
    /// As the host has published it.
    pub record: DeployRecord,
    /// Set while a deploy keeps the service out there.
    pub mark: Option<PublishedMark>,
    /// The version of a finished deploy that the host has missed.
    pub missed: Option<String>,
}

fn millis(time: Duration) -> u64 {
    time.as_millis() as u64
}

impl Change {
    fn apply(self, record: &mut DeployRecord, outcome: Outcome) {
        let at = millis(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default());
        let Self { run, version, by } = self;
        record.begin_update(Update { version, before: None, at, by, outcome }, run);
    }
}

#[doc(hidden)]
impl Catalog {
    /// Sets the draining handlers of this member, by service in lower case.
    pub async fn set_draining(&self, draining: BTreeMap<String, Draining>) {
        let set = self.complete(|sources| async move {
            sources.set_draining(draining).await;
            Ok(())
        });
        // An error means that the catalog has ended.
        let _ = set.await;
    }

    /// Stores the version of a service that was updated in another way.
    ///
    /// # Errors
    /// Says why it is not stored.
    pub async fn record_version(&self, service: &str, change: Change) -> Result<(), String> {
        let sources = &self.0.sources;
        if change.run <= Some(self.own_record(service)?.run) {
            return Err(DrainRefusal::OlderRun.to_string());
        }
        if !sources.reserve_for_deploy(service) {
            return Err(DrainRefusal::Deploying.to_string());
        }
        let stored = self.change_record(service, |it| change.apply(it, Outcome::Recorded)).await;
        sources.release_from_deploy(service);
        stored
    }

    /// Stores the target of a finished run, unless this host has a higher one.
    ///
    /// # Errors
    /// Says why it is not stored.
    pub async fn set_target(&self, service: &str, target: Target) -> Result<(), String> {
        self.own_record(service)?;
        let set = |record: &mut DeployRecord| {
            if record.target.as_ref().is_none_or(|it| it.run < target.run) {
                record.target = Some(target);
            }
        };
        self.change_record(service, set).await
    }

    /// Ends the step of a run that has stopped, unless its command has begun. If the step has
    /// succeeded, and the service has broken since, it counts as failed from now on.
    ///
    /// # Errors
    /// Says why that is not stored.
    pub async fn stop_run(&self, service: &str, run: u64) -> Result<(), String> {
        let registry = &self.0.sources.registry;
        self.0.sources.cancel_run(service, run);
        let failure = match registry.critical_check(service) {
            Some(it) => Some(StepFailure { why: "critical after its step".to_owned(), ..it }),
            None if registry.has_instance(service) => None,
            None => Some(StepFailure::new("its instance has gone after its step")),
        };
        self.own_record(service)?;
        let stop = move |record: &mut DeployRecord| {
            if let Some(step) = record.step.as_mut().filter(|it| it.run == Some(run)) {
                step.is_last = true;
            }
            let update = record.update.as_mut().filter(|it| it.outcome == Outcome::Ok);
            if let (Some(update), Some(failure)) = (update.filter(|_| record.run == run), failure) {
                update.outcome = Outcome::Failed(failure);
            }
        };
        self.change_record(service, stop).await
    }

    fn own_record(&self, service: &str) -> Result<DeployRecord, String> {
        let (_, record) = self.0.sources.deploy(service).map_err(|error| error.to_string())?;
        record.ok_or_else(|| "it has no handler that drains the service".to_owned())
    }

    async fn change_record(
        &self,
        service: &str,
        change: impl FnOnce(&mut DeployRecord) + Send + 'static,
    ) -> Result<(), String> {
        let changed = self.complete(|it| it.change_deploy(service.to_owned(), |_, it| change(it)));
        changed.await.map_err(|error| error.to_string())
    }

    /// Returns the records of one service or of all, sorted by service and member. O(n) in the
    /// members.
    pub fn deploys(&self, service: Option<&str>) -> Vec<HostDeploy> {
        let service = service.map(str::to_ascii_lowercase);
        let prefix = DeployRecord::key(service.as_deref().unwrap_or_default());
        let (members, copies) = (self.node().members(), self.node().kv().all());
        let mut all = Vec::new();
        for (member, keys) in copies.iter() {
            let state = members.views().get_any(member).map_or(MemberState::Left, |it| it.state());
            for (key, value) in keys.prefix(&prefix) {
                let name = &key[DeployRecord::PREFIX.len()..];
                let is_selected = service.as_ref().is_none_or(|it| it == name);
                let Some(record) = DeployRecord::decode(value).filter(|_| is_selected) else {
                    continue;
                };
                let target = self.index().missed_deploys.target(name).cloned();
                all.push(HostDeploy {
                    service: name.to_owned(),
                    member: member.to_owned(),
                    state,
                    mark: keys.get(&PublishedMark::key(name)).and_then(PublishedMark::decode),
                    missed: target.filter(|it| record.has_missed(member, it)).map(|it| it.version),
                    record,
                });
            }
        }
        all.sort_by(|a, b| a.service.cmp(&b.service));
        all
    }

    /// Counts the versions on the live hosts of each service that this member has a record of. All
    /// unknown ones count as one.
    pub fn count_versions(&self) -> BTreeMap<String, usize> {
        let copies = self.node().kv().all();
        let own = copies.of(self.node().name()).into_iter();
        let services = own.flat_map(|keys| keys.prefix(DeployRecord::PREFIX));
        let index = self.index();
        let count = |(key, _): (&str, _)| {
            let service = &key[DeployRecord::PREFIX.len()..];
            (
                service.to_owned(),
                index.missed_deploys.count_versions(service, &index.instances(service)),
            )
        };
        services.map(count).collect()
    }

    /// Returns the services that a failed deploy keeps out on a live member. O(n) in the members.
    pub fn failed_deploys(&self) -> BTreeSet<String> {
        self.hosts_of_failed_deploys().into_iter().map(|(service, _)| service).collect()
    }

    /// Like [`failed_deploys`](Self::failed_deploys), with the member after each service.
    pub fn hosts_of_failed_deploys(&self) -> BTreeSet<(String, String)> {
        let (members, copies) = (self.node().members(), self.node().kv().all());
        let is_live = |name| members.views().get(name).is_some_and(|it| it.state().is_live());
        let live = copies.iter().filter(|(member, _)| is_live(*member));
        let mut failed = BTreeSet::new();
        for (member, keys) in live {
            for (key, value) in keys.prefix(PublishedMark::PREFIX) {
                if PublishedMark::decode(value).is_some_and(|it| it.state != MarkState::Running) {
                    failed
                        .insert((key[PublishedMark::PREFIX.len()..].to_owned(), member.to_owned()));
                }
            }
        }
        failed
    }

    /// Returns the services with a live host that has missed a deploy.
    pub fn missed_deploys(&self) -> Vec<String> {
        self.index().missed_deploys.services().cloned().collect()
    }
}
