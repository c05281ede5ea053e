//! `GET /healthz` and `GET /readyz`: liveness and readiness, answered by the protocol task itself.

use std::time::Duration;

use axum::extract::State;
use axum::{Extension, Json};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::diagnostics::{Info, UnreachedReason};
use swim_cluster::internal::Unready;
use swim_cluster::swim_transport::CertificateProblem;
use swim_util::right::{Grant, Right};
use tokio::time;

use crate::openapi::Operation;
use crate::routes::join::{self, UnansweredBody};
use crate::time::rfc3339;
use crate::{Admin, ApiError, Shared};

/// Time limit for the protocol task. An agent that takes longer is not healthy.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Answer to `GET /healthz` and `GET /readyz`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Health")]
pub struct HealthBody {
    /// `ok` for `/healthz`, and `ready` for `/readyz`.
    pub status: String,
    /// Set by `/readyz` while the agent receives nothing from other members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub isolated_since: Option<String>,
}

/// Describes the error after [`TIMEOUT`].
pub(crate) const NO_RESPONSE: &str = "The protocol did not respond within 2 seconds.";

/// Stands for failed seeds and rejected certificates where they must not be named.
const SEE_INFO: &str = "see swim info";

pub(crate) fn describe_alive() -> Operation {
    Operation::new("health", "getLiveness", "Check that the agent runs")
        .details("For a liveness probe: restart the agent if this fails.")
        .json::<HealthBody>("The protocol runs.")
        .error(503, NO_RESPONSE)
        .error(503, "Other members reject the certificate of the agent.")
}

/// Responds with 200 while the protocol runs with a usable certificate. Restart the agent on any
/// other status.
pub(crate) async fn alive(
    State(admin): Shared,
    Extension(Grant { right, .. }): Extension<Grant>,
) -> Result<Json<HealthBody>, ApiError> {
    match rejected_certificate(&info(&admin).await?, right >= Right::Read) {
        Some(why) => Err(ApiError::unavailable(why)),
        None => Ok(Json(HealthBody { status: "ok".to_owned(), isolated_since: None })),
    }
}

/// Returns why members do not accept the certificate of this agent, if they do not. The details
/// have the certificate's subject, which is usually the member's name.
fn rejected_certificate(info: &Info, is_trusted: bool) -> Option<String> {
    match &info.certificate_problem {
        Some(CertificateProblem::Rejected(why)) if is_trusted => Some(why.clone()),
        Some(CertificateProblem::Rejected(_)) => {
            Some(format!("members reject the certificate of this agent: {SEE_INFO}"))
        }
        _ => None,
    }
}

pub(crate) fn describe_ready() -> Operation {
    Operation::new("health", "getReadiness", "Check that the agent is in its cluster")
        .details("For a readiness probe. The error names seeds only if the request has the token.")
        .json::<HealthBody>("The agent has joined, and another member reaches it.")
        .error(503, "The agent has not joined yet, or other members do not reach or accept it.")
        .error(503, "The host has lost the address of the agent, or has none for it yet.")
        .error(503, "The agent is isolated, and `unready_when_isolated` is set.")
        .error(503, "Another seed is silent since the start, and `wait_for_silent_seeds` is set.")
        .error(503, NO_RESPONSE)
}

/// Responds with 200 while the agent is in its cluster, once other members reach it. Send no
/// requests to it on any other status. The response names seeds only if the request may read
/// `/v1/info` too.
pub(crate) async fn ready(
    State(admin): Shared,
    Extension(Grant { right, .. }): Extension<Grant>,
) -> Result<Json<HealthBody>, ApiError> {
    let info = info(&admin).await?;
    let isolated_since = info.isolation.map(|isolation| rfc3339(isolation.since));
    match error(&admin, &info, right >= Right::Read) {
        Some(reason) => Err(ApiError::unavailable(reason)),
        None => Ok(Json(HealthBody { status: "ready".to_owned(), isolated_since })),
    }
}

/// Returns the reason for which `/readyz` responds with 503, if it does. By default, an isolated
/// agent stays ready. The reason has no names or addresses, because `/readyz` needs no token.
pub(crate) fn readyz_error(admin: &Admin, info: &Info) -> Option<String> {
    error(admin, info, false)
}

/// Returns the same as [`readyz_error`], but names failed seeds and a rejected certificate.
pub(crate) fn detailed_error(admin: &Admin, info: &Info) -> Option<String> {
    error(admin, info, true)
}

fn error(admin: &Admin, info: &Info, is_trusted: bool) -> Option<String> {
    if let Some(why) = reason(info, is_trusted) {
        return Some(why);
    }
    if let Some(isolation) = info.isolation.filter(|_| admin.settings.unready_when_isolated) {
        let since = rfc3339(isolation.since);
        return Some(format!("isolated: nothing has arrived from other members since {since}"));
    }
    let silent = info.silent_seeds.as_ref().filter(|_| admin.settings.wait_for_silent_seeds)?;
    let seeds = if is_trusted { silent.seeds.join(", ") } else { SEE_INFO.to_owned() };
    Some(format!("this agent has met no member yet, and other seeds are silent: {seeds}"))
}

/// Asks the protocol task for its state, with a time limit.
pub(crate) async fn info(admin: &Admin) -> Result<Info, ApiError> {
    match time::timeout(TIMEOUT, admin.node.info()).await {
        Ok(info) => Ok(info?),
        Err(_) => Err(ApiError::unavailable("the protocol task does not respond")),
    }
}

/// Returns the first names of the members that the agent awaits after its restart.
pub(crate) async fn awaited_members(admin: &Admin) -> Vec<String> {
    if !admin.node.members().awaits_members() {
        return Vec::new();
    }
    // An agent that has stopped still answers its last handlers.
    info(admin).await.map(|it| it.members_awaited.names).unwrap_or_default()
}

/// Returns the reason why the agent is not ready, if it is not. Only a trusted client gets names
/// and addresses.
fn reason(info: &Info, is_trusted: bool) -> Option<String> {
    match Unready::of(info)? {
        Unready::Leaving => Some("the agent is leaving".to_owned()),
        Unready::CertificateRejected => rejected_certificate(info, is_trusted),
        Unready::AddressLost => {
            let awaited = info.awaited_address.as_ref().map(|it| format!(", which waits for {it}"));
            Some(format!(
                "this host has lost the address of the agent{}",
                awaited.unwrap_or_default()
            ))
        }
        Unready::Joining if info.outside => Some(rejection(info)),
        Unready::Joining => Some(unfinished_join(info, is_trusted)),
    }
}

/// Names the cause without addresses.
fn rejection(info: &Info) -> String {
    let cause = match info.unreached.as_ref().map(|it| it.reason) {
        Some(UnreachedReason::TableFull) => "the member table is full",
        Some(UnreachedReason::NameConflict) => "another agent has its name",
        Some(UnreachedReason::AddressNotAllowed) => "its address is not allowed",
        Some(UnreachedReason::ClockAhead) => "the clocks are decades apart",
        _ => "the members do not admit it",
    };
    format!("the cluster rejects this agent: {cause}")
}

fn unfinished_join(info: &Info, is_trusted: bool) -> String {
    if let Some(awaited) = &info.awaited_address {
        return format!("this agent waits on loopback for {awaited}");
    }
    if let Some(unreached) = &info.unreached {
        let reason = match unreached.reason {
            UnreachedReason::NoAnswer => {
                "another member does not reach this agent at its advertised address"
            }
            _ => "another member rejects this agent",
        };
        return reason.to_owned();
    }
    if info.joined && info.unreadable_by.count > 0 {
        let names = if is_trusted { info.unreadable_by.to_string() } else { SEE_INFO.to_owned() };
        return format!(
            "former members cannot read the packets of this agent ({names}): restart it with \
             their encryption key; if other agents have taken their addresses, run \
             `swim force-leave NAME...`"
        );
    }
    let is_alone = info.counts.alive + info.counts.suspect <= 1;
    if info.joined && is_alone && info.members_missing.count > 0 {
        return "no member from before the restart has answered yet".to_owned();
    }
    if info.reached && info.members_missing.count > 0 {
        return "members from before the restart have not answered yet".to_owned();
    }
    if info.joined {
        return "no member has confirmed yet that it reaches this agent".to_owned();
    }
    let seeds = Vec::from_iter(info.unanswered_seeds.iter().cloned().map(UnansweredBody::from));
    let seeds = join::by_cause(&seeds);
    let seeds = if is_trusted && !seeds.is_empty() { &seeds } else { SEE_INFO };
    let attempts = info.join_attempts.unwrap_or_default();
    format!("no seed has answered the join yet ({attempts} failed attempts): {seeds}")
}
