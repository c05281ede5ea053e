//! A process that left is never listed as dead by a member that saw it leave. With a data
//! directory, that holds across restarts of the member. The manual assumes that nobody has missed
//! the leave. In a calm cluster, all members see it.

use std::collections::BTreeSet;

use swim_core::{MemberState, Time};

use super::assumptions::only_fault;
use super::paths::{GAP, Paths};
use super::violation::{Kind, Violation};
use crate::search::history::{History, Process};
use crate::search::schedule::{Comeback, Ending};

pub(in crate::search) fn judge(paths: &Paths<'_>, history: &History) -> Vec<Violation> {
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
                && (left.contains(&(gone.host, gone.started))
                    || has_left_calmly(paths, gone, listing.at))
                && !can_miss_leave(paths, history, gone)
            {
                let (at, observer, subject) = (listing.at, process.host, gone.host);
                let text = format!("{} lists {} as dead after its leave", observer.0, subject.0);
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

/// Returns true if the leave of a process was the only fault until `now`.
fn has_left_calmly(paths: &Paths<'_>, gone: &Process, now: Time) -> bool {
    matches!(gone.ended, Some((end, Ending::Leave))
        if end <= now && only_fault(paths.schedule, end..now).is_some())
}

/// Returns true if some process was apart from another one during its leave.
fn can_miss_leave(paths: &Paths<'_>, history: &History, gone: &Process) -> bool {
    let Some((end, _)) = gone.ended else { return false };
    let leave = Time::ZERO + end.since(Time::ZERO + GAP)..end + GAP;
    let mut others = history.processes().filter(|it| it.is_running(end));
    others.any(|it| !paths.can_carry(it.host, gone.host, leave.clone(), false))
}
