//! A process that ended long ago becomes live in no list.
//!
//! An agent that was away may still list such a process, but must not pass it on.

use std::collections::BTreeSet;

use super::assumptions::CALM;
use super::violation::{Kind, Violation};
use crate::search::history::History;
use crate::search::schedule::Cluster;

pub(in crate::search) fn judge(cluster: &Cluster, history: &History) -> Vec<Violation> {
    // A member that reaches only half of the others has two pauses for its report.
    let long_ago = 2 * cluster.tolerate_pause + CALM;
    let mut violations = Vec::new();
    for process in history.processes() {
        let mut live = BTreeSet::new();
        for (listing, listed) in history.entries(process) {
            if !listing.is_live() {
                live.remove(&listing.name);
                continue;
            }
            let (at, observer, subject) = (listing.at, process.host, listed.host);
            // An old record is right again once its member has restarted at the same address.
            let runs =
                history.named(&listing.name).filter(|it| it.host == subject && it.started <= at);
            let ago = at.since(runs.last().unwrap_or(listed).lifetime().end);
            if live.insert(&listing.name) && ago > long_ago {
                let text =
                    format!("{} adds {} as live, {ago:.0?} after its end", observer.0, subject.0);
                violations.push(Violation { kind: Kind::Revival, at, observer, subject, text });
            }
        }
    }
    violations
}
