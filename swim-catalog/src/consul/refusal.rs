//! Errors as Consul sends them: a status and a line of text.
//!
//! Clients take status 404 for an empty result, so nothing that swim lacks may get it.

use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use swim_cluster::kv::KvError;

use crate::error::CatalogError;

const SUPPORTED: &str = "It supports GET /v1/agent/self, and the routes that register and find \
                         services. The page \"Moving from Consul\" lists them.";

#[derive(Debug)]
pub(super) struct Refusal(pub(super) StatusCode, pub(super) String);

impl Refusal {
    pub(super) fn invalid(why: impl Into<String>) -> Self {
        Self(StatusCode::BAD_REQUEST, why.into())
    }

    pub(super) fn unavailable(why: &str) -> Self {
        Self(StatusCode::SERVICE_UNAVAILABLE, why.to_owned())
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        (self.0, self.1).into_response()
    }
}

impl From<CatalogError> for Refusal {
    fn from(error: CatalogError) -> Self {
        let status = match &error {
            CatalogError::Invalid(_) => StatusCode::BAD_REQUEST,
            CatalogError::Unknown(_) => StatusCode::NOT_FOUND,
            CatalogError::Configured(_) | CatalogError::Keys(KvError::Refused(_)) => {
                StatusCode::CONFLICT
            }
            CatalogError::OtherOwner(_) => StatusCode::FORBIDDEN,
            CatalogError::OutcomeOpen(_) => StatusCode::GATEWAY_TIMEOUT,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self(status, error.to_string())
    }
}

pub(super) async fn read_only(uri: Uri) -> Refusal {
    let path = uri.path();
    let why = format!("this API is read-only: for PUT {path}, start swim with --consul-writes");
    Refusal(StatusCode::METHOD_NOT_ALLOWED, why)
}

pub(super) async fn wrong_method(method: Method, uri: Uri) -> Refusal {
    let path = uri.path();
    let why = format!(
        "swim does not support {method} {path}. It supports GET to read, and PUT to write."
    );
    Refusal(StatusCode::METHOD_NOT_ALLOWED, why)
}

pub(super) async fn unknown_route(method: Method, uri: Uri) -> Refusal {
    let path = uri.path();
    let unsupported = format!("swim does not support {method} {path}");
    let Some(route) = path.strip_prefix("/v1/") else {
        return Refusal(StatusCode::NOT_FOUND, format!("{unsupported}. {SUPPORTED}"));
    };
    let cause = match route.split('/').collect::<Vec<_>>()[..] {
        ["kv" | "txn", ..] => ", because it has neither Consul's key/value store nor its locks",
        ["session", ..] => ", because it has no sessions and no locks",
        ["connect" | "config" | "discovery-chain", ..] | [_, "connect" | "ingress", ..] => {
            ", because it has no service mesh (Connect)"
        }
        ["catalog", "register" | "deregister"] => {
            ", because each agent owns its services: use /v1/agent/service on their host"
        }
        ["health", "service" | "checks" | "node" | "state", ""]
        | ["catalog", "service" | "node", ""]
        | ["agent", "service", ""]
        | ["agent", "check", _, ""] => {
            return Refusal::invalid(format!("a name or an ID is missing after {path}"));
        }
        _ => "",
    };
    Refusal(StatusCode::NOT_IMPLEMENTED, format!("{unsupported}{cause}. {SUPPORTED}"))
}
