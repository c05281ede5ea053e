//! Registers and removes the services of this agent, and changes their health.

use axum::extract::State;
use axum::{Extension, Json};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_catalog::{CatalogError, Service, Status};
use swim_util::client::Client;
use swim_util::right::Grant;

use super::catalog;
use crate::auth::Needs;
use crate::body::{LargeBody, RequestBody};
use crate::openapi::Operation;
use crate::{ApiError, Shared};

// Causes of errors in the descriptions.
const UNKNOWN: &str = "This agent has no service with this ID.";
const CONFIGURED: &str = "The service is in the configuration file, and can be changed only there.";
const NOT_STORED: &str = "The data directory cannot be written. Nothing has changed.";
const UNREAD: &str = "The service is unknown, and the stored ones cannot be read.";
const OPEN: &str = "The outcome is open: the change applies if the disk completes its write. \
                    Repeating the request is safe.";
pub(crate) const BAD_REASON: &str = "The reason is too long, or is given without `on`.";

/// The ID of a service, as the answer to each change.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ServiceId")]
pub struct IdBody {
    pub id: String,
    /// Why a change of maintenance is not stored yet. It applies, and the agent tries again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_stored: Option<String>,
}

impl IdBody {
    pub fn new(id: String) -> Self {
        Self { id, not_stored: None }
    }
}

/// Body of `POST /v1/services/remove`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with id")]
#[schemars(rename = "RemoveServiceRequest")]
pub struct RemoveRequest {
    /// ID of a service of this agent.
    id: String,
}

/// Body of `POST /v1/services/maintenance`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with id and on")]
pub struct MaintenanceRequest {
    /// ID of a service of this agent.
    pub id: String,
    /// True takes the service out, and false puts it back.
    pub on: bool,
    /// With `on`, a text of up to 512 bytes that all members show.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// Body of `POST /v1/services/report`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with id and passing")]
pub struct ReportRequest {
    /// ID of a service of this agent.
    pub id: String,
    /// Whether the service is healthy.
    pub passing: bool,
    /// With `passing`, gives the status `warning`. Clients still get the instance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub warning: bool,
    /// A text for operators. All members get its start if the check does not pass.
    #[serde(default)]
    pub output: String,
}

pub(crate) fn describe_register() -> Operation {
    Operation::new("services", "registerService", "Add or replace a service of this agent")
        .details(
            "The ID, the tags and the keys of the metadata must not have control characters. The \
             address must not be `0.0.0.0` or `::`. Only services in the configuration file can \
             have a check with `command`, or with a client certificate.",
        )
        .large_body::<Service>()
        .json::<IdBody>("The service is registered.")
        .error(400, "The service or a check is invalid, or the agent has too many services.")
        .error(400, "The checks of all added services would exceed their size limit.")
        .error(409, CONFIGURED)
        .error(409, "The services would exceed `kv_member_limit` or `kv_total_limit`.")
        .error(503, NOT_STORED)
        .error(504, OPEN)
}

pub(crate) async fn register(
    State(admin): Shared,
    Extension(client): Extension<Client>,
    LargeBody(service): LargeBody<Service>,
) -> Result<Json<IdBody>, ApiError> {
    let id = service.id().to_owned();
    catalog(&admin)?.for_client(client).register(service).await?;
    Ok(Json(IdBody::new(id)))
}

pub(crate) fn describe_remove() -> Operation {
    Operation::new("services", "removeService", "Remove a service of this agent")
        .body::<RemoveRequest>()
        .json::<IdBody>("The service is removed.")
        .error(404, UNKNOWN)
        .error(409, CONFIGURED)
        .error(503, NOT_STORED)
        .error(504, OPEN)
}

pub(crate) async fn remove(
    State(admin): Shared,
    Extension(client): Extension<Client>,
    RequestBody(RemoveRequest { id }): RequestBody<RemoveRequest>,
) -> Result<Json<IdBody>, ApiError> {
    catalog(&admin)?.for_client(client).deregister(&id).await?;
    Ok(Json(IdBody::new(id)))
}

pub(crate) fn describe_maintenance() -> Operation {
    Operation::new("services", "setMaintenance", "Start or end the maintenance of a service")
        .details("An instance in maintenance is not healthy, so clients do not use it.")
        .body::<MaintenanceRequest>()
        .json::<IdBody>("The change applies, even if it is not stored yet.")
        .error(400, BAD_REASON)
        .error(403, "A service of the configuration needs the token of `http_token_file`.")
        .error(404, UNKNOWN)
        .error(503, UNREAD)
}

pub(crate) async fn maintenance(
    State(admin): Shared,
    Extension(grant): Extension<Grant>,
    Extension(client): Extension<Client>,
    RequestBody(MaintenanceRequest { id, on, reason }): RequestBody<MaintenanceRequest>,
) -> Result<Json<IdBody>, ApiError> {
    let catalog = catalog(&admin)?.for_client(client);
    Needs::from(catalog.right_to_change(&id)).check(grant)?;
    let result = match reason_to_start(on, &reason)? {
        Some(reason) => catalog.start_maintenance(&id, reason).await,
        None => catalog.set_maintenance(&id, false).await,
    };
    Ok(Json(IdBody { id, not_stored: not_stored(result)? }))
}

/// Returns the reason of a request that starts a maintenance, and `None` if it ends one.
pub(crate) fn reason_to_start(is_on: bool, reason: &str) -> Result<Option<&str>, ApiError> {
    if !is_on && !reason.is_empty() {
        return Err(ApiError::bad_request("reason: only the start of a maintenance has one"));
    }
    Ok(is_on.then_some(reason))
}

/// Returns why a change of maintenance is not stored, although it applies.
pub(crate) fn not_stored(result: Result<(), CatalogError>) -> Result<Option<String>, ApiError> {
    match result {
        Ok(()) => Ok(None),
        Err(CatalogError::NotStored(why)) => Ok(Some(why)),
        Err(error) => Err(error.into()),
    }
}

pub(crate) fn describe_report() -> Operation {
    Operation::new("services", "reportHealth", "Report the result of a TTL check")
        .body::<ReportRequest>()
        .json::<IdBody>("The report is accepted.")
        .error(400, "The service has no TTL check, or `warning` is set without `passing`.")
        .error(403, "Another user of the host has reported first, and this is no renewal.")
        .error(404, UNKNOWN)
        .error(503, UNREAD)
}

pub(crate) async fn report(
    State(admin): Shared,
    Extension(grant): Extension<Grant>,
    RequestBody(ReportRequest { id, passing, warning, output }): RequestBody<ReportRequest>,
) -> Result<Json<IdBody>, ApiError> {
    let status = match (passing, warning) {
        (true, false) => Status::Passing,
        (true, true) => Status::Warning,
        (false, false) => Status::Critical,
        (false, true) => return Err(ApiError::bad_request("warning: it needs passing to be true")),
    };
    catalog(&admin)?.report_as(grant.user, &id, status, &output)?;
    Ok(Json(IdBody::new(id)))
}
