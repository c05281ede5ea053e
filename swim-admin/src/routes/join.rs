//! `POST /v1/join`: joins a cluster.

use axum::Json;
use axum::extract::State;
use swim_cluster::{JoinError, Seed};

use crate::Shared;
use crate::body::RequestBody;
use crate::error::ApiError;
use crate::openapi::Operation;
use crate::types::{JoinBody, JoinRequest, MAX_ADDRESSES, UnansweredBody};

pub(crate) fn describe() -> Operation {
    Operation::new("agent", "join", "Join a cluster")
        .details("The response comes when each seed has answered, failed or timed out.")
        .body::<JoinRequest>()
        .json::<JoinBody>("At least one seed has answered.")
        .error(400, &format!("There is no valid address, or there are more than {MAX_ADDRESSES}."))
        .error(409, "The agent is leaving.")
        .error(504, "No seed has answered.")
}

/// Responds when each address has answered, failed or timed out.
pub(crate) async fn join(
    State(admin): Shared,
    RequestBody(JoinRequest { addresses }): RequestBody<JoinRequest>,
) -> Result<Json<JoinBody>, ApiError> {
    if addresses.is_empty() {
        return Err(ApiError::bad_request("addresses: expected at least one"));
    }
    if addresses.len() > MAX_ADDRESSES {
        let message =
            format!("addresses: {} exceed the maximum of {MAX_ADDRESSES}", addresses.len());
        return Err(ApiError::bad_request(message));
    }
    // One valid address is enough. The response lists the invalid addresses with their errors.
    let mut wrong = Vec::new();
    for address in &addresses {
        if let Err(why) = address.parse::<Seed>() {
            wrong.push(format!("addresses: {address:?}: {why}"));
        }
    }
    if wrong.len() == addresses.len() {
        return Err(ApiError::bad_request(wrong.join("; ")));
    }
    let joined = admin.node.join_all(addresses).await?;
    let unanswered = joined.unanswered.into_iter().map(UnansweredBody::from).collect();
    let not_stored = admin.save().await;
    Ok(Json(JoinBody { joined: joined.answered, unanswered, not_stored }))
}

impl From<JoinError> for ApiError {
    fn from(error: JoinError) -> Self {
        let message = error.to_string();
        match error {
            JoinError::NoAddress => Self::bad_request(message),
            JoinError::Leaving => Self::conflict(message),
            JoinError::Stopped(_) => Self::unavailable(message),
            _ => Self::no_answer(message),
        }
    }
}
