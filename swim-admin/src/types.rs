//! JSON bodies of the admin API, shared by the server and the commands.
//!
//! Incarnations are decimal strings, because JavaScript numbers cannot hold all of them exactly.
//! Times are RFC 3339. The comments of the types and their fields are part of the OpenAPI
//! description.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::{EventStream, Unanswered};

use crate::payload::PayloadBody;
use crate::with_flags;

/// Maximum number of addresses in one request to join.
pub const MAX_ADDRESSES: usize = 64;
/// Number of samples that are kept. They cover ten minutes.
pub const MAX_SAMPLES: usize = 120;
/// The names of all states of a member.
pub const STATES: [&str; 4] = ["alive", "suspect", "dead", "left"];

/// Answer to `GET /v1/members`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MemberList")]
pub struct MembersBody {
    /// Sorted by name.
    pub members: Vec<MemberBody>,
}

/// The state of one member.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Member")]
pub struct MemberBody {
    /// Unique in the cluster.
    pub name: String,
    /// Advertised address, as `IP:PORT`.
    pub address: String,
    /// `alive`, `suspect`, `dead` or `left`.
    #[schemars(extend("enum" = STATES))]
    pub state: String,
    /// A decimal number. It grows when the member restarts, changes its metadata or refutes a
    /// suspicion.
    pub incarnation: String,
    pub metadata: BTreeMap<String, String>,
    /// Time of the last change of this record.
    #[schemars(extend("format" = "date-time"))]
    pub last_update: String,
    /// Milliseconds since `last_update`. Correct even if the clocks of two hosts differ.
    pub age_ms: u64,
    /// Set while the agent is isolated: the time since which it receives nothing from this member.
    #[serde(default)]
    #[schemars(extend("format" = "date-time"))]
    pub unreachable_since: Option<String>,
    /// Contact with the member. Empty for the agent itself.
    #[serde(flatten)]
    pub contact: ContactBody,
}

/// Answer to `GET /v1/members/{name}`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MemberDetail")]
pub struct MemberDetailBody {
    /// Name of the agent that responds.
    pub agent: String,
    /// `null` if the member has been reaped, or if `missing` has its address.
    pub member: Option<MemberBody>,
    /// Last address of a member that was live before the agent restarted and has not come back.
    #[serde(default)]
    pub missing: Option<String>,
    /// Incidents, the latest first.
    pub history: Vec<IncidentBody>,
}

/// An event or a failed probe in the history of a member.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Incident")]
pub struct IncidentBody {
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    /// Milliseconds since `time`.
    pub age_ms: u64,
    /// The type of an event, or `probe_failed` if a probe by this agent failed.
    #[serde(rename = "type")]
    pub kind: String,
    pub name: String,
    /// Name of the member that sent the update, if known.
    pub by: Option<String>,
    /// The reason of an event. `null` for a failed probe.
    pub reason: Option<String>,
    pub state: Option<String>,
    pub incarnation: Option<String>,
    pub address: Option<String>,
    /// Previous address of a member that has moved. In a name conflict, the address of the other
    /// member.
    pub old_address: Option<String>,
    /// Details of a failed probe.
    pub probe: Option<ProbeBody>,
}

/// The pings of a failed probe.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FailedProbe")]
pub struct ProbeBody {
    /// For each ping by datagram, the milliseconds until the probe failed. The first ping comes
    /// first.
    pub pings_ms: Vec<u64>,
    /// Milliseconds until the probe failed, since the agent sent the requests to relays and the
    /// ping by stream.
    pub asked_ms: u64,
    pub relays: Vec<RelayBody>,
    /// State of the ping by stream, or `null` if there was none. `failing` has a reason. `ok` means
    /// that the ping was delivered but not answered in time. `waiting` means that it was not
    /// delivered.
    pub stream: Option<PathBody>,
    /// Whether the agent received nothing from any member. The fault may then be its own.
    pub silence: bool,
}

/// A member that was asked to ping the target.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Relay")]
pub struct RelayBody {
    pub name: String,
    /// `nack` if the relay got no answer, `nothing` if the relay did not respond in time.
    pub said: String,
}

/// Contact with a member. Unknown values are `null`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ContactBody {
    /// Time of the last datagram or answer by TCP from the member, if there was one.
    #[schemars(extend("format" = "date-time"))]
    pub last_seen: Option<String>,
    /// Milliseconds since `last_seen`.
    pub last_seen_ms: Option<u64>,
    /// Smoothed round trip of direct probes in milliseconds.
    pub round_trip_ms: Option<f64>,
    pub paths: PathsBody,
}

/// State of the two paths to a member.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "NetworkPaths")]
pub struct PathsBody {
    /// `ok` if the member is alive, otherwise `failing`. `null` until its first datagram.
    pub datagram: Option<PathBody>,
    /// Result of the last TCP connection that the agent opened to the member, if there was one.
    pub stream: Option<PathBody>,
}

/// State of one path.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "NetworkPath")]
pub struct PathBody {
    /// `ok` or `failing`. In a failed probe, it can also be `waiting`.
    pub state: String,
    /// Milliseconds since the last datagram or stream.
    pub age_ms: u64,
    /// Reason of the failure, if known.
    pub why: Option<String>,
}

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
    /// Start time of the admin endpoint. It identifies this run of the agent.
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

/// Body of `POST /v1/join`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with addresses")]
pub struct JoinRequest {
    /// Seeds, each as `HOST:PORT`, `srv:NAME` or `mdns:NAME`. If at least one is valid, the
    /// response lists the invalid ones in `unanswered`.
    #[schemars(length(min = 1, max = MAX_ADDRESSES), example = ["127.0.0.1:7947"])]
    pub addresses: Vec<String>,
}

/// Answer to `POST /v1/join`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "JoinResult")]
pub struct JoinBody {
    /// Number of addresses that answered.
    pub joined: usize,
    /// Addresses that did not answer.
    #[serde(default)]
    pub unanswered: Vec<UnansweredBody>,
    /// Why a restarted agent will not know the new members, if their addresses cannot be stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_stored: Option<String>,
}

/// An address that did not answer a join.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "UnansweredSeed")]
pub struct UnansweredBody {
    /// The address as it was given.
    pub address: String,
    pub why: String,
}

impl From<Unanswered> for UnansweredBody {
    fn from(Unanswered { address, why, .. }: Unanswered) -> Self {
        Self { address, why: with_flags(&why) }
    }
}

/// Body of `POST /v1/force-leave`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with name and, if wanted, prune")]
pub struct ForceLeaveRequest {
    /// Name of the member.
    pub name: String,
    /// Whether to remove the member from all member lists.
    #[serde(default)]
    pub prune: bool,
}

/// Answer to `POST /v1/force-leave`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ForceLeaveResult")]
pub struct ForceLeaveBody {
    pub name: String,
    /// State of the member before.
    #[schemars(extend("enum" = STATES))]
    pub old_state: String,
    pub pruned: bool,
    /// Why a restarted agent will contact the member again, if the removal cannot be stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_stored: Option<String>,
}

/// Answer to `POST /v1/leave`. The agent ends after it.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "LeaveResult")]
pub struct LeaveBody {
    /// Always true.
    pub left: bool,
    /// Name of the agent.
    #[serde(default)]
    pub name: String,
    #[serde(default)]
    pub cluster: String,
}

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

/// Body of every error response.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ApiError")]
pub struct ErrorBody {
    /// The reason, for people. Its wording may change.
    pub error: String,
}

/// The query of `GET /v1/series`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SeriesQuery {
    /// Maximum number of samples. The default is all.
    #[serde(default)]
    #[schemars(range(min = 1, max = MAX_SAMPLES))]
    pub last: Option<u16>,
}

/// Answer to `GET /v1/series`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Series")]
pub struct SeriesBody {
    /// Milliseconds between two samples.
    pub interval_ms: u64,
    /// The oldest first.
    pub samples: Vec<SampleBody>,
}

/// Member counts, and rates per second since the previous sample. Bytes exclude IP headers.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Sample")]
pub struct SampleBody {
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    pub alive: usize,
    pub suspect: usize,
    pub dead: usize,
    pub left: usize,
    pub messages_sent: f32,
    pub messages_received: f32,
    pub datagrams_sent: f32,
    pub datagrams_received: f32,
    /// Bytes in datagrams and streams together.
    pub bytes_sent: f32,
    pub bytes_received: f32,
}

/// The query of `GET /v1/events`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EventsQuery {
    /// Number of past events to send first.
    #[serde(default)]
    #[schemars(range(max = EventStream::KEPT))]
    pub backlog: usize,
}

/// The data of one server-sent event of `GET /v1/events`.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "Event")]
pub enum StreamBody {
    /// An event of a member.
    Event(Box<EventBody>),
    /// A user event or a query.
    User(UserEventBody),
    /// The reader was too slow and missed events.
    Missed(MissedBody),
}

/// An event of a member.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MemberEvent")]
pub struct EventBody {
    /// `joined`, `suspected`, `refuted`, `died`, `left`, `updated`, `forgotten` or `conflict`.
    #[serde(rename = "type")]
    pub kind: String,
    pub name: String,
    pub address: String,
    /// Previous address of a member that has moved. In a name conflict, the address of the other
    /// member.
    #[serde(default)]
    pub old_address: Option<String>,
    /// `null` for a new member.
    pub old_state: Option<String>,
    /// `null` for a reaped member.
    pub state: Option<String>,
    /// A decimal number. It grows when the member restarts, changes its metadata or refutes a
    /// suspicion.
    pub incarnation: String,
    /// Name of the member that sent the update, if known.
    pub by: Option<String>,
    /// How the agent learned of the change, such as `probe_failed` or `rumor`.
    pub reason: String,
    /// Changed metadata of an updated member. Removed keys are `null`.
    #[serde(default)]
    pub changed: BTreeMap<String, Option<String>>,
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
}

/// A user event or a query.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "UserEvent")]
pub struct UserEventBody {
    /// `user` or `query`.
    #[serde(rename = "type")]
    #[schemars(extend("enum" = ["user", "query"]))]
    pub kind: String,
    pub name: String,
    #[serde(flatten)]
    pub payload: PayloadBody,
    /// Name of the member that sent it.
    pub origin: String,
    /// Lamport time at the sender, as a decimal number.
    pub ltime: String,
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
}

/// Events that a slow reader missed.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MissedEvents")]
pub struct MissedBody {
    /// `missed`.
    #[serde(rename = "type")]
    #[schemars(extend("enum" = ["missed"]))]
    pub kind: String,
    /// Number of events.
    pub missed: u64,
}

/// Converts a duration to whole milliseconds.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
