//! `GET /v1/sd/prometheus`: lists instances or agents as targets for Prometheus.

use axum::extract::State;
use axum::response::Response;
use schemars::JsonSchema;
use serde::Deserialize;
use swim_catalog::prometheus::Target;

use super::catalog;
use crate::address::HttpAddr;
use crate::body::Parameters;
use crate::openapi::Operation;
use crate::response::{chunked_json, json_list, large_json};
use crate::{ApiError, Shared};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Targets {
    /// Selects the instances of this service.
    service: Option<String>,
    /// Whether instances that are not healthy are targets too.
    #[serde(default)]
    all: bool,
    /// Whether the targets are the agents instead of the services.
    #[serde(default)]
    agents: bool,
    /// With `agents`, whether dead and missing members are targets too.
    #[serde(default)]
    absent: bool,
    /// With `agents`, the port of their HTTP APIs. The default is this agent's port.
    port: Option<u16>,
}

pub(crate) fn describe_targets() -> Operation {
    Operation::new("services", "listPrometheusTargets", "List targets for Prometheus")
        .query::<Targets>()
        .json::<Vec<Target>>("The targets, in the format of `http_sd_configs`.")
        .error(400, "`agents` is set together with `service` or `all`, or `port` without it.")
        .error(400, "`absent` is set without `agents`.")
        .error(400, "`agents` is set without `port`, and this API listens on a Unix socket.")
        .error(503, "The agent has not joined, or has not fetched the services of the others yet.")
        .error(503, "The agent awaits members after its restart, or has left.")
        .error(503, "The agent has restarted and found no member, and `absent` is not set.")
}

/// Responds in the format of Prometheus's `http_sd`. After an error, Prometheus keeps its targets.
pub(crate) async fn targets(
    State(admin): Shared,
    Parameters(Targets { service, all, agents, absent, port }): Parameters<Targets>,
) -> Result<Response, ApiError> {
    let catalog = catalog(&admin)?.clone();
    if if agents { service.is_some() || all } else { port.is_some() } {
        return Err(ApiError::bad_request("expected service and all, or agents and port"));
    }
    if absent && !agents {
        return Err(ApiError::bad_request("absent: it needs agents to be true"));
    }
    let (error, members) = (catalog.error_of_targets(absent), admin.node.members());
    if let Some(error) = error {
        return Err(ApiError::busy(error));
    } else if !members.local().state.is_live() {
        return Err(ApiError::busy("this agent has left its cluster"));
    }
    if agents {
        let own = admin.settings.addresses.iter().filter_map(HttpAddr::tcp);
        let own = own.min_by_key(|address| address.ip().is_loopback());
        let port = port.or(own.map(|address| address.port()));
        let port =
            port.ok_or_else(|| ApiError::bad_request("port: this agent has none, so set it"))?;
        if absent {
            let (missing, members) = admin.node.all_missing().await?;
            return large_json(move || Target::of_expected_members(&members, &missing, port)).await;
        }
        return large_json(move || Target::of_members(&members, port)).await;
    }
    // A host that has missed a deploy still runs, and may get clients at any time.
    let published = catalog.listings(service.as_deref()).map(|it| it.as_published());
    let selected = published.filter(move |it| all || it.is_healthy());
    let targets = selected.filter_map(|it| Target::of_info(&it.info()));
    chunked_json(json_list(targets.map(move |it| it.with_member_metadata(&members)))).await
}
