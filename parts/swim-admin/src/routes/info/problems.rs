//! Decides what counts as a problem, for the web page and for the commands. The commands apply the
//! rules themselves, so that they also work with agents that send no `problems`.

use schemars::JsonSchema;
use serde::Serialize;
use swim_util::text::{age_of_ms, count, shortened};

use super::affected::{Affected, Names};
use super::{InfoBody, MissingBody};

/// How serious a problem is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Severity {
    Warning,
    Failure,
}

/// One problem of the agent or its cluster. The texts are for people, and may change.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Problem {
    /// failure if something has failed, and warning if it may have.
    pub severity: Severity,
    /// The problem in a few words.
    pub text: String,
    /// Its cause or its effect. Empty if there is no more to say.
    pub note: String,
    /// Whether the list of services has the details.
    pub in_services: bool,
    /// The first members or services that it is about, escaped. It may be empty.
    #[serde(skip)]
    pub names: String,
    /// The command that shows more about them. It may be empty.
    #[serde(skip)]
    pub command: String,
}

impl Problem {
    fn of_members(self, members: &Names) -> Self {
        let command = match plain_name(members) {
            Some(name) => format!("swim info {name}"),
            None => "swim members".to_owned(),
        };
        Self { names: first_names(&members.names, members.count), command, ..self }
    }

    fn of_services(self, services: &Names) -> Self {
        let command = match plain_name(services) {
            Some(name) => format!("swim services {name}"),
            None => "swim services".to_owned(),
        };
        let names = first_names(&services.names, services.count);
        Self { names, command, in_services: true, ..self }
    }
}

/// Returns the only name, if it is whole in a line and a shell passes it on as it is.
fn plain_name(all: &Names) -> Option<&str> {
    let [name] = &all.names[..] else { return None };
    let is_plain = name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it));
    (is_plain && shortened(name) == *name).then_some(name)
}

fn failure(text: impl Into<String>, note: impl Into<String>) -> Problem {
    Problem {
        severity: Severity::Failure,
        text: text.into(),
        note: note.into(),
        in_services: false,
        names: String::new(),
        command: String::new(),
    }
}

fn warning(text: impl Into<String>, note: impl Into<String>) -> Problem {
    Problem { severity: Severity::Warning, ..failure(text, note) }
}

/// Lists the problems that an agent reports, failures first.
///
/// A member that has left is no problem. Neither is a raised local health score, which only makes
/// the agent's own timeouts longer.
pub fn find(info: &InfoBody) -> Vec<Problem> {
    find_with(info, &info.affected)
}

/// Lists the problems for the text that scripts read. A service that only warns, starts or is in
/// maintenance is none there, so that a script can go on waiting for `none`.
pub fn find_for_scripts(info: &InfoBody) -> Vec<Problem> {
    find_with(info, &Affected::default())
}

fn find_with(info: &InfoBody, affected: &Affected) -> Vec<Problem> {
    let mut problems = Vec::new();
    add_failures(info, affected, &mut problems);
    add_warnings(info, affected, &mut problems);
    problems
}

fn add_failures(info: &InfoBody, affected: &Affected, problems: &mut Vec<Problem>) {
    // These two come first, because they make everything else that the agent reports outdated.
    if info.outside {
        let note = info.unreached.as_deref().unwrap_or_default();
        problems.push(failure("the cluster rejects this agent", note));
    }
    if let Some(isolated) = &info.isolated {
        let text = format!("this agent has been isolated for {}", age_of_ms(isolated.age_ms));
        let note = "nothing has arrived from other members, so states may be outdated";
        problems.push(failure(text, note));
    }
    if info.members.dead > 0 {
        let text = format!("{} dead", count(info.members.dead, "member"));
        problems.push(failure(text, "").of_members(&affected.dead_members));
    }
    #[cfg(feature = "catalog")]
    if let Some(swim_catalog::Summary { lost, failing, storage_problems, .. }) = info.services {
        if lost > 0 {
            let text = format!("{} without a live member", count(lost, "service"));
            problems.push(failure(text, "").of_services(&affected.lost_services));
        }
        if failing > 0 {
            let text = format!("{} failing", count(failing, "service instance"));
            problems.push(failure(text, "").of_services(&affected.failing_services));
        }
        if storage_problems > 0 {
            let text = format!("{} with stored services", count(storage_problems, "problem"));
            problems.push(failure(text, "`swim services` on this agent lists them"));
        }
    }
    if !info.data_dir_problems.is_empty() {
        let note = info.data_dir_problems.join("; ");
        problems.push(failure("the data directory needs attention", note));
    }
    if let Some(why) = &info.failed_reload {
        problems.push(failure("the last reload has failed", why));
    }
    if !info.token_problems.is_empty() {
        problems.push(failure("a token file cannot be used", info.token_problems.join("; ")));
    }
    for handler in &info.failing_handlers {
        let note = "it will run again; the agent's log has the error";
        problems.push(failure(format!("event handler {handler} has failed"), note));
    }
}

fn add_warnings(info: &InfoBody, affected: &Affected, problems: &mut Vec<Problem>) {
    let members = |number| count(number, "member");
    if !info.unbound_addresses.is_empty() {
        let note = info.unbound_addresses.join("; ");
        problems.push(warning("this agent does not listen on all its addresses", note));
    }
    if info.starved_ms.is_some() {
        let note = "it reports failed members later; raise its CPU limit, or move other work away";
        problems.push(warning("this agent lacks CPU time", note));
    }
    if !info.silent_seeds.is_empty() {
        let note = format!(
            "answers are marked as stale; check the network, or remove them from `join`: {}",
            first_names(&info.silent_seeds, info.silent_seeds.len())
        );
        problems.push(warning("this agent has met no member, and other seeds are silent", note));
    }
    // These two causes of a doubt are problems of their own.
    let is_explained = info.isolated.is_some() || !info.silent_seeds.is_empty();
    if !is_explained && let Some(why) = &info.doubt {
        let note = format!("answers are marked as stale, because {why}");
        problems.push(warning("this agent may reach only a part of its cluster", note));
    }
    if let Some(sender) = info.unknown_key_sender.as_ref().filter(|_| info.ready) {
        let note = format!(
            "if this host belongs to the cluster of {sender}, run `swim invite` there, give its \
             line to `swim init --invitation - --replace` here, and restart this agent"
        );
        problems.push(warning("this agent has met no member, and a host has another key", note));
    }
    if info.members.suspect > 0 {
        let text = format!("{} suspect", members(info.members.suspect));
        problems.push(warning(text, "").of_members(&affected.suspect_members));
    }
    let unavailable = &affected.unavailable_services;
    if unavailable.count > 0 {
        let text = format!("{} without a healthy instance", count(unavailable.count, "service"));
        problems.push(warning(text, "").of_services(unavailable));
    }
    // Scripts get these too, because only an operator ends them.
    let Affected { failed_deploys: failed, missed_deploys: missed, .. } = &info.affected;
    if failed.count > 0 {
        let text = format!("{} with a failed deploy", count(failed.count, "service"));
        problems.push(warning(text, "").of_services(failed));
    }
    if missed.count > 0 {
        let text =
            format!("{} with a host that has missed a deploy", count(missed.count, "service"));
        let command = format!("swim deploys {}", plain_name(missed).unwrap_or_default());
        let command = command.trim_end().to_owned();
        problems.push(Problem { command, ..warning(text, "").of_services(missed) });
    }
    let warned = &affected.warning_services;
    if warned.count > 0 {
        let text = format!("{} with a warning", count(warned.count, "service"));
        problems.push(warning(text, "").of_services(warned));
    }
    let (awaited, missing) = (&info.members_awaited, &info.members_missing);
    if awaited.count > 0 {
        let text = format!("{} awaited after the restart", members(awaited.count));
        let note = format!("services may be incomplete until they return: {}", names(awaited));
        problems.push(Problem { names: names(awaited), ..warning(text, note) });
    } else if missing.count > 0 {
        let note = format!("not seen since this agent restarted: {}", names(missing));
        let text = format!("{} missing", members(missing.count));
        problems.push(Problem { names: names(missing), ..warning(text, note) });
    }
    let stale = &info.members_stale;
    if stale.count > 0 {
        let text = format!("keys or services of {} do not arrive", members(stale.count));
        let note = format!("is TCP blocked? {}", names(stale));
        problems.push(Problem { names: names(stale), ..warning(text, note) });
    }
    #[cfg(feature = "catalog")]
    if let Some(reason) = &info.maintenance {
        problems.push(warning("this host is in maintenance", reason));
    }
    if info.outside {
        // The failure has the cause.
        return;
    }
    if let Some(why) = &info.unready {
        // `unreached` is more complete.
        problems.push(warning("this agent is not ready", info.unreached.as_ref().unwrap_or(why)));
    } else if let Some(why) = &info.unreached {
        problems.push(warning("a member does not reach or accept this agent", why));
    }
}

fn names(members: &MissingBody) -> String {
    first_names(&members.names, members.count)
}

/// Returns the first three of `count` names.
fn first_names(names: &[String], count: usize) -> String {
    let first = Vec::from_iter(names.iter().take(3).map(|name| shortened(name)));
    first.join(", ") + if count > first.len() { ", …" } else { "" }
}

#[cfg(test)]
mod tests {
    use super::Severity::{Failure, Warning};
    use super::*;
    use crate::routes::info::IsolatedBody;

    fn cluster(suspect: usize, dead: usize, left: usize) -> InfoBody {
        let mut info = serde_json::json!({
            "name": "n1", "address": "", "bind_address": "", "http_address": "", "cluster": "swim",
            "version": "1", "state": "alive", "incarnation": "7", "uptime_ms": 1, "local_health": 0,
            "probe_interval_ms": 1000, "suspicion_timeout_ms": 5000, "updates_waiting": 0,
            "members": {"alive": 2, "suspect": suspect, "dead": dead, "left": left},
            "view_hash": "00", "counters": {}, "token_problems": [],
            "convergence": {"avg_rounds_to_converge": 0, "message_overhead": 0,
                "false_positive_rate": 0},
        });
        // One literal would exceed the recursion limit of the macro.
        let none = serde_json::json!({"count": 0, "names": []});
        let rest = serde_json::json!({
            "address_reason": "given", "sealing": "off", "started": "T", "ready": true,
            "outside": false, "tolerate_pause_ms": 5000, "watch": {"watched": true, "why": ""},
            "members_held": 4, "max_members": 100, "allow": [], "events_waiting": 0,
            "queries_open": 0, "streams_open": 0, "unanswered_seeds": [], "silent_seeds": [],
            "members_missing": none, "members_awaited": none, "members_stale": none,
            "data_dir_problems": [], "unbound_addresses": [], "kv_lag_ms": 0, "accusations": [],
            "affected": Affected::default(), "failing_handlers": [], "restricted": false,
        });
        info.as_object_mut().unwrap().extend(rest.as_object().unwrap().clone());
        serde_json::from_value(info).unwrap()
    }

    #[track_caller]
    fn assert_problems(info: &InfoBody, expected: &[(Severity, &str)]) {
        let problems = find(info);
        let found: Vec<_> = problems.iter().map(|it| (it.severity, it.text.as_str())).collect();
        assert_eq!(found, expected);
    }

    #[test]
    fn left_members_and_local_health_are_no_problem() {
        assert_problems(&InfoBody { local_health: 3, ..cluster(0, 0, 5) }, &[]);
    }

    #[test]
    fn failures_come_before_warnings() {
        let mut info = cluster(2, 1, 0);
        info.isolated = Some(IsolatedBody { since: "T".to_owned(), age_ms: 61_000 });
        info.members_missing.count = 3;
        info.unready = Some("why".to_owned());
        info.unreached = Some("why".to_owned());
        let expected = [
            (Failure, "this agent has been isolated for 1m 1s"),
            (Failure, "1 member dead"),
            (Warning, "2 members suspect"),
            (Warning, "3 members missing"),
            (Warning, "this agent is not ready"),
        ];
        assert_problems(&info, &expected);
    }

    #[test]
    fn rejection_is_one_failure_with_its_cause() {
        let (unready, unreached) = (Some("rejected".to_owned()), Some("why".to_owned()));
        let info = InfoBody { outside: true, unready, unreached, ..cluster(0, 0, 0) };
        assert_problems(&info, &[(Failure, "the cluster rejects this agent")]);
        assert_eq!(find(&info)[0].note, "why");
    }

    #[test]
    fn doubt_warns_beside_other_problems() {
        let info = InfoBody { doubt: Some("why".to_owned()), ..cluster(0, 3, 0) };
        let doubt = (Warning, "this agent may reach only a part of its cluster");
        assert_problems(&info, &[(Failure, "3 members dead"), doubt]);
        assert_eq!(find(&info)[1].note, "answers are marked as stale, because why");
    }

    #[test]
    fn doubt_of_silent_seeds_is_one_problem() {
        let (doubt, silent_seeds) = (Some("why".to_owned()), vec!["b".to_owned()]);
        let info = InfoBody { doubt, silent_seeds, ..cluster(0, 0, 0) };
        let expected = (Warning, "this agent has met no member, and other seeds are silent");
        assert_problems(&info, &[expected]);
    }

    #[test]
    fn unknown_key_warns_of_a_second_cluster() {
        let info = InfoBody { unknown_key_sender: Some("10.0.0.2".to_owned()), ..cluster(0, 0, 0) };
        let text = "this agent has met no member, and a host has another key";
        assert_problems(&info, &[(Warning, text)]);
        assert!(find(&info)[0].note.contains("10.0.0.2, run `swim invite` there"));
    }

    #[test]
    fn lack_of_cpu_time_warns() {
        let info = InfoBody { starved_ms: Some(6_000), ..cluster(0, 0, 0) };
        assert_problems(&info, &[(Warning, "this agent lacks CPU time")]);
    }

    #[test]
    fn ready_agent_that_is_not_reached_warns() {
        let info = InfoBody { unreached: Some("why".to_owned()), ..cluster(0, 0, 0) };
        assert_problems(&info, &[(Warning, "a member does not reach or accept this agent")]);
    }

    #[test]
    #[cfg(feature = "catalog")]
    fn failing_service_check_is_a_failure() {
        let mut summary = swim_catalog::Summary::default();
        summary.instances = 3;
        assert_problems(&InfoBody { services: Some(summary), ..cluster(0, 0, 0) }, &[]);
        summary.failing = 1;
        let info = InfoBody { services: Some(summary), ..cluster(0, 0, 0) };
        assert_problems(&info, &[(Failure, "1 service instance failing")]);
        (summary.failing, summary.storage_problems) = (0, 2);
        let info = InfoBody { services: Some(summary), ..cluster(0, 0, 0) };
        assert_problems(&info, &[(Failure, "2 problems with stored services")]);
    }

    #[test]
    fn command_names_only_a_single_plain_member() {
        for (dead, names, command) in [
            (&["web-1"][..], "web-1", "swim info web-1"),
            (&["a; b"], "a; b", "swim members"),
            (&["--help"], "--help", "swim members"),
            (&["a", "b", "c", "d"], "a, b, c, …", "swim members"),
        ] {
            let mut info = cluster(0, dead.len(), 0);
            info.affected.dead_members =
                Names { count: dead.len(), names: dead.iter().map(|&it| it.to_owned()).collect() };
            let problem = find(&info).remove(0);
            assert_eq!([problem.names, problem.command], [names, command]);
        }
    }

    #[test]
    fn unavailable_service_warns_only_people() {
        let mut info = cluster(0, 0, 0);
        info.affected.unavailable_services = Names { count: 1, names: vec!["web".to_owned()] };
        assert_problems(&info, &[(Warning, "1 service without a healthy instance")]);
        assert!(find_for_scripts(&info).is_empty());
    }

    #[test]
    fn check_that_warns_is_named_to_people() {
        let mut info = cluster(0, 0, 0);
        info.affected.warning_services = Names { count: 1, names: vec!["web".to_owned()] };
        assert_problems(&info, &[(Warning, "1 service with a warning")]);
        assert_eq!(find(&info)[0].command, "swim services web");
        assert!(find_for_scripts(&info).is_empty());
    }

    #[test]
    fn note_has_the_first_names() {
        let members_missing =
            MissingBody { count: 9, names: ["a", "b", "c", "d"].map(String::from).into() };
        let found = find(&InfoBody { members_missing, ..cluster(0, 0, 0) });
        assert_eq!(found[0].note, "not seen since this agent restarted: a, b, c, …");
    }

    #[test]
    fn keys_that_do_not_arrive_warn() {
        let mut info = InfoBody { kv_lag_ms: 70_000, ..cluster(0, 0, 0) };
        assert_problems(&info, &[]);
        info.members_stale.count = 2;
        assert_problems(&info, &[(Warning, "keys or services of 2 members do not arrive")]);
    }
}
