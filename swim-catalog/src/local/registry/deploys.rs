//! The methods of [`Registry`] for a step of a rolling deploy. Services are named in lower case.

use swim_cluster::internal::lock;
use swim_cluster::kv::KvError;

use super::Registry;
use crate::local::running::Running;
use crate::local::storage::Marks;
use crate::published_mark::{DEPLOY_RUNS, PublishedMark};

impl Registry {
    /// Sets or ends the mark on all present and future instances of a service.
    pub(crate) async fn set_mark(
        &self,
        service: &str,
        reason: Option<String>,
    ) -> Result<(), KvError> {
        let mut publisher = self.publisher.lock().await;
        let ids = {
            let mut running = lock(&self.running);
            match reason.clone() {
                Some(reason) => lock(&self.marks).insert(service.to_owned(), reason),
                None => lock(&self.marks).remove(service),
            };
            let instances = running.iter_mut().filter(|(_, it)| it.is_of(service));
            let marked = instances.map(|(id, instance)| {
                instance.mark.clone_from(&reason);
                instance.postpone_removal();
                id.clone()
            });
            marked.collect()
        };
        debug_assert!(
            lock(&self.running).values().all(|it| self.has_mark_of_its_service(it)),
            "each instance has the mark of its service"
        );
        self.outdated.removals.notify_one();
        let updates = self.updates(Some(ids));
        if updates.is_empty() { Ok(()) } else { publisher.write(&updates).await }
    }

    pub(crate) fn has_mark(&self, service: &str) -> bool {
        lock(&self.marks).contains_key(service)
    }

    /// Returns true if each mark is stored, and has the stored reason unless its deploy runs. A
    /// stop of the node can interrupt the restore, so a stored mark may be missing here.
    pub(crate) fn has_only_stored_marks(&self, stored: &Marks) -> bool {
        lock(&self.marks).iter().all(|(service, reason)| {
            stored.get(service).is_some_and(|it| *reason == it.reason || reason == DEPLOY_RUNS)
        })
    }

    fn has_mark_of_its_service(&self, instance: &Running) -> bool {
        let marks = lock(&self.marks);
        instance.mark.as_ref() == marks.get(&instance.service.name.to_ascii_lowercase())
    }

    /// Publishes the mark of a service as a key of its own, or removes that key.
    pub(crate) async fn publish_mark(&self, service: &str, mark: Option<PublishedMark>) {
        let publisher = self.publisher.lock().await;
        // The instances have their status without it.
        if let Err(error) = publisher.write_mark(service, mark).await {
            tracing::debug!("the mark of a deploy is not published: {error}");
        }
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

    /// Runs the checks of a service at once, and discards the runs that are under way.
    pub(crate) fn restart_checks(&self, service: &str) {
        for (id, instance) in lock(&self.running).iter_mut().filter(|(_, it)| it.is_of(service)) {
            for monitor in &mut instance.monitors {
                if let Some(restarted) = monitor.restarted() {
                    *monitor = restarted;
                    self.start(id, monitor);
                }
            }
        }
    }

    /// Returns why the service has not been healthy since [`restart_checks`](Self::restart_checks).
    /// It has no output of a check, because all clients may read the reason of a maintenance.
    pub(crate) fn obstacle(&self, service: &str) -> Option<String> {
        let running = lock(&self.running);
        let mut instances = running.values().filter(|it| it.is_of(service)).peekable();
        if instances.peek().is_none() {
            return Some("the service has no instance".to_owned());
        }
        let ids = instances.map(|it| (it.service.id(), &it.monitors));
        let mut checks = ids.flat_map(|(id, monitors)| monitors.iter().map(move |it| (id, it)));
        checks.find_map(|(id, monitor)| {
            let problem = match (monitor.last_result(), monitor.status()) {
                (None, _) => "has no new result",
                (Some(result), status) if !result.is_healthy() || !status.is_healthy() => "fails",
                _ => return None,
            };
            let name = monitor.plan.labels.name.as_deref().unwrap_or(monitor.plan.kind());
            Some(format!("the check {name:.50} of {id:.50} {problem}"))
        })
    }
}
