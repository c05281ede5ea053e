//! Logs the changes that clients of the HTTP APIs make to the services of this member.
//!
//! Call these functions where a change applies. That may be after its client has gone, or after it
//! has got an open outcome. No line has a field of a check or any metadata, which may be secret.

use std::sync::Arc;

use crate::local::storage::Entry;
use crate::service::Service;

/// The name of the client that has asked for a change. `None` for a call of the program itself,
/// which is not logged.
pub(crate) type ClientName = Option<Arc<str>>;

/// Logs a change of the maintenance of a service, or of the host. `old` and `new` are its reasons.
pub(crate) fn maintenance(
    client: &ClientName,
    service: Option<&str>,
    old: Option<&str>,
    new: Option<&str>,
) {
    let Some(client) = client.as_deref().filter(|_| old != new) else { return };
    let subject = if service.is_some() { "maintenance" } else { "maintenance of the host" };
    let change = match (old, new) {
        (_, None) => "is off",
        (None, _) => "is on",
        _ => "has another reason",
    };
    let reason = new.filter(|it| !it.is_empty());
    tracing::info!(service, reason, client, "{subject} {change}");
}

/// Logs a change of the registered service with this ID.
pub(crate) fn registration(
    client: &ClientName,
    id: &str,
    old: Option<&Entry>,
    new: Option<&Entry>,
) {
    let Some(client) = client.as_deref() else { return };
    let [old_service, new_service] = [old, new].map(|it| it?.service.as_deref().ok());
    let change = match (old, new) {
        (_, None) => "removed",
        (None, _) => "added",
        _ if old_service.map(lasting_part) == new_service.map(lasting_part) => return,
        _ => "changed",
    };
    let name = new_service.or(old_service).map(|it| it.name.as_str()).filter(|name| *name != id);
    tracing::info!(service = id, name, client, "service is {change}");
}

/// Removes the differences that Consul's API itself makes between a request and its repetition: it
/// writes out the IDs of checks, and gives only a new check a first status.
fn lasting_part(service: &Service) -> Service {
    let mut part = service.clone();
    for (at, check) in part.checks.iter_mut().enumerate() {
        check.id = Some(service.check_id(at));
        check.initial_status = None;
    }
    part
}
