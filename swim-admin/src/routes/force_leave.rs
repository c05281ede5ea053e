//! `POST /v1/force-leave`: removes a failed member from the cluster.

use axum::Json;
use axum::extract::State;
use swim_cluster::ForceLeaveError;
use swim_cluster::swim_core::RemovalError;

use crate::Shared;
use crate::body::RequestBody;
use crate::error::ApiError;
use crate::openapi::Operation;
use crate::types::{ForceLeaveBody, ForceLeaveRequest};

pub(crate) fn describe() -> Operation {
    Operation::new("members", "forceLeave", "Mark a failed member as left")
        .details("The change spreads by gossip. A member that is still running refutes it.")
        .body::<ForceLeaveRequest>()
        .json::<ForceLeaveBody>("This agent has applied the change.")
        .error(404, "No member has this name.")
        .error(409, "The name is that of the agent itself, or the agent is leaving.")
}

/// Responds with the previous state of the member, without waiting for other members.
pub(crate) async fn force_leave(
    State(admin): Shared,
    RequestBody(ForceLeaveRequest { name, prune }): RequestBody<ForceLeaveRequest>,
) -> Result<Json<ForceLeaveBody>, ApiError> {
    let result = admin.node.force_leave(name.as_str(), prune).await;
    let old_state = result.map_err(|error| match error {
        ForceLeaveError::Refused(RemovalError::Oneself) => {
            let message = format!("{name:?} is this agent itself: use swim leave");
            ApiError::conflict(message)
        }
        ForceLeaveError::Refused(RemovalError::Unknown { .. }) => {
            ApiError::not_found(error.to_string())
        }
        ForceLeaveError::Stopped(_) => ApiError::unavailable(error.to_string()),
        _ => ApiError::conflict(error.to_string()),
    })?;
    let (old_state, not_stored) = (old_state.to_string(), admin.save().await);
    Ok(Json(ForceLeaveBody { name, old_state, pruned: prune, not_stored }))
}
