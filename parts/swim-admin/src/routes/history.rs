//! Incidents of members as JSON.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::diagnostics::{FailedProbe, Incident, RelayReport, StreamContact};
use swim_cluster::{EventItem, MemberEvent};
use swim_util::right::Grant;

use crate::Admin;
use crate::archive::completeness::{CompletenessBody, GapBody, Moment};
use crate::archive::subject::Filter;
use crate::archive::{Event, Positions, Selection};
use crate::error::ApiError;
use crate::service_events::ServiceEventBody;
use crate::time::{millis, rfc3339};

/// The type of a failed probe.
const PROBE_FAILED: &str = "probe_failed";
/// The most incidents that `Node::history` returns.
const INCIDENTS_OF_NODE: usize = 16;

/// An event or a failed probe in the history of a member.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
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
    /// that the ping was delivered but not answered in time. `waiting` means that the stream had
    /// not ended, whether the host had accepted it or not.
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

/// The history of one member, the latest first.
pub(super) struct MemberHistory {
    pub(super) incidents: Vec<IncidentBody>,
    pub(super) changes: Vec<ServiceEventBody>,
    pub(super) complete: CompletenessBody,
}

/// Returns the most events of a type in the history of a member. Suspicions would bury its deaths.
fn limit_for_member(event_type: &str) -> usize {
    match event_type {
        "suspected" | "refuted" => 8,
        "service" => 512,
        _ => 32,
    }
}

/// Combines the archive's events of a member with the failed probes, which only the node has.
pub(super) async fn of_member(
    admin: &Admin,
    name: &str,
    grant: Grant,
) -> Result<MemberHistory, ApiError> {
    admin.archive.observe_node(&admin.node).await;
    let of_node = admin.node.history(name).await?;
    let filter = Filter { member: Some(name.to_owned()), skips_routine: true, ..Filter::default() };
    let selection = Selection { filter, window: Duration::MAX, from: Positions::default() };
    let mut past = admin.archive.select(&selection, limit_for_member);
    let (mut incidents, mut changes) = (Vec::new(), Vec::new());
    for (age, event) in past.events.iter().rev() {
        match &**event {
            Event::Node(EventItem::Event(it)) => incidents.push(event_incident(it.clone(), *age)),
            Event::Service(it) => changes.push(it.with_age(*age).shown_to(grant)),
            Event::Node(_) => {}
        }
    }

    // The node drops its oldest incidents first, also for those of other members.
    let is_probe = |it: &Incident| matches!(it, Incident::ProbeFailed(_));
    let events_of_node = of_node.iter().filter(|it| !is_probe(it)).count();
    if of_node.len() >= INCIDENTS_OF_NODE || events_of_node < incidents.len() {
        let now = Moment::now();
        let until = now.earlier(of_node.last().map_or(Duration::ZERO, Incident::age));
        past.complete.gaps.push(GapBody::dropped(Some(PROBE_FAILED), until.body(now)));
    }
    for (index, probe) in of_node.iter().enumerate().rev().filter(|(_, it)| is_probe(it)) {
        // Ages cannot order a probe and its suspicion, which have the same millisecond.
        let later = of_node[..index].iter().filter(|it| !is_probe(it)).count();
        if let Some(probe) = body(probe.clone()) {
            incidents.insert(later.min(incidents.len()), probe);
        }
    }
    Ok(MemberHistory { incidents, changes, complete: past.complete })
}

/// Converts incidents to JSON bodies.
pub(crate) fn bodies(incidents: Vec<Incident>) -> Vec<IncidentBody> {
    incidents.into_iter().filter_map(body).collect()
}

fn body(incident: Incident) -> Option<IncidentBody> {
    let age = incident.age();
    match incident {
        Incident::Event(event) => Some(event_incident(event, age)),
        Incident::ProbeFailed(probe) => Some(probe_incident(probe, age)),
        _ => None,
    }
}

fn event_incident(event: MemberEvent, age: Duration) -> IncidentBody {
    IncidentBody {
        time: rfc3339(event.time),
        age_ms: millis(age),
        kind: event.kind.as_str().to_owned(),
        name: event.name,
        by: event.by,
        reason: Some(event.reason.as_str().to_owned()),
        state: event.state.map(|state| state.to_string()),
        incarnation: Some(event.incarnation.to_string()),
        address: Some(event.address.to_string()),
        old_address: event.old_address.map(|address| address.to_string()),
        probe: None,
    }
}

fn probe_incident(probe: FailedProbe, age: Duration) -> IncidentBody {
    let mut relays = Vec::new();
    for RelayReport { name, nacked, .. } in probe.relays {
        let answer = if nacked { "nack" } else { "nothing" };
        relays.push(RelayBody { name, said: answer.to_owned() });
    }
    let stream = if probe.by_stream { Some(stream_path(probe.stream, probe.asked)) } else { None };
    IncidentBody {
        time: rfc3339(probe.time),
        age_ms: millis(age),
        kind: PROBE_FAILED.to_owned(),
        name: probe.name,
        probe: Some(ProbeBody {
            pings_ms: probe.pings.into_iter().map(millis).collect(),
            asked_ms: millis(probe.asked),
            relays,
            stream,
            silence: probe.silence,
        }),
        ..IncidentBody::default()
    }
}

/// Describes a ping by stream that was sent `asked` ago.
fn stream_path(contact: Option<StreamContact>, asked: Duration) -> PathBody {
    let (state, ago, why) = match contact {
        None => ("waiting", asked, None),
        Some(StreamContact { ago, failure: None, .. }) => ("ok", ago, None),
        Some(StreamContact { ago, failure, .. }) => ("failing", ago, failure),
    };
    PathBody { state: state.to_owned(), age_ms: millis(ago), why }
}
