//! Runs a schedule and judges it.

use std::collections::BTreeMap;
use std::time::Duration;

use super::judge::paths::Paths;
use super::judge::violation::{Kind, Violation};
use super::judge::{accuracy, completeness, deliveries, leaves};
use super::known::Case;
use super::run::{self, Record};
use super::schedule::Schedule;
use super::timeline;

/// Violations that count as the same: those of one kind and one entry of the known failures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Class {
    pub(super) known: Option<&'static str>,
    pub(super) kind: Kind,
}

/// A schedule with its judgement.
#[derive(Debug, PartialEq)]
pub struct Outcome {
    pub(super) schedule: Schedule,
    pub(super) record: Record,
    /// The first violation of each class.
    pub(super) violations: BTreeMap<Class, Violation>,
    pub(super) delays: Vec<Duration>,
}

impl Outcome {
    /// Runs a schedule. Equal schedules have equal outcomes.
    pub fn of(schedule: Schedule) -> Self {
        let record = run::run(&schedule);
        let mut all = record.violations.clone();
        let (paths, history) = (Paths::new(&schedule), &record.history);
        let reports = completeness::judge(&paths, history);
        all.extend(reports.violations);
        all.extend(accuracy::judge(&paths, history));
        all.extend(leaves::judge(history));
        all.extend(deliveries::judge(&paths, history));
        all.sort_by_key(|violation| violation.at);
        let mut violations = BTreeMap::new();
        for violation in all {
            let known = Case { violation: &violation, paths: &paths, history }.known_as();
            violations.entry(Class { known, kind: violation.kind }).or_insert(violation);
        }
        Self { schedule, record, violations, delays: reports.delays }
    }

    /// Returns true if there is no violation, not even a known one.
    pub fn is_clean(&self) -> bool {
        self.violations.is_empty()
    }

    /// Returns true if each violation is among the known failures.
    pub(super) fn has_passed(&self) -> bool {
        self.violations.keys().all(|class| class.known.is_some())
    }

    /// Returns the timeline of the first violation of each kind, or of the run if it has none.
    pub fn timelines(&self) -> String {
        if self.violations.is_empty() {
            return timeline::of(&self.schedule, &self.record.history, None) + "No violation.\n";
        }
        self.violations.keys().map(|&class| self.describe(class)).collect::<Vec<_>>().join("\n")
    }

    pub(super) fn describe(&self, class: Class) -> String {
        let known = class.known.map(|name| format!(" (known: {name})")).unwrap_or_default();
        let timeline =
            timeline::of(&self.schedule, &self.record.history, self.violations.get(&class));
        format!("{:?}{known}\n{timeline}{}\n", class.kind, self.command())
    }

    /// Returns the command that replays the schedule.
    pub(super) fn command(&self) -> String {
        format!("swim-sim search --replay '{}'", self.schedule)
    }
}
