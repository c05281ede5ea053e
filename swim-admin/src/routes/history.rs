//! Incidents of members as JSON.

use std::time::Duration;

use swim_cluster::MemberEvent;
use swim_cluster::diagnostics::{FailedProbe, Incident, RelayReport, StreamContact};

use crate::routes::events::rfc3339;
use crate::types::{IncidentBody, PathBody, ProbeBody, RelayBody, millis};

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
        kind: "probe_failed".to_owned(),
        name: probe.name,
        by: None,
        reason: None,
        state: None,
        incarnation: None,
        address: None,
        old_address: None,
        probe: Some(ProbeBody {
            pings_ms: probe.pings.into_iter().map(millis).collect(),
            asked_ms: millis(probe.asked),
            relays,
            stream,
            silence: probe.silence,
        }),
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
