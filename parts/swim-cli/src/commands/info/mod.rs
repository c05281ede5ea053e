//! `swim info`: shows the state of the agent or of one member.
//!
//! Scripts read the labels, and the values that say that all is well, so these stay. If a label is
//! not the manual's word, any other value has that word.

mod screen;
mod sealing;

use std::fmt::Write as _;
use std::time::Duration;

use swim_admin::routes::info::problems::{self, Problem};
use swim_admin::routes::info::{
    CoordinateBody, InfoBody, IsolatedBody, MemberCounts, MissingBody, ShortageBody, StandstillBody,
};
use swim_admin::routes::members::MemberDetailBody;

use crate::client::{Client, address};
use crate::commands::{completeness, history};
use crate::output::cause::Reader;
use crate::output::failure::Failure;
use crate::output::instance::InstanceText;
use crate::output::{self, wrap};

/// The widths of the labels of a member, and of the labels in the list of all values.
const MEMBER_LABEL_WIDTH: usize = 22;
const LABEL_WIDTH: usize = 33;

/// Names the data that only root and the agent's user get. `sudo` does not help an unknown user.
pub(crate) fn hidden(info: &InfoBody) -> &'static str {
    match info.unknown_user {
        Some(_) => "hidden from you: keys, payloads and the output of checks; your user is unknown",
        None => "hidden from you: keys, payloads and the output of checks; use sudo",
    }
}

/// A shorter lag is a part of normal operation.
const NOTABLE_LAG_MS: u64 = 1_000;

/// Show the problems of the cluster and the state of the agent, or the state of one member.
#[derive(clap::Args)]
pub struct Args {
    /// Name of a member: shows its state, the network paths to it and its services, each with its
    /// history.
    #[arg(value_name = "NAME", value_parser = address::member_name)]
    name: Option<String>,
    /// Add a description to each value, and show all lines and the counters on a terminal too.
    #[arg(long, conflicts_with = "name")]
    explain: bool,
    #[command(flatten)]
    client: Client,
}

/// Sends one request and prints the answer.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let reader = Reader::of_stdout();
    let wrapped = |text: String, label_width| match reader {
        Reader::Person => wrap::fields(&text, terminal_size().0, label_width),
        Reader::Script => text,
    };
    if let Some(name) = &args.name {
        let body = args.client.get(&path(name), &[])?;
        return body.print(|member| wrapped(member_text(member, reader), MEMBER_LABEL_WIDTH));
    }
    let query = if args.explain { vec![("explain", "true".to_owned())] } else { Vec::new() };
    let answer = args.client.get("/v1/info", &query)?;
    answer.print(|info: &InfoBody| {
        let tls_mode = sealing::tls_mode(info, &args.client);
        if args.explain || reader == Reader::Script {
            return wrapped(to_text(info, tls_mode.as_deref(), reader), LABEL_WIDTH);
        }
        let (columns, rows) = terminal_size();
        screen::to_text(info, tls_mode.as_deref(), columns, rows)
    })
}

/// Returns the columns and rows of the terminal. A serial console may report none.
pub(super) fn terminal_size() -> (usize, usize) {
    match ratatui::crossterm::terminal::size() {
        Ok((columns @ 1.., rows @ 1..)) => (columns.into(), rows.into()),
        _ => (80, 24),
    }
}

/// Returns the path of a member's details on the HTTP API.
pub(crate) fn path(name: &str) -> String {
    let name = percent_encoding::utf8_percent_encode(name, percent_encoding::NON_ALPHANUMERIC);
    format!("/v1/members/{name}")
}

fn member_text(body: &MemberDetailBody, reader: Reader) -> String {
    let mut text = String::new();
    // Writing to a string cannot fail.
    if let Some(member) = &body.member {
        let name = [("name", output::printable(&member.name).into_owned())];
        let metadata = [("metadata", output::pairs(&member.metadata))];
        let details =
            output::member::details(member, body.state_age_ms.filter(|_| reader == Reader::Person));
        for (label, value) in [&name[..], &details, &metadata].concat() {
            let _ = writeln!(text, "{label:<MEMBER_LABEL_WIDTH$}{value}");
        }
    } else if let Some(address) = &body.missing {
        let address = output::printable(address);
        let _ =
            writeln!(text, "not seen since the agent started; its last known address is {address}");
    } else {
        text.push_str("no longer a member\n");
    }
    let instances = InstanceText::of_member(body);
    if !instances.is_empty() {
        text.push_str("services\n");
    }
    for instance in instances {
        let _ = writeln!(text, "  {}", instance.line());
    }
    text.push_str("history\n");
    let history = match reader {
        Reader::Person => history::for_screen(body, terminal_size().0),
        Reader::Script => history::of_member(body, reader).into_iter().map(|it| it.1).collect(),
    };
    text.push_str(if history.is_empty() { "  no events\n" } else { &history });
    for line in body.history_complete.iter().flat_map(completeness::with_ages) {
        let _ = match reader {
            Reader::Person => {
                let line = wrap::line(&format!("  {line}"), terminal_size().0, wrap::ENTRY_INDENT);
                writeln!(text, "{line}")
            }
            Reader::Script => writeln!(text, "  {line}"),
        };
    }
    text.trim_end().to_owned()
}

fn coordinate(coordinate: &CoordinateBody) -> String {
    let [x, y, z] = coordinate.position_ms;
    let height = coordinate.height_ms;
    let error = 100.0 * coordinate.error;
    format!("{x:.2} {y:.2} {z:.2} ms, {height:.2} ms above, error {error:.0} %")
}

fn standstill(standstill: &StandstillBody) -> String {
    let duration = Duration::from_millis(standstill.lasted_ms);
    format!("{:.1} s, until {} ago", duration.as_secs_f64(), output::age_of_ms(standstill.age_ms))
}

fn shortage(ShortageBody { resource, age_ms }: &ShortageBody) -> String {
    format!("{}, {} ago", output::printable(resource), output::age_of_ms(*age_ms))
}

fn certificate(info: &InfoBody) -> String {
    let Some(certificate) = &info.certificate else { return "none".to_owned() };
    let expiry = format!("expires in {}", output::age_of_ms(certificate.expires_in_ms));
    let text = certificate.problem.as_ref().unwrap_or(&expiry);
    output::printable(&format!("{text} ({})", certificate.expires)).into_owned()
}

fn watch(InfoBody { watch, .. }: &InfoBody) -> String {
    let answer = if watch.watched { "yes" } else { "no, a crash looks like a pause" };
    format!("{answer}: {}", output::printable(&watch.why))
}

/// Describes the catalog in one line.
#[cfg(feature = "catalog")]
pub(crate) fn services(summary: swim_catalog::Summary) -> String {
    let swim_catalog::Summary { instances, failing, lost, known, stale, .. } = summary;
    let age = if stale { " (marked as stale)" } else { "" };
    // The lists of services have the lost ones too.
    let lost = match lost {
        0 => String::new(),
        _ => format!(", and {} without a live member", output::count(lost, "service")),
    };
    format!("{known}, with {failing} of {instances} instances failing{lost}{age}")
}

fn missing_members(missing: &MissingBody) -> String {
    if missing.count == 0 {
        return "none".to_owned();
    }
    // `swim force-leave` needs the whole names.
    let more = if missing.count > missing.names.len() { ", ..." } else { "" };
    format!("{}: {}{more}", missing.count, output::names(&missing.names))
}

fn kv_lag(ms: u64) -> String {
    let remark = " (kv lag: the wait for a member's keys and services)";
    format!("{ms} ms{}", if ms >= NOTABLE_LAG_MS { remark } else { "" })
}

fn stale_kv(members: &MissingBody) -> String {
    let remark = " (stale kv: their latest keys and services do not arrive)";
    missing_members(members) + if members.count > 0 { remark } else { "" }
}

/// Returns the reason after `start`, or `none` without one.
fn reason_or(start: &str, why: Option<&str>, none: &str) -> String {
    why.map_or(none.to_owned(), |why| format!("{start}{}", output::printable(why)))
}

fn accusations_title(count: usize) -> String {
    format!("the latest {count} of the recent failures:")
}

/// Lists the fields of the answer: label, key in JSON, and value.
fn fields(info: &InfoBody, tls_mode: Option<&str>) -> Vec<(&'static str, &'static str, String)> {
    let MemberCounts { alive, suspect, dead, left } = info.members;
    let members = format!("{alive} alive, {suspect} suspect, {dead} dead, {left} left");
    let convergence = &info.convergence;
    let seeds = info.unanswered_seeds.iter();
    let seeds: Vec<_> = seeds.map(|seed| format!("{}: {}", seed.address, seed.why)).collect();
    let accusations = match info.accusations.len() {
        0 => "none".to_owned(),
        count => accusations_title(count),
    };
    let outside = if info.outside { "yes: rejected by its cluster" } else { "no" };
    let unreached = reason_or("this agent is not reachable: ", info.unreached.as_deref(), "no");
    vec![
        ("name", "name", output::printable(&info.name).into_owned()),
        ("address", "address", info.address.clone()),
        (
            "why this address",
            "address_reason",
            output::printable(&info.address_reason).into_owned(),
        ),
        ("bound to", "bind_address", info.bind_address.clone()),
        ("HTTP API", "http_address", info.http_address.clone()),
        (
            "left out",
            "restricted",
            if info.restricted { hidden(info) } else { "nothing" }.to_owned(),
        ),
        ("unknown user", "unknown_user", list_or(info.unknown_user.as_slice(), "", "no")),
        ("cluster", "cluster", output::printable(&info.cluster).into_owned()),
        ("sealing", "sealing", sealing::value(info, tls_mode)),
        ("certificate", "certificate", certificate(info)),
        ("version", "version", info.version.clone()),
        ("state", "state", info.state.clone()),
        ("incarnation", "incarnation", info.incarnation.clone()),
        ("ready", "ready", info.unready.as_deref().unwrap_or("yes").to_owned()),
        ("unreached", "unreached", unreached),
        ("outside", "outside", outside.to_owned()),
        ("receiving", "isolated", receiving(info)),
        ("uptime", "uptime_ms", output::age_of_ms(info.uptime_ms)),
        ("members", "members", members),
        #[cfg(feature = "catalog")]
        ("services", "services", info.services.map_or("none".to_owned(), services)),
        #[cfg(feature = "catalog")]
        ("maintenance", "maintenance", super::maintenance::state(info.maintenance.as_deref())),
        ("lag of keys", "kv_lag_ms", kv_lag(info.kv_lag_ms)),
        ("stale keys", "members_stale", stale_kv(&info.members_stale)),
        ("members in table", "members_held", info.members_held.to_string()),
        ("member limit", "max_members", member_limit(info)),
        ("allowed networks", "allow", list_or(&info.allow, ", ", "all")),
        ("local health", "local_health", format!("{} (0 is healthy)", info.local_health)),
        ("probe interval", "probe_interval_ms", format!("{} ms", info.probe_interval_ms)),
        ("suspicion timeout", "suspicion_timeout_ms", format!("{} ms", info.suspicion_timeout_ms)),
        ("tolerated pause", "tolerate_pause_ms", format!("{} ms", info.tolerate_pause_ms)),
        ("crash evidence", "watch", watch(info)),
        (
            "last pause",
            "standstill",
            info.standstill.as_ref().map_or("never".to_owned(), standstill),
        ),
        (
            "lack of CPU time",
            "starved_ms",
            info.starved_ms.map_or("no".to_owned(), |ms| format!("for {}", output::age_of_ms(ms))),
        ),
        (
            "last shortage",
            "last_shortage",
            info.last_shortage.as_ref().map_or("never".to_owned(), shortage),
        ),
        ("updates waiting", "updates_waiting", info.updates_waiting.to_string()),
        ("events waiting", "events_waiting", info.events_waiting.to_string()),
        ("queries open", "queries_open", info.queries_open.to_string()),
        ("streams open", "streams_open", info.streams_open.to_string()),
        ("join attempts", "join_attempts", join_attempts(info)),
        ("unanswered seeds", "unanswered_seeds", list_or(&seeds, "; ", "none")),
        ("silent seeds", "silent_seeds", list_or(&info.silent_seeds, ", ", "none")),
        ("doubt", "doubt", reason_or("partial view, because ", info.doubt.as_deref(), "none")),
        (
            "unknown key from",
            "unknown_key_sender",
            output::printable(info.unknown_key_sender.as_deref().unwrap_or("none")).into_owned(),
        ),
        ("coordinate", "coordinate", info.coordinate.as_ref().map_or("off".to_owned(), coordinate)),
        ("view hash", "view_hash", info.view_hash.clone()),
        (
            "rounds to converge",
            "convergence.avg_rounds_to_converge",
            format!("{:.1}", convergence.avg_rounds_to_converge),
        ),
        (
            "messages per update",
            "convergence.message_overhead",
            format!("{:.1}", convergence.message_overhead),
        ),
        (
            "false positives",
            "convergence.false_positive_rate",
            format!("{:.1} %", 100.0 * convergence.false_positive_rate),
        ),
        (
            "data directory",
            "data_dir_problems",
            list_or(&info.data_dir_problems, "; ", "no problem"),
        ),
        ("failed reload", "failed_reload", list_or(info.failed_reload.as_slice(), "", "no")),
        ("token files", "token_problems", list_or(&info.token_problems, "; ", "no problem")),
        ("failing handlers", "failing_handlers", list_or(&info.failing_handlers, "; ", "none")),
        ("unbound addresses", "unbound_addresses", list_or(&info.unbound_addresses, "; ", "none")),
        ("members awaited", "members_awaited", missing_members(&info.members_awaited)),
        ("members missing", "members_missing", missing_members(&info.members_missing)),
        ("accusations", "accusations", accusations),
    ]
}

fn receiving(info: &InfoBody) -> String {
    match &info.isolated {
        None => "normally".to_owned(),
        Some(IsolatedBody { since, age_ms }) => {
            let age = output::age_of_ms(*age_ms);
            format!("nothing: isolated since {} ({age})", output::printable(since))
        }
    }
}

fn join_attempts(info: &InfoBody) -> String {
    match info.join_attempts {
        Some(count) => format!("{count}, still trying"),
        None => "none".to_owned(),
    }
}

/// Joins the items, or returns `empty` if there are none.
fn list_or(items: &[String], separator: &str, empty: &str) -> String {
    if items.is_empty() {
        return empty.to_owned();
    }
    output::printable(&items.join(separator)).into_owned()
}

fn member_limit(info: &InfoBody) -> String {
    let live = info.members.alive + info.members.suspect;
    match info.max_members {
        max if live >= max => format!("{max}, reached: new members are rejected"),
        max if info.members_held >= max => format!("{max}, reached: new members replace dead ones"),
        max => max.to_string(),
    }
}

/// The description of the first line. The agent sends none, because this command makes the line.
const PROBLEMS_DESCRIPTION: &str = "Summary of the lines below: dead, suspect, awaited or missing \
    members, failing services or files, and an agent that is isolated, in maintenance or not ready.";

/// Lists the problems. A person also gets their first members or services, and the next command.
fn problems(info: &InfoBody, reader: Reader) -> String {
    let text = |Problem { text, names, command, .. }| {
        if reader == Reader::Script || names.is_empty() {
            text
        } else if command.is_empty() {
            format!("{text} ({names})")
        } else {
            format!("{text} ({names}; see `{command}`)")
        }
    };
    let found = match reader {
        Reader::Person => problems::find(info),
        Reader::Script => problems::find_for_scripts(info),
    };
    list_or(&Vec::from_iter(found.into_iter().map(text)), ", ", "none")
}

/// Returns all values, in the form that scripts read.
fn to_text(info: &InfoBody, tls_mode: Option<&str>, reader: Reader) -> String {
    let glossary = info.glossary.as_ref();
    let describe = |key: &str| Some(glossary?.get(key)?.as_str());
    let mut text = String::new();
    let problems = problems(info, reader);
    write_field(&mut text, "problems", &problems, glossary.map(|_| PROBLEMS_DESCRIPTION));
    for (label, key, value) in fields(info, tls_mode) {
        write_field(&mut text, label, &value, describe(key));
    }
    for incident in &info.accusations {
        text.push_str(&history::lines(incident, &info.name, reader));
    }
    text.push_str("counters\n");
    for (name, value) in &info.counters {
        write_field(&mut text, &format!("  {name}"), &format!("{value:>12}"), describe(name));
    }
    text.trim_end().to_owned()
}

/// Writes one field, and its description if it was requested.
fn write_field(text: &mut String, label: &str, value: &str, description: Option<&str>) {
    // Writing to a string cannot fail.
    let _ = match description {
        Some(about) => {
            writeln!(text, "{label:<LABEL_WIDTH$}{value:<34}  {}", output::printable(about))
        }
        None => writeln!(text, "{label:<LABEL_WIDTH$}{value}"),
    };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::top::fixtures;

    #[test]
    fn pipe_gets_all_lines_and_counters() {
        let text = to_text(&fixtures::info(1_000, 0), None, Reader::Script);
        for label in ["outside ", "suspicion timeout ", "false positives ", "  probes "] {
            assert!(text.lines().any(|line| line.starts_with(label)), "{label}: {text}");
        }
    }

    #[test]
    fn values_explain_their_labels_only_in_trouble() {
        let why = || Some("why".to_owned());
        let troubled = InfoBody {
            doubt: why(),
            unreached: why(),
            outside: true,
            restricted: true,
            kv_lag_ms: 2_000,
            members_stale: MissingBody { count: 1, names: vec!["n2".to_owned()] },
            ..fixtures::info(1_000, 0)
        };
        for (label, when_well, in_trouble) in [
            ("doubt", "none", "partial view, because why"),
            ("unreached", "no", "this agent is not reachable: why"),
            ("outside", "no", "yes: rejected"),
            ("left out", "nothing", "hidden from you: "),
            ("lag of keys", "0 ms", "2000 ms (kv lag"),
            ("stale keys", "none", "1: n2 (stale kv"),
        ] {
            let value = |info| fields(info, None).into_iter().find(|it| it.0 == label).unwrap().2;
            let well = fixtures::info(1_000, 0);
            assert_eq!(value(&well), when_well);
            assert!(value(&troubled).starts_with(in_trouble), "{}", value(&troubled));
        }
    }
}
