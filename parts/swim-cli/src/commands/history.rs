//! Incidents of a member as text.

use std::fmt::Write as _;

use swim_admin::routes::history::{IncidentBody, ProbeBody};
use swim_admin::routes::members::MemberDetailBody;
use swim_cluster::Reason;

use crate::output::cause::{self, Reader};
use crate::output::{self, wrap};

/// Formats the incidents of a member and the changes of its instances, the latest first. Each has
/// the word that gives its colour.
pub(crate) fn of_member(body: &MemberDetailBody, reader: Reader) -> Vec<(&str, String)> {
    let incidents =
        body.history.iter().map(|it| (it.age_ms, &it.kind, lines(it, &body.agent, reader)));
    let changes = body.service_history.iter().map(|event| {
        let start = time_and_age(&event.time, event.age_ms, reader);
        let (style, change) =
            (output::style(&event.status), output::instance::change(event, reader));
        let text = format!("  {start}  {style}service{style:#}       {change}\n");
        (event.age_ms, &event.status, text)
    });
    let mut all: Vec<_> = changes.chain(incidents).collect();
    // Unlike the times, the ages keep their order when the clock is set.
    all.sort_by_key(|(age_ms, ..)| *age_ms);
    all.into_iter().map(|(_, word, text)| (word.as_str(), text)).collect()
}

/// Formats the history for a terminal with this many columns. Only the latest failed probe has its
/// details, because a crash causes several, which would push the death off the screen.
pub(crate) fn for_screen(body: &MemberDetailBody, columns: usize) -> String {
    let mut text = String::new();
    let mut failed_probes = 0;
    for (kind, lines) in of_member(body, Reader::Person) {
        let is_probe = kind == "probe_failed";
        failed_probes += usize::from(is_probe);
        let shown = if is_probe && failed_probes > 1 { 1 } else { usize::MAX };
        for line in lines.lines().take(shown) {
            text.push_str(&wrap::line(line, columns, INDENT.len()));
            text.push('\n');
        }
    }
    if failed_probes > 1 {
        text.push_str("swim info NAME | less shows the details of all probes.\n");
    }
    text
}

/// Formats the time of an entry. A screen needs the room of the date, if the age implies it.
fn time_and_age(time: &str, age_ms: u64, reader: Reader) -> String {
    const DAY_MS: u64 = 24 * 3_600_000;
    let time = match time.split_once('T') {
        Some((_, clock)) if reader == Reader::Person && age_ms < DAY_MS => clock,
        _ => time,
    };
    format!("{}  {:>7} ago", output::printable(time), output::age_of_ms(age_ms))
}

/// Formats an incident that `agent` recorded, without the details of its probe.
pub(crate) fn first_line(incident: &IncidentBody, agent: &str, reader: Reader) -> String {
    let style = output::style(&incident.kind);
    let mut text = format!(
        "  {start}  {style}{kind:<12}{style:#}  {name}",
        start = time_and_age(&incident.time, incident.age_ms, reader),
        kind = output::printable(&incident.kind),
        name = output::printable(&incident.name),
    );
    // If the agent refutes an accusation against itself, `by` may have only passed it on.
    let is_own_refutation =
        incident.kind == "refuted" && incident.old_address.is_none() && incident.name == agent;
    let mut source = String::new();
    // Writing to a string cannot fail.
    if let Some(by) = &incident.by
        && (reader == Reader::Script || *by != incident.name)
    {
        let by = output::printable(by);
        if let (Reader::Person, Some(reason)) = (reader, &incident.reason) {
            source = cause::source(&incident.kind, reason, &by, is_own_refutation);
        } else {
            let words = if is_own_refutation { "accused via" } else { "by" };
            let _ = write!(text, " {words} {by}");
        }
    }
    if let Some(reason) = &incident.reason {
        let _ = write!(text, " ({}{source})", reader.cause(&incident.kind, reason));
    }
    if incident.kind == "died" && reader == Reader::Script {
        let has_crashed = incident.reason.as_deref() == Some(Reason::Crashed.as_str());
        text.push_str(if has_crashed { ": its process has ended" } else { ": it went silent" });
    }
    if let (Some(old_address), Some(address)) = (&incident.old_address, &incident.address) {
        let old_address = output::printable(old_address);
        let address = output::printable(address);
        let _ = match incident.kind.as_str() {
            "conflict" | "refuted" => write!(text, ": one at {address}, one at {old_address}"),
            _ => write!(text, ": moved from {old_address} to {address}"),
        };
    }
    text
}

/// Formats an incident that `agent` recorded. A second line describes the probe, or names the agent
/// that has the details of the probe.
pub(crate) fn lines(incident: &IncidentBody, agent: &str, reader: Reader) -> String {
    let mut text = first_line(incident, agent, reader);
    if let Some(probe) = &incident.probe {
        let _ = write!(text, "\n{INDENT}{}", probe_text(probe));
    }
    if let Some(by) = &incident.by
        && matches!(incident.kind.as_str(), "suspected" | "died")
        && by != agent
    {
        let by = output::printable(by);
        let _ = write!(text, "\n{INDENT}the agent {by} has the details of the probe");
    }
    text + "\n"
}

const INDENT: &str = "      ";

/// Describes the paths by which a member was probed, and the result of each.
fn probe_text(probe: &ProbeBody) -> String {
    let pings: Vec<_> = probe.pings_ms.iter().map(|ms| format!("{ms}")).collect();
    let mut text = format!("pinged {} ms before, no answer", pings.join(", "));
    if !probe.relays.is_empty() {
        let mut relays = Vec::new();
        for relay in &probe.relays {
            let name = output::printable(&relay.name);
            relays.push(match relay.said.as_str() {
                "nack" => format!("{name} got no answer either"),
                other => format!("{name} sent {}", output::printable(other)),
            });
        }
        let _ = write!(text, "; relays asked {} ms before: {}", probe.asked_ms, relays.join(", "));
    }
    if let Some(stream) = &probe.stream {
        let why = stream.why.as_deref().unwrap_or(match stream.state.as_str() {
            "ok" => "accepted, no answer",
            // The host of a frozen process accepts the connection too.
            _ => "no answer so far",
        });
        let _ = write!(text, "; stream: {}", output::printable(why));
    }
    if probe.silence {
        text.push_str("; nothing was received meanwhile");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::{Reader, for_screen, lines};

    fn text(json: &str, reader: Reader) -> String {
        let lines = lines(&serde_json::from_str(json).unwrap(), "n9", reader);
        anstream::adapter::strip_str(&lines).to_string()
    }

    fn plain(json: &str) -> String {
        text(json, Reader::Script)
    }

    #[test]
    fn death_has_plain_words_only_for_people() {
        let json = r#"{"time":"2026-11-24T12:00:01.123Z","age_ms":0,"type":"died","name":"n2",
            "by":"n9","reason":"suspicion_expired"}"#;
        assert_eq!(
            text(json, Reader::Person),
            "  12:00:01.123Z       0s ago  died          n2 (went silent, suspected by n9)\n"
        );
        assert_eq!(
            plain(json),
            "  2026-11-24T12:00:01.123Z       0s ago  died          n2 by n9 (suspicion_expired): \
             it went silent\n"
        );
    }

    #[test]
    fn screen_details_only_the_latest_probe() {
        let incident = serde_json::json!({
            "time": "T", "age_ms": 0, "type": "probe_failed", "name": "n2", "probe": {
                "pings_ms": [700, 400], "asked_ms": 300, "relays": [], "silence": true},
        });
        let body = serde_json::json!({"agent": "n1", "history": [incident, incident]});
        let text = for_screen(&serde_json::from_value(body).unwrap(), 50);
        let details = "      pinged 700, 400 ms before, no answer;\n      nothing was received";
        assert_eq!((text.matches("probe_failed").count(), text.matches(details).count()), (2, 1));
        assert!(text.ends_with("all probes.\n"), "{text}");
    }

    #[test]
    fn accusation_names_the_accuser() {
        let json = r#"{"time":"T","age_ms":61000,"type":"suspected","name":"n\u202e2","by":"n1",
            "reason":"rumor","state":"suspect","incarnation":"7","address":"127.0.0.1:1",
            "old_address":null,"probe":null}"#;
        assert_eq!(
            plain(json),
            "  T    1m 1s ago  suspected     n\\u{202e}2 by n1 (rumor)\n      the agent n1 has the \
                    details of the probe\n"
        );
    }

    #[test]
    fn failed_probe_lists_all_paths() {
        let json = r#"{"time":"T","age_ms":0,"type":"probe_failed","name":"n2","by":null,"reason":null,
            "state":null,"incarnation":null,"address":null,"old_address":null,"probe":{
            "pings_ms":[700,400],"asked_ms":300,"relays":[{"name":"n3","said":"nack"},
            {"name":"n4","said":"nothing"}],"stream":{"state":"failing","age_ms":1,"why":"refused"},
            "silence":false}}"#;
        assert_eq!(
            plain(json),
            "  T       0s ago  probe_failed  n2\n      pinged 700, 400 ms before, no answer; relays \
             asked 300 ms before: n3 got no answer either, n4 sent nothing; stream: refused\n"
        );
    }
}
