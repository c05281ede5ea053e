//! The methods of [`Registry`] for a step of a rolling deploy. Services are named in lower case.

use std::collections::{BTreeMap, BTreeSet};

use swim_cluster::internal::lock;
use swim_cluster::kv::KvError;

use super::Registry;
use crate::deploy_record::{DeployRecord, StepFailure};
use crate::local::monitor::Monitor;
use crate::local::running::Running;
use crate::published_mark::PublishedMark;
use crate::status::Status;

/// The checks that must have a new result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Awaited {
    All,
    /// A TTL check passes until its time is over.
    WithoutTtl,
}

/// An instance before the command of a deploy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Former {
    /// A deploy never removes it, because it would not register again.
    Configured,
    Critical,
    Other,
}

fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("its keys are text")
}

/// Returns true if the check would remove its instance in time. An application that has ended sends
/// no report, and its TTL can outlast the step.
fn is_expiring(monitor: &Monitor) -> bool {
    match monitor.last_result() {
        Some(_) => monitor.removal_time().is_some(),
        None => monitor.plan.ttl().is_some() && monitor.plan.timing.remove_after.is_some(),
    }
}

impl Running {
    /// Describes the first of the selected checks with a problem.
    fn find_problem(
        &self,
        problem: impl Fn(&Monitor) -> Option<&'static str>,
    ) -> Option<StepFailure> {
        self.monitors.iter().find_map(|monitor| {
            let (problem, id) = (problem(monitor)?, self.service.id());
            let name = monitor.plan.labels.name.as_deref().unwrap_or(monitor.plan.kind());
            let has_output = monitor.last_result().is_some() || !monitor.status().is_healthy();
            let cause = if has_output { self.published_cause(monitor) } else { String::new() };
            Some(StepFailure { why: format!("the check {name:.50} of {id:.50} {problem}"), cause })
        })
    }

    fn obstacle(&self, awaited: Awaited) -> Option<StepFailure> {
        self.find_problem(|monitor| match monitor.last_result() {
            None if awaited == Awaited::WithoutTtl && monitor.plan.ttl().is_some() => None,
            None => Some("has no new result"),
            Some(result) if !result.is_healthy() || !monitor.status().is_healthy() => Some("fails"),
            Some(_) => None,
        })
    }
}

impl Registry {
    /// Sets or ends the mark on all present and future instances of a service. The next write of
    /// instances also has the keys of the mark and of the record.
    pub(crate) async fn stage_deploy(
        &self,
        service: &str,
        mark: Option<PublishedMark>,
        record: Option<DeployRecord>,
    ) {
        let mut publisher = self.publisher.lock().await;
        publisher.stage(PublishedMark::key(service), mark.as_ref().map(encode));
        publisher.stage(DeployRecord::key(service), record.as_ref().map(encode));
        let (mut running, state) = (lock(&self.running), mark.map(|it| it.state));
        match state.clone() {
            Some(state) => lock(&self.marks).insert(service.to_owned(), state),
            None => lock(&self.marks).remove(service),
        };
        for instance in running.values_mut().filter(|it| it.is_of(service) && it.mark != state) {
            instance.mark.clone_from(&state);
            instance.postpone_removal();
        }
        self.outdated.removals.notify_one();
    }

    /// Publishes the instances of these services, and the staged keys.
    pub(crate) async fn publish_services(
        &self,
        services: &BTreeSet<String>,
    ) -> Result<(), KvError> {
        if services.is_empty() {
            return Ok(());
        }
        let mut publisher = self.publisher.lock().await;
        let ids = {
            let running = lock(&self.running);
            let is_selected =
                |it: &Running| services.contains(&it.service.name.to_ascii_lowercase());
            running.iter().filter(|(_, it)| is_selected(it)).map(|(id, _)| id.clone()).collect()
        };
        publisher.write(&self.updates(Some(ids))).await
    }

    /// Returns true if clients would get an instance of the service without its mark.
    pub(crate) fn is_healthy_without_mark(&self, service: &str) -> bool {
        let (host, running) = (self.host_maintenance(), lock(&self.running));
        let mut instances = running.values().filter(|it| it.is_of(service));
        host.is_none()
            && instances.any(|it| {
                it.maintenance.is_none() && it.monitors.iter().all(|it| it.status().is_healthy())
            })
    }

    /// Runs the awaited checks of a service at once, and discards the runs that are under way.
    pub(crate) fn restart_checks(&self, service: &str, awaited: Awaited) {
        self.restart_selected(service, |it| awaited == Awaited::All || it.plan.ttl().is_none());
    }

    /// Lets the checks of a service run each second until they are healthy. It lasts for a moment.
    pub(crate) fn hurry_checks(&self, service: &str) {
        // A check that was not hurried, as that of a new instance, may sleep for its whole
        // interval.
        self.restart_selected(service, |it| !it.hurry() && it.needs_repeat());
    }

    fn restart_selected(&self, service: &str, is_selected: impl Fn(&Monitor) -> bool) {
        for (id, instance) in lock(&self.running).iter_mut().filter(|(_, it)| it.is_of(service)) {
            for monitor in instance.monitors.iter_mut().filter(|it| is_selected(it)) {
                if let Some(restarted) = monitor.restarted() {
                    *monitor = restarted;
                    self.start(id, monitor);
                }
            }
        }
    }

    /// Returns why the service has not been healthy since [`restart_checks`](Self::restart_checks).
    pub(crate) fn obstacle(&self, service: &str, awaited: Awaited) -> Option<StepFailure> {
        let running = lock(&self.running);
        let mut instances = running.values().filter(|it| it.is_of(service)).peekable();
        if instances.peek().is_none() {
            return Some(StepFailure::new("the service has no instance"));
        }
        instances.find_map(|it| it.obstacle(awaited))
    }

    pub(crate) fn has_instance(&self, service: &str) -> bool {
        lock(&self.running).values().any(|it| it.is_of(service))
    }

    /// Returns a critical check of the service, even if a maintenance hides it.
    pub(crate) fn critical_check(&self, service: &str) -> Option<StepFailure> {
        let problem = |it: &Monitor| (it.status() == Status::Critical).then_some("fails");
        let running = lock(&self.running);
        running.values().filter(|it| it.is_of(service)).find_map(|it| it.find_problem(problem))
    }

    /// Returns the instances of a service by ID, as if none were configured.
    pub(crate) fn former_instances(&self, service: &str) -> BTreeMap<String, Former> {
        let state = |it: &Running| {
            let is_critical = it.monitors.iter().any(|it| it.status() == Status::Critical);
            if is_critical { Former::Critical } else { Former::Other }
        };
        let running = lock(&self.running);
        let instances = running.iter().filter(|(_, it)| it.is_of(service));
        instances.map(|(id, it)| (id.clone(), state(it))).collect()
    }

    /// Returns the `former` instances that are critical, have `remove_after`, and have a healthy
    /// successor. One that worked before needs a new instance of its own as that. Otherwise a
    /// deploy could break one of two instances, and succeed.
    pub(crate) fn replaced(&self, service: &str, former: &BTreeMap<String, Former>) -> Vec<String> {
        let running = lock(&self.running);
        let instances = running.iter().filter(|(_, it)| it.is_of(service));
        let healthy = instances.clone().filter(|(_, it)| it.obstacle(Awaited::All).is_none());
        if healthy.clone().next().is_none() {
            return Vec::new();
        }
        let new = healthy.filter(|(id, _)| !former.contains_key(*id)).count();
        let gone =
            former.iter().filter(|(id, it)| **it == Former::Other && !running.contains_key(*id));
        let expiring = instances.filter(|(_, it)| it.monitors.iter().any(|it| is_expiring(it)));
        let with_state = |state| {
            let ids = expiring.clone().map(|(id, _)| id.clone());
            ids.filter(move |id| former.get(id) == Some(&state))
        };
        let successors = new.saturating_sub(gone.count());
        with_state(Former::Critical).chain(with_state(Former::Other).take(successors)).collect()
    }
}
