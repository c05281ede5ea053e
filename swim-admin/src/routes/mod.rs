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

/// Returns the routes that need only a node.
fn node_routes() -> Vec<Route> {
    vec![
        get("/healthz", health::alive, health::describe_alive),
        get("/readyz", health::ready, health::describe_ready),
        get("/metrics", metrics::metrics, metrics::describe),
        get(openapi::PATH, openapi::openapi, openapi::describe),
        get("/v1/info", info::info, info::describe),
        get("/v1/members", members::members, members::describe_members),
        get("/v1/members/{name}", members::member, members::describe_member),
        get("/v1/rtt", rtt::rtt, rtt::describe),
        post("/v1/join", join::join, join::describe),
        post("/v1/leave", leave::leave, leave::describe),
        post("/v1/reload", reload::reload, reload::describe),
        post("/v1/force-leave", force_leave::force_leave, force_leave::describe),
        put("/v1/metadata", metadata::change, metadata::describe),
        get("/v1/events", events::events, events::describe),
        get("/v1/series", series::series, series::describe),
        post("/v1/event", send_event::send, send_event::describe),
        post("/v1/query", query::query, query::describe),
        #[cfg(feature = "seal")]
        get("/v1/keys", keys::list, keys::describe_list),
        #[cfg(feature = "seal")]
        post("/v1/keys/install", keys::install, keys::describe_install),
        #[cfg(feature = "seal")]
        post("/v1/keys/use", keys::use_key, keys::describe_use),
        #[cfg(feature = "seal")]
        post("/v1/keys/remove", keys::remove, keys::describe_remove),
        #[cfg(feature = "kv")]
        get("/v1/kv", kv::list, kv::describe_list),
        #[cfg(feature = "kv")]
        put("/v1/kv", kv::write, kv::describe_write),
        #[cfg(feature = "kv")]
        get("/v1/kv/value", kv::value, kv::describe_value),
        #[cfg(feature = "kv")]
        get("/v1/kv/watch", kv::watch, kv::describe_watch),
    ]
}

/// Returns the routes that need a catalog. Without one, they respond with 404.
fn catalog_routes() -> Vec<Route> {
    vec![
        #[cfg(feature = "catalog")]
        get("/v1/services", services::list, services::describe_list),
        #[cfg(feature = "catalog")]
        put("/v1/services", services::register, services::describe_register),
        #[cfg(feature = "catalog")]
        post("/v1/services/remove", services::remove, services::describe_remove),
        #[cfg(feature = "catalog")]
        post("/v1/services/maintenance", services::maintenance, services::describe_maintenance),
        #[cfg(feature = "catalog")]
        post("/v1/services/report", services::report, services::describe_report),
        #[cfg(feature = "catalog")]
        get("/v1/sd/prometheus", services::targets, services::describe_targets),
    ]
}

/// Returns the routes that work at this endpoint.
fn available(admin: &Admin) -> Vec<Route> {
    let mut routes = node_routes();
    if admin.has_catalog() {
        routes.extend(catalog_routes());
    }
    routes
}

/// Returns a router for the API and the files of the web page.
pub(crate) fn router() -> Router<Arc<Admin>> {
    let mut router = page::routes();
    for route in node_routes().into_iter().chain(catalog_routes()) {
        router = router.route(route.path, route.handler);
    }
    router
}

fn get<T: 'static>(
    path: &'static str,
    handler: impl Handler<T, Arc<Admin>>,
    describe: Describe,
) -> Route {
    Route { method: Method::GET, path, handler: routing::get(handler), describe }
}

fn post<T: 'static>(
    path: &'static str,
    handler: impl Handler<T, Arc<Admin>>,
    describe: Describe,
) -> Route {
    Route { method: Method::POST, path, handler: routing::post(handler), describe }
}

fn put<T: 'static>(
    path: &'static str,
    handler: impl Handler<T, Arc<Admin>>,
    describe: Describe,
) -> Route {
    Route { method: Method::PUT, path, handler: routing::put(handler), describe }
}
