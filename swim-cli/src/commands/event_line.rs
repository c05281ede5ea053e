//! The line of an event, for `swim monitor` and `swim top`.

use std::collections::BTreeMap;

use swim_admin::routes::events::{EventBody, StreamBody};

use crate::commands::event::shortened_payload;
use crate::output::failure::Failure;
use crate::output::{self, printable};

/// The escaped parts of a line.
#[derive(Debug)]
pub(crate) struct EventLine {
    /// RFC 3339. A notice of missed events has none.
    pub(crate) time: Option<String>,
    pub(crate) kind: String,
    /// The state or kind that gives `kind` its colour.
    pub(crate) color: String,
    pub(crate) details: String,
}

impl EventLine {
    pub(crate) fn new(time: Option<&str>, kind: &str, details: String) -> Self {
        let (time, kind) =
            (time.map(|it| printable(it).into_owned()), printable(kind).into_owned());
        Self { time, color: kind.clone(), kind, details }
    }

    /// Reads the JSON of an event.
    pub(crate) fn parse(data: &str) -> Result<Self, Failure> {
        let body = serde_json::from_str(data).map_err(|error| {
            Failure::Failed(format!("not an event of a swim agent: {error}: {data}"))
        })?;
        Ok(match body {
            StreamBody::Event(it) => Self::new(Some(&it.time), &it.kind, member_details(&it)),
            StreamBody::User(it) => {
                let (name, origin) = (printable(&it.name), printable(&it.origin));
                let details = format!("{name}  by {origin}: {}", shortened_payload(&it.payload));
                Self::new(Some(&it.time), &it.kind, details.trim_end().to_owned())
            }
            StreamBody::Service(it) => {
                let line = Self::new(Some(&it.time), "service", output::instance::change(&it));
                Self { color: it.status, ..line }
            }
            StreamBody::Missed(it) => {
                Self::new(None, "missed", format!("{} events: read faster", it.missed))
            }
        })
    }

    /// Returns the text before the coloured word, that word, and the text after it.
    pub(crate) fn columns(&self, has_date: bool) -> [String; 3] {
        let Self { kind, details, .. } = self;
        let Some(time) = self.time.as_deref() else {
            return [String::new(), kind.clone(), format!(" {details}")];
        };
        let time = if has_date { time } else { time.rsplit('T').next().unwrap_or(time) };
        [format!("{time}  "), format!("{kind:<9}"), format!("  {details}")]
    }
}

/// Formats an event as one coloured line.
pub(crate) fn to_text(data: &str) -> Result<String, Failure> {
    let line = EventLine::parse(data)?;
    let ([time, kind, details], style) = (line.columns(true), output::style(&line.color));
    Ok(format!("{time}{style}{kind}{style:#}{details}"))
}

fn member_details(event: &EventBody) -> String {
    let old_state = event.old_state.as_deref().unwrap_or("-");
    let new_state = event.state.as_deref().unwrap_or("-");
    // If the agent refutes an accusation against itself, `by` is the accusing member.
    let is_own_refutation =
        event.kind == "refuted" && event.old_state == event.state && event.old_address.is_none();
    let by = match &event.by {
        Some(by) if is_own_refutation => format!(" accused by {}", printable(by)),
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
        reason = printable(&event.reason),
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
