//! `GET /v1/rtt`: the round trip between two members.

use axum::Json;
use axum::extract::State;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::diagnostics::{RoundTrip, RoundTripError};

use crate::Shared;
use crate::body::Parameters;
use crate::error::ApiError;
use crate::openapi::Operation;

/// The query of `GET /v1/rtt`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RttQuery {
    /// Name of a member. The default is the agent itself.
    from: Option<String>,
    /// Name of another member.
    to: String,
}

/// Answer to `GET /v1/rtt`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RoundTrip")]
pub struct RttBody {
    pub from: String,
    pub to: String,
    /// The round trip in milliseconds.
    pub round_trip_ms: f64,
    /// `measured` by the agent's own probes, or `estimated` from network coordinates.
    pub source: String,
    /// Expected error of an estimate in milliseconds.
    pub error_ms: Option<f64>,
}

pub(crate) fn describe() -> Operation {
    Operation::new("members", "getRoundTrip", "Get the round trip between two members")
        .query::<RttQuery>()
        .json::<RttBody>("The measured round trip, or an estimate.")
        .error(400, "`from` and `to` are the same member.")
        .error(404, "No member has one of the names.")
        .error(409, "Network coordinates are turned off.")
        .error(503, "The network coordinate of a member is not known yet.")
}

/// Responds with the measured round trip, or with an estimate.
pub(crate) async fn rtt(
    State(admin): Shared,
    Parameters(RttQuery { from, to }): Parameters<RttQuery>,
) -> Result<Json<RttBody>, ApiError> {
    let from = from.unwrap_or_else(|| admin.node.name().to_owned());
    let round_trip = admin.node.round_trip(from.as_str(), to.as_str()).await?;
    let round_trip_ms = round_trip.time().as_secs_f64() * 1e3;
    let (source, error_ms) = match round_trip {
        RoundTrip::Estimated(estimate) => ("estimated", Some(round_trip_ms * estimate.error)),
        _ => ("measured", None),
    };
    Ok(Json(RttBody { from, to, round_trip_ms, source: source.to_owned(), error_ms }))
}

impl From<RoundTripError> for ApiError {
    fn from(error: RoundTripError) -> Self {
        let message = error.to_string();
        match error {
            RoundTripError::Unknown { .. } => Self::not_found(message),
            RoundTripError::Itself { .. } => Self::bad_request(message),
            RoundTripError::Off => Self::conflict(format!("{message} (protocol.coordinates)")),
            _ => Self::unavailable(message),
        }
    }
}
