//! `POST /v1/leave`: leaves the cluster. The program stops after that, a service does not.

use axum::Json;
use axum::extract::{Request, State};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

use crate::body;
use crate::error::ApiError;
use crate::openapi::Operation;
use crate::{LeaveRequest, Shared};

/// Answer to `POST /v1/leave`. The agent ends after it.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "LeaveResult")]
pub struct LeaveBody {
    /// Always true.
    pub left: bool,
    /// Name of the agent.
    pub name: String,
    pub cluster: String,
}

pub(crate) fn describe() -> Operation {
    Operation::new("agent", "leave", "Leave the cluster")
        .details(
            "The program `swim` exits after the response. A service that embeds the API keeps \
             running, but its node cannot join again. A request body is ignored.",
        )
        .json::<LeaveBody>("The leave message has been sent.")
        .body_limit_error()
        .error(409, "The agent is leaving already, or it is part of `swim demo`.")
}

/// Responds when the leave message has been sent.
pub(crate) async fn leave(
    State(admin): Shared,
    request: Request,
) -> Result<Json<LeaveBody>, ApiError> {
    body::discard(request).await?;
    match &admin.leave {
        Some(agent) => stop_agent(agent).await?,
        None => admin.node.leave().await?,
    }
    let (name, cluster) = (admin.node.name().to_owned(), admin.node.cluster().to_owned());
    Ok(Json(LeaveBody { left: true, name, cluster }))
}

/// Asks the agent to leave and to end.
async fn stop_agent(agent: &mpsc::Sender<LeaveRequest>) -> Result<(), ApiError> {
    let (request_sender, left) = oneshot::channel();
    agent.try_send(request_sender).map_err(|error| match error {
        TrySendError::Full(_) => ApiError::conflict("the agent is leaving already"),
        TrySendError::Closed(_) => {
            ApiError::conflict("this agent is part of a demo: stop the demo instead")
        }
    })?;
    left.await
        .map_err(|_| ApiError::unavailable("the agent ended before it sent its leave message"))
}
