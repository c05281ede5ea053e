//! `GET /metrics`: counters and gauges, in the text format of Prometheus or OpenMetrics.
//!
//! The names are a fixed set. Only one label has values that peers choose: a few names of dead
//! members, for clients that may read the members anyway.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::fmt::Write as _;
use std::iter;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use futures_util::stream;
use swim_cluster::diagnostics::{Info, Metric, MetricKind};
use swim_cluster::{MemberState, Members};
use swim_util::right::{Grant, Right};
use swim_util::text::printable;

use crate::openapi::Operation;
use crate::routes::health;
use crate::{Admin, ApiError, Shared};

const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";
/// Bytes above which an answer is sent in parts.
const CHUNK: usize = 64 << 10;
/// Most dead members that an agent names. The series of a cluster then grow only with its size.
const NAMED_DEAD: usize = 5;

pub(crate) fn describe() -> Operation {
    Operation::new("health", "getMetrics", "Get the metrics")
        .details("The format is that of Prometheus, or OpenMetrics 1.0 if `Accept` prefers it.")
        .content(&["text/plain", "application/openmetrics-text"], "All counters and gauges.")
        .error(503, health::NO_RESPONSE)
}

/// Responds with all counters and gauges. Clients that do not ask for OpenMetrics get the older
/// format, which all tools can read.
pub(crate) async fn metrics(
    State(admin): Shared,
    Extension(Grant { right, .. }): Extension<Grant>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let info = health::info(&admin).await?;
    let is_openmetrics = prefers_openmetrics(&headers);
    let content_type = if is_openmetrics { OPENMETRICS } else { PROMETHEUS };
    let headers = [(header::CONTENT_TYPE, content_type), (header::VARY, "accept")];
    let metrics = all(&admin, &info);
    #[cfg(feature = "kv")]
    let metrics = [metrics, admin.node.kv().metrics().await.unwrap_or_default()].concat();
    #[cfg(feature = "catalog")]
    let metrics = [metrics, admin.catalog.iter().flat_map(|it| it.metrics()).collect()].concat();
    let retries = retries_to_text(&admin.handlers.retries(), is_openmetrics);
    let names =
        if right >= Right::Read { dead_names(&admin.node.members()) } else { BTreeSet::new() };
    let dead = dead_to_text(&names, is_openmetrics);
    let parts = [retries, dead, to_text(&metrics, is_openmetrics)].into_iter();
    #[cfg(feature = "catalog")]
    let parts = parts.chain(own_instances_to_text(&admin, is_openmetrics).into_iter().flatten());
    let end = is_openmetrics.then(|| "# EOF\n".to_owned());
    Ok((headers, to_body(parts.chain(end))).into_response())
}

/// Sends a short text whole, and a long one while the client reads it. Thousands of services take
/// megabytes, which clients without a token must not make the agent hold.
fn to_body(parts: impl Iterator<Item = String> + Send + 'static) -> Body {
    let mut parts = parts.fuse();
    let mut next_chunk = move || {
        let mut chunk = parts.next()?;
        while chunk.len() < CHUNK
            && let Some(part) = parts.next()
        {
            chunk.push_str(&part);
        }
        Some(chunk)
    };
    let first = next_chunk().unwrap_or_default();
    if first.len() < CHUNK {
        return Body::from(first);
    }
    let chunks = iter::once(first).chain(iter::from_fn(next_chunk));
    Body::from_stream(stream::iter(chunks.map(Ok::<_, Infallible>)))
}

#[cfg(feature = "catalog")]
fn own_instances_to_text(
    admin: &Admin,
    is_openmetrics: bool,
) -> Option<impl Iterator<Item = String> + use<>> {
    use crate::own_instances::{family, lines, versions_family, versions_lines};

    let catalog = admin.catalog.as_ref()?;
    let header = |family| {
        let mut header = String::new();
        write_header(&mut header, &family, is_openmetrics);
        iter::once(header)
    };
    let instances = lines(catalog.listings(None), admin.node.name().to_owned());
    let versions = header(versions_family()).chain(versions_lines(catalog));
    Some(versions.chain(header(family())).chain(instances))
}

/// Returns the metrics of the node and of this endpoint.
fn all(admin: &Admin, info: &Info) -> Vec<Metric> {
    let mut metrics: Vec<Metric> = info.metrics().collect();
    // `/readyz` can also depend on isolation.
    let is_ready = health::readyz_error(admin, info).is_none();
    for metric in metrics.iter_mut().filter(|metric| metric.name == "swim_ready") {
        metric.value = f64::from(is_ready);
    }
    metrics.extend(own_counters(admin));
    let tasks = tokio::runtime::Handle::current().metrics().num_alive_tasks();
    let has_failed = admin.settings.failed_reload.borrow().is_some();
    metrics.extend([
        Metric::size("reload_failed", usize::from(has_failed), "1 if the last reload has failed."),
        Metric::size("streams_open", admin.streams_open(), "Open event streams."),
        Metric::size(
            "unbound_addresses",
            admin.settings.unbound.problems().len(),
            "Addresses of listeners that are not bound yet.",
        ),
        Metric::gauge("tasks", tasks as f64, "Tasks of the agent's async runtime."),
        Metric::size("build_info", 1, "Version of the agent; the value is always 1.")
            .with_labels(&[("version", env!("CARGO_PKG_VERSION"))]),
    ]);
    metrics
}

/// Returns the counters of this endpoint and of the event handlers.
fn own_counters(admin: &Admin) -> [Metric; 6] {
    let counter = |name, count: &AtomicU64, help| Metric::counter(name, count.load(Relaxed), help);
    [
        counter(
            "handler_events_dropped",
            &admin.handlers.events_dropped,
            "Events that event handlers missed, because a queue was full, a handler was removed or \
             events arrived too fast.",
        ),
        counter(
            "handler_failures",
            &admin.handlers.failures,
            "Commands of event handlers that could not start, ended with an error or were killed.",
        ),
        counter(
            "reader_events_dropped",
            &admin.reader_events_dropped,
            "Events that clients of /v1/events missed, because they read too slowly or were \
             disconnected for too long.",
        ),
        counter(
            "http_connections_dropped",
            &admin.connections_dropped,
            "Connections to the HTTP API that were closed before their response: too slow, \
             or silent while all connections were in use.",
        ),
        counter(
            "http_requests_dropped",
            &admin.requests_dropped,
            "Requests to the HTTP API that were rejected, because too many event streams, \
             queries or large bodies were open.",
        ),
        Metric::counter(
            "http_tokens_refused",
            admin.settings.access.borrow().refusals.count(),
            "Requests to the HTTP API or to Consul's API that were refused for a wrong token.",
        ),
    ]
}

/// A counter of `GET /v1/info`.
#[derive(Debug, Default)]
pub(crate) struct Counter {
    pub(crate) value: u64,
    pub(crate) description: &'static str,
}

/// Returns all counters by their names without `swim_` and `_total`.
pub(crate) fn counters(admin: &Admin, info: &Info) -> BTreeMap<String, Counter> {
    let mut counters: BTreeMap<String, Counter> = BTreeMap::new();
    for metric in info.metrics().chain(own_counters(admin)) {
        let name = metric.name.strip_prefix("swim_").and_then(|name| name.strip_suffix("_total"));
        let Some(name) = name else { continue };
        let counter = counters.entry(name.to_owned()).or_default();
        // A counter with labels is the sum over them.
        counter.value += metric.value as u64;
        counter.description = metric.help;
    }
    counters
}

/// Returns whether `Accept` prefers OpenMetrics to plain text.
fn prefers_openmetrics(headers: &HeaderMap) -> bool {
    let (mut openmetrics, mut plain) = (0.0, 0.0);
    for value in headers.get_all(header::ACCEPT) {
        for range in value.to_str().unwrap_or_default().to_ascii_lowercase().split(',') {
            let mut parts = range.split(';').map(str::trim);
            let media_type = parts.next();
            let quality = parts.find_map(|part| part.strip_prefix("q=")?.parse().ok());
            let quality: f32 = quality.unwrap_or(1.0);
            match media_type {
                Some("application/openmetrics-text") => openmetrics = quality.max(openmetrics),
                Some("text/plain") => plain = quality.max(plain),
                _ => {}
            }
        }
    }
    openmetrics > 0.0 && openmetrics >= plain
}

/// Writes metrics as text. Metrics of one name must follow each other.
fn to_text(metrics: &[Metric], is_openmetrics: bool) -> String {
    let mut text = String::new();
    let mut last_name = "";
    for metric in metrics {
        if metric.name != last_name {
            write_header(&mut text, metric, is_openmetrics);
            last_name = &metric.name;
        }
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{metric}");
    }
    text
}

/// Writes the gauge of the handlers that wait for a retry. The values of its label come from the
/// configuration, so they do not fit into a [`Metric`].
fn retries_to_text(retries: &BTreeMap<String, usize>, is_openmetrics: bool) -> String {
    let help = "Keys and instances for which an event handler has failed and will run again. \
                Above 0, the label `handler` names it.";
    let (mut text, none) = (String::new(), Metric::size("handler_retries_waiting", 0, help));
    write_header(&mut text, &none, is_openmetrics);
    if retries.is_empty() {
        let _ = writeln!(text, "{none}");
    }
    for (handler, count) in retries {
        let handler = label_value(handler);
        let _ = writeln!(text, "{}{{handler=\"{handler}\"}} {count}", none.name);
    }
    text
}

/// Returns the first dead members by name, escaped for the text of an alert.
fn dead_names(members: &Members) -> BTreeSet<String> {
    let all = members.views().iter().chain(members.views().failed());
    let dead =
        BTreeSet::from_iter(all.filter(|it| it.state() == MemberState::Dead).map(|it| it.name()));
    dead.into_iter().take(NAMED_DEAD).map(|name| printable(name).into_owned()).collect()
}

fn dead_to_text(names: &BTreeSet<String>, is_openmetrics: bool) -> String {
    let help = "1 for each of the first five dead members, which the label `member` names. It is 0 \
                for a client that may not read the members.";
    let (mut text, none) = (String::new(), Metric::size("member_dead", 0, help));
    write_header(&mut text, &none, is_openmetrics);
    if names.is_empty() {
        let _ = writeln!(text, "{none}");
    }
    for name in names {
        let _ = writeln!(text, "{}{{member=\"{}\"}} 1", none.name, label_value(name));
    }
    text
}

fn label_value(text: &str) -> String {
    text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n")
}

/// Writes the description and the type of a metric. OpenMetrics names a family without the suffix
/// that shows its type, and also has units.
fn write_header(text: &mut String, metric: &Metric, is_openmetrics: bool) {
    let (mut family, help) = (metric.name.as_str(), metric.help);
    let mut kind = if metric.kind == MetricKind::Counter { "counter" } else { "gauge" };
    if is_openmetrics && let Some(name) = family.strip_suffix("_info") {
        (family, kind) = (name, "info");
    } else if is_openmetrics {
        family = family.strip_suffix("_total").unwrap_or(family);
    }
    let _ = writeln!(text, "# HELP {family} {help}\n# TYPE {family} {kind}");
    for unit in ["seconds", "bytes", "ratio"] {
        if is_openmetrics && family.ends_with(unit) {
            let _ = writeln!(text, "# UNIT {family} {unit}");
        }
    }
}
