//! The part of Consul's HTTP API that its clients use to find services. It is read-only.
//!
//! The datacenter is the name of the cluster. The router checks no token: wrap it in a layer that
//! does, and find a client's token with [`token`].

mod bodies;
mod parameters;
mod watchers;

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use futures_util::{StreamExt as _, stream};
use swim_cluster::internal::json::JsonText;
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::catalog::Catalog;
use crate::index::Index;
use crate::listing::Listing;
use crate::selection::Candidates;
use parameters::Parameters;
use watchers::{Stamp, Topic, Watchers};

const SUPPORTED: &str = "GET /v1/agent/self, /v1/catalog/services, /v1/health/service/NAME and \
                         /v1/health/state/STATE";

/// An error as Consul sends it: a status and a line of text.
type Refusal = (StatusCode, String);

/// The state of all routes.
#[derive(Clone)]
struct Api {
    catalog: Catalog,
    watchers: Arc<Watchers>,
}

/// Returns the routes. A change can wake many blocking queries at once, so serve them on another
/// thread than DNS.
pub fn router(catalog: Catalog) -> Router {
    Router::new()
        .route("/v1/agent/self", get(agent))
        .route("/v1/catalog/services", get(services))
        .route("/v1/health/service/{name}", get(service))
        .route("/v1/health/state/{state}", get(checks))
        .method_not_allowed_fallback(unsupported)
        .fallback(unsupported)
        .with_state(Api { watchers: Watchers::new(catalog.subscribe()), catalog })
}

/// Returns the token in the header `X-Consul-Token` or in the parameter `token`. Clients may also
/// send `Authorization: Bearer`.
pub fn token(headers: &HeaderMap, uri: &Uri) -> Option<String> {
    let header = headers.get("x-consul-token").and_then(|value| value.to_str().ok());
    header.map(str::to_owned).or_else(|| {
        let Query(pairs) = Query::<Vec<(String, String)>>::try_from_uri(uri).ok()?;
        pairs.into_iter().find(|(name, _)| name == "token").map(|(_, token)| token)
    })
}

async fn unsupported(method: Method, uri: Uri) -> Refusal {
    let status =
        if method == Method::GET { StatusCode::NOT_FOUND } else { StatusCode::METHOD_NOT_ALLOWED };
    (status, format!("swim does not support {method} {}. It supports {SUPPORTED}.\n", uri.path()))
}

async fn agent(State(api): State<Api>, uri: Uri) -> Result<Response, Refusal> {
    Parameters::read(&uri, api.catalog.node().cluster(), &[])?;
    Ok(Json(bodies::agent(api.catalog.node())).into_response())
}

async fn services(State(api): State<Api>, uri: Uri) -> Result<Response, Refusal> {
    let parameters = Parameters::read(&uri, api.catalog.node().cluster(), &[])?;
    answer(&api, &parameters, Topic::Names, Index::all, bodies::services).await
}

async fn service(
    State(api): State<Api>,
    Path(name): Path<String>,
    uri: Uri,
) -> Result<Response, Refusal> {
    let (node, name) = (api.catalog.node(), name.to_ascii_lowercase());
    let parameters = Parameters::read(&uri, node.cluster(), &["passing", "tag", "near"])?;
    let select = |index: &Index| index.candidates(&name);
    let body = |candidates: Candidates| {
        let found = candidates.into_chosen(&parameters.selection);
        let preferred = parameters.prefers_own.then(|| node.name().to_owned());
        let is_first = move |it: &Listing| preferred.as_deref() == Some(&it.host.name);
        let first = found.clone().filter(is_first.clone());
        bodies::entries(first.chain(found.filter(move |it| !is_first(it))), node.cluster())
    };
    answer(&api, &parameters, Topic::Service(name.clone()), select, body).await
}

async fn checks(
    State(api): State<Api>,
    Path(state): Path<String>,
    uri: Uri,
) -> Result<Response, Refusal> {
    let parameters = Parameters::read(&uri, api.catalog.node().cluster(), &[])?;
    if !["any", "passing", "warning", "critical"].contains(&state.as_str()) {
        let why = "the state must be any, passing, warning or critical\n";
        return Err((StatusCode::BAD_REQUEST, why.to_owned()));
    }
    let body = |all| bodies::checks(all, &state);
    answer(&api, &parameters, Topic::Instances, Index::all, body).await
}

/// Answers a query. A blocking one first waits until the answer differs from the client's.
async fn answer<T>(
    Api { catalog, watchers }: &Api,
    parameters: &Parameters,
    topic: Topic,
    select: impl FnOnce(&Index) -> T,
    body: impl FnOnce(T) -> JsonText,
) -> Result<Response, Refusal> {
    let known = parameters.index.map(Stamp);
    if let Some(known) = known {
        // After the time, the client gets the same answer again.
        let _ = timeout(parameters.wait, watchers.changed(&topic, known)).await;
    }
    let (stamp, is_stale, found) = {
        let index = catalog.index();
        if !index.is_synced {
            let why = "this agent has not fetched the services of the cluster yet\n";
            return Err((StatusCode::SERVICE_UNAVAILABLE, why.to_owned()));
        }
        (watchers.stamp(&topic, &index, known), index.is_stale, select(&index))
    };
    let headers = [
        ("content-type", "application/json".to_owned()),
        ("x-consul-index", stamp.0.to_string()),
        ("x-consul-knownleader", (!is_stale).to_string()),
        ("x-consul-lastcontact", "0".to_owned()),
    ];
    Ok((headers, chunks(body(found))).into_response())
}

/// Returns a short text whole, and a long one while the client reads it.
fn chunks(text: JsonText) -> Body {
    let (first, rest) = text.write();
    if rest.is_none() {
        return first.into();
    }
    let rest = stream::unfold(rest, |rest| async {
        let rest = rest?;
        // Short answers need not wait for a long one.
        yield_now().await;
        Some(rest.write())
    });
    Body::from_stream(stream::iter([first]).chain(rest).map(Ok::<_, Infallible>))
}
