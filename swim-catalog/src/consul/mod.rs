//! The part of Consul's HTTP API that its clients use to register services and to find them.
//!
//! The datacenter is the name of the cluster. The routers check no token: wrap them in a layer that
//! does, and find a client's token with [`token`].

mod agent;
mod api;
mod bodies;
mod catalog;
mod check_filters;
mod definitions;
mod duration;
mod fields;
mod filter;
mod health;
mod health_rows;
mod locks;
mod nearness;
mod parameters;
mod refusal;
mod rights;
pub(crate) mod routes;
mod watchers;
mod writes;

use axum::Router;
use axum::extract::Query;
use axum::http::{HeaderMap, Uri};

use crate::catalog::Catalog;
use api::Api;

/// Returns the routes that change nothing. A change can wake many blocking queries at once, so
/// serve them on another thread than DNS.
pub fn router(catalog: Catalog) -> Router {
    routes::router(Api::new(catalog, false))
}

/// Like [`router`], and clients can also change the services of this member. The names of services
/// are then spelled as they were registered, and not in lower case.
pub fn router_with_writes(catalog: Catalog) -> Router {
    routes::router(Api::new(catalog, true))
}

/// Returns the token in the header `X-Consul-Token` or in the parameter `token`. Clients may also
/// send `Authorization: Bearer`.
pub fn token(headers: &HeaderMap, uri: &Uri) -> Option<String> {
    let header = headers.get("x-consul-token").and_then(|value| value.to_str().ok());
    let in_query = || {
        let Query(pairs) = Query::<Vec<(String, String)>>::try_from_uri(uri).ok()?;
        pairs.into_iter().find(|(name, _)| name == "token").map(|(_, token)| token)
    };
    // Clients without a token in one place may send an empty one there.
    [header.map(str::to_owned), in_query()].into_iter().flatten().find(|it| !it.is_empty())
}
