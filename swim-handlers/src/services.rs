//! Turns the changes of the catalog into events for handlers.

use swim_catalog::{Catalog, Change};
use tokio::sync::mpsc;

use crate::trigger::ServiceChange;

/// Passes the changes to the handlers. While they take none, the changes merge.
pub async fn forward(catalog: Catalog, changes: mpsc::Sender<ServiceChange>) {
    let mut watch = catalog.watch();
    while let Ok(permit) = changes.reserve().await
        && let Some(Change { instance, is_gone, .. }) = watch.next().await
    {
        let status = if is_gone { "gone" } else { instance.status.as_str() };
        // This cannot fail: `serde_json` rejects only maps whose keys are not text.
        let mut json = serde_json::to_value(&*instance).unwrap_or_default();
        json["status"] = status.into();
        permit.send(ServiceChange {
            service: instance.service.clone(),
            id: instance.id.clone(),
            member: instance.member.clone(),
            address: instance.address,
            status,
            json: json.to_string(),
        });
    }
}
