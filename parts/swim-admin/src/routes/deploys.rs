//! `GET /v1/deploys`: lists the version of each service on each host.

use std::time::{Duration, UNIX_EPOCH};

use axum::Extension;
use axum::extract::State;
use axum::response::Response;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_catalog::internal::deploy::{HostDeploy, MarkState, Outcome, StepFailure, Update};
use swim_util::right::Grant;

use crate::body::Parameters;
use crate::openapi::Operation;
use crate::response::large_json;
use crate::routes::services::catalog;
use crate::routes::services::list::FETCH_WAIT;
use crate::time::{millis, rfc3339};
use crate::{ApiError, Shared};

/// Answer to `GET /v1/deploys`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "DeployList")]
pub struct DeploysBody {
    /// One for each service and each host with a draining handler for it, sorted in that way.
    pub deploys: Vec<DeployBody>,
    /// Whether the list may be old or incomplete. `GET /v1/info` has the cause.
    pub stale: bool,
}

/// The last deploy of a service on one host.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Deploy")]
pub struct DeployBody {
    pub service: String,
    pub member: String,
    /// `alive`, `suspect`, `dead` or `left`.
    pub member_state: String,
    /// The version of the last deploy, even if that has failed. `null` if it is unknown.
    pub version: Option<String>,
    /// The version that has worked before it. `null` if it is unknown.
    pub before: Option<String>,
    pub result: DeployResult,
    /// Why the last step has failed.
    pub failure: Option<String>,
    /// The version of a later deploy that this host has missed.
    pub missed: Option<String>,
    /// The start of the command, by the host's clock.
    #[schemars(extend("format" = "date-time"))]
    pub time: Option<String>,
    /// Milliseconds since `time`.
    pub age_ms: Option<u64>,
    /// `USER@MEMBER`, as the sender has stated it. Only the member after `swim query`.
    pub by: Option<String>,
}

/// `none` if no deploy has reached the host, and `recorded` after `--record-only`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum DeployResult {
    None,
    Running,
    Ok,
    Recorded,
    Failed,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Selection {
    /// Selects the hosts of this service.
    service: Option<String>,
}

pub(crate) fn describe() -> Operation {
    Operation::new("services", "listDeploys", "List the version of each service on each host")
        .query::<Selection>()
        .json::<DeploysBody>("The records of the hosts.")
        .error(503, "The agent has not fetched the services of the others yet.")
}

pub(crate) async fn list(
    State(admin): Shared,
    Extension(grant): Extension<Grant>,
    Parameters(Selection { service }): Parameters<Selection>,
) -> Result<Response, ApiError> {
    let catalog = catalog(&admin)?.clone();
    let is_awaiting = catalog.summary().awaiting;
    if !is_awaiting && let Some(error) = catalog.error_of_fetch(FETCH_WAIT).await {
        return Err(ApiError::busy(error.to_string()));
    }
    large_json(move || {
        let service = service.as_deref();
        let stale = catalog.summary().stale || !catalog.stale_members(service).is_empty();
        let deploys = catalog.deploys(service).into_iter().map(|it| to_body(it, grant)).collect();
        DeploysBody { deploys, stale }
    })
    .await
}

/// Returns the failure of the last update, or else that of another step which keeps the host out.
fn failure(HostDeploy { record, mark, .. }: &HostDeploy) -> Option<StepFailure> {
    if let Some(Outcome::Failed(failure)) = record.update.as_ref().map(|it| &it.outcome) {
        return Some(failure.clone());
    }
    let mark = mark.as_ref()?;
    let MarkState::Failed(why) = mark.state.clone() else { return None };
    Some(StepFailure { why, cause: mark.cause.clone() })
}

fn to_body(host: HostDeploy, grant: Grant) -> DeployBody {
    let is_running = host.record.running_step().is_some();
    let failure = failure(&host).filter(|_| !is_running);
    let HostDeploy { service, member, state, record, missed, .. } = host;
    let result = match record.update.as_ref().map(|it| &it.outcome) {
        _ if is_running => DeployResult::Running,
        _ if failure.is_some() => DeployResult::Failed,
        None => DeployResult::None,
        Some(Outcome::Ok) => DeployResult::Ok,
        Some(Outcome::Recorded) => DeployResult::Recorded,
        Some(Outcome::Unfinished | Outcome::Failed(_)) => DeployResult::Failed,
    };
    // A step that has failed without an update has no time and no sender.
    let is_last = |it: &&Update| failure.is_none() || matches!(it.outcome, Outcome::Failed(_));
    let last = record.update.as_ref().filter(is_last);
    let by = last.map(|it| it.by.clone());
    let at = last.and_then(|it| UNIX_EPOCH.checked_add(Duration::from_millis(it.at)));
    let (version, before) = record.update.map(|it| (it.version, it.before)).unwrap_or_default();
    DeployBody {
        service,
        member,
        member_state: state.to_string(),
        version,
        before,
        result,
        failure: failure.map(|it| if grant.is_restricted() { it.why } else { it.text() }),
        missed,
        time: at.map(rfc3339),
        age_ms: at.map(|it| millis(it.elapsed().unwrap_or_default())),
        by,
    }
}
