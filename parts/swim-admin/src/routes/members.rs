//! `GET /v1/members`: lists the members.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::Extension;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::response::Response;
use regex_automata::meta::Regex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use swim_cluster::diagnostics::Contact;
use swim_cluster::{MemberState, MemberView, Members};
use swim_util::json::JsonText;
use swim_util::right::Grant;

use crate::Shared;
use crate::archive::completeness::CompletenessBody;
use crate::body::Parameters;
use crate::error::ApiError;
use crate::openapi::Operation;
use crate::patterns::Budget;
use crate::response::{chunked_json, json_list, json_text, off_thread};
use crate::routes::history::{self, IncidentBody, PathBody};
#[cfg(feature = "catalog")]
use crate::routes::services;
use crate::service_events::ServiceEventBody;
use crate::time::{millis, rfc3339};

/// Maximum number of parameters. Each may be a regular expression to compile and match.
const MAX_PARAMETERS: usize = 16;
/// The node answers no probe during a call, which takes about a millisecond for this many members.
const CONTACTS_PER_CALL: usize = 1_024;

/// The names of all states of a member.
pub const STATES: [&str; 4] = ["alive", "suspect", "dead", "left"];

/// Answer to `GET /v1/members`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MemberList")]
pub struct MembersBody {
    /// Sorted by name.
    pub members: Vec<MemberBody>,
    /// The first 16 members that the agent awaits after its restart. The list lacks them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub awaited_members: Vec<String>,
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
    /// true for a live member that its program has put into standby. It owns no keys of the hash
    /// ring, and does not lead.
    pub standby: bool,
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
    /// Milliseconds for which the agent has seen `member` in its state, or since its restart. New
    /// metadata does not reset this.
    pub state_age_ms: Option<u64>,
    /// Last address of a member that was live before the agent restarted and has not come back.
    pub missing: Option<String>,
    /// Incidents, the latest first.
    pub history: Vec<IncidentBody>,
    /// The instances of its services. Those of a dead member are `critical`.
    #[cfg(feature = "catalog")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub instances: Vec<services::InstanceBody>,
    /// Changes of these instances, the latest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub service_history: Vec<ServiceEventBody>,
    /// From when `history` and `service_history` are complete.
    #[serde(default)]
    pub history_complete: Option<CompletenessBody>,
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

pub(crate) fn describe_members() -> Operation {
    let list = |item| json!({ "type": "array", "items": item, "maxItems": MAX_PARAMETERS });
    let states = list(json!({ "type": "string", "enum": STATES }));
    let names = list(json!({ "type": "string" }));
    let pairs = list(json!({ "type": "string", "pattern": "=" }));
    Operation::new("members", "listMembers", "List the members")
        .details(
            "Each parameter can be repeated. A regular expression has the syntax of the Rust \
             crate `regex`, and matches any part of the text.",
        )
        .parameter("query", "state", "A member must have one of these states.", states)
        .parameter("query", "name", "Regular expressions that the name must all match.", names)
        .parameter(
            "query",
            "meta",
            "Conditions `KEY=REGEX` that the metadata must all meet.",
            pairs,
        )
        .json::<MembersBody>("The members that match, the agent itself included.")
        .error(400, "A parameter is unknown or invalid.")
        .error(400, &format!("There are more than {MAX_PARAMETERS} parameters in all."))
}

/// Responds with all members that match the query, sorted by name.
///
/// The parameters are `state`, `name` and `meta=KEY=REGEX`. A member must have one of the states
/// and match all other parameters. Regular expressions match any part of the text, as in grep.
pub(crate) async fn members(
    State(admin): Shared,
    Parameters(query): Parameters<Vec<(String, String)>>,
) -> Result<Response, ApiError> {
    if query.len() > MAX_PARAMETERS {
        let message = format!("{} parameters exceed the maximum of {MAX_PARAMETERS}", query.len());
        return Err(ApiError::bad_request(message));
    }
    // Before the snapshot, so that a member that returns meanwhile is in one of the two lists.
    let awaited = super::health::awaited_members(&admin).await;
    let members = admin.node.members();
    // Many members or a costly expression must not block the thread that gossips.
    let listed = members.clone();
    let names = off_thread(move || matching_names(&listed, &query)).await??;
    let mut contacts = Vec::with_capacity(names.len());
    for some in names.chunks(CONTACTS_PER_CALL) {
        let found = match admin.node.contacts(some.iter().map(ToString::to_string).collect()).await
        {
            // The last handlers of an agent that has left get its last view.
            Err(_) if !members.local().state.is_live() => vec![Contact::default(); some.len()],
            found => found?,
        };
        // An agent has had no contact with most members of a large cluster.
        contacts
            .extend(found.into_iter().map(|it| (it != Contact::default()).then(|| Box::new(it))));
    }
    let (now, local) = (SystemTime::now(), admin.node.name().to_owned());
    let bodies = names.into_iter().zip(contacts).filter_map(move |(name, contact)| {
        let member = members.views().get_any(&name)?;
        Some(member_body(member, *contact.filter(|_| *name != *local).unwrap_or_default(), now))
    });
    let awaited =
        (!awaited.is_empty()).then(|| ("awaited_members", json_list(awaited.into_iter())));
    chunked_json(JsonText::object([("members", json_list(bodies))].into_iter().chain(awaited)))
        .await
}

pub(crate) fn describe_member() -> Operation {
    let name = json!({ "type": "string", "minLength": 1 });
    Operation::new("members", "getMember", "Get one member with its history")
        .parameter("path", "name", "Name of the member.", name)
        .json::<MemberDetailBody>("The member, as this agent sees it.")
        .error(400, "The name is not UTF-8.")
        .error(404, "No member has this name.")
}

/// Responds with the state and the history of one member.
pub(crate) async fn member(
    State(admin): Shared,
    Extension(grant): Extension<Grant>,
    name: Result<Path<String>, PathRejection>,
) -> Result<Response, ApiError> {
    let Path(name) = name?;
    let members = admin.node.members();
    let history = history::of_member(&admin, &name, grant).await?;
    let missing = admin.node.missing(name.as_str()).await?;
    let member = match members.views().get_any(&name) {
        Some(member) => {
            let is_own = name == members.local().name;
            let contact =
                if is_own { Contact::default() } else { admin.node.contact(name.as_str()).await? };
            Some(member_body(member, contact, SystemTime::now()))
        }
        None if history.incidents.is_empty() && missing.is_none() => {
            return Err(ApiError::not_found(format!("no member is named {name:?}")));
        }
        None => None,
    };
    let state_age_ms = members.views().get_any(&name).map(|it| millis(it.state_age()));
    // The fields of `MemberDetailBody`.
    let fields = off_thread(move || {
        let mut fields = vec![
            ("agent", json_text(&admin.node.name())),
            ("member", json_text(&member)),
            ("state_age_ms", json_text(&state_age_ms)),
            ("missing", json_text(&missing.map(|address| address.to_string()))),
            ("history", json_text(&history.incidents)),
            ("history_complete", json_text(&history.complete)),
        ];
        #[cfg(feature = "catalog")]
        fields
            .extend(services::list::instances_of(&admin, &name, grant).map(|it| ("instances", it)));
        if !history.changes.is_empty() {
            fields.push(("service_history", json_text(&history.changes)));
        }
        fields
    });
    chunked_json(JsonText::object(fields.await?.into_iter())).await
}

fn matching_names(
    members: &Members,
    query: &[(String, String)],
) -> Result<Vec<Arc<str>>, ApiError> {
    let filter = MemberFilter::parse(query)?;
    let members = members.views();
    let matching = members.iter().chain(members.failed()).filter(|member| filter.matches(member));
    let mut names = Vec::from_iter(matching.map(MemberView::shared_name));
    names.sort_unstable();
    Ok(names)
}

fn member_body(member: &MemberView, contact: Contact, now: SystemTime) -> MemberBody {
    let member = member.to_info();
    MemberBody {
        age_ms: millis(member.age()),
        name: member.name,
        address: member.address.to_string(),
        state: member.state.to_string(),
        standby: member.is_standby && member.state.is_live(),
        incarnation: member.incarnation.to_string(),
        metadata: member.metadata,
        last_update: rfc3339(member.last_update),
        unreachable_since: contact.unreachable_since.map(rfc3339),
        contact: contact_body(contact, member.state, now),
    }
}

fn contact_body(contact: Contact, state: MemberState, now: SystemTime) -> ContactBody {
    let mut last_seen = contact.heard;
    if let Some(stream) = &contact.stream
        && stream.failure.is_none()
    {
        let since_datagram = last_seen.unwrap_or(Duration::MAX);
        last_seen = Some(since_datagram.min(stream.ago));
    }
    let is_alive = state == MemberState::Alive;
    let datagram = contact.heard.map(|ago| path_body(ago, is_alive, None));
    let stream = contact.stream;
    let stream = stream.map(|last| path_body(last.ago, last.failure.is_none(), last.failure));
    ContactBody {
        last_seen: last_seen.and_then(|ago| now.checked_sub(ago)).map(rfc3339),
        last_seen_ms: last_seen.map(millis),
        round_trip_ms: contact.round_trip.map(|time| time.as_secs_f64() * 1e3),
        paths: PathsBody { datagram, stream },
    }
}

/// Conditions that a member must meet.
#[derive(Debug, Default)]
struct MemberFilter {
    states: Vec<MemberState>,
    names: Vec<Regex>,
    metadata: Vec<(String, Regex)>,
}

impl MemberFilter {
    fn parse(query: &[(String, String)]) -> Result<Self, ApiError> {
        let (mut filter, budget) = (Self::default(), &mut Budget::default());
        for (key, value) in query {
            match key.as_str() {
                "state" => filter.states.push(parse_state(value)?),
                "name" => filter.names.push(parse_regex(budget, "name", value)?),
                "meta" => {
                    let (key, pattern) = split_condition(value)?;
                    filter.metadata.push((key.to_owned(), parse_regex(budget, "meta", pattern)?));
                }
                _ => {
                    let message =
                        format!("unknown parameter {key:?}, expected state, name or meta");
                    return Err(ApiError::bad_request(message));
                }
            }
        }
        Ok(filter)
    }

    fn matches(&self, member: &MemberView) -> bool {
        (self.states.is_empty() || self.states.contains(&member.state()))
            && self.names.iter().all(|regex| regex.is_match(member.name()))
            && self.metadata.iter().all(|(key, regex)| {
                member.metadata_value(key).is_some_and(|value| regex.is_match(value))
            })
    }
}

fn parse_state(text: &str) -> Result<MemberState, ApiError> {
    for state in [MemberState::Alive, MemberState::Suspect, MemberState::Dead, MemberState::Left] {
        if state.as_str() == text {
            return Ok(state);
        }
    }
    let message = format!("state: expected alive, suspect, dead or left, not {text:?}");
    Err(ApiError::bad_request(message))
}

/// Compiles the regular expression of a parameter.
fn parse_regex(budget: &mut Budget, parameter: &str, pattern: &str) -> Result<Regex, ApiError> {
    let invalid = |reason| ApiError::bad_request(format!("{parameter}: {pattern:?}: {reason}"));
    budget.compile(pattern).map_err(invalid)
}

/// Splits a condition on metadata into its key and its regular expression.
pub(super) fn split_condition(text: &str) -> Result<(&str, &str), ApiError> {
    let invalid = || ApiError::bad_request(format!("meta: expected KEY=REGEX, not {text:?}"));
    text.split_once('=').ok_or_else(invalid)
}

fn path_body(ago: Duration, is_ok: bool, why: Option<String>) -> PathBody {
    let state = if is_ok { "ok" } else { "failing" };
    PathBody { state: state.to_owned(), age_ms: millis(ago), why }
}

#[cfg(test)]
mod tests {
    use super::MemberFilter;

    fn parse(key: &str, value: &str) -> Result<MemberFilter, super::ApiError> {
        MemberFilter::parse(&[(key.to_owned(), value.to_owned())])
    }

    #[test]
    fn invalid_filters_are_rejected() {
        for (key, value) in [
            ("sate", "alive"),
            ("state", "Alive"),
            ("name", "a("),
            ("meta", "role"),
            ("meta", "r=["),
        ] {
            assert!(parse(key, value).is_err(), "{key}={value}");
        }
    }

    #[test]
    fn huge_regex_is_rejected() {
        assert!(parse("name", r"(\w{100}){1000}").is_err());
    }

    #[test]
    fn pattern_may_contain_an_equals_sign() {
        let (key, regex) = parse("meta", "k=a=b").unwrap().metadata.remove(0);
        assert!(key == "k" && regex.is_match("a=b") && !regex.is_match("a"));
    }
}
