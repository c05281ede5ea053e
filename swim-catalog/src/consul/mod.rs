//! The part of Consul's HTTP API that its clients use to register services and to find them.
//!
//! The datacenter is the name of the cluster. The routers check no token: wrap them in a layer that
//! does, and find a client's token with [`token`].

mod agent;
mod api;
mod bodies;
mod catalog;
mod definitions;
mod duration;
mod fields;
mod filter;
mod health;
mod locks;
mod parameters;
mod refusal;
mod watchers;
mod writes;

use axum::Router;
use axum::extract::Query;
use axum::http::{HeaderMap, Uri};
use axum::routing::{MethodRouter, get, put};

use crate::catalog::Catalog;
use api::Api;

/// Returns the routes that change nothing. A change can wake many blocking queries at once, so
/// serve them on another thread than DNS.
pub fn router(catalog: Catalog) -> Router {
    routes(Api::new(catalog, false))
}

/// Like [`router`], and clients can also change the services of this member. The names of services
/// are then spelled as they were registered, and not in lower case.
pub fn router_with_writes(catalog: Catalog) -> Router {
    routes(Api::new(catalog, true))
}

/// An ID or a name is the rest of the path, because some clients do not escape its slashes.
fn routes(api: Api) -> Router {
    let has_writes = api.has_writes;
    let write = |route: MethodRouter<Api>| if has_writes { route } else { put(refusal::read_only) };
    Router::new()
        .route("/v1/status/leader", get(agent::leader))
        .route("/v1/status/peers", get(agent::peers))
        .route("/v1/agent/self", get(agent::describe))
        .route("/v1/agent/members", get(agent::members))
        .route("/v1/agent/services", get(agent::services))
        .route("/v1/agent/service/{*id}", get(agent::service))
        .route("/v1/agent/checks", get(agent::checks))
        .route("/v1/agent/health/service/id/{*id}", get(agent::health_by_id))
        .route("/v1/agent/health/service/name/{*name}", get(agent::health_by_name))
        .route("/v1/catalog/datacenters", get(catalog::datacenters))
        .route("/v1/catalog/nodes", get(catalog::nodes))
        .route("/v1/catalog/node/{*name}", get(catalog::node))
        .route("/v1/catalog/node-services/{*name}", get(catalog::node_services))
        .route("/v1/catalog/services", get(catalog::services))
        .route("/v1/catalog/service/{*name}", get(catalog::service))
        .route("/v1/health/service/{*name}", get(health::service))
        .route("/v1/health/checks/{*name}", get(health::checks))
        .route("/v1/health/node/{*name}", get(health::node))
        .route("/v1/health/state/{state}", get(health::state))
        .route("/v1/agent/service/register", write(put(writes::register)))
        .route("/v1/agent/service/deregister/{*id}", write(put(writes::deregister)))
        .route("/v1/agent/service/maintenance/{*id}", write(put(writes::service_maintenance)))
        .route("/v1/agent/maintenance", write(put(writes::host_maintenance)))
        .route("/v1/agent/check/register", write(put(writes::register_check)))
        .route("/v1/agent/check/deregister/{*id}", write(put(writes::deregister_check)))
        .route("/v1/agent/check/pass/{*id}", write(put(writes::pass)))
        .route("/v1/agent/check/warn/{*id}", write(put(writes::warn)))
        .route("/v1/agent/check/fail/{*id}", write(put(writes::fail)))
        .route("/v1/agent/check/update/{*id}", write(put(writes::update)))
        .method_not_allowed_fallback(refusal::wrong_method)
        .fallback(refusal::unknown_route)
        .with_state(api)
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
