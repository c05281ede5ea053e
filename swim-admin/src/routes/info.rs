//! `GET /v1/info`: state, health and counters of the agent.

use std::collections::BTreeMap;
use std::time::SystemTime;

use axum::Json;
use axum::extract::State;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::diagnostics::Coordinate;

use crate::body::Parameters;
use crate::openapi::Operation;
use crate::routes::history::IncidentBody;
use crate::routes::join::UnansweredBody;
use crate::routes::members::STATES;
use crate::routes::{health, history};
use crate::time::{millis, rfc3339};
use crate::{Admin, ApiError, Shared, field_descriptions, flags, metrics};

/// Maximum number of accusations in the response.
const MAX_ACCUSATIONS: usize = 8;

/// The certificate of the agent, with its authorities.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Certificate")]
pub struct CertificateBody {
    /// The earliest end in the chain.
    #[schemars(extend("format" = "date-time"))]
    pub expires: String,
    pub expires_in_ms: u64,
    /// Why it must be replaced.
    pub problem: Option<String>,
}

/// Answer to `GET /v1/info`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Info")]
pub struct InfoBody {
    pub name: String,
    /// Advertised address.
    pub address: String,
    /// Address of the sockets.
    pub bind_address: String,
    /// Address of this API. Empty if the API is embedded in a service.
    pub http_address: String,
    pub cluster: String,
    /// Encryption mode: `off`, `accept`, `send` or `require`. It is `unknown` in a service that was
    /// built without the feature `seal`.
    #[serde(default)]
    pub sealing: String,
    /// `null` without certificates.
    #[serde(default)]
    pub certificate: Option<CertificateBody>,
    /// Version of the program.
    pub version: String,
    /// `alive`, or `left` after the agent has begun to leave.
    #[schemars(extend("enum" = STATES))]
    pub state: String,
    /// A decimal number. It grows when the member restarts, changes its metadata or refutes a
    /// suspicion.
    pub incarnation: String,
    pub uptime_ms: u64,
    /// Start time of the HTTP API. It identifies this run of the agent.
    #[serde(default)]
    #[schemars(extend("format" = "date-time"))]
    pub started: String,
    /// Result of `GET /readyz`.
    #[serde(default)]
    pub ready: bool,
    /// Reason why the agent is not ready.
    #[serde(default)]
    pub unready: Option<String>,
    /// Why another member does not reach or accept the agent, and what to do.
    #[serde(default)]
    pub unreached: Option<String>,
    /// Set while the agent receives nothing from other members.
    #[serde(default)]
    pub isolated: Option<IsolatedBody>,
    /// 0 when the agent receives normally, 8 at worst.
    pub local_health: u8,
    /// Current protocol period in milliseconds, including local health and tuning.
    pub probe_interval_ms: u64,
    /// Timeout of an unconfirmed suspicion in milliseconds.
    pub suspicion_timeout_ms: u64,
    /// A member that is silent for fewer milliseconds than this is not marked dead.
    #[serde(default)]
    pub tolerate_pause_ms: u64,
    pub members: MemberCounts,
    /// Size of the member table, including tombstones.
    #[serde(default)]
    pub members_held: usize,
    /// Size limit of the member table.
    #[serde(default)]
    pub max_members: usize,
    /// Networks that may contain members. An empty list allows all.
    #[serde(default)]
    pub allow: Vec<String>,
    /// Number of queued updates.
    pub updates_waiting: usize,
    /// Number of queued user events and queries.
    #[serde(default)]
    pub events_waiting: usize,
    /// Old name of `events_waiting`.
    #[serde(default)]
    #[schemars(extend("deprecated" = true))]
    pub notices_waiting: usize,
    /// Number of open queries of this agent.
    #[serde(default)]
    pub queries_open: usize,
    /// Number of open event streams.
    #[serde(default)]
    pub streams_open: usize,
    /// Failed attempts of the current join, or `null` without one.
    pub join_attempts: Option<u32>,
    /// Seeds that have not answered. Empty once the agent is in a cluster with other members.
    #[serde(default)]
    pub unanswered_seeds: Vec<UnansweredBody>,
    /// Network coordinate, or `null` if coordinates are disabled.
    #[serde(default)]
    pub coordinate: Option<CoordinateBody>,
    /// Equal for agents with the same view of all live members.
    pub view_hash: String,
    /// How updates spread, measured in the traffic of this agent. The values are 0 without data.
    pub convergence: ConvergenceBody,
    /// The last time that the agent was paused, or `null`.
    #[serde(default)]
    pub standstill: Option<StandstillBody>,
    /// Members that were live before the agent restarted and have not been seen since.
    #[serde(default)]
    pub members_missing: MissingBody,
    /// The size and the state of the catalog, or `null` without one.
    #[cfg(feature = "catalog")]
    #[serde(default)]
    pub services: Option<swim_catalog::Summary>,
    /// Recent suspicions, and events about the agent itself. The latest comes first.
    #[serde(default)]
    pub accusations: Vec<IncidentBody>,
    /// Counters since the start, by name.
    pub counters: BTreeMap<String, u64>,
    /// Description of each field and counter, with `?explain=true` only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub glossary: Option<BTreeMap<String, String>>,
}

/// A time in which the process was paused or had no CPU time.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Standstill")]
pub struct StandstillBody {
    pub lasted_ms: u64,
    /// Milliseconds since it ended.
    pub age_ms: u64,
}

/// A time in which the agent receives nothing from other members.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Isolation")]
pub struct IsolatedBody {
    #[schemars(extend("format" = "date-time"))]
    pub since: String,
    /// Milliseconds since the isolation began.
    pub age_ms: u64,
}

/// Members from before a restart that have not come back.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MissingMembers")]
pub struct MissingBody {
    pub count: usize,
    /// The first of their names, at most 16.
    pub names: Vec<String>,
}

/// The query of `GET /v1/info`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InfoQuery {
    /// Adds `glossary`, which describes the fields and counters.
    #[serde(default)]
    pub explain: bool,
}

/// Number of members in each state.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MemberCounts {
    pub alive: usize,
    pub suspect: usize,
    pub dead: usize,
    pub left: usize,
}

/// A network coordinate. The estimated round trip between two members is the distance between their
/// positions plus both heights.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Coordinate")]
pub struct CoordinateBody {
    pub position_ms: [f64; 3],
    pub height_ms: f64,
    /// Relative error of estimated round trips.
    pub error: f64,
}

/// Measurements of how updates spread.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Convergence")]
pub struct ConvergenceBody {
    /// Mean number of gossip rounds until an update arrives at this agent.
    pub avg_rounds_to_converge: f64,
    /// Messages sent per new update.
    pub message_overhead: f64,
    /// Share of suspicions and deaths that were refuted.
    pub false_positive_rate: f64,
}

pub(crate) fn describe() -> Operation {
    Operation::new("agent", "getInfo", "Get the state, settings and counters of the agent")
        .query::<InfoQuery>()
        .json::<InfoBody>("The state of the agent.")
}

/// Responds with the state of the agent. `?explain=true` adds a description of each field.
pub(crate) async fn info(
    State(admin): Shared,
    Parameters(InfoQuery { explain }): Parameters<InfoQuery>,
) -> Result<Json<InfoBody>, ApiError> {
    let info = admin.node.info().await?;
    let accusations = history::bodies(admin.node.accusations(MAX_ACCUSATIONS).await?);
    let counters = metrics::counters(&admin, &info);
    let glossary = if explain { Some(field_descriptions::all(&counters)) } else { None };
    let members = info.counts;
    let unready = health::detailed_error(&admin, &info);
    Ok(Json(InfoBody {
        address: info.advertise_addr.to_string(),
        bind_address: info.local_addr.to_string(),
        http_address: admin.settings.address.clone(),
        started: rfc3339(admin.started),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        sealing: sealing(&admin).to_owned(),
        certificate: info.certificate_expiry.map(|expiry| CertificateBody {
            expires: rfc3339(expiry),
            expires_in_ms: millis(expiry.duration_since(SystemTime::now()).unwrap_or_default()),
            problem: info.certificate_problem.map(|problem| problem.to_string()),
        }),
        state: info.state.to_string(),
        incarnation: info.incarnation.to_string(),
        uptime_ms: millis(info.uptime),
        ready: unready.is_none(),
        unready,
        unreached: info.unreached.map(|unreached| {
            let setting = unreached.setting().filter(|_| admin.has_flags());
            format!("{unreached}{}", flags::hint(setting))
        }),
        isolated: info.isolation.map(|isolation| IsolatedBody {
            since: rfc3339(isolation.since),
            age_ms: millis(isolation.lasted),
        }),
        local_health: info.local_health,
        members: MemberCounts {
            alive: members.alive,
            suspect: members.suspect,
            dead: members.dead,
            left: members.left,
        },
        members_held: info.members_held,
        max_members: info.max_members,
        allow: info.allow.iter().map(ToString::to_string).collect(),
        probe_interval_ms: millis(info.probe_interval),
        suspicion_timeout_ms: millis(info.suspicion_timeout),
        tolerate_pause_ms: millis(info.tolerate_pause),
        updates_waiting: info.updates_waiting,
        events_waiting: info.notices_waiting,
        notices_waiting: info.notices_waiting,
        queries_open: info.queries_open,
        streams_open: admin.streams_open(),
        join_attempts: info.join_attempts,
        unanswered_seeds: info.unanswered_seeds.into_iter().map(UnansweredBody::from).collect(),
        coordinate: info.coordinate.map(coordinate_body),
        view_hash: format!("{:016x}", info.view_hash),
        convergence: ConvergenceBody {
            avg_rounds_to_converge: info.convergence.avg_rounds_to_converge,
            message_overhead: info.convergence.message_overhead,
            false_positive_rate: info.convergence.false_positive_rate,
        },
        counters: counters.into_iter().map(|(name, counter)| (name, counter.value)).collect(),
        standstill: info.standstill.map(|last| StandstillBody {
            lasted_ms: millis(last.lasted),
            age_ms: millis(last.ago),
        }),
        members_missing: MissingBody {
            count: info.members_missing.count,
            names: info.members_missing.names.clone(),
        },
        #[cfg(feature = "catalog")]
        services: admin.catalog.as_ref().map(swim_catalog::Catalog::summary),
        glossary,
        accusations,
        name: info.name,
        cluster: info.cluster,
    }))
}

/// Returns the encryption mode.
#[cfg(feature = "seal")]
fn sealing(admin: &Admin) -> &'static str {
    admin.node.sealing().map_or("off", |mode| mode.name())
}

/// The node may encrypt without the feature `seal` of this crate.
#[cfg(not(feature = "seal"))]
fn sealing(_: &Admin) -> &'static str {
    "unknown"
}

fn coordinate_body(coordinate: Coordinate) -> CoordinateBody {
    CoordinateBody {
        position_ms: coordinate.position().map(|axis| f64::from(axis) / 1e3),
        height_ms: coordinate.height().as_secs_f64() * 1e3,
        error: coordinate.error(),
    }
}
