//! Says from when a history is complete, in the same words for each command.

use swim_admin::archive::completeness::{CompletenessBody, GapBody, MomentBody};

use crate::output::{age_of_ms, printable};

/// Returns the lines of the statement, with the ages of its times.
pub(crate) fn with_ages(body: &CompletenessBody) -> Vec<String> {
    lines(body, |it| format!("{} ({} ago)", printable(&it.time), age_of_ms(it.age_ms)))
}

/// Returns the lines of the statement. `moment` formats a time.
pub(crate) fn lines(
    body: &CompletenessBody,
    moment: impl Fn(&MomentBody) -> String,
) -> Vec<String> {
    let start = if body.is_start { ", when the agent started" } else { "" };
    let except = if body.gaps.is_empty() { "" } else { ", except:" };
    let mut lines = vec![format!("complete since {}{start}{except}", moment(&body.since))];
    for gap in &body.gaps {
        let from = gap.from.iter().map(|it| format!("from {}", moment(it)));
        let until = gap.until.as_ref().map_or_else(|| "now".to_owned(), &moment);
        let time = Vec::from_iter(from.chain([format!("until {until}")])).join(" ");
        lines.push(format!("  {} {time}", cause(gap)));
    }
    if body.is_start || body.gaps.iter().any(|gap| gap.cause == GapBody::DROPPED) {
        lines.push("any older deaths and outages are in the agent's log".to_owned());
    }
    lines
}

/// The page has the same words in `events.js`.
fn cause(gap: &GapBody) -> String {
    match (gap.cause.as_str(), &gap.event_type) {
        (GapBody::DROPPED, Some(kind)) => format!("\"{}\" events are missing", printable(kind)),
        (GapBody::DROPPED, None) => "events are missing".to_owned(),
        ("joining", _) => "the agent had not joined".to_owned(),
        ("isolated", _) => "the agent received nothing from other members".to_owned(),
        ("stale", _) => "the agent may have been cut off from some members".to_owned(),
        ("suspended", _) => "the host slept, or its clock jumped,".to_owned(),
        (other, _) => format!("the agent was {}", printable(other)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn statement_names_each_gap() {
        let at = |time, age_ms| json!({"time": time, "age_ms": age_ms});
        let body = json!({"since": at("T0", 61_000), "is_start": true, "gaps": [
            {"cause": "dropped", "event_type": "user", "until": at("T1", 9_000)},
            {"cause": "isolated", "from": at("T2", 5_000)},
        ]});
        let expected = [
            "complete since T0 (1m 1s ago), when the agent started, except:",
            "  \"user\" events are missing until T1 (9s ago)",
            "  the agent received nothing from other members from T2 (5s ago) until now",
            "any older deaths and outages are in the agent's log",
        ];
        assert_eq!(super::with_ages(&serde_json::from_value(body).unwrap()), expected);
    }
}
