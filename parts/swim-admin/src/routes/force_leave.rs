//! `POST /v1/force-leave`: removes a failed member from the cluster.

use axum::extract::State;
use axum::{Extension, Json};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::ForceLeaveError;
use swim_cluster::swim_core::RemovalError;
use swim_util::client::Client;

use crate::Shared;
use crate::body::RequestBody;
use crate::error::ApiError;
use crate::openapi::Operation;
use crate::routes::members::STATES;

/// Body of `POST /v1/force-leave`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with name and, if wanted, prune")]
pub struct ForceLeaveRequest {
    /// Name of the member.
    pub name: String,
    /// Whether to remove the member from all member lists.
    #[serde(default)]
    pub prune: bool,
}

/// Answer to `POST /v1/force-leave`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ForceLeaveResult")]
pub struct ForceLeaveBody {
    pub name: String,
    /// State of the member before.
    #[schemars(extend("enum" = STATES))]
    pub old_state: String,
    pub pruned: bool,
    /// Why a restarted agent will contact the member again, if the removal cannot be stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_stored: Option<String>,
}

pub(crate) fn describe() -> Operation {
    Operation::new("members", "forceLeave", "Mark a failed member as left")
        .details("The change spreads by gossip. A member that is still running refutes it.")
        .body::<ForceLeaveRequest>()
        .json::<ForceLeaveBody>("This agent has applied the change.")
        .error(404, "No member has this name.")
        .error(409, "The name is that of the agent itself, or the agent is leaving.")
        .error(409, "The cluster rejects the agent.")
}

/// Responds with the previous state of the member, without waiting for other members.
pub(crate) async fn force_leave(
    State(admin): Shared,
    Extension(client): Extension<Client>,
    RequestBody(ForceLeaveRequest { name, prune }): RequestBody<ForceLeaveRequest>,
) -> Result<Json<ForceLeaveBody>, ApiError> {
    let result = admin.node.for_client(client.name()).force_leave(name.as_str(), prune).await;
    let old_state = result.map_err(|error| match error {
        ForceLeaveError::Refused(RemovalError::Oneself) => {
            let message = format!("{name:?} is this agent itself: use swim leave");
            ApiError::conflict(message)
        }
        ForceLeaveError::Refused(RemovalError::Unknown { .. }) => {
            ApiError::not_found(error.to_string())
        }
        ForceLeaveError::Stopped(stopped) => stopped.into(),
        _ => ApiError::conflict(error.to_string()),
    })?;
    let (old_state, not_stored) = (old_state.to_string(), admin.save().await);
    Ok(Json(ForceLeaveBody { name, old_state, pruned: prune, not_stored }))
}
