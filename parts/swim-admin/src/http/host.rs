//! Rejects requests without exactly one valid `Host` header (RFC 9112, section 3.2). The HTTP
//! library checks the other headers that delimit a request.

use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{Version, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use crate::error::ApiError;

/// Middleware that responds with 400 to a missing, repeated or invalid `Host`.
pub(crate) async fn require_host(request: Request, next: Next) -> Response {
    match host_error(&request) {
        Some(message) => ApiError::bad_request(message).into_response(),
        None => next.run(request).await,
    }
}

fn host_error(request: &Request) -> Option<&'static str> {
    let hosts: Vec<_> = request.headers().get_all(header::HOST).iter().collect();
    match hosts.as_slice() {
        // HTTP/1.0 does not have this header.
        [] if request.version() == Version::HTTP_10 => None,
        [] => Some("the header Host is missing"),
        // Clients that contact no named host send an empty one.
        [host] if host.is_empty() => None,
        [host]
            if !host.as_bytes().contains(&b'@') && Authority::try_from(host.as_bytes()).is_ok() =>
        {
            None
        }
        [_] => Some("the header Host is invalid"),
        _ => Some("the header Host is repeated"),
    }
}
