//! The table of all routes of the HTTP API, and one file per path.
//!
//! Both the router and the OpenAPI description are made from the table. So a route cannot exist
//! without its description.
//!
//! The JSON types of a route stand in its file, and the commands use the same ones. Their comments
//! are part of the description. Incarnations are decimal strings, because JavaScript's numbers
//! cannot hold all of them exactly. Times are RFC 3339.

pub mod events;
pub mod force_leave;
pub mod health;
pub mod history;
pub mod info;
pub mod join;
#[cfg(feature = "seal")]
pub mod keys;
#[cfg(feature = "kv")]
pub mod kv;
pub mod leave;
#[cfg(feature = "catalog")]
pub mod maintenance;
pub mod members;
pub mod metadata;
mod openapi;
pub(crate) mod page;
pub mod query;
pub mod reload;
pub mod rtt;
pub mod send_event;
pub mod series;
#[cfg(feature = "catalog")]
pub mod services;

use std::sync::Arc;

use axum::Router;
use axum::handler::Handler;
use axum::http::Method;
use axum::routing::{self, MethodRouter};

use crate::openapi::Operation;
use crate::{Admin, metrics};

/// A method and a path, with their handler and their description.
struct Route {
    method: Method,
    path: &'static str,
    handler: MethodRouter<Arc<Admin>>,
    describe: Describe,
}

/// Runs only when a client requests the description.
type Describe = fn() -> Operation;

const GET: Method = Method::GET;
const POST: Method = Method::POST;
const PUT: Method = Method::PUT;

/// Returns the routes that need only a node.
fn node_routes() -> Vec<Route> {
    vec![
        route(GET, "/healthz", health::alive, health::describe_alive),
        route(GET, "/readyz", health::ready, health::describe_ready),
        route(GET, "/metrics", metrics::metrics, metrics::describe),
        route(GET, openapi::PATH, openapi::openapi, openapi::describe),
        route(GET, "/v1/info", info::info, info::describe),
        route(GET, "/v1/members", members::members, members::describe_members),
        route(GET, "/v1/members/{name}", members::member, members::describe_member),
        route(GET, "/v1/rtt", rtt::rtt, rtt::describe),
        route(POST, "/v1/join", join::join, join::describe),
        route(POST, "/v1/leave", leave::leave, leave::describe),
        route(POST, "/v1/reload", reload::reload, reload::describe),
        route(POST, "/v1/force-leave", force_leave::force_leave, force_leave::describe),
        route(PUT, "/v1/metadata", metadata::change, metadata::describe),
        route(GET, "/v1/events", events::events, events::describe),
        route(GET, "/v1/series", series::series, series::describe),
        route(POST, "/v1/event", send_event::send, send_event::describe),
        route(POST, "/v1/query", query::query, query::describe),
        #[cfg(feature = "seal")]
        route(GET, "/v1/keys", keys::list, keys::describe_list),
        #[cfg(feature = "seal")]
        route(POST, "/v1/keys/install", keys::install, keys::describe_install),
        #[cfg(feature = "seal")]
        route(POST, "/v1/keys/use", keys::use_key, keys::describe_use),
        #[cfg(feature = "seal")]
        route(POST, "/v1/keys/remove", keys::remove, keys::describe_remove),
        #[cfg(feature = "kv")]
        route(GET, "/v1/kv", kv::list, kv::describe_list),
        #[cfg(feature = "kv")]
        route(PUT, "/v1/kv", kv::write, kv::describe_write),
        #[cfg(feature = "kv")]
        route(GET, "/v1/kv/value", kv::value, kv::describe_value),
        #[cfg(feature = "kv")]
        route(GET, "/v1/kv/watch", kv::watch, kv::describe_watch),
    ]
}

/// Returns the routes that need a catalog. Without one, they respond with 404.
#[cfg(feature = "catalog")]
fn catalog_routes() -> Vec<Route> {
    vec![
        route(GET, "/v1/services", services::list, services::describe_list),
        route(PUT, "/v1/services", services::register, services::describe_register),
        route(POST, "/v1/services/remove", services::remove, services::describe_remove),
        route(
            POST,
            "/v1/services/maintenance",
            services::maintenance,
            services::describe_maintenance,
        ),
        route(POST, "/v1/services/report", services::report, services::describe_report),
        route(POST, "/v1/maintenance", maintenance::set, maintenance::describe),
        route(GET, "/v1/sd/prometheus", services::targets, services::describe_targets),
    ]
}

/// Describes the routes that work at this endpoint.
#[cfg_attr(not(feature = "catalog"), expect(unused_variables, reason = "it has no catalog"))]
fn operations(admin: &Admin) -> Vec<(Method, &'static str, Operation)> {
    let routes = node_routes().into_iter();
    #[cfg(feature = "catalog")]
    let routes = routes.chain(admin.catalog.iter().flat_map(|_| catalog_routes()));
    routes.map(|route| (route.method, route.path, (route.describe)())).collect()
}

/// Returns a router for the API and the files of the web page.
pub(crate) fn router() -> Router<Arc<Admin>> {
    let routes = node_routes().into_iter();
    #[cfg(feature = "catalog")]
    let routes = routes.chain(catalog_routes());
    let mut router = page::routes();
    for route in routes {
        router = router.route(route.path, route.handler);
    }
    router
}

fn route<T: 'static>(
    method: Method,
    path: &'static str,
    handler: impl Handler<T, Arc<Admin>>,
    describe: Describe,
) -> Route {
    let filter = method.clone().try_into().expect("the table has only standard methods");
    Route { method, path, handler: routing::on(filter, handler), describe }
}
