//! A failed member is reported in time.
//!
//! A member that reaches only a minority may be the one that has failed. So its time starts when it
//! reaches at least half of the hosts again. A bare majority can look the same, and has a second
//! pause.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use swim_core::{MemberIdx, MemberState, Reason, Time};

use super::assumptions::only_fault;
use super::paths::Paths;
use super::violation::{Kind, Violation};
use crate::nodes::identity::member_named;
use crate::search::history::{History, Listing, Process};
use crate::search::schedule::{Action, Ending};

/// Time for a report beyond the tolerated pause, among any other faults.
pub(super) const AMONG_FAULTS: Duration = Duration::from_secs(30);
/// The same for a single failure in a calm cluster.
const SILENT_HOST: Duration = Duration::from_secs(12);
/// Time for the report of a single crash or leave in a calm cluster.
const CRASH: Duration = Duration::from_secs(2);
/// Largest difference between the clocks of a calm cluster.
const MAX_SKEW: Duration = Duration::from_millis(500);

/// The judgement of all reports of failures.
#[derive(Debug, Default)]
pub(in crate::search) struct Reports {
    pub(in crate::search) violations: Vec<Violation>,
    /// For each report of a silent host by a member that no fault has touched, the time beyond the
    /// tolerated pause.
    pub(in crate::search) delays: Vec<Duration>,
}

pub(in crate::search) fn judge(paths: &Paths<'_>, history: &History) -> Reports {
    let schedule = paths.schedule;
    let pause = schedule.cluster.tolerate_pause;
    let names = BTreeSet::from_iter(history.processes().map(|it| &it.name)).len() as u32;
    let mut reports = Reports::default();
    for process in history.processes() {
        let stale = stale_entries(history, process);
        if stale.is_empty() {
            continue;
        }
        let observer = process.host;
        let connected =
            times_in_reach(paths, history, observer, |reached| 2 * reached >= schedule.members());
        // Of the other members, the subject and a third may be silent.
        let in_clear_majority = times_in_reach(paths, history, observer, |reached| {
            3 * (names - reached).saturating_sub(1) < names
        });
        let is_untouched = !schedule.has_fault_at(observer);
        for Stale { subject, ending, listed } in stale {
            let longest_in = |spans: &[Range<Time>], start: Time| {
                let overlap = |span: &Range<Time>| span.end.min(listed.end) - span.start.max(start);
                spans.iter().map(overlap).max().unwrap_or_default()
            };
            let took = longest_in(&connected, listed.start);
            let start = last_renewal(process, subject, &listed);
            // The host of a successor refuses no connection.
            let is_replaced = history.running(subject, listed.start + CRASH).is_some();
            let lacks_evidence = is_replaced || schedule.is_behind_proxy(subject, listed.start);
            let is_silent = ending == Ending::PowerOff || ending == Ending::Crash && lacks_evidence;
            let quick = if is_silent { pause + SILENT_HOST } else { CRASH };
            let fault = only_fault(schedule, listed.start..listed.start + quick);
            let is_alone = fault.is_some_and(|it| matches!(it.action, Action::Stop(..)))
                && schedule.cluster.skew <= MAX_SKEW;
            if is_alone && took > quick
                || longest_in(&in_clear_majority, start).min(took) > pause + AMONG_FAULTS
                || longest_in(&connected, start) > 2 * pause + AMONG_FAULTS
            {
                let text =
                    format!("{} has listed {} for {took:.1?} after its end", observer.0, subject.0);
                let (kind, at) = (Kind::LateReport, listed.end);
                reports.violations.push(Violation { kind, at, observer, subject, text });
            }
            let was_connected = took == listed.end - listed.start;
            if is_untouched && was_connected && ending == Ending::PowerOff && took >= pause {
                reports.delays.push(took - pause);
            }
        }
    }
    reports
}

/// Returns when the last new incarnation of a subject has arrived within this time, or its start.
/// An update that a partition has delayed looks like a sign of life.
fn last_renewal(observer: &Process, subject: MemberIdx, time: &Range<Time>) -> Time {
    let is_renewal = |it: &&Listing| {
        matches!(it.reason, Some(Reason::Restarted | Reason::Refutation))
            && time.contains(&it.at)
            && member_named(&it.name) == subject
    };
    observer.listings.iter().rfind(is_renewal).map_or(time.start, |it| it.at)
}

/// A time in which a member was listed as live, although no process had its name.
struct Stale {
    subject: MemberIdx,
    ending: Ending,
    listed: Range<Time>,
}

fn stale_entries(history: &History, observer: &Process) -> Vec<Stale> {
    let mut live_since = BTreeMap::new();
    let mut spans = Vec::new();
    for listing in &observer.listings {
        if listing.state.is_some_and(MemberState::is_live) {
            live_since.entry(&listing.name).or_insert(listing.at);
        } else if let Some(since) = live_since.remove(&listing.name) {
            spans.push((&listing.name, since..listing.at));
        }
    }
    let end = observer.ended.map_or(history.end, |(end, _)| end);
    spans.extend(live_since.into_iter().map(|(name, since)| (name, since..end)));

    let mut stale = Vec::new();
    for (name, live) in spans {
        let mut processes = history.named(name).peekable();
        while let Some(&Process { host, ended: Some((ended, ending)), .. }) = processes.next() {
            let restarted = processes.peek().map_or(end, |next| next.started);
            let listed = live.start.max(ended)..live.end.min(restarted);
            if !listed.is_empty() {
                stale.push(Stale { subject: host, ending, listed });
            }
        }
    }
    stale
}

/// Returns the times in which a host reaches enough hosts, itself included.
fn times_in_reach(
    paths: &Paths<'_>,
    history: &History,
    host: MemberIdx,
    is_enough: impl Fn(u32) -> bool,
) -> Vec<Range<Time>> {
    let cluster = &paths.schedule.cluster;
    let mut spans: Vec<Range<Time>> = Vec::new();
    for span in paths.changes.windows(2) {
        // At the end of the span, because a process that leaves ends a moment after its start.
        let at = Time(span[1].0 - 1);
        let is_reached = |&other: &MemberIdx| {
            other == host
                || history.running(other, at).is_some() && !paths.is_apart(host, other, at)
        };
        let reached = cluster.hosts().filter(is_reached).count() as u32;
        match spans.last_mut() {
            _ if !is_enough(reached) || paths.is_stalled(host, at) => {}
            Some(last) if last.end == span[0] => last.end = span[1],
            _ => spans.push(span[0]..span[1]),
        }
    }
    spans
}
