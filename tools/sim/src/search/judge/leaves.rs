//! A process that left is never listed as dead by a member that saw it leave. With a data
//! directory, that holds across restarts of the member.

use std::collections::BTreeSet;

use swim_core::MemberState;

use super::violation::{Kind, Violation};
use crate::search::history::History;
use crate::search::schedule::Comeback;

pub(in crate::search) fn judge(history: &History) -> Vec<Violation> {
    let mut violations = Vec::new();
    // The processes that the present member has seen leave, by host and start.
    let mut left = BTreeSet::new();
    for process in history.processes() {
        if process.comeback != Comeback::Stored {
            left.clear();
        }
        for (listing, gone) in history.entries(process) {
            if listing.state == Some(MemberState::Left) {
                left.insert((gone.host, gone.started));
            } else if listing.state == Some(MemberState::Dead)
                && left.contains(&(gone.host, gone.started))
            {
                let (at, observer, subject) = (listing.at, process.host, gone.host);
                let text =
                    format!("{} lists {} as dead after it saw it leave", observer.0, subject.0);
                violations.push(Violation {
                    kind: Kind::DeadAfterLeave,
                    at,
                    observer,
                    subject,
                    text,
                });
            }
        }
    }
    violations
}
