//! Prints the faults of a run, and the changes of the lists between them.

use std::collections::BTreeMap;
use std::time::Duration;

use swim_core::engine::MemberIdx;
use swim_core::{MemberState, Time};

use super::history::{History, Marks};
use super::judge::violation::Violation;
use super::notation::ranges;
use super::schedule::{Hosts, Schedule};
use crate::nodes::identity::member_named;

/// Equal changes of several lists within this time share a line, if that keeps the order of the
/// changes in each list.
const SAME_MOMENT: Duration = Duration::from_millis(500);

/// A change in the list of one host.
struct Change {
    text: String,
    at: Time,
    host: MemberIdx,
}

/// Returns the lines up to a violation and about its subject, or all lines.
pub(super) fn of(schedule: &Schedule, history: &History, violation: Option<&Violation>) -> String {
    let mut lines = Vec::new();
    for step in &schedule.steps {
        lines.push((step.at, step.to_string()));
        lines.extend(step.end().map(|end| (end, format!("end of {step}"))));
    }
    lines.extend_from_slice(&history.notes);
    let first_step = lines.iter().map(|(at, _)| *at).min().unwrap_or_default();

    let mut changes = Vec::new();
    for process in history.processes() {
        if violation.is_none_or(|it| it.observer == process.host) {
            for &(at, marks) in process.marks.iter().filter(|(at, _)| *at >= first_step) {
                changes.push(Change { text: describe(marks), at, host: process.host });
            }
        }
        for listing in process.listings.iter().filter(|it| it.at >= first_step) {
            if violation
                .is_none_or(|it| [listing.host, member_named(&listing.name)].contains(&it.subject))
            {
                let state = listing.state.map_or("reaped", MemberState::as_str);
                let reason = listing.reason.map_or("Stored".to_owned(), |it| format!("{it:?}"));
                let mut text = format!("{} is {state} ({reason})", listing.name);
                if listing.host != member_named(&listing.name) {
                    text += &format!(" on host {}", listing.host.0);
                }
                changes.push(Change { text, at: listing.at, host: process.host });
            }
        }
    }
    changes.sort_by_key(|change| change.at);
    for (at, change, hosts) in grouped(&changes) {
        lines.push((at, format!("    {change} at {}", ranges(&hosts))));
    }

    lines.sort_by_key(|(at, _)| *at);
    if let Some(violation) = violation {
        lines.retain(|(at, _)| *at <= violation.at);
        lines.push((violation.at, format!("VIOLATION: {}", violation.text)));
    }
    let line = |(at, text): &(Time, String)| {
        format!("{:8.2} s  {text}\n", at.since(Time::ZERO).as_secs_f64())
    };
    lines.iter().map(line).collect()
}

fn describe(marks: Marks) -> String {
    let readiness = match marks {
        Marks { has_joined: false, .. } => "not joined",
        Marks { is_ready: false, .. } => "not ready",
        _ => "ready",
    };
    format!("{readiness}{}", if marks.is_stale { " and stale" } else { "" })
}

/// Returns the time, the text and the hosts of each line. The changes are sorted by time.
fn grouped(changes: &[Change]) -> Vec<(Time, &str, Hosts)> {
    let mut groups: Vec<(Time, &str, Hosts)> = Vec::new();
    let mut latest_of_text = BTreeMap::<&str, usize>::new();
    let mut latest_of_host = BTreeMap::new();
    for Change { text, at, host } in changes {
        let can_join = |&place: &usize| {
            *at < groups[place].0 + SAME_MOMENT && latest_of_host.get(host) <= Some(&place)
        };
        let open = latest_of_text.get(text.as_str()).copied().filter(can_join);
        let place = open.unwrap_or_else(|| {
            groups.push((*at, text, Hosts::new()));
            groups.len() - 1
        });
        groups[place].2.insert(*host);
        latest_of_text.insert(text, place);
        latest_of_host.insert(*host, place);
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_lines_keep_the_order_of_each_list() {
        let change = |(text, at, host): (&str, u64, u32)| Change {
            text: text.to_owned(),
            at: Time(at),
            host: MemberIdx(host),
        };
        let changes =
            [("alive", 1, 0), ("dead", 2, 1), ("alive", 3, 2), ("alive", 3, 2), ("alive", 4, 1)]
                .map(change);
        let line = |(_, text, hosts): &(Time, &str, Hosts)| format!("{text} at {}", ranges(hosts));
        let lines: Vec<_> = grouped(&changes).iter().map(line).collect();
        assert_eq!(lines, ["alive at 0,2", "dead at 1", "alive at 1"]);
    }
}
