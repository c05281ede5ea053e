//! The line of an event, for `swim monitor` and `swim top`.

use std::collections::BTreeMap;

use swim_admin::routes::events::past::HistoryEndBody;
use swim_admin::routes::events::{EventBody, StreamBody};
use swim_util::right::MEMBER_IS_DEAD;

use crate::commands::event::shortened_payload;
use crate::output::cause::{self, Reader};
use crate::output::failure::Failure;
use crate::output::length::Length;
use crate::output::{self, printable, wrap};

/// The agent keeps only some hundred events, so a higher count of lost instances may be too low.
const MAX_COUNTED: usize = 200;

/// The escaped parts of a line.
#[derive(Debug)]
pub(crate) struct EventLine {
    /// RFC 3339. A notice of missed events has none.
    pub(crate) time: Option<String>,
    pub(crate) kind: String,
    /// The state or kind that gives `kind` its colour.
    pub(crate) color: String,
    pub(crate) details: String,
    /// The details with a shortened name of the member, for a narrow screen.
    short_details: Option<String>,
    /// For instances that have failed with their member: its name, and their number.
    pub(crate) lost_instances: Option<(String, usize)>,
}

/// Describes a query that `swim deploy` has sent.
#[cfg(feature = "catalog")]
fn deploy_details(query: &swim_admin::routes::events::UserEventBody) -> Option<String> {
    use swim_catalog::internal::deploy::{DeployAction, DeployOrder};

    if query.kind != "query" || query.name != DeployOrder::QUERY {
        return None;
    }
    let order = DeployOrder::decode(query.payload.payload.as_ref()?.as_bytes()).ok()?;
    let action = match order.action {
        DeployAction::Step { .. } => "begins a batch",
        DeployAction::Record => "records the version",
        DeployAction::Stop => "has stopped",
        DeployAction::Finish { .. } => "has finished",
    };
    let DeployOrder { service, version, user, .. } = order;
    let details = format!("{service} {version}  by {user}@{}: {action}", query.origin);
    Some(printable(&details).into_owned())
}

impl EventLine {
    pub(crate) fn new(time: Option<&str>, kind: &str, details: String) -> Self {
        let (time, kind) =
            (time.map(|it| printable(it).into_owned()), printable(kind).into_owned());
        Self { time, color: kind.clone(), kind, details, short_details: None, lost_instances: None }
    }

    /// Reads the JSON of an event for `swim top`, which cuts the end of a long line.
    pub(crate) fn parse(data: &str) -> Result<Self, Failure> {
        Self::parse_with(data, Reader::Person, |event| Self {
            short_details: Some(member_summary(event, Length::Shortened)),
            ..Self::new(Some(&event.time), &event.kind, member_summary(event, Length::Whole))
        })
    }

    fn parse_with(
        data: &str,
        reader: Reader,
        member_line: impl Fn(&EventBody) -> Self,
    ) -> Result<Self, Failure> {
        let body = serde_json::from_str(data).map_err(|error| {
            Failure::Failed(format!("not an event of a swim agent: {error}: {data}"))
        })?;
        Ok(match body {
            StreamBody::Event(it) => member_line(&it),
            #[cfg(feature = "catalog")]
            StreamBody::User(it) if let Some(details) = deploy_details(&it) => {
                Self::new(Some(&it.time), "deploy", details)
            }
            StreamBody::User(it) => {
                let (name, origin) = (printable(&it.name), printable(&it.origin));
                let payload = match it.payload_left_out {
                    true => "(payload hidden from you: see `swim info`)".to_owned(),
                    false => shortened_payload(&it.payload),
                };
                let details = format!("{name}  by {origin}: {payload}");
                Self::new(Some(&it.time), &it.kind, details.trim_end().to_owned())
            }
            StreamBody::Service(it) => {
                let line =
                    Self::new(Some(&it.time), "service", output::instance::change(&it, reader));
                let is_lost = it.reason.as_deref() == Some(MEMBER_IS_DEAD);
                Self { color: it.status, lost_instances: is_lost.then_some((it.member, 1)), ..line }
            }
            StreamBody::Missed(it) => {
                Self::new(None, "missed", format!("{} events: read faster", it.missed))
            }
            StreamBody::History(_) => {
                return Err(Failure::Failed(format!("not an event of a swim agent: {data}")));
            }
        })
    }

    /// Counts `later` in this line if both are about instances of the same dead member. Returns
    /// whether they are.
    pub(crate) fn absorb(&mut self, later: &Self) -> bool {
        match (&mut self.lost_instances, &later.lost_instances) {
            (Some((member, count)), Some((other, _))) if member == other => {
                *count += 1;
                let member = printable(member);
                let count = match *count {
                    count @ ..=MAX_COUNTED => count.to_string(),
                    _ => format!("over {MAX_COUNTED}"),
                };
                self.details =
                    format!("{count} instances on {member}  critical ({MEMBER_IS_DEAD})");
                true
            }
            _ => false,
        }
    }

    /// Returns the text before the coloured word, that word, and the text after it.
    pub(crate) fn columns(&self, has_date: bool, length: Length) -> [String; 3] {
        let kind = &self.kind;
        let details = match &self.short_details {
            Some(short) if length == Length::Shortened => short,
            _ => &self.details,
        };
        let Some(time) = self.time.as_deref() else {
            return [String::new(), kind.clone(), format!(" {details}")];
        };
        let time = if has_date { time } else { time.rsplit('T').next().unwrap_or(time) };
        [format!("{time}  "), format!("{kind:<9}"), format!("  {details}")]
    }
}

/// Reads the end of the past events. Returns `None` for an event.
pub(crate) fn history_end(data: &str) -> Option<HistoryEndBody> {
    serde_json::from_str(data).ok()
}

/// Formats an event for a terminal with this many columns.
pub(crate) fn to_screen(data: &str, columns: usize) -> Result<String, Failure> {
    Ok(wrap::line(&to_text(data, Reader::Person)?, columns, wrap::ENTRY_INDENT))
}

/// Formats an event as one coloured line.
pub(crate) fn to_text(data: &str, reader: Reader) -> Result<String, Failure> {
    let line = EventLine::parse_with(data, reader, |event| {
        EventLine::new(Some(&event.time), &event.kind, member_details(event, reader))
    })?;
    let ([time, kind, details], style) =
        (line.columns(true, Length::Whole), output::style(&line.color));
    Ok(format!("{time}{style}{kind}{style:#}{details}"))
}

/// Returns true if the agent refutes an accusation against itself. `by` is then the accuser.
fn is_own_refutation(event: &EventBody) -> bool {
    event.kind == "refuted" && event.old_state == event.state && event.old_address.is_none()
}

/// Names the source of an event, unless that is the member itself.
fn source(event: &EventBody, length: Length) -> String {
    match &event.by {
        Some(by) if *by != event.name => {
            cause::source(&event.kind, &event.reason, &length.name(by), is_own_refutation(event))
        }
        _ => String::new(),
    }
}

/// Describes the event of a member as the web page does, with the cause right after the name.
fn member_summary(event: &EventBody, length: Length) -> String {
    let cause = match changed_metadata(&event.changed).strip_prefix(' ') {
        Some(changed) => changed.to_owned(),
        None => Reader::Person.cause(&event.kind, &event.reason),
    };
    let mut text = format!("{}  {cause}{}", length.name(&event.name), source(event, length));
    if event.kind == "joined" || event.old_address.is_some() {
        text.push_str(&format!(", at {}", printable(&event.address)));
    }
    text
}

fn member_details(event: &EventBody, reader: Reader) -> String {
    let no_state = if reader == Reader::Person && event.kind == "joined" { "new" } else { "-" };
    let old_state = event.old_state.as_deref().unwrap_or(no_state);
    let new_state = event.state.as_deref().unwrap_or("-");
    let mut reason = reader.cause(&event.kind, &event.reason);
    if reader == Reader::Person {
        reason.push_str(&source(event, Length::Whole));
    }
    let by = match &event.by {
        _ if reader == Reader::Person => String::new(),
        Some(by) if is_own_refutation(event) => format!(" accused via {}", printable(by)),
        Some(by) => format!(" by {}", printable(by)),
        None => String::new(),
    };
    let changed = changed_metadata(&event.changed);
    format!(
        "{name}  {address}  {old} -> {new}{by} ({reason}){changed}",
        name = printable(&event.name),
        address = printable(&event.address),
        old = printable(old_state),
        new = printable(new_state),
    )
}

/// Formats changed metadata: `role=db` for a new value, `-zone` for a removed key.
fn changed_metadata(changed: &BTreeMap<String, Option<String>>) -> String {
    let mut text = String::new();
    for (key, value) in changed {
        let key = printable(key);
        text.push_str(&match value {
            Some(value) => format!(" {key}={}", printable(value)),
            None => format!(" -{key}"),
        });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::{Failure, Reader};

    fn to_text(data: &str) -> Result<String, Failure> {
        super::to_text(data, Reader::Script)
    }

    #[test]
    fn event_is_printed_on_one_line() {
        let data = r#"{"type":"died","name":"n\n2","address":"127.0.0.1:1","old_state":"suspect",
            "state":"dead","incarnation":"7","by":"n1","reason":"suspicion_expired","time":"T",
            "changed":{}}"#;
        let line = anstream::adapter::strip_str(&to_text(data).unwrap()).to_string();
        assert_eq!(
            line,
            "T  died       n\\n2  127.0.0.1:1  suspect -> dead by n1 (suspicion_expired)"
        );
    }

    #[cfg(feature = "catalog")]
    #[test]
    fn deploy_names_its_version_and_user() {
        let order = r#"{"service":"web","version":"v2","user":"ana","run":1,"action":"stop"}"#;
        let data = serde_json::json!({"type": "query", "name": "swim.deploy", "payload": order,
            "origin": "lb", "ltime": "1", "time": "T"});
        let line = anstream::adapter::strip_str(&to_text(&data.to_string()).unwrap()).to_string();
        assert_eq!(line, "T  deploy     web v2  by ana@lb: has stopped");
    }

    #[test]
    fn terminal_gets_the_whole_cause_of_top() {
        let data = r#"{"type":"died","name":"n2","address":"127.0.0.1:1","old_state":"suspect",
            "state":"dead","incarnation":"8","by":"n1","reason":"crashed",
            "time":"2026-11-24T12:00:01.123Z","changed":{}}"#;
        let text = super::to_screen(data, 80).unwrap();
        assert!(text.ends_with("suspect -> dead\n      (crashed, reported by n1)"), "{text}");
        assert_eq!(super::EventLine::parse(data).unwrap().details, "n2  crashed, reported by n1");
        assert!(to_text(data).unwrap().ends_with("suspect -> dead by n1 (crashed)"));
    }

    #[test]
    fn joined_member_is_new_only_for_people() {
        let data = r#"{"type":"joined","name":"b","address":"127.0.0.1:1","old_state":null,
            "state":"alive","incarnation":"8","by":null,"reason":"rumor","time":"T","changed":{}}"#;
        assert!(to_text(data).unwrap().ends_with("  - -> alive (rumor)"));
        let line = super::to_text(data, Reader::Person).unwrap();
        assert!(line.ends_with("  new -> alive (learned by gossip)"), "{line}");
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
