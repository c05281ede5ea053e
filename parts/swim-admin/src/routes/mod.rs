//! The table of all routes of the HTTP API, and one file per path.
//!
//! Both the router and the OpenAPI description are made from the table. So a route cannot exist
//! without its description and its right.
//!
//! The JSON types of a route stand in its file, and the commands use the same ones. Their comments
//! are part of the description. Incarnations are decimal strings, because JavaScript's numbers
//! cannot hold all of them exactly. Times are RFC 3339.

#[cfg(feature = "catalog")]
pub mod deploys;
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
mod metrics;
mod openapi;
pub(crate) mod page;
pub mod query;
pub mod reload;
pub mod rtt;
pub mod send_event;
pub mod series;
#[cfg(feature = "catalog")]
pub mod services;
mod settings;

use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::extract::{Request, State};
use axum::handler::Handler;
use axum::http::{Method, StatusCode, Uri, header};
use axum::middleware::{self, Next};
use axum::response::Response;
use axum::routing::{self, MethodRouter};
#[cfg(feature = "catalog")]
use swim_util::right::Right::Services;
use swim_util::right::Right::{Full, Open, Read};

use crate::auth::access::Credentials;
use crate::auth::{self, Needs, PathKind, Peer};
use crate::error::ApiError;
use crate::openapi::Operation;
use crate::{Admin, Shared, Token};

/// A method and a path, with their handler and their description.
struct Route {
    method: Method,
    path: &'static str,
    needs: Needs,
    handler: MethodRouter<Arc<Admin>>,
    describe: Describe,
}

/// Runs only when a client requests the description.
type Describe = fn() -> Operation;

const GET: Method = Method::GET;
const POST: Method = Method::POST;
const PUT: Method = Method::PUT;

/// Keys may hold anything, so other users of the host do not read them.
#[cfg(feature = "kv")]
const READ_KEYS: Needs = Needs { right: Read, allows_other_users: false };
/// Each service reports as its own user.
#[cfg(feature = "catalog")]
const REPORT: Needs = Needs { right: Services, allows_other_users: true };

/// Returns the routes that need only a node.
fn node_routes() -> Vec<Route> {
    vec![
        route(GET, "/healthz", Open, health::alive, health::describe_alive),
        route(GET, "/readyz", Open, health::ready, health::describe_ready),
        route(GET, "/metrics", Open, metrics::metrics, metrics::describe),
        route(GET, openapi::PATH, Read, openapi::openapi, openapi::describe),
        route(GET, "/v1/info", Read, info::info, info::describe),
        // It names the files of the host.
        route(GET, "/v1/settings", Full, settings::settings, settings::describe),
        route(GET, "/v1/members", Read, members::members, members::describe_members),
        route(GET, "/v1/members/{name}", Read, members::member, members::describe_member),
        route(GET, "/v1/rtt", Read, rtt::rtt, rtt::describe),
        route(POST, "/v1/join", Full, join::join, join::describe),
        route(POST, "/v1/leave", Full, leave::leave, leave::describe),
        route(POST, "/v1/reload", Full, reload::reload, reload::describe),
        route(POST, "/v1/force-leave", Full, force_leave::force_leave, force_leave::describe),
        route(PUT, "/v1/metadata", Full, metadata::change, metadata::describe),
        route(GET, "/v1/events", Read, events::events, events::describe),
        route(GET, "/v1/series", Read, series::series, series::describe),
        route(POST, "/v1/event", Full, send_event::send, send_event::describe),
        route(POST, "/v1/query", Full, query::query, query::describe),
        // It shows no key, but sends a query to all members.
        #[cfg(feature = "seal")]
        route(GET, "/v1/keys", Full, keys::list, keys::describe_list),
        #[cfg(feature = "seal")]
        route(POST, "/v1/keys/install", Full, keys::install, keys::describe_install),
        #[cfg(feature = "seal")]
        route(POST, "/v1/keys/use", Full, keys::use_key, keys::describe_use),
        #[cfg(feature = "seal")]
        route(POST, "/v1/keys/remove", Full, keys::remove, keys::describe_remove),
        #[cfg(feature = "kv")]
        route(GET, "/v1/kv", READ_KEYS, kv::list, kv::describe_list),
        #[cfg(feature = "kv")]
        route(PUT, "/v1/kv", Full, kv::write, kv::describe_write),
        #[cfg(feature = "kv")]
        route(GET, "/v1/kv/value", READ_KEYS, kv::value, kv::describe_value),
        #[cfg(feature = "kv")]
        route(GET, "/v1/kv/watch", READ_KEYS, kv::watch, kv::describe_watch),
    ]
}

/// Returns the routes that need a catalog. Without one, they respond with 404.
#[cfg(feature = "catalog")]
fn catalog_routes() -> Vec<Route> {
    use services::{changes, list, prometheus};

    vec![
        route(GET, "/v1/services", Read, list::list, list::describe_list),
        route(PUT, "/v1/services", Services, changes::register, changes::describe_register),
        route(POST, "/v1/services/remove", Services, changes::remove, changes::describe_remove),
        route(
            POST,
            "/v1/services/maintenance",
            Services,
            changes::maintenance,
            changes::describe_maintenance,
        ),
        route(POST, "/v1/services/report", REPORT, changes::report, changes::describe_report),
        route(GET, "/v1/deploys", Read, deploys::list, deploys::describe),
        route(POST, "/v1/maintenance", Full, maintenance::set, maintenance::describe),
        route(GET, "/v1/sd/prometheus", Read, prometheus::targets, prometheus::describe_targets),
    ]
}

/// Describes the routes that work at this endpoint.
#[cfg_attr(not(feature = "catalog"), expect(unused_variables, reason = "it has no catalog"))]
fn operations(admin: &Admin) -> Vec<(Method, &'static str, Operation)> {
    let routes = node_routes().into_iter();
    #[cfg(feature = "catalog")]
    let routes = routes.chain(admin.catalog.iter().flat_map(|_| catalog_routes()));
    routes.map(|route| (route.method, route.path, (route.describe)().needs(route.needs))).collect()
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
    router.method_not_allowed_fallback(wrong_method)
}

/// Middleware that finds the right of a request. It must enclose the [`router`].
pub(crate) async fn authenticate(
    State(admin): Shared,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    static OPEN_PATHS: LazyLock<Vec<&str>> = LazyLock::new(|| {
        let routes = node_routes().into_iter();
        routes.filter(|route| route.needs.right == Open).map(|route| route.path).collect()
    });
    let path = match request.uri().path() {
        path if page::is_page_file(path) => PathKind::PageFile,
        path if OPEN_PATHS.contains(&path) => PathKind::Open,
        _ => PathKind::Protected,
    };
    let (token, user) = (Token::of(request.headers()), Peer::of(&request).user);
    let client = Credentials { token, consul_client: None, user };
    let has_token = request.headers().contains_key(header::AUTHORIZATION);
    let unauthorized = if has_token { ApiError::wrong_token } else { ApiError::no_token };
    auth::admit(&admin.settings.access, client, path, unauthorized, request, next).await
}

fn route<T: 'static>(
    method: Method,
    path: &'static str,
    needs: impl Into<Needs>,
    handler: impl Handler<T, Arc<Admin>>,
    describe: Describe,
) -> Route {
    let filter = method.clone().try_into().expect("the table has only standard methods");
    let needs = needs.into();
    let require = middleware::from_fn_with_state(needs, auth::require);
    Route {
        method,
        path,
        needs,
        handler: routing::on(filter, handler).route_layer(require),
        describe,
    }
}

/// Responds to methods without a handler. The router adds the header `Allow`.
async fn wrong_method(method: Method, uri: Uri) -> Result<StatusCode, ApiError> {
    if method == Method::OPTIONS {
        return Ok(StatusCode::NO_CONTENT);
    }
    let message = format!("{} does not support {method}", uri.path());
    Err(ApiError::new(StatusCode::METHOD_NOT_ALLOWED, message))
}
