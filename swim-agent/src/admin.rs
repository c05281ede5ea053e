//! The HTTP API, the metrics and the web page of the program `swim`, for your own axum application.
//!
//! Use the feature `admin` without the default features. [`AdminApi`] then makes a `Router` of
//! axum 0.8 for a node:
//!
//! ```no_run
//! use axum::{Router, routing::get};
//! use swim_agent::admin::AdminApi;
//! use swim_cluster::Node;
//! use tokio::net::TcpListener;
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let node = Node::builder().name("web-1").spawn().await?;
//!     // Without the router: all counters and gauges, for an exporter of your own.
//!     for metric in node.info().await?.metrics() {
//!         println!("{metric}"); // swim_members{state="alive"} 1
//!     }
//!     let swim = AdminApi::new(node.clone(), "secret").router();
//!     // The page is at /swim, the members are at /swim/v1/members.
//!     let app = Router::new().route("/", get("my service")).nest_service("/swim", swim);
//!     let listener = TcpListener::bind("127.0.0.1:8080").await?;
//!     let stop = async move {
//!         let _ = tokio::signal::ctrl_c().await;
//!         // This ends the event streams too, which the server would wait for.
//!         let _ = node.leave().await;
//!     };
//!     axum::serve(listener, app).with_graceful_shutdown(stop).await?;
//!     Ok(())
//! }
//! ```
//!
//! `docs/reference/http-api.md` describes the paths, and `/swim/v1/openapi.json` does so for tools. `nest`
//! works like `nest_service`, but does not answer `/swim/`. The prefix must not have parameters
//! such as `{tenant}`.
//!
//! `merge` adds the paths without a prefix, so commands such as `swim members` work too. It panics
//! if your application already has one of them, such as `/`, `/healthz` or `/metrics`.
//!
//! If a proxy removes a path prefix, open the page with a slash at the end, such as `/swim/`. If a
//! layer removes that slash, open it without one.
//!
//! The field `servers` of the OpenAPI description has the path prefix. If a proxy removes a prefix,
//! set the base URL in your client.
//!
//! # Access
//!
//! The API can change the cluster. Set a [token](AdminApi::new), or wrap the router in a layer that
//! authenticates requests. The token is not needed for the health checks, `/metrics` and the files
//! of the page.
//!
//! Requests from web pages of other origins are rejected with 403. Without a token, `Host` must be
//! an IP address or `localhost`, which prevents DNS rebinding. [`AdminApi::any_host`] accepts any
//! name.
//!
//! # Differences from the program
//!
//! - `POST /v1/leave` calls [`Node::leave`](swim_cluster::Node::leave). Your service keeps running, but its node cannot join
//!   again. `/healthz` and `/readyz` then answer 503, so an orchestrator may restart the service.
//!   [`Node::stopped`](swim_cluster::Node::stopped) returns at that moment.
//! - At most 64 event streams and 32 queries are open at a time, as in the program; further ones
//!   get 503. Your server has to limit connections and slow clients.
//! - `meta` in `/v1/query` matches equal values only, unless the node has
//!   [patterns](swim_cluster::NodeBuilder::patterns).
//! - `/v1/keys` needs the feature `seal`, and `/v1/kv` the feature `kv`.
//! - Keys that are set through `/v1/kv` are not stored, like those that your service sets.
//! - There is no configuration file, so `/v1/reload` answers 409.
//! - There is no catalog of services, so `/v1/services` answers 404.

pub use swim_admin::AdminApi;
