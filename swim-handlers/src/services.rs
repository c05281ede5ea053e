//! Turns the changes of the catalog into events for handlers.

use swim_catalog::{Catalog, InfoChange, Watch};
use swim_cluster::swim_transport::internal::boxed;
use tokio::sync::mpsc;

use crate::trigger::{ServiceChange, Subscription};

/// Passes all instances, and then their changes, to each handler that subscribes.
pub async fn forward(catalog: Catalog, mut subscriptions: mpsc::UnboundedReceiver<Subscription>) {
    while let Some(changes) = subscriptions.recv().await {
        let watch = catalog.watch();
        tokio::spawn(boxed(async move {
            tokio::select! {
                () = send_changes(watch, &changes) => {}
                () = changes.closed() => {}
            }
        }));
    }
}

/// Sends the changes to one handler. While it takes none, the changes merge. Scripts rely on
/// `HOST:PORT`, so they get no instance without a port.
async fn send_changes(mut watch: Watch, changes: &Subscription) {
    while let Ok(permit) = changes.reserve().await
        && let Some(InfoChange { instance, is_gone, .. }) = watch.next_with_port().await
    {
        let status = if is_gone { ServiceChange::GONE } else { instance.status.as_str() };
        // This cannot fail: `serde_json` rejects only maps whose keys are not text.
        let mut json = serde_json::to_value(&instance).unwrap_or_default();
        json["status"] = status.into();
        json["address"] = instance.location.to_string().into();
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
