//! The HTTP API, its OpenAPI description, the metrics and the web page of the program `swim`.
//!
//! This crate is a part of that program. Only [`AdminApi`] is offered to users, as
//! `swim_agent::admin::AdminApi`. All other items are hidden, and any release may change them.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod address;
#[doc(hidden)]
pub mod archive;
mod auth;
mod body;
#[cfg(feature = "catalog")]
#[doc(hidden)]
pub mod consul;
#[doc(hidden)]
pub mod error;
#[doc(hidden)]
pub mod flags;
#[cfg(feature = "server")]
mod http;
mod openapi;
#[cfg(feature = "catalog")]
mod own_instances;
#[doc(hidden)]
pub mod patterns;
#[doc(hidden)]
pub mod payload;
mod response;
#[doc(hidden)]
pub mod routes;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod server;
#[doc(hidden)]
pub mod service_events;
#[doc(hidden)]
pub mod time;
#[doc(hidden)]
pub mod unbound;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::SystemTime;

use axum::Router;
use axum::extract::State;
use axum::middleware;
use swim_cluster::swim_transport::internal::boxed;
use swim_cluster::{Node, SaveError};
use swim_util::handler_status::HandlerStatus;
use swim_util::right::Right;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::task::JoinSet;

use address::HttpAddr;
use archive::Archive;
#[doc(hidden)]
pub use auth::{access::Access, rereading::Rereading, token::Token};
use body::LargeBodies;
use error::ApiError;
use routes::reload::ReloadRequest;
use routes::series::{self, Series};
use service_events::ServiceEvents;
use unbound::UnboundAddresses;

/// Maximum number of event streams. Each keeps a connection and a task.
const MAX_STREAMS: usize = 64;
/// Maximum number of open queries. Queries and event streams together leave some connections free
/// for short requests.
const MAX_QUERIES: usize = 32;

/// Builds a router with the HTTP API, the metrics and the web page of a node.
///
/// The node runs until the router and all its connections are dropped too. Call [`Node::leave`] to
/// stop it.
#[derive(Debug)]
#[must_use]
pub struct AdminApi {
    node: Node,
    settings: EndpointSettings,
}

impl AdminApi {
    /// Creates the API of a node. Requests need `Authorization: Bearer TOKEN`.
    ///
    /// White space around the token is ignored, so it can be the text of a file. If the token is
    /// empty, all requests that need one are rejected.
    pub fn new(node: Node, token: impl AsRef<str>) -> Self {
        let api = Self::without_token(node);
        let tokens = vec![(Token::new(token.as_ref()), Right::Full)];
        api.settings.access.send_modify(|access| access.tokens = Some(tokens));
        api
    }

    /// Creates the API without a token. Use it only on a loopback address, or if a layer of your
    /// service authenticates all requests.
    pub fn without_token(node: Node) -> Self {
        let event_limit = payload::MAX_PAYLOAD;
        Self { node, settings: EndpointSettings { event_limit, ..EndpointSettings::default() } }
    }

    /// Accepts any host name, also without a token. Use it only if a layer of your service
    /// authenticates all requests. Otherwise any web page can send requests by DNS rebinding.
    pub fn any_host(self) -> Self {
        self.settings.access.send_modify(|access| access.any_host = true);
        self
    }

    /// Returns the router, and starts tasks that record events and the samples of `/v1/series` on
    /// the runtime of the node. They end when the router is dropped.
    pub fn router(self) -> Router {
        let admin = Arc::new(Admin::new(self.node, self.settings, None, Arc::default()));
        let authenticate = middleware::from_fn_with_state(Arc::clone(&admin), routes::authenticate);
        // A layer on the fallback would also answer the unknown paths of the service.
        routes::router().route_layer(authenticate).with_state(admin)
    }
}

/// A request to leave. The agent answers through this sender when it has sent the leave message.
#[doc(hidden)]
pub type LeaveRequest = oneshot::Sender<()>;

/// Settings of the endpoint.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct EndpointSettings {
    /// The bound addresses. Empty if a service has the endpoint.
    pub addresses: Vec<HttpAddr>,
    /// The addresses of all listeners that are not bound yet.
    pub unbound: UnboundAddresses,
    pub access: watch::Sender<Access>,
    /// Why the last reload has failed. The text may quote the configuration.
    pub failed_reload: watch::Sender<Option<String>>,
    /// The given settings of the agent as text, without secrets.
    pub given: watch::Sender<std::collections::BTreeMap<String, String>>,
    /// [`swim_cluster::Options::event_limit`]. It limits the size of request bodies.
    pub event_limit: usize,
    /// Whether `/readyz` responds with 503 while the agent is isolated.
    pub unready_when_isolated: bool,
    /// Whether it does so while a starting seed has met nobody, and another seed is silent.
    pub wait_for_silent_seeds: bool,
}

/// State that all requests share.
#[doc(hidden)]
pub struct Admin {
    node: Node,
    settings: EndpointSettings,
    /// Where the agent receives requests to leave. Without an agent, only the node leaves.
    leave: Option<mpsc::Sender<LeaveRequest>>,
    /// Where the agent receives requests to reload. A service has no configuration file.
    reload: Option<mpsc::Sender<ReloadRequest>>,
    streams: Arc<Semaphore>,
    queries: Arc<Semaphore>,
    large_bodies: LargeBodies,
    /// Distinguishes this run of the agent from earlier ones.
    started: SystemTime,
    series: Arc<Series>,
    service_events: ServiceEvents,
    archive: Arc<Archive>,
    /// The tasks that record these three. They end when this is dropped.
    #[cfg_attr(not(feature = "catalog"), expect(dead_code, reason = "no task is added later"))]
    recorders: JoinSet<()>,
    handlers: Arc<HandlerStatus>,
    /// Counts events that readers of event streams missed.
    reader_events_dropped: AtomicU64,
    connections_dropped: Arc<AtomicU64>,
    requests_dropped: Arc<AtomicU64>,
    #[cfg(feature = "catalog")]
    catalog: Option<swim_catalog::Catalog>,
    #[cfg(feature = "kv")]
    stored_keys: swim_cluster::internal::StoredKeys,
}

/// Argument of each route.
type Shared = State<Arc<Admin>>;

impl Admin {
    /// Creates the endpoint of a node. Requests to leave are sent to `leave`, if there is one.
    pub fn new(
        node: Node,
        settings: EndpointSettings,
        leave: Option<mpsc::Sender<LeaveRequest>>,
        handlers: Arc<HandlerStatus>,
    ) -> Self {
        let series = Arc::new(Series::default());
        let requests_dropped = Arc::default();
        let mut recorders = JoinSet::new();
        let service_events = ServiceEvents::default();
        let archive = Arc::new(Archive::new(&node, &service_events));
        let events = Arc::clone(&archive).record(node.clone(), service_events.clone());
        recorders.spawn_on(boxed(events), node.runtime());
        let samples =
            series::record_samples(node.clone(), Arc::clone(&series), Arc::clone(&archive));
        recorders.spawn_on(boxed(samples), node.runtime());
        Self {
            #[cfg(feature = "kv")]
            stored_keys: swim_cluster::internal::StoredKeys::in_memory(&node),
            node,
            settings,
            leave,
            reload: None,
            streams: Arc::new(Semaphore::new(MAX_STREAMS)),
            queries: Arc::new(Semaphore::new(MAX_QUERIES)),
            large_bodies: LargeBodies::new(
                body::USUAL_LIMIT,
                body::MAX_LARGE_BODIES,
                Arc::clone(&requests_dropped),
            ),
            started: SystemTime::now(),
            series,
            service_events,
            archive,
            recorders,
            handlers,
            reader_events_dropped: AtomicU64::new(0),
            connections_dropped: Arc::default(),
            requests_dropped,
            #[cfg(feature = "catalog")]
            catalog: None,
        }
    }

    pub fn with_reload(self, requests: mpsc::Sender<ReloadRequest>) -> Self {
        Self { reload: Some(requests), ..self }
    }

    #[cfg(feature = "kv")]
    pub fn with_stored_keys(self, stored_keys: swim_cluster::internal::StoredKeys) -> Self {
        Self { stored_keys, ..self }
    }

    #[cfg(feature = "catalog")]
    pub fn with_catalog(mut self, catalog: swim_catalog::Catalog) -> Self {
        let events = self.service_events.clone().record(self.node.clone(), catalog.clone());
        self.recorders.spawn_on(boxed(events), self.node.runtime());
        Self { catalog: Some(catalog), ..self }
    }

    /// Returns false if a service embeds the node. Its developers have no flags.
    fn has_flags(&self) -> bool {
        !self.settings.addresses.is_empty()
    }

    /// Counts a request that exceeds a limit, and returns its error.
    fn drop_request(&self, message: &str) -> ApiError {
        self.requests_dropped.fetch_add(1, Relaxed);
        ApiError::busy(message)
    }

    /// Stores all changes so far. Returns the reason if the data directory cannot be written.
    async fn save(&self) -> Option<String> {
        match self.node.save().await {
            // An agent that stops stores all changes at the end.
            Ok(()) | Err(SaveError::NoDirectory | SaveError::Stopped(_)) => None,
            Err(error) => Some(error.to_string()),
        }
    }

    /// Counts an event stream as open until the permit is dropped.
    fn open_stream(&self) -> Result<OwnedSemaphorePermit, ApiError> {
        let permit = Arc::clone(&self.streams).try_acquire_owned();
        permit.map_err(|_| self.drop_request("too many event streams are open"))
    }

    /// Returns the number of open event streams.
    fn streams_open(&self) -> usize {
        MAX_STREAMS - self.streams.available_permits()
    }
}
