//! A leave is no death, and a death is no leave.
//!
//! A member that saw a process leave never lists it as dead. With a data directory, that holds
//! across restarts of the member. In a calm cluster, all members see the leave. A member that has
//! missed it learns of it from any running one that saw it. The removal of an ended process counts
//! as its leave.

use std::collections::BTreeSet;
use std::time::Duration;

use swim_core::{MemberState, Reason, Time};

use super::agreement::View;
use super::assumptions::only_fault;
use super::paths::Paths;
use super::violation::{Kind, Violation};
use crate::search::history::{History, Listing, Process};
use crate::search::schedule::{Comeback, Ending};

/// Time for which a member keeps a tombstone. It may ask about a dead member only after that.
pub(in crate::search) const REAPING: Duration = Duration::from_secs(300);
/// Time in which a leave spreads. A member that lists it later has not seen it itself.
const SPREAD: Duration = Duration::from_secs(10);

pub(in crate::search) fn judge(paths: &Paths<'_>, history: &History) -> Vec<Violation> {
    let mut violations = Vec::new();
    // The processes that the present member has seen leave, by host and start.
    let mut left = BTreeSet::new();
    for process in history.processes() {
        if process.comeback != Comeback::Stored {
            left.clear();
        }
        for (listing, gone) in history.entries(process) {
            let (at, observer, subject) = (listing.at, process.host, gone.host);
            let mut report = |kind, how| {
                let text = format!("{} lists {} as {how}", observer.0, subject.0);
                violations.push(Violation { kind, at, observer, subject, text });
            };
            if is_leave(listing) {
                if departures(history, gone).any(|departure| departure <= at) {
                    left.insert((gone.host, gone.started));
                } else if let Some(later) = later_leaver(history, gone, at) {
                    left.insert((later.host, later.started));
                } else if !was_removed(history, gone, at) {
                    report(Kind::FalseLeave, "left without a leave");
                }
            } else if listing.state == Some(MemberState::Dead)
                && (left.contains(&(gone.host, gone.started)) || has_left_calmly(paths, gone, at))
            {
                report(Kind::DeadAfterLeave, "dead after its leave");
            }
        }
    }
    violations
}

/// Finds a member that lists another one as dead, although one of the `views` saw that one leave.
pub(in crate::search) fn find_missed(
    history: &History,
    at: Time,
    views: &[&View],
) -> Option<Violation> {
    let running = || views.iter().filter_map(|view| history.running(view.host, at));
    for view in views {
        let dead = view.members.iter().filter(|it| it.state == MemberState::Dead);
        for entry in dead.chain(view.members.failed()) {
            let Some(gone) = history.named(&entry.name).max_by_key(|it| it.lifetime().end) else {
                continue;
            };
            let mut peers = running().flat_map(|it| history.with_predecessors(it));
            if let Some(peer) = peers.find(|it| has_seen_leave(history, it, gone)) {
                let (observer, subject) = (view.host, gone.host);
                let text = format!(
                    "{} still lists {} as dead, although {} saw it leave",
                    observer.0, subject.0, peer.host.0
                );
                return Some(Violation { kind: Kind::MissedLeave, at, observer, subject, text });
            }
        }
    }
    None
}

fn is_leave(listing: &Listing) -> bool {
    listing.state == Some(MemberState::Left) || listing.reason == Some(Reason::Pruned)
}

/// Returns the time at which a process began its leave, and those of its removals after its end.
fn departures<'a>(history: &'a History, gone: &'a Process) -> impl Iterator<Item = Time> {
    let removals = history.removals(&gone.name).map(|(at, _)| at);
    gone.began_leave.into_iter().chain(removals.filter(|at| *at >= gone.lifetime().end))
}

/// Returns the first process of the same name that has left since the start of the listed one. A
/// member that has missed the restart may list that leave under the earlier process.
fn later_leaver<'a>(history: &'a History, listed: &'a Process, now: Time) -> Option<&'a Process> {
    let has_left =
        |it: &&Process| it.began_leave.is_some_and(|at| (listed.started..=now).contains(&at));
    history.named(&listed.name).filter(has_left).min_by_key(|it| it.began_leave)
}

/// Returns true if somebody has removed the name since the start of a process.
fn was_removed(history: &History, listed: &Process, now: Time) -> bool {
    history.removals(&listed.name).any(|(at, _)| (listed.started..=now).contains(&at))
}

fn has_seen_leave(history: &History, peer: &Process, gone: &Process) -> bool {
    let is_prompt = |at: Time| departures(history, gone).any(|it| (it..it + SPREAD).contains(&at));
    history.entries(peer).any(|(listing, subject)| {
        std::ptr::eq(subject, gone) && is_leave(listing) && is_prompt(listing.at)
    })
}

/// Returns true if the leave of a process was the only fault until `now`.
fn has_left_calmly(paths: &Paths<'_>, gone: &Process, now: Time) -> bool {
    matches!(gone.ended, Some((end, Ending::Leave))
        if end <= now && only_fault(paths.schedule, end..now).is_some())
}
