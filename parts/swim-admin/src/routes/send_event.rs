//! `POST /v1/event`: sends a user event.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::BroadcastError;
use swim_cluster::internal::send_event_after_join;
use swim_cluster::swim_core::{EventError, UserEvent};

use crate::Shared;
use crate::body::LargeBody;
use crate::error::ApiError;
use crate::openapi::Operation;
use crate::payload::PayloadBody;

/// Longest wait for the join. It outlasts the 10 s after which a seed starts the cluster.
const JOIN_TIMEOUT: Duration = Duration::from_secs(12);
/// Longest wait for room, while the cluster is behind with earlier events.
const ROOM_TIMEOUT: Duration = Duration::from_secs(5);

/// Body of `POST /v1/event`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with name and payload")]
pub struct EventRequest {
    /// Handlers select events by this name.
    #[schemars(length(min = 1, max = UserEvent::MAX_NAME))]
    pub name: String,
    /// The payload as text. Without it and `payload_base64`, the payload is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload: Option<String>,
    /// The payload in base64 with padding. Do not send `payload` too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("contentEncoding" = "base64"))]
    pub payload_base64: Option<String>,
}

/// Answer to `POST /v1/event`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SentEvent")]
pub struct SentBody {
    /// Always true.
    pub sent: bool,
    pub name: String,
    /// Size of the payload in bytes.
    pub bytes: usize,
}

pub(crate) fn describe() -> Operation {
    let operation = Operation::new("events", "sendEvent", "Send a user event to all members")
        .large_body::<EventRequest>()
        .json::<SentBody>("The event is queued. The request waits up to 5 seconds for room.");
    with_broadcast_errors(operation)
        .error(503, "The agent has not joined its cluster within 12 seconds. Nothing was sent.")
}

/// Adds the errors that events and queries share.
pub(super) fn with_broadcast_errors(operation: Operation) -> Operation {
    operation
        .error(400, "The name is empty or too long.")
        .error(400, "`payload_base64` is invalid, or `payload` is there too.")
        .error(400, "The encoded message exceeds `Options::event_limit`, by default 64 KiB.")
        .error(409, "The agent is leaving.")
        .error(503, "Too many events and queries are waiting. Nothing was sent.")
}

/// Responds when the event has been queued. An event that waited in the node for the
/// join could still be lost, so the request waits instead.
pub(crate) async fn send(
    State(admin): Shared,
    LargeBody(EventRequest { name, payload, payload_base64 }): LargeBody<EventRequest>,
) -> Result<Json<SentBody>, ApiError> {
    let body = PayloadBody { payload, payload_base64 };
    let payload = body.bytes().map_err(ApiError::bad_request)?;
    let bytes = payload.len();
    if !send_event_after_join(&admin.node, name.clone(), payload, JOIN_TIMEOUT, ROOM_TIMEOUT)
        .await?
    {
        return Err(ApiError::busy(
            "not sent, because this agent has not joined its cluster: `swim ready` has the cause, \
             and `swim join ADDRESS` joins through any running member",
        ));
    }
    Ok(Json(SentBody { sent: true, name, bytes }))
}

impl From<BroadcastError> for ApiError {
    fn from(error: BroadcastError) -> Self {
        let message = error.to_string();
        match error {
            BroadcastError::Refused(EventError::Busy { waiting }) => Self::busy(format!(
                "not sent to any member, because {waiting} events or queries are waiting: try \
                 again in a few seconds"
            )),
            BroadcastError::Refused(reason) => {
                let message = format!("the event or query was refused: {message}");
                match reason {
                    EventError::Left => Self::conflict(message),
                    _ => Self::bad_request(message),
                }
            }
            BroadcastError::Stopped(stopped) => stopped.into(),
            _ => Self::bad_request(message),
        }
    }
}
