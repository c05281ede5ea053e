//! Decides what counts as trouble in a cluster, so that all commands show the same things first.
//!
//! The web page has the same rules in `web/headline.js` and `web/table.js`.

use swim_admin::routes::info::InfoBody;

use crate::output::failure::print_stderr;
use crate::output::{self, count};

/// How serious a problem is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Severity {
    /// Something may have failed.
    Warning,
    /// Something has failed.
    Failure,
}

/// One problem of the cluster, in a few words.
pub(crate) struct Problem {
    pub(crate) severity: Severity,
    pub(crate) text: String,
}

/// Lists the problems that an agent reports, failures first.
///
/// A member that has left is no problem. Neither is a raised local health score, which only makes
/// the agent's own timeouts longer.
pub(crate) fn problems(info: &InfoBody) -> Vec<Problem> {
    let failure = |text| Problem { severity: Severity::Failure, text };
    let warning = |text| Problem { severity: Severity::Warning, text };
    let mut problems = Vec::new();
    // Isolation comes first, because it makes everything else that the agent reports outdated.
    if let Some(isolated) = &info.isolated {
        let age = output::age_of_ms(isolated.age_ms);
        problems.push(failure(format!("this agent has been isolated for {age}")));
    }
    if info.members.dead > 0 {
        problems.push(failure(format!("{} dead", count(info.members.dead, "member"))));
    }
    #[cfg(feature = "catalog")]
    if let Some(summary) = info.services.filter(|summary| summary.lost > 0) {
        problems.push(failure(format!("{} without a live member", count(summary.lost, "service"))));
    }
    #[cfg(feature = "catalog")]
    if let Some(summary) = info.services.filter(|summary| summary.failing > 0) {
        problems.push(failure(format!("{} failing", count(summary.failing, "service instance"))));
    }
    #[cfg(feature = "catalog")]
    if let Some(summary) = info.services.filter(|summary| summary.storage_problems > 0) {
        let number = count(summary.storage_problems, "problem");
        problems.push(failure(format!("{number} with stored services")));
    }
    if !info.data_dir_problems.is_empty() {
        problems.push(failure("the data directory is not written".to_owned()));
    }
    if info.failed_reload.is_some() {
        problems.push(failure("the last reload has failed".to_owned()));
    }
    if !info.unbound_addresses.is_empty() {
        problems.push(warning("this agent does not listen on all its addresses".to_owned()));
    }
    if info.members.suspect > 0 {
        problems.push(warning(format!("{} suspect", count(info.members.suspect, "member"))));
    }
    if info.members_awaited.count > 0 {
        let members = count(info.members_awaited.count, "member");
        problems.push(warning(format!("{members} awaited after the restart")));
    } else if info.members_missing.count > 0 {
        problems.push(warning(format!("{} missing", count(info.members_missing.count, "member"))));
    }
    if info.members_stale.count > 0 {
        let members = count(info.members_stale.count, "member");
        problems.push(warning(format!("keys or services of {members} do not arrive")));
    }
    #[cfg(feature = "catalog")]
    if info.maintenance.is_some() {
        problems.push(warning("this host is in maintenance".to_owned()));
    }
    if info.unready.is_some() {
        problems.push(warning("this agent is not ready".to_owned()));
    } else if info.unreached.is_some() {
        problems.push(warning("a member does not reach or accept this agent".to_owned()));
    }
    problems
}

/// Warns that the output has old keys or services of these members, if there are any.
pub(crate) fn warn_of_stale(members: &[String]) {
    let members = match members {
        [] => return,
        [one] => output::printable(one).into_owned(),
        _ => count(members.len(), "member"),
    };
    print_stderr(&format!("warning: the latest keys and services of {members} do not arrive"));
}

/// Warns that the output lacks these members, if there are any.
pub(crate) fn warn_of_awaited(members: &[String]) {
    if !members.is_empty() {
        let names = Vec::from_iter(members.iter().map(|it| output::shortened(it))).join(", ");
        print_stderr(&format!("warning: the agent has restarted, and awaits {names}"));
    }
}

/// Returns the position of a member's state in a table: dead, suspect, alive, left.
pub(crate) fn state_rank(state: &str) -> u8 {
    match state {
        "dead" => 0,
        "suspect" => 1,
        "left" => 3,
        _ => 2,
    }
}

#[cfg(test)]
mod tests {
    use super::Severity::{Failure, Warning};
    use super::{Severity, problems};
    use crate::top::fixtures::info;
    use swim_admin::routes::info::{InfoBody, IsolatedBody, MemberCounts};

    fn cluster(suspect: usize, dead: usize, left: usize) -> InfoBody {
        InfoBody { members: MemberCounts { alive: 2, suspect, dead, left }, ..info(1, 0) }
    }

    #[track_caller]
    fn assert_problems(info: &InfoBody, expected: &[(Severity, &str)]) {
        let problems = problems(info);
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
    fn keys_that_do_not_arrive_warn() {
        let mut info = InfoBody { kv_lag_ms: 70_000, ..cluster(0, 0, 0) };
        assert_problems(&info, &[]);
        info.members_stale.count = 2;
        assert_problems(&info, &[(Warning, "keys or services of 2 members do not arrive")]);
    }
}
