//! `POST /v1/join`: joins a cluster.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::{JoinError, Unanswered};

use crate::Shared;
use crate::address::seed;
use crate::body::RequestBody;
use crate::error::ApiError;
use crate::openapi::Operation;

/// Maximum number of addresses in one request to join.
pub const MAX_ADDRESSES: usize = 64;

/// Body of `POST /v1/join`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with addresses")]
pub struct JoinRequest {
    /// Seeds, each as `HOST[:PORT]`, `srv:NAME` or `mdns:NAME`. If at least one is valid, the
    /// response lists the invalid ones in `unanswered`.
    #[schemars(length(min = 1, max = MAX_ADDRESSES), example = ["127.0.0.1:7947"])]
    pub addresses: Vec<String>,
}

/// Answer to `POST /v1/join`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "JoinResult")]
pub struct JoinBody {
    /// Number of addresses that answered.
    pub joined: usize,
    /// Addresses that did not answer.
    #[serde(default)]
    pub unanswered: Vec<UnansweredBody>,
    /// Why a restarted agent will not know the new members, if their addresses cannot be stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_stored: Option<String>,
}

/// An address that did not answer a join.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "UnansweredSeed")]
pub struct UnansweredBody {
    /// The address as it was given.
    pub address: String,
    pub why: String,
}

impl From<Unanswered> for UnansweredBody {
    fn from(Unanswered { address, why, .. }: Unanswered) -> Self {
        Self { address, why }
    }
}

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
    RequestBody(JoinRequest { mut addresses }): RequestBody<JoinRequest>,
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
    for address in &mut addresses {
        match seed(address) {
            Ok(with_port) => *address = with_port,
            Err(why) => wrong.push(format!("addresses: {address:?}: {why}")),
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
            JoinError::Leaving => Self::conflict("the agent is leaving its cluster"),
            JoinError::Stopped(stopped) => stopped.into(),
            _ => Self::new(StatusCode::GATEWAY_TIMEOUT, message),
        }
    }
}
