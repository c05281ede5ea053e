//! Error responses: a status and `{"error": "..."}`.

use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::http::{HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::Stopped;

/// Body of every error response.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ApiError")]
pub struct ErrorBody {
    /// The reason, for people. Its wording may change.
    pub error: String,
}

/// An error response.
#[derive(Debug)]
pub(crate) struct ApiError {
    status: StatusCode,
    message: String,
    /// A header that the status needs.
    header: Option<(HeaderName, &'static str)>,
}

impl ApiError {
    /// The request is invalid.
    pub(crate) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    /// The request has no token.
    pub(crate) fn no_token() -> Self {
        let message = "this request needs the agent's token (set --token-file or SWIM_TOKEN_FILE)";
        let challenge = (header::WWW_AUTHENTICATE, r#"Bearer realm="swim""#);
        Self { header: Some(challenge), ..Self::new(StatusCode::UNAUTHORIZED, message) }
    }

    /// The request has a wrong token.
    pub(crate) fn wrong_token() -> Self {
        let message = "wrong token for this agent (check --token-file or SWIM_TOKEN_FILE)";
        let challenge = r#"Bearer realm="swim", error="invalid_token""#;
        let header = Some((header::WWW_AUTHENTICATE, challenge));
        Self { header, ..Self::new(StatusCode::UNAUTHORIZED, message) }
    }

    /// The client is admitted, but has fewer rights than the request needs.
    pub(crate) fn lacks_right(why: &str) -> Self {
        let challenge = r#"Bearer realm="swim", error="insufficient_scope""#;
        let header = Some((header::WWW_AUTHENTICATE, challenge));
        Self { header, ..Self::new(StatusCode::FORBIDDEN, why) }
    }

    /// The path or the member does not exist.
    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, message)
    }

    /// The state of the agent does not allow the request.
    pub(crate) fn conflict(message: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, message)
    }

    /// The agent cannot serve the request now.
    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    /// A queue or a table is full. A retry after a second is likely to succeed.
    pub(crate) fn busy(message: impl Into<String>) -> Self {
        Self { header: Some((header::RETRY_AFTER, "1")), ..Self::unavailable(message) }
    }

    #[cfg(feature = "catalog")]
    pub(crate) fn with_message(self, message: &str) -> Self {
        Self { message: message.to_owned(), ..self }
    }

    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, message: message.into(), header: None }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let body = Json(ErrorBody { error: self.message });
        (self.status, self.header.map(|header| [header]), body).into_response()
    }
}

impl From<PathRejection> for ApiError {
    fn from(rejection: PathRejection) -> Self {
        Self::new(rejection.status(), rejection.body_text())
    }
}

impl From<Stopped> for ApiError {
    fn from(_: Stopped) -> Self {
        Self::unavailable("the agent has stopped")
    }
}
