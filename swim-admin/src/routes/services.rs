//! `/v1/services`: registers the services of this agent, and lists those of all members.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_catalog::internal::{Listing, Listings};
use swim_catalog::prometheus::Target;
use swim_catalog::{Catalog, CatalogError, CheckState, Instance, Service};
use swim_cluster::internal::json::JsonText;

use crate::body::{LargeBody, Parameters, RequestBody};
use crate::openapi::Operation;
use crate::response::{chunked_json, json_list, large_json};
use crate::{Admin, ApiError, Shared};

// Causes of errors in the descriptions.
const UNKNOWN: &str = "This agent has no service with this ID.";
const CONFIGURED: &str = "The service is in the configuration file, and can be changed only there.";
const NOT_STORED: &str = "The data directory cannot be written. Nothing has changed.";
const UNREAD: &str = "The service is unknown, and the stored ones cannot be read.";
const OPEN: &str = "The outcome is open: the change applies if the disk completes its write. \
                    Repeating the request is safe.";

/// Maximum number of problems in a list of services.
const MAX_PROBLEMS: usize = 100;

/// An instance, with its checks if it is one of this agent.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ServiceInstance")]
pub struct InstanceBody {
    #[serde(flatten)]
    pub instance: Arc<Instance>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<CheckState>,
    /// Why DNS and Consul's `passing` leave out this healthy instance: its host is `lossy`,
    /// `unreachable` or `flapping`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub avoided: Option<String>,
}

/// The number of instances of one service.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ServiceCount {
    pub name: String,
    pub instances: usize,
    pub healthy: usize,
}

/// Answer to `GET /v1/services`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ServiceList")]
pub struct ServicesBody {
    /// The counts do not depend on `healthy` and `limit`.
    pub services: Vec<ServiceCount>,
    /// Sorted by service, member and ID.
    pub instances: Vec<InstanceBody>,
    /// Whether the agent has fetched the services of the other members.
    pub synced: bool,
    /// Whether the agent is isolated. The list is then the one from before.
    pub stale: bool,
    /// The first 100 problems with the stored services of this agent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub storage_problems: Vec<String>,
}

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
}

/// Body of `POST /v1/services/report`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with id and passing")]
pub struct ReportRequest {
    /// ID of a service of this agent.
    pub id: String,
    /// Whether the service is healthy.
    pub passing: bool,
    /// A text for operators.
    #[serde(default)]
    pub output: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Selection {
    /// Selects the instances of this service.
    name: Option<String>,
    /// Selects the instances that are healthy, or those that are not.
    healthy: Option<bool>,
    /// Maximum number of instances.
    #[schemars(range(max = usize::MAX))]
    limit: Option<usize>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Targets {
    /// Selects the instances of this service.
    service: Option<String>,
    /// Whether instances that are not healthy are targets too.
    #[serde(default)]
    all: bool,
    /// Whether the targets are the agents instead of the services.
    #[serde(default)]
    agents: bool,
    /// With `agents`, the port of their HTTP APIs. The default is this agent's port.
    port: Option<u16>,
}

fn catalog(admin: &Admin) -> Result<&Catalog, ApiError> {
    admin
        .catalog
        .as_ref()
        .ok_or_else(|| ApiError::not_found("this agent has no catalog of services"))
}

pub(crate) fn describe_list() -> Operation {
    Operation::new("services", "listServices", "List the services of all live members")
        .query::<Selection>()
        .json::<ServicesBody>("The selected instances, and their counts by service.")
}

pub(crate) async fn list(
    State(admin): Shared,
    Parameters(Selection { name, healthy, limit }): Parameters<Selection>,
) -> Result<Response, ApiError> {
    let catalog = catalog(&admin)?.clone();
    let (summary, found) = (catalog.summary(), catalog.listings(name.as_deref()));
    let avoided = catalog.avoided(name.as_deref());
    let mut problems = catalog.storage_problems();
    problems.truncate(MAX_PROBLEMS);
    let count = |(name, all): (String, Listings)| ServiceCount {
        name,
        instances: all.iter().count(),
        healthy: all.iter().filter(|it| it.is_healthy()).count(),
    };
    let body = move |listing: Listing| {
        let instance = Arc::new(listing.instance()?);
        let is_own = instance.member == admin.node.name();
        let checks = if is_own { catalog.checks(&instance.id) } else { Vec::new() };
        let avoided = avoided.get(&(instance.member.clone(), instance.id.clone()));
        Some(InstanceBody { instance, checks, avoided: avoided.map(ToString::to_string) })
    };
    let selected = found.clone().filter(move |it| healthy.is_none_or(|is| is == it.is_healthy()));
    // The fields of `ServicesBody`.
    let fields = [
        ("services", json_list(found.by_service().map(count))),
        ("instances", json_list(selected.filter_map(body).take(limit.unwrap_or(usize::MAX)))),
        ("synced", JsonText::raw(summary.synced.to_string())),
        ("stale", JsonText::raw(summary.stale.to_string())),
    ];
    let problems =
        (!problems.is_empty()).then(|| ("storage_problems", json_list(problems.into_iter())));
    chunked_json(JsonText::object(fields.into_iter().chain(problems))).await
}

pub(crate) fn describe_register() -> Operation {
    Operation::new("services", "registerService", "Add or replace a service of this agent")
        .details(
            "The ID, the tags and the keys of the metadata must not have control characters. The \
             address must not be `0.0.0.0` or `::`. Only services in the configuration file can \
             have a check with `command`.",
        )
        .large_body::<Service>()
        .json::<IdBody>("The service is registered.")
        .error(400, "The service or a check is invalid, or the agent has too many services.")
        .error(409, CONFIGURED)
        .error(409, "The services would exceed `kv_member_limit` or `kv_total_limit`.")
        .error(503, NOT_STORED)
        .error(504, OPEN)
}

pub(crate) async fn register(
    State(admin): Shared,
    LargeBody(service): LargeBody<Service>,
) -> Result<Json<IdBody>, ApiError> {
    let id = service.id().to_owned();
    catalog(&admin)?.register(service).await?;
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
    RequestBody(RemoveRequest { id }): RequestBody<RemoveRequest>,
) -> Result<Json<IdBody>, ApiError> {
    catalog(&admin)?.deregister(&id).await?;
    Ok(Json(IdBody::new(id)))
}

pub(crate) fn describe_maintenance() -> Operation {
    Operation::new("services", "setMaintenance", "Start or end the maintenance of a service")
        .details("An instance in maintenance is not healthy, so clients do not use it.")
        .body::<MaintenanceRequest>()
        .json::<IdBody>("The change applies, even if it is not stored yet.")
        .error(404, UNKNOWN)
        .error(503, UNREAD)
}

pub(crate) async fn maintenance(
    State(admin): Shared,
    RequestBody(MaintenanceRequest { id, on }): RequestBody<MaintenanceRequest>,
) -> Result<Json<IdBody>, ApiError> {
    let not_stored = match catalog(&admin)?.set_maintenance(&id, on).await {
        Ok(()) => None,
        Err(CatalogError::NotStored(why)) => Some(why),
        Err(error) => return Err(error.into()),
    };
    Ok(Json(IdBody { id, not_stored }))
}

pub(crate) fn describe_report() -> Operation {
    Operation::new("services", "reportHealth", "Report the result of a TTL check")
        .body::<ReportRequest>()
        .json::<IdBody>("The report is accepted.")
        .error(400, "The service has no TTL check.")
        .error(404, UNKNOWN)
        .error(503, UNREAD)
}

pub(crate) async fn report(
    State(admin): Shared,
    RequestBody(ReportRequest { id, passing, output }): RequestBody<ReportRequest>,
) -> Result<Json<IdBody>, ApiError> {
    catalog(&admin)?.report(&id, if passing { Ok(output) } else { Err(output) })?;
    Ok(Json(IdBody::new(id)))
}

pub(crate) fn describe_targets() -> Operation {
    Operation::new("services", "listPrometheusTargets", "List targets for Prometheus")
        .query::<Targets>()
        .json::<Vec<Target>>("The targets, in the format of `http_sd_configs`.")
        .error(400, "`agents` is set together with `service` or `all`, or `port` without it.")
        .error(400, "`agents` is set without `port`, and this API listens on a Unix socket.")
        .error(503, "The agent has not fetched the services of the other members yet.")
}

/// Responds in the format of Prometheus's `http_sd`. After an error, Prometheus keeps its targets.
pub(crate) async fn targets(
    State(admin): Shared,
    Parameters(Targets { service, all, agents, port }): Parameters<Targets>,
) -> Result<Response, ApiError> {
    let catalog = catalog(&admin)?.clone();
    if if agents { service.is_some() || all } else { port.is_some() } {
        return Err(ApiError::bad_request("expected service and all, or agents and port"));
    }
    if !catalog.summary().synced {
        return Err(ApiError::busy("this agent has not fetched the services of the cluster yet"));
    }
    if agents {
        let own = admin.settings.address.parse::<std::net::SocketAddr>().ok();
        let port = port.or(own.map(|address| address.port()));
        let port =
            port.ok_or_else(|| ApiError::bad_request("port: this agent has none, so set it"))?;
        return large_json(move || Target::of_members(&admin.node.members(), port)).await;
    }
    let selected = catalog.listings(service.as_deref()).filter(move |it| all || it.is_healthy());
    let targets = selected.filter_map(|it| Target::of_info(&it.info()));
    chunked_json(json_list(targets)).await
}

impl From<CatalogError> for ApiError {
    fn from(error: CatalogError) -> Self {
        match error {
            CatalogError::Invalid(why) => Self::bad_request(why),
            CatalogError::Unknown(_) | CatalogError::UnknownCheck(_) => {
                Self::not_found(error.to_string())
            }
            CatalogError::Configured(_) => Self::conflict(error.to_string()),
            CatalogError::OutcomeOpen(_) => {
                Self::new(StatusCode::GATEWAY_TIMEOUT, error.to_string())
            }
            // Only the program has a catalog.
            CatalogError::Keys(error) => super::kv::api_error(&error, true),
            _ => Self::unavailable(error.to_string()),
        }
    }
}
