//! `GET /v1/openapi.json`: the OpenAPI description of the routes that this endpoint has.

use axum::Json;
use axum::extract::{OriginalUri, State};
use axum::response::{IntoResponse as _, Response};
use serde_json::{Map, Value};
use tokio::task;

use crate::error::ApiError;
use crate::openapi::{Document, Endpoint, Operation};
use crate::{Admin, Shared, auth, body, routes};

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
    // Building it must not block the thread that gossips.
    let response = task::spawn_blocking(move || {
        let prefix = uri.path().strip_suffix(PATH).unwrap_or_default();
        Json(document(&admin, prefix)).into_response()
    });
    response.await.map_err(|_| ApiError::unavailable("the agent is shutting down"))
}

fn document(admin: &Admin, prefix: &str) -> Value {
    let mut document = Document::new(Endpoint {
        prefix,
        has_token: admin.settings.token.is_some(),
        large_body_limit: body::large_limit(admin),
    });
    for route in routes::available(admin) {
        document.add(&route.method, route.path, (route.describe)(), auth::is_open(route.path));
    }
    document.into_json()
}
