//! Shows trouble in the same way in all commands.

use swim_admin::routes::info::MAX_NAMES;

use crate::output::failure::print_stderr;
use crate::output::{self, count};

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
        let names = output::names(members);
        let more = if members.len() == MAX_NAMES {
            ", and maybe more: `swim info` counts them"
        } else {
            ""
        };
        print_stderr(&format!("warning: the agent has restarted, and awaits {names}{more}"));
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
