//! Prints the faults of a run, and the changes of the lists between them.

use std::collections::BTreeMap;
use std::time::Duration;

use swim_core::{MemberState, Time};

use super::history::History;
use super::judge::violation::Violation;
use super::notation::ranges;
use super::schedule::{Hosts, Schedule};
use crate::nodes::identity::member_named;

/// Equal changes of several lists within this time share a line.
const SAME_MOMENT: Duration = Duration::from_millis(500);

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
        for listing in process.listings.iter().filter(|it| it.at >= first_step) {
            if violation.is_none_or(|it| it.subject == member_named(&listing.name)) {
                let state = listing.state.map_or("reaped", MemberState::as_str);
                let reason = listing.reason.map_or("Stored".to_owned(), |it| format!("{it:?}"));
                changes.push((
                    format!("{} is {state} ({reason})", listing.name),
                    listing.at,
                    process.host,
                ));
            }
        }
    }
    changes.sort_by_key(|(_, at, _)| *at);
    let mut groups: Vec<(Time, &str, Hosts)> = Vec::new();
    let mut latest_group = BTreeMap::<&str, usize>::new();
    for (change, at, host) in &changes {
        match latest_group.get(change.as_str()).map(|&place| &mut groups[place]) {
            Some((start, _, hosts)) if *at < *start + SAME_MOMENT => hosts.extend([*host]),
            _ => {
                latest_group.insert(change, groups.len());
                groups.push((*at, change, Hosts::from([*host])));
            }
        }
    }
    for (at, change, hosts) in groups {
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
