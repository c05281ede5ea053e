//! `GET /v1/openapi.json`: the OpenAPI description of the routes that this endpoint has.

use axum::extract::{OriginalUri, State};
use axum::response::Response;
use serde_json::{Map, Value};

use crate::error::ApiError;
use crate::openapi::{Operation, document};
use crate::response::large_json;
use crate::{Shared, routes};

pub(crate) const PATH: &str = "/v1/openapi.json";

pub(crate) fn describe() -> Operation {
    Operation::new("agent", "getOpenApi", "Get this description")
        .json::<Map<String, Value>>("An OpenAPI 3.1 document.")
}

/// Builds the description for each request, so that it takes no memory in between.
pub(crate) async fn openapi(
    State(admin): Shared,
    OriginalUri(uri): OriginalUri,
) -> Result<Response, ApiError> {
    let prefix = uri.path().strip_suffix(PATH).unwrap_or_default().to_owned();
    large_json(move || document(&admin, &prefix, routes::operations(&admin))).await
}
