//! `GET /v1/info`: state, health and counters of the agent.

pub mod affected;
pub mod problems;

use std::collections::BTreeMap;
use std::time::SystemTime;

use axum::extract::State;
use axum::{Extension, Json};
use schemars::{JsonSchema, schema_for};
use serde::{Deserialize, Serialize};
use swim_cluster::diagnostics::{Coordinate, Missing, WatchState};
use swim_util::right::{Grant, Right, User};

use crate::body::Parameters;
use crate::openapi::Operation;
use crate::routes::history::IncidentBody;
use crate::routes::join::UnansweredBody;
use crate::routes::members::STATES;
use crate::routes::metrics;
use crate::routes::{health, history};
use crate::time::{millis, rfc3339};
use crate::{Admin, ApiError, Shared, flags};

/// Maximum number of accusations in the response.
const MAX_ACCUSATIONS: usize = 8;
/// Maximum number of names in a list of missing, awaited or stale members.
pub const MAX_NAMES: usize = 16;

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

// The comments of the fields are also the descriptions of `swim info --explain`, which prints words
// such as `yes` and `none`. So they name no value of JSON.
/// Answer to `GET /v1/info`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Info")]
pub struct InfoBody {
    /// Name of this member, unique in the cluster.
    pub name: String,
    /// Advertised address, which other members send to.
    pub address: String,
    /// Why the agent has that address: the setting or the rule that has chosen it.
    pub address_reason: String,
    /// Address that the gossip sockets are bound to.
    pub bind_address: String,
    /// Address of the HTTP API. Empty if the API is embedded in a service.
    pub http_address: String,
    /// Cluster name. Packets of other clusters are dropped.
    pub cluster: String,
    /// Mode of the encryption with a shared key, or off without such a key. accept sends plaintext
    /// and accepts both kinds of packets, send encrypts and accepts both, require allows encrypted
    /// packets only. QUIC encrypts with certificates, also if this is off. A service that was built
    /// without encryption says unknown.
    pub sealing: String,
    /// The earliest end of the certificate and its authorities, and any problem, if the agent uses
    /// certificates.
    pub certificate: Option<CertificateBody>,
    /// Program version. Agents with the same major version of the wire format are compatible.
    pub version: String,
    /// alive, or left after the agent has begun to leave.
    #[schemars(extend("enum" = STATES))]
    pub state: String,
    /// A decimal number. It grows when the agent restarts, changes its metadata or refutes a
    /// suspicion.
    pub incarnation: String,
    /// Time since the agent started.
    pub uptime_ms: u64,
    /// Start time of the HTTP API. It identifies this run of the agent.
    #[schemars(extend("format" = "date-time"))]
    pub started: String,
    /// Whether the agent has joined its cluster, is reached by other members, and is not leaving.
    pub ready: bool,
    /// A summary of the other fields: the problems of the agent and its cluster, failures first.
    #[serde(default, skip_deserializing)]
    pub problems: Vec<problems::Problem>,
    /// The members and services that `problems` counts.
    pub affected: affected::Affected,
    /// Reason why the agent is not ready.
    pub unready: Option<String>,
    /// Why the agent is not reachable for another member, or is rejected by it, and what to do.
    pub unreached: Option<String>,
    /// Whether the cluster rejects the agent, which was a member. `unreached` has the cause.
    pub outside: bool,
    /// An isolated agent receives nothing from other members: its network has failed, or all others
    /// have. It then cannot know which of them run.
    pub isolated: Option<IsolatedBody>,
    /// 0 if the agent receives normally, 8 at worst. Above 0 the agent may have network or load
    /// problems, so it uses longer timeouts.
    pub local_health: u8,
    /// Current protocol period. The agent probes one member in each.
    pub probe_interval_ms: u64,
    /// Time that a suspect has to answer, if no other member confirms the suspicion. It decides
    /// when a silent member is dead only if it is longer than the tolerated pause.
    pub suspicion_timeout_ms: u64,
    /// A member that is silent for less than this is not reported dead.
    pub tolerate_pause_ms: u64,
    /// Whether other members would report a crash of the agent before that pause is over.
    pub watch: WatchBody,
    /// Number of members in each state. Dead members are listed for a day by default.
    pub members: MemberCounts,
    /// Size of the member table, including dead members that are not removed yet.
    pub members_held: usize,
    /// Size limit of the member table. When it is full, a new member replaces the one that died or
    /// left first. If there is none, the new member is rejected.
    pub max_members: usize,
    /// Networks that may contain members. Other addresses are ignored. Without any networks, all
    /// addresses are allowed.
    pub allow: Vec<String>,
    /// Queued updates. Steadily above some hundreds: updates arrive faster than they can be
    /// gossiped.
    pub updates_waiting: usize,
    /// Queued user events and queries. When the queue is full, new ones are rejected.
    pub events_waiting: usize,
    /// Open queries that this agent sent.
    pub queries_open: usize,
    /// Open event streams of the HTTP API, at most 64.
    pub streams_open: usize,
    /// Failed attempts of the current join, if the agent is joining.
    pub join_attempts: Option<u32>,
    /// Seeds that have not answered, with reasons. There are none once the agent is in a cluster
    /// with other members.
    pub unanswered_seeds: Vec<UnansweredBody>,
    /// The seeds that are silent since this new seed has started the cluster. They may belong to a
    /// running cluster, so answers are marked as stale.
    pub silent_seeds: Vec<String>,
    /// Why this agent has a partial view, and the way out: it may reach only a part of its cluster.
    /// Answers are marked as stale meanwhile.
    pub doubt: Option<String>,
    /// A host that has tried to join with an unknown key in the last five minutes, if this agent
    /// has never had another member.
    pub unknown_key_sender: Option<String>,
    /// Network coordinate: position, height (delay of the agent's own link) and relative error,
    /// which starts at 1.5, or 150 %. There is none if coordinates are disabled.
    pub coordinate: Option<CoordinateBody>,
    /// Hash of all live members. Agents with the same view have the same hash.
    pub view_hash: String,
    /// How updates spread, measured in the traffic of this agent. The values are 0 without data.
    pub convergence: ConvergenceBody,
    /// Last time that the agent did not run for a second or more: paused, suspended or without CPU
    /// time. Other members may suspect it after that.
    pub standstill: Option<StandstillBody>,
    /// For how long the agent has lacked CPU time, if it does. It then reports failures later.
    pub starved_ms: Option<u64>,
    /// Last time that the agent was short of file descriptors, threads, ports or memory. It goes on
    /// with what it has, and recovers by itself.
    pub last_shortage: Option<ShortageBody>,
    /// Members that were live before this agent restarted and have not been seen since. Needs a
    /// data directory. swim force-leave removes one.
    pub members_missing: MissingBody,
    /// Members that the agent still awaits after its restart. Each is also missing or dead.
    /// Meanwhile the agent gives an error instead of an answer that could lack their services.
    pub members_awaited: MissingBody,
    /// Each file of the data directory that hangs or cannot be written, with the reason.
    /// A further entry names the files that the agent has kept as NAME.replaced.
    pub data_dir_problems: Vec<String>,
    /// Each address of a listener that is not bound yet, with the reason. The agent keeps trying.
    pub unbound_addresses: Vec<String>,
    /// Why the last reload has failed, until one succeeds. The next start may fail too. Only a
    /// client with all rights gets the details.
    pub failed_reload: Option<String>,
    /// Each token file that the agent cannot use, with the reason and the effect on its tokens.
    pub token_problems: Vec<String>,
    /// Each event handler that has failed for a key or an instance, until its retries succeed.
    pub failing_handlers: Vec<String>,
    /// Keys, payloads and the output of checks are hidden from a client that is another user than
    /// root or the agent's, if the agent has no tokens.
    pub restricted: bool,
    /// Why the agent cannot find the user of this client, with the remedy.
    pub unknown_user: Option<String>,
    /// Lag of the key-value store: the longest time for which the agent has been waiting for the
    /// latest keys and services of a member.
    pub kv_lag_ms: u64,
    /// Live members whose latest keys and services do not arrive in the key-value store. TCP
    /// between them and this host may be blocked, or they are above a limit. The log has the
    /// reason.
    pub members_stale: MissingBody,
    /// Services, their instances on live members, those with a failing check, and the services
    /// whose last member has died. There are none without a catalog.
    #[cfg(feature = "catalog")]
    pub services: Option<swim_catalog::Summary>,
    /// The reason, if this host is in maintenance. The reason may be empty.
    #[cfg(feature = "catalog")]
    pub maintenance: Option<String>,
    /// Recent failures: suspicions and deaths of any member, and events about the agent itself. The
    /// latest comes first.
    pub accusations: Vec<IncidentBody>,
    /// Counters since the start, by name.
    pub counters: BTreeMap<String, u64>,
    /// Description of each field and counter, with `?explain=true` only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub glossary: Option<BTreeMap<String, String>>,
}

/// The idle connection by which another member notices a crash of the agent.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Watch")]
pub struct WatchBody {
    /// false if a crash of the agent is reported only after the tolerated pause.
    pub watched: bool,
    /// The reason, for people.
    pub why: String,
}

/// A time in which the process was paused or had no CPU time.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Standstill")]
pub struct StandstillBody {
    pub lasted_ms: u64,
    /// Milliseconds since it ended.
    pub age_ms: u64,
}

/// A resource that the agent has lacked.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Shortage")]
pub struct ShortageBody {
    /// Its name, such as "file descriptors".
    pub resource: String,
    /// Milliseconds since a call last failed for lack of it.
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

impl From<Missing> for MissingBody {
    fn from(Missing { count, names, .. }: Missing) -> Self {
        Self { count, names }
    }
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
    /// Gossip rounds until an update arrives here, mean.
    pub avg_rounds_to_converge: f64,
    /// Messages sent per new update.
    pub message_overhead: f64,
    /// Share of suspicions and deaths that were refuted. Near 0 on a healthy network.
    pub false_positive_rate: f64,
}

pub(crate) fn describe() -> Operation {
    Operation::new("agent", "getInfo", "Get the state, settings and counters of the agent")
        .query::<InfoQuery>()
        .json::<InfoBody>("The state of the agent.")
}

/// Returns the field `doubt`.
#[cfg(feature = "kv")]
fn doubt(kv: &swim_cluster::kv::Kv) -> Option<String> {
    kv.views().borrow().progress.doubt.as_ref()?.reason()
}

/// Returns the fields `kv_lag_ms` and `members_stale`.
#[cfg(feature = "kv")]
async fn late_keys(kv: &swim_cluster::kv::Kv) -> (u64, MissingBody) {
    let stale = kv.stale_members();
    let stale =
        MissingBody { count: stale.len(), names: stale.into_iter().take(MAX_NAMES).collect() };
    (kv.stats().await.map_or(0, |stats| millis(stats.lag)), stale)
}

/// Responds with the state of the agent. `?explain=true` adds a description of each field.
pub(crate) async fn info(
    State(admin): Shared,
    Extension(grant): Extension<Grant>,
    Parameters(InfoQuery { explain }): Parameters<InfoQuery>,
) -> Result<Json<InfoBody>, ApiError> {
    let info = admin.node.info().await?;
    let accusations = history::bodies(admin.node.accusations(MAX_ACCUSATIONS).await?);
    #[cfg(feature = "kv")]
    let (kv_lag_ms, members_stale) = late_keys(&admin.node.kv()).await;
    #[cfg(not(feature = "kv"))]
    let (kv_lag_ms, members_stale) = (0, MissingBody::default());
    #[cfg(feature = "kv")]
    let doubt = doubt(&admin.node.kv());
    #[cfg(not(feature = "kv"))]
    let doubt = None;
    let counters = metrics::counters(&admin, &info);
    let glossary = explain.then(|| glossary(&counters));
    let members = info.counts;
    let unready = health::detailed_error(&admin, &info);
    let body = InfoBody {
        problems: Vec::new(),
        affected: affected::find(&admin),
        address: info.advertise_addr.to_string(),
        address_reason: info.address_reason.clone(),
        bind_address: info.local_addr.to_string(),
        http_address: admin.settings.addresses.first().map(ToString::to_string).unwrap_or_default(),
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
        outside: info.outside,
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
        watch: WatchBody {
            watched: info.watch == WatchState::Watched,
            why: info.watch.to_string(),
        },
        updates_waiting: info.updates_waiting,
        events_waiting: info.events_waiting,
        queries_open: info.queries_open,
        streams_open: admin.streams_open(),
        join_attempts: info.join_attempts,
        unanswered_seeds: info.unanswered_seeds.into_iter().map(UnansweredBody::from).collect(),
        silent_seeds: info.silent_seeds.filter(|it| it.is_new).map_or_else(Vec::new, |it| it.seeds),
        doubt,
        unknown_key_sender: info.unknown_key_sender.map(|ip| ip.to_string()),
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
        starved_ms: info.starved_for.map(millis),
        last_shortage: info.last_shortage.map(|last| ShortageBody {
            resource: last.shortage.resource().to_owned(),
            age_ms: millis(last.ago),
        }),
        members_missing: info.members_missing.into(),
        members_awaited: info.members_awaited.into(),
        data_dir_problems: info.disk_problems,
        unbound_addresses: admin.settings.unbound.problems(),
        failed_reload: failed_reload(&admin, grant.right),
        token_problems: admin.settings.access.borrow().token_problems.clone(),
        failing_handlers: admin.handlers.retries().into_keys().collect(),
        restricted: grant.is_restricted(),
        unknown_user: match grant.user {
            User::Unknown(obstacle) => Some(obstacle.refusal().to_owned()),
            User::Trusted | User::Other(_) => None,
        },
        #[cfg(feature = "catalog")]
        services: admin.catalog.as_ref().map(swim_catalog::Catalog::summary),
        #[cfg(feature = "catalog")]
        maintenance: admin.catalog.as_ref().and_then(swim_catalog::Catalog::host_maintenance),
        kv_lag_ms,
        members_stale,
        glossary,
        accusations,
        name: info.name,
        cluster: info.cluster,
    };
    Ok(Json(InfoBody { problems: problems::find(&body), ..body }))
}

/// The reason may quote a secret of the configuration, such as a header of a check.
fn failed_reload(admin: &Admin, right: Right) -> Option<String> {
    let why = admin.settings.failed_reload.borrow().clone()?;
    Some(if right == Right::Full { why } else { "the agent's log has the reason".to_owned() })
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

/// Returns the description of each field and counter. Those of fields are their comments above.
fn glossary(counters: &BTreeMap<String, metrics::Counter>) -> BTreeMap<String, String> {
    let counters = counters.iter().map(|(name, it)| (name.clone(), it.description.to_owned()));
    let mut glossary: BTreeMap<_, _> = counters.collect();
    let schemas = [("", schema_for!(InfoBody)), ("convergence.", schema_for!(ConvergenceBody))];
    for (prefix, schema) in schemas {
        for (name, field) in schema.as_value()["properties"].as_object().into_iter().flatten() {
            let text = field["description"].as_str().unwrap_or_default();
            glossary.insert(format!("{prefix}{name}"), text.replace('\n', " "));
        }
    }
    // `swim info` has no line of their own for these.
    for name in ["started", "affected", "unready", "convergence", "counters", "glossary"] {
        glossary.remove(name);
    }
    // The command describes its first line itself, because it makes that line.
    glossary.remove("problems");
    glossary
}
