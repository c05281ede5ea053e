//! Calls Consul's API without a socket.

use std::fmt::Write as _;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Method, Request};
use serde_json::Value;
use swim_catalog::{Catalog, consul};
use tower_service::Service as _;

pub(super) struct Client {
    catalog: Catalog,
    /// Built for the first request, because that takes longer than a restart.
    router: Option<Router>,
}

/// Percent-encodes all but letters, digits and the `kept` bytes.
pub(super) fn escape(text: &str, kept: &[u8]) -> String {
    let mut escaped = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || kept.contains(&byte) {
            escaped.push(byte.into());
        } else {
            let _ = write!(escaped, "%{byte:02x}");
        }
    }
    escaped
}

impl Client {
    pub(super) fn new(catalog: &Catalog) -> Self {
        Self { catalog: catalog.clone(), router: None }
    }

    /// Returns `None` if the request is refused, and `null` for an answer that is plain text.
    pub(super) async fn call(&mut self, method: Method, path: &str, body: &[u8]) -> Option<Value> {
        let uri = format!("/v1/{}", escape(path, b"/?&=%-_.:"));
        let request = Request::builder().method(method).uri(uri).body(Body::from(body.to_vec()));
        let router =
            self.router.get_or_insert_with(|| consul::router_with_writes(self.catalog.clone()));
        let Ok(response) = router.call(request.ok()?).await;
        let (head, body) = response.into_parts();
        let body = to_bytes(body, usize::MAX).await.expect("a whole body");
        assert!(head.status.is_success() || !body.is_empty(), "{} has no reason", head.status);
        let is_json = head.headers.get("content-type").is_some_and(|it| it == "application/json");
        let value =
            if is_json { serde_json::from_slice(&body).expect("JSON") } else { Value::Null };
        head.status.is_success().then_some(value)
    }
}
