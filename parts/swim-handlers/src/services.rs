//! Turns the changes of the catalog into events for handlers.
//!
//! Scripts rely on `HOST:PORT`, so they get no instance without a port. A filter that names such a
//! service gets a warning instead.

use swim_catalog::{Catalog, InfoChange, InstanceInfo, Service, Watch};
use swim_cluster::swim_transport::internal::boxed;
use tokio::sync::mpsc;
use tracing::warn;

use crate::filter::Handler;
use crate::script;
use crate::subscription::Subscription;
use crate::trigger::ServiceChange;

const NO_PORT: &str = "because it has no port: give the service any port";

/// Passes all instances, and then their changes, to each handler that subscribes.
pub async fn forward(catalog: Catalog, mut subscriptions: mpsc::UnboundedReceiver<Subscription>) {
    while let Some(Subscription { handler, changes }) = subscriptions.recv().await {
        let watch = match handler.services().collect::<Option<Vec<_>>>() {
            Some(names) => catalog.watch().of_services(&names),
            None => catalog.watch(),
        };
        let catalog = catalog.clone();
        tokio::spawn(boxed(async move {
            let work = async {
                tokio::join!(send_changes(watch, &changes), log_missing_ports(catalog, &handler))
            };
            tokio::select! {
                _ = work => {}
                () = changes.closed() => {}
            }
        }));
    }
}

/// Sends the changes to one handler. While it takes none, the changes merge.
async fn send_changes(mut watch: Watch, changes: &mpsc::Sender<ServiceChange>) {
    while let Ok(permit) = changes.reserve().await
        && let Some(InfoChange { instance, is_gone, .. }) = watch.next_with_port().await
    {
        let status = if is_gone { ServiceChange::GONE } else { instance.status.as_str() };
        // This cannot fail: `serde_json` rejects only maps whose keys are not text.
        let mut json = serde_json::to_value(&instance).unwrap_or_default();
        json["status"] = status.into();
        json["address"] = instance.location.to_string().into();
        if let Some(priority) = instance.shown_priority() {
            json["priority"] = priority.into();
        }
        permit.send(ServiceChange {
            service: instance.service.clone(),
            id: instance.id.clone(),
            member: instance.member.clone(),
            address: instance.location.to_string(),
            status,
            json: json.to_string(),
        });
    }
}

/// Returns a warning for each configured service that the handler is meant for, and does not get.
pub fn port_warnings(handler: &Handler, configured: &[Service]) -> Vec<String> {
    // A filter for all services is no mistake if it gets some of them.
    let has_any_port = configured.iter().any(|it| it.port().is_some());
    let is_meant = |service: &Service| {
        let mut names = handler.services();
        names.any(|name| name.map_or(!has_any_port, |it| it.eq_ignore_ascii_case(&service.name)))
    };
    let missed = configured.iter().filter(|it| it.port().is_none() && is_meant(it));
    let warning = |it: &Service| {
        format!("this handler does not run for {}, {NO_PORT}", describe(&it.name, it.id()))
    };
    missed.map(warning).collect()
}

/// Warns of the instances that [`port_warnings`] cannot know: those of other members, and those
/// that clients register. Each service that a filter names gets one warning at most.
async fn log_missing_ports(catalog: Catalog, handler: &Handler) {
    let mut names: Vec<&str> = handler.services().flatten().collect();
    let mut watch = catalog.watch().of_services(&names);
    while !names.is_empty()
        && let Some(InfoChange { instance, is_gone, .. }) = watch.next_info().await
    {
        let InstanceInfo { service, id, member, location, .. } = instance;
        let is_named = |name: &&str| name.eq_ignore_ascii_case(&service);
        let is_missed = !is_gone && location.port().is_none() && names.iter().any(is_named);
        // The configuration has its own warning.
        if is_missed && catalog.configured_service(&id).await.is_none_or(|it| it.port().is_some()) {
            names.retain(|name| !is_named(name));
            let name = script::name(&handler.command);
            let missed = describe(&service, &id);
            warn!("event handler {name} does not run for {missed} on {member:?}, {NO_PORT}");
        }
        // The first changes are all instances of these services, and other tasks share this thread.
        tokio::task::yield_now().await;
    }
}

fn describe(service: &str, id: &str) -> String {
    if service.eq_ignore_ascii_case(id) {
        format!("the service {id:?}")
    } else {
        format!("the instance {id:?} of {service:?}")
    }
}
