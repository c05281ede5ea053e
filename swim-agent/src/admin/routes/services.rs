//! `/v1/services`: registers the services of this agent, and lists those of all members.

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use swim_catalog::prometheus::Target;
use swim_catalog::{Catalog, CatalogError, CheckState, Instance, Service};
use tokio::task;

use crate::admin::body::{LargeBody, RequestBody};
use crate::admin::{Admin, ApiError, Shared};

/// An instance, with its checks if it is one of this agent.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct InstanceBody {
    #[serde(flatten)]
    pub(crate) instance: Arc<Instance>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) checks: Vec<CheckState>,
}

/// The number of instances of one service.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ServiceCount {
    pub(crate) name: String,
    pub(crate) instances: usize,
    pub(crate) healthy: usize,
}

/// Answer to `GET /v1/services`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ServicesBody {
    pub(crate) services: Vec<ServiceCount>,
    /// Sorted by service, member and ID.
    pub(crate) instances: Vec<InstanceBody>,
    pub(crate) synced: bool,
    pub(crate) stale: bool,
}

/// Body of `POST /v1/services/remove`, and answer to each change.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with id")]
pub(crate) struct IdBody {
    pub(crate) id: String,
}

/// Body of `POST /v1/services/maintenance`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with id and on")]
pub(crate) struct MaintenanceRequest {
    pub(crate) id: String,
    pub(crate) on: bool,
}

/// Body of `POST /v1/services/report`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with id and passing")]
pub(crate) struct ReportRequest {
    pub(crate) id: String,
    pub(crate) passing: bool,
    #[serde(default)]
    pub(crate) output: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Selection {
    name: Option<String>,
    healthy: Option<bool>,
    limit: Option<usize>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Targets {
    service: Option<String>,
    /// Whether instances that are not healthy are targets too.
    #[serde(default)]
    all: bool,
    /// Whether the targets are the agents.
    #[serde(default)]
    agents: bool,
    /// The port of their HTTP APIs.
    port: Option<u16>,
}

pub(crate) fn routes() -> Router<Arc<Admin>> {
    Router::new()
        .route("/v1/services", get(list).put(register))
        .route("/v1/services/remove", post(remove))
        .route("/v1/services/maintenance", post(maintenance))
        .route("/v1/services/report", post(report))
        .route("/v1/sd/prometheus", get(targets))
}

fn catalog(admin: &Admin) -> Result<&Catalog, ApiError> {
    admin
        .catalog
        .as_ref()
        .ok_or_else(|| ApiError::not_found("this node has no catalog of services"))
}

fn instances(catalog: &Catalog, service: Option<&str>) -> Vec<Arc<Instance>> {
    service.map_or_else(|| catalog.all(), |name| catalog.instances(name))
}

/// Makes a long answer. Megabytes of JSON must not block the thread that gossips.
async fn long<B: Serialize>(
    body: impl FnOnce() -> B + Send + 'static,
) -> Result<Response, ApiError> {
    let response = task::spawn_blocking(move || Json(body()).into_response());
    response.await.map_err(|_| ApiError::unavailable("the agent is shutting down"))
}

async fn list(
    State(admin): Shared,
    query: Result<Query<Selection>, QueryRejection>,
) -> Result<Response, ApiError> {
    let (Query(Selection { name, healthy, limit }), catalog) = (query?, catalog(&admin)?.clone());
    long(move || {
        let (summary, found) = (catalog.summary(), instances(&catalog, name.as_deref()));
        let count = |all: &[Arc<Instance>]| ServiceCount {
            name: all[0].service.clone(),
            instances: all.len(),
            healthy: all.iter().filter(|it| it.is_healthy()).count(),
        };
        let services = found.chunk_by(|a, b| a.service == b.service).map(count).collect();
        let body = |instance: Arc<Instance>| {
            let is_own = instance.member == admin.node.name();
            let checks = if is_own { catalog.checks(&instance.id) } else { Vec::new() };
            InstanceBody { instance, checks }
        };
        let selected =
            found.into_iter().filter(|it| healthy.is_none_or(|is| is == it.is_healthy()));
        let instances = selected.take(limit.unwrap_or(usize::MAX)).map(body).collect();
        ServicesBody { services, instances, synced: summary.synced, stale: summary.stale }
    })
    .await
}

async fn register(
    State(admin): Shared,
    LargeBody(service): LargeBody<Service>,
) -> Result<Json<IdBody>, ApiError> {
    let id = service.id().to_owned();
    catalog(&admin)?.register(service).await?;
    Ok(Json(IdBody { id }))
}

async fn remove(
    State(admin): Shared,
    RequestBody(request): RequestBody<IdBody>,
) -> Result<Json<IdBody>, ApiError> {
    catalog(&admin)?.deregister(&request.id).await?;
    Ok(Json(request))
}

async fn maintenance(
    State(admin): Shared,
    RequestBody(MaintenanceRequest { id, on }): RequestBody<MaintenanceRequest>,
) -> Result<Json<IdBody>, ApiError> {
    catalog(&admin)?.set_maintenance(&id, on).await?;
    Ok(Json(IdBody { id }))
}

async fn report(
    State(admin): Shared,
    RequestBody(ReportRequest { id, passing, output }): RequestBody<ReportRequest>,
) -> Result<Json<IdBody>, ApiError> {
    catalog(&admin)?.report(&id, if passing { Ok(output) } else { Err(output) })?;
    Ok(Json(IdBody { id }))
}

/// Responds in the format of Prometheus's `http_sd`. After an error, Prometheus keeps its targets.
async fn targets(
    State(admin): Shared,
    query: Result<Query<Targets>, QueryRejection>,
) -> Result<Response, ApiError> {
    let (Query(Targets { service, all, agents, port }), catalog) =
        (query?, catalog(&admin)?.clone());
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
        return long(move || Target::of_members(&admin.node.members(), port)).await;
    }
    long(move || {
        let found = instances(&catalog, service.as_deref());
        let selected = found.iter().filter(|instance| all || instance.is_healthy());
        selected.map(|instance| Target::of_instance(instance)).collect::<Vec<_>>()
    })
    .await
}

impl From<CatalogError> for ApiError {
    fn from(error: CatalogError) -> Self {
        match error {
            CatalogError::Invalid(why) => Self::bad_request(why),
            CatalogError::Unknown(_) => Self::not_found(error.to_string()),
            CatalogError::Configured(_) => Self::conflict(error.to_string()),
            CatalogError::Keys(error) => error.into(),
            _ => Self::unavailable(error.to_string()),
        }
    }
}
