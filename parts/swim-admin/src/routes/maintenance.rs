//! `POST /v1/maintenance`: takes all services of this agent out, or puts them back.

use axum::extract::State;
use axum::{Extension, Json};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_util::client::Client;

use crate::body::RequestBody;
use crate::openapi::Operation;
use crate::routes::services::catalog;
use crate::routes::services::changes::{BAD_REASON, not_stored, reason_to_start};
use crate::{ApiError, Shared};

/// Body of `POST /v1/maintenance`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with on")]
pub struct HostMaintenanceRequest {
    /// True takes the services out, and false puts them back.
    pub on: bool,
    /// With `on`, a text of up to 512 bytes that all members show.
    #[serde(default)]
    pub reason: String,
}

/// Answer to `POST /v1/maintenance`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "HostMaintenance")]
pub struct HostMaintenanceBody {
    /// Name of the agent.
    pub name: String,
    /// Why the change is not stored yet. It applies, and the agent tries again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_stored: Option<String>,
}

pub(crate) fn describe() -> Operation {
    Operation::new("services", "setHostMaintenance", "Start or end the maintenance of this host")
        .details(
            "No instance of this agent is healthy meanwhile, not even one that is added later. The \
             maintenance of a single service is independent of it.",
        )
        .body::<HostMaintenanceRequest>()
        .json::<HostMaintenanceBody>("The change applies, even if it is not stored yet.")
        .error(400, BAD_REASON)
}

pub(crate) async fn set(
    State(admin): Shared,
    Extension(client): Extension<Client>,
    RequestBody(HostMaintenanceRequest { on, reason }): RequestBody<HostMaintenanceRequest>,
) -> Result<Json<HostMaintenanceBody>, ApiError> {
    let catalog = catalog(&admin)?.for_client(client);
    let result = catalog.set_host_maintenance(reason_to_start(on, &reason)?).await;
    let name = admin.node.name().to_owned();
    Ok(Json(HostMaintenanceBody { name, not_stored: not_stored(result)? }))
}
