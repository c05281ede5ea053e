//! A process that was replaced does not take its name back from a live replacement.

use std::collections::BTreeMap;

use super::violation::{Kind, Violation};
use crate::search::history::{History, Process};

pub(in crate::search) fn judge(history: &History) -> Option<Violation> {
    if history.namesakes.is_empty() {
        return None;
    }
    history.processes().find_map(|observer| find_eviction(history, observer))
}

fn find_eviction(history: &History, observer: &Process) -> Option<Violation> {
    let mut holders = BTreeMap::new();
    for (listing, listed) in history.entries(observer) {
        if !listing.is_live() {
            holders.remove(&listing.name);
        } else if let Some(former) = holders.insert(&listing.name, listed)
            && is_replacement(former, listed)
            && former.is_running(listing.at)
            && former.began_leave.is_none_or(|began| listing.at < began)
        {
            let (observer, subject) = (observer.host, former.host);
            let text =
                format!("{} gives the name of {} back to {}", observer.0, subject.0, listed.host.0);
            let (kind, at) = (Kind::EvictedReplacement, listing.at);
            return Some(Violation { kind, at, observer, subject, text });
        }
    }
    None
}

/// Returns true if a process has started later than its namesake, also by their own clocks.
fn is_replacement(process: &Process, namesake: &Process) -> bool {
    process.started > namesake.started
        && process.incarnations.first() > namesake.incarnations.first()
}
