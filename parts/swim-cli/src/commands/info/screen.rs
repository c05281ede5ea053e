//! `swim info` on a terminal: the lines that matter now, in groups.
//!
//! The labels and the first words of the values are those of a pipe, because `ssh -t` passes this
//! text to scripts. A line that the manual or a message names must appear whenever it matters.

use anstream::adapter::strip_str;
use swim_admin::routes::info::InfoBody;
use swim_admin::routes::join;

use crate::commands::history;
use crate::commands::info::{self, NOTABLE_LAG_MS, sealing};
use crate::output::cause::Reader;
use crate::output::{printable, wrap};

/// Width of the longest label, and two spaces.
const LABEL_WIDTH: usize = 19;
/// The last line.
const HINT: &str = "swim info --explain shows all lines and the counters.\n";
/// The lines that an agent which is not ready gives up, if its causes need the room.
const ROUTINE: [&str; 5] = ["version", "uptime", "HTTP API", "tolerated pause", "crash evidence"];

/// A shorter queue is a part of normal operation.
const NOTABLE_UPDATES: usize = 100;
/// Half of the event streams that an agent allows.
const NOTABLE_STREAMS: usize = 32;

/// Returns the text for a terminal of this size, on which the problems must stay in sight.
pub(super) fn to_text(
    info: &InfoBody,
    tls_mode: Option<&str>,
    columns: usize,
    rows: usize,
) -> String {
    let fits = |text: &str| {
        let plain = strip_str(text).to_string();
        let heights = plain.lines().map(|line| line.chars().count().div_ceil(columns).max(1));
        // The shell's prompt takes the last row.
        heights.sum::<usize>() < rows
    };
    let problems = line("problems", &info::problems(info, Reader::Person));
    let screen = |left_out: &[&str], separator: &str, accusation_count: usize| {
        let mut groups = groups(info, tls_mode, left_out);
        groups[0].insert_str(0, &problems);
        let accusations = accusations(info, accusation_count);
        let parts = groups.iter().map(String::as_str).chain([accusations.as_str(), HINT]);
        Vec::from_iter(parts.filter(|part| !part.is_empty())).join(separator)
    };
    // A full screen gives up the older accusations first, and then the empty lines.
    let routine: &[&str] = if info.unready.is_some() { &ROUTINE } else { &[] };
    for (left_out, separator) in [(&[][..], "\n"), (&[], ""), (routine, "")] {
        for count in (0..=info.accusations.len()).rev() {
            let text = wrap::fields(&screen(left_out, separator, count), columns, LABEL_WIDTH);
            if fits(&text) {
                return text;
            }
        }
    }
    let text = screen(&[], "", 0);
    let text = format!("{}{problems}{HINT}", text.trim_end_matches(HINT));
    wrap::fields(&text, columns, LABEL_WIDTH)
}

/// Formats the groups. Each lists its labels, and whether that line has something to say.
fn groups(info: &InfoBody, tls_mode: Option<&str>, left_out: &[&str]) -> [String; 4] {
    let counter = |name| info.counters.get(name).copied().unwrap_or_default();
    let is_table_nearly_full = info.members_held >= info.max_members - info.max_members / 10;
    let is_slow = info.local_health > 0;
    let health = [
        ("ready", true),
        ("state", info.state != "alive"),
        ("outside", info.outside),
        ("unreached", info.unreached.is_some()),
        ("receiving", info.isolated.is_some()),
        ("join attempts", info.join_attempts.is_some()),
        ("unanswered seeds", !info.unanswered_seeds.is_empty()),
        ("silent seeds", !info.silent_seeds.is_empty()),
        ("doubt", info.doubt.is_some()),
        ("unknown key from", info.unknown_key_sender.is_some()),
        ("members", true),
        ("members awaited", info.members_awaited.count > 0),
        ("members missing", info.members_missing.count > 0),
        ("members in table", info.max_members > 0 && is_table_nearly_full),
        ("member limit", info.max_members > 0 && is_table_nearly_full),
        #[cfg(feature = "catalog")]
        ("services", info.services.is_some_and(|it| it.services + it.known + it.lost > 0)),
        #[cfg(feature = "catalog")]
        ("maintenance", info.maintenance.is_some()),
        ("stale keys", info.members_stale.count > 0),
        ("lag of keys", info.kv_lag_ms >= NOTABLE_LAG_MS),
        ("data directory", !info.data_dir_problems.is_empty()),
        ("failed reload", info.failed_reload.is_some()),
        ("token files", !info.token_problems.is_empty()),
        ("failing handlers", !info.failing_handlers.is_empty()),
        ("unbound addresses", !info.unbound_addresses.is_empty()),
        ("last shortage", info.last_shortage.is_some()),
        ("updates waiting", info.updates_waiting >= NOTABLE_UPDATES),
        ("events waiting", info.events_waiting > 0),
        ("queries open", info.queries_open > 0),
        ("streams open", info.streams_open >= NOTABLE_STREAMS),
    ];
    let agent = [
        ("name", true),
        ("cluster", true),
        ("version", true),
        ("uptime", true),
        ("address", true),
        ("why this address", true),
        ("bound to", info.bind_address != info.address),
        ("HTTP API", !info.http_address.is_empty()),
    ];
    let security = [
        ("left out", info.restricted),
        ("unknown user", info.unknown_user.is_some()),
        ("sealing", true),
        ("unsealed_received", matches!(info.sealing.as_str(), "accept" | "send")),
        ("certificate", info.certificate.is_some()),
        ("allowed networks", !info.allow.is_empty()),
    ];
    let detection = [
        ("tolerated pause", true),
        // The longer of the two times decides.
        ("suspicion timeout", info.suspicion_timeout_ms > info.tolerate_pause_ms),
        ("crash evidence", true),
        ("last pause", info.standstill.is_some()),
        ("lack of CPU time", info.starved_ms.is_some()),
        ("local health", is_slow || info.standstill.is_some()),
        ("probe interval", is_slow),
        ("late_wakeups", counter("late_wakeups") > 0),
        ("refuted", info.convergence.false_positive_rate > 0.0),
    ];
    let fields = info::fields(info, tls_mode);
    let value = |label: &'static str| {
        // The label of `refuted` for scripts suggests false deaths, but most are only suspicions.
        let piped_label = if label == "refuted" { "false positives" } else { label };
        match fields.iter().find(|(it, ..)| *it == piped_label) {
            Some(_) if label == "sealing" => sealing::explained(info, tls_mode),
            Some((.., value)) if label == "ready" => without_repeated_cause(info, value).to_owned(),
            Some(_) if label == "unanswered seeds" => {
                printable(&join::by_cause(&info.unanswered_seeds)).into_owned()
            }
            Some((.., value)) => format!("{value}{}", remark(label)),
            None => counter(label).to_string(),
        }
    };
    [&health[..], &agent, &security, &detection].map(|group| {
        let shown = group.iter().filter(|(label, matters)| *matters && !left_out.contains(label));
        shown.map(|(label, _)| line(label, &value(label))).collect()
    })
}

/// Returns the value of `ready` without the cause that another line gives.
fn without_repeated_cause<'a>(info: &InfoBody, ready: &'a str) -> &'a str {
    if info.certificate.as_ref().is_some_and(|it| it.problem.as_deref() == Some(ready)) {
        return "no: members reject the certificate of this agent";
    }
    let seeds = info.unanswered_seeds.first().map(|first| format!(": {}", first.address));
    seeds.and_then(|seeds| ready.split_once(&seeds)).map_or(ready, |(summary, _)| summary)
}

/// Returns the words after a value that does not explain itself.
fn remark(label: &str) -> &'static str {
    match label {
        "tolerated pause" => " (a shorter silence is not reported as a death)",
        "suspicion timeout" => " (an unconfirmed suspect gets this longer time)",
        "refuted" => " of all suspicions and deaths",
        _ => "",
    }
}

/// Formats the latest `count` accusations. `swim info NAME` has the details of their probes.
fn accusations(info: &InfoBody, count: usize) -> String {
    if info.accusations.is_empty() {
        return String::new();
    }
    if count == 0 {
        let all = info.accusations.len();
        return line("accusations", &format!("{all} of the recent failures, see --explain"));
    }
    let mut text = line("accusations", &info::accusations_title(count));
    for incident in &info.accusations[..count] {
        text.push_str(&history::first_line(incident, &info.name, Reader::Person));
        text.push('\n');
    }
    text
}

fn line(label: &str, value: &str) -> String {
    format!("{label:<LABEL_WIDTH$}{value}\n")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::commands::top::fixtures;

    /// Returns a healthy agent, with these fields changed.
    fn agent(fields: Value) -> InfoBody {
        let mut info = serde_json::to_value(fixtures::info(1_000, 0)).unwrap();
        let healthy = json!({
            "members": {"alive": 2, "suspect": 0, "dead": 0, "left": 0}, "sealing": "off",
            "members_held": 2, "max_members": 100, "tolerate_pause_ms": 5000,
            "suspicion_timeout_ms": 2500, "watch": {"watched": true, "why": "watched"},
        });
        for changes in [healthy, fields] {
            info.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        }
        serde_json::from_value(info).unwrap()
    }

    fn value(info: &InfoBody, label: &str) -> Option<String> {
        let text = to_text(info, None, 80, 24);
        let start = format!("{label:<LABEL_WIDTH$}");
        text.lines().find_map(|line| line.strip_prefix(&start)).map(str::to_owned)
    }

    fn certificate() -> Value {
        json!({"expires": "T", "expires_in_ms": 1, "problem": null})
    }

    fn many_accusations() -> Value {
        let incident = json!({
            "time": "2026-11-24T12:00:01.123Z", "age_ms": 1, "type": "suspected", "name": "n2",
            "by": "n3", "reason": "rumor",
        });
        json!(vec![incident; 8])
    }

    fn troubled_agent() -> InfoBody {
        let names = json!({"count": 1, "names": ["n2"]});
        let info = agent(json!({
            "state": "left", "outside": true, "unreached": "why", "join_attempts": 1,
            "isolated": {"since": "T", "age_ms": 1}, "silent_seeds": ["a"], "doubt": "why",
            "unanswered_seeds": [{"address": "a", "why": "why"}], "members_awaited": names,
            "members_missing": names, "members_stale": names, "members_held": 90,
            "maintenance": "", "kv_lag_ms": 1000, "data_dir_problems": ["why"],
            "failed_reload": "why", "unbound_addresses": ["why"], "updates_waiting": 100,
            "last_shortage": {"resource": "threads", "age_ms": 1}, "events_waiting": 1,
            "queries_open": 1, "streams_open": 32, "bind_address": "0.0.0.0:1", "sealing": "send",
            "certificate": certificate(), "allow": ["10.0.0.0/8"], "suspicion_timeout_ms": 6000,
            "standstill": {"lasted_ms": 1, "age_ms": 1}, "local_health": 1, "starved_ms": 6000,
            "counters": {"late_wakeups": 3, "unsealed_received": 4},
            "convergence": {"avg_rounds_to_converge": 0, "message_overhead": 0,
                "false_positive_rate": 0.5},
            "accusations": many_accusations(), "restricted": true, "failing_handlers": ["a"],
            "token_problems": ["why"], "unknown_user": "why",
            "unknown_key_sender": "10.0.0.2",
        }));
        #[cfg(feature = "catalog")]
        let info = {
            let mut summary = swim_catalog::Summary::default();
            summary.lost = 1;
            InfoBody { services: Some(summary), ..info }
        };
        info
    }

    #[test]
    fn healthy_agent_shows_only_what_matters() {
        let text = to_text(&agent(json!({})), None, 80, 24);
        let labels = text.lines().map(|line| line.split("  ").next().unwrap());
        let expected = "problems,ready,members,,name,cluster,version,uptime,address,\
            why this address,HTTP API,,sealing,,tolerated pause,crash evidence,,";
        assert_eq!(Vec::from_iter(labels).join(","), format!("{expected}{}", HINT.trim_end()));
    }

    #[test]
    fn healthy_agent_with_a_past_fits_the_screen() {
        let info = agent(json!({
            "bind_address": "0.0.0.0:1", "certificate": certificate(), "allow": ["10.0.0.0/8"],
            "standstill": {"lasted_ms": 1, "age_ms": 1}, "counters": {"late_wakeups": 3},
            "accusations": many_accusations(),
        }));
        let text = strip_str(&to_text(&info, None, 80, 24)).to_string();
        assert!(text.lines().count() < 24 && text.lines().all(|it| it.len() <= 80), "{text}");
        assert!(value(&info, "accusations").is_some(), "{text}");
        assert_eq!(
            to_text(&info, None, 80, 60).matches("(learned by gossip, suspected by n3)").count(),
            8
        );
    }

    #[test]
    fn long_lines_break_between_words() {
        let why = "no seed has answered so far, and this agent keeps trying to reach each of them";
        let unready = agent(json!({"ready": false, "unready": why}));
        for info in [&unready, &troubled_agent()] {
            let text = |columns| strip_str(&to_text(info, None, columns, 200)).to_string();
            let (narrow, wide) = (text(80), text(1_000));
            assert!(narrow != wide && narrow.lines().all(|it| it.len() <= 80), "{narrow}");
            assert!(narrow.split_whitespace().eq(wide.split_whitespace()), "{narrow}");
        }
        assert!(value(&unready, "ready").unwrap().starts_with("no"));
    }

    #[test]
    fn each_cause_appears_once_on_one_screen() {
        let causes = ["unreadable", "refused", "unresolved"];
        let seed = |number: usize| {
            let why = format!("{} {}", causes[number % 3], "because of this ".repeat(7));
            json!({"address": format!("10.0.0.{number}:7946"), "why": why})
        };
        let seeds = Vec::from_iter((0..30).map(seed));
        let mut info = agent(json!({"join_attempts": 1, "unanswered_seeds": seeds}));
        let summary = "no seed has answered the join yet (1 failed attempts)";
        info.unready = Some(format!("{summary}: {}", join::by_cause(&info.unanswered_seeds)));
        let text = to_text(&info, None, 80, 24);
        assert_eq!(causes.map(|it| text.matches(it).count()), [1; 3], "{text}");
        assert!(text.lines().count() < 24 && text.contains("10.0.0.6:7946 and 7 more"), "{text}");
        assert_eq!(value(&info, "ready").unwrap(), summary);
    }

    #[test]
    fn rejected_certificate_is_explained_once() {
        let certificate = json!({"expires": "T", "expires_in_ms": 0, "problem": "it has expired"});
        let info = agent(json!({"unready": "it has expired", "certificate": certificate}));
        assert_eq!(to_text(&info, None, 80, 24).matches("it has expired").count(), 1);
    }

    #[test]
    fn each_line_appears_when_it_matters() {
        let info = troubled_agent();
        let labels = info::fields(&info, None).into_iter().map(|(label, ..)| label);
        let absent = Vec::from_iter(labels.filter(|label| value(&info, label).is_none()));
        let only_explained = [
            "incarnation",
            "coordinate",
            "view hash",
            "rounds to converge",
            "messages per update",
            "false positives",
        ];
        assert_eq!(absent, only_explained);
        assert_eq!(value(&info, "refuted").unwrap(), "50.0 % of all suspicions and deaths");
        assert_eq!(value(&info, "late_wakeups").unwrap(), "3");
        assert_eq!(value(&info, "unsealed_received").unwrap(), "4");
    }

    #[test]
    fn problems_stay_in_sight_on_any_terminal() {
        for rows in [10, 24, 80] {
            let text = to_text(&troubled_agent(), None, 200, rows);
            let in_sight = text.lines().rev().take(rows - 1);
            assert_eq!(in_sight.filter(|line| line.starts_with("problems")).count(), 1, "{text}");
            assert!(text.ends_with(HINT.trim_end()), "{text}");
        }
    }

    #[test]
    fn sealing_says_what_happens_to_plaintext() {
        for (sealing, expected) in [
            ("off", "off (encryption is off"),
            ("accept", "accept (plaintext is still sent"),
            ("send", "send (sends encrypted, but still accepts plaintext"),
            ("require", "require (encryption is required"),
        ] {
            let shown = value(&agent(json!({"sealing": sealing})), "sealing").unwrap();
            assert!(shown.starts_with(expected), "{shown}");
        }
    }
}
