//! `swim monitor`: prints the events of members, users and services as they arrive.

use std::collections::BTreeMap;

use swim_admin::routes::events::{EventBody, StreamBody, UserEventBody};
use swim_admin::routes::info::InfoBody;
use swim_admin::service_events::ServiceEventBody;
use swim_cluster::EventStream;

use crate::client::{Client, Format, Lines};
use crate::commands::event;
use crate::output;
use crate::output::failure::{self, Failure};

/// Print the events of members, users and services as they arrive, until Ctrl-C.
#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    client: Client,
    /// Number of past events to print first, 0 to 512.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(0..=EventStream::KEPT as i64))]
    backlog: u16,
    /// Include the events of services in JSON. The text always has them.
    #[arg(long)]
    services: bool,
}

/// Prints events until Ctrl-C, or until the agent stops, which is a failure.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let client = &args.client;
    let info: InfoBody = client.get("/v1/info", &[])?.parse()?;
    // A script may not expect further kinds of events.
    let with_services = args.services || client.format == Format::Table;
    let lines = open_stream(client, args.backlog, with_services, None)?;
    // The stream is open, so no later event is missed. The message goes to standard error, because
    // standard output is only for events.
    let name = output::printable(&info.name);
    failure::print_stderr(&format!("watching {name} at {}", client.http_addr));
    client.print_events(lines, to_text)
}

/// Opens the agent's event stream. It lacks services if the agent is of an older release.
pub(crate) fn open_stream<'a>(
    client: &'a Client,
    backlog: u16,
    with_services: bool,
    last_id: Option<&str>,
) -> Result<impl Lines + use<'a>, Failure> {
    let query = [("backlog", backlog.to_string()), ("services", "true".to_owned())];
    if with_services {
        match client.get_lines("/v1/events", &query, last_id) {
            // The agent has rejected the request.
            Err(Failure::Failed(_)) => {}
            result => return result,
        }
    }
    client.get_lines("/v1/events", &query[..1], last_id)
}

/// Formats an event as one coloured line.
pub(crate) fn to_text(data: &str) -> Result<String, Failure> {
    let body = serde_json::from_str(data).map_err(|error| {
        Failure::Failed(format!("not an event of a swim agent: {error}: {data}"))
    })?;
    Ok(match body {
        StreamBody::Event(event) => event_line(&event),
        StreamBody::User(event) => user_event_line(&event),
        StreamBody::Service(event) => service_event_line(&event),
        StreamBody::Missed(missed) => {
            let style = output::style("missed");
            format!("{style}missed{style:#} {} events: read faster", missed.missed)
        }
    })
}

fn user_event_line(event: &UserEventBody) -> String {
    let style = output::style(&event.kind);
    let line = format!(
        "{time}  {style}{kind:<9}{style:#}  {name}  by {origin}: {payload}",
        time = output::printable(&event.time),
        kind = output::printable(&event.kind),
        name = output::printable(&event.name),
        origin = output::printable(&event.origin),
        payload = event::shortened_payload(&event.payload),
    );
    line.trim_end().to_owned()
}

fn service_event_line(event: &ServiceEventBody) -> String {
    let (time, style) = (output::printable(&event.time), output::style(&event.status));
    format!("{time}  {style}service{style:#}    {}", output::instance::change(event))
}

fn event_line(event: &EventBody) -> String {
    let style = output::style(&event.kind);
    let old_state = event.old_state.as_deref().unwrap_or("-");
    let new_state = event.state.as_deref().unwrap_or("-");
    // If the agent refutes an accusation against itself, `by` is the accusing member.
    let is_own_refutation =
        event.kind == "refuted" && event.old_state == event.state && event.old_address.is_none();
    let by = match &event.by {
        Some(by) if is_own_refutation => format!(" accused by {}", output::printable(by)),
        Some(by) => format!(" by {}", output::printable(by)),
        None => String::new(),
    };
    let changed = changed_metadata(&event.changed);
    format!(
        "{time}  {style}{kind:<9}{style:#}  {name}  {address}  {old} -> {new}{by} ({reason}){changed}",
        time = output::printable(&event.time),
        kind = output::printable(&event.kind),
        name = output::printable(&event.name),
        address = output::printable(&event.address),
        old = output::printable(old_state),
        new = output::printable(new_state),
        reason = output::printable(&event.reason),
    )
}

/// Formats changed metadata: `role=db` for a new value, `-zone` for a removed key.
fn changed_metadata(changed: &BTreeMap<String, Option<String>>) -> String {
    let mut text = String::new();
    for (key, value) in changed {
        let key = output::printable(key);
        text.push_str(&match value {
            Some(value) => format!(" {key}={}", output::printable(value)),
            None => format!(" -{key}"),
        });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::to_text;

    #[test]
    fn event_is_printed_on_one_line() {
        let data = r#"{"type":"died","name":"n\n2","address":"127.0.0.1:1","old_state":"suspect",
            "state":"dead","incarnation":"7","by":"n1","reason":"suspicion_expired","time":"T"}"#;
        let line = anstream::adapter::strip_str(&to_text(data).unwrap()).to_string();
        assert_eq!(
            line,
            "T  died       n\\n2  127.0.0.1:1  suspect -> dead by n1 (suspicion_expired)"
        );
    }

    #[test]
    fn update_lists_changed_metadata() {
        let data = r#"{"type":"updated","name":"b","address":"127.0.0.1:1","old_state":"alive",
            "state":"alive","incarnation":"8","by":null,"reason":"gossip","time":"T",
            "changed":{"role":"d\u202eb","zone":null}}"#;
        let line = anstream::adapter::strip_str(&to_text(data).unwrap()).to_string();
        assert!(line.ends_with("(gossip) role=d\\u{202e}b -zone"), "{line}");
    }

    #[test]
    fn missed_events_are_reported() {
        let line = to_text(r#"{"type":"missed","missed":3}"#).unwrap();
        assert!(line.contains("3 events"), "{line}");
    }
}
