//! Runs a schedule and judges it.

use std::collections::BTreeMap;
use std::time::Duration;

use super::judge::paths::Paths;
use super::judge::rejections::Rejections;
use super::judge::violation::{Kind, Violation};
use super::judge::{
    accuracy, closed_ports, completeness, deliveries, leader, leaves, replacements, revivals,
    standing,
};
use super::run::{self, Record};
use super::schedule::Schedule;
use super::timeline;

/// A schedule with its judgement.
#[derive(Debug, PartialEq)]
pub struct Outcome {
    pub(super) schedule: Schedule,
    pub(super) record: Record,
    /// The first violation of each kind.
    pub(super) violations: BTreeMap<Kind, Violation>,
    pub(super) delays: Vec<Duration>,
}

impl Outcome {
    /// Runs a schedule. Equal schedules have equal outcomes.
    pub fn of(schedule: Schedule) -> Self {
        let record = run::run(&schedule);
        let mut all = record.violations.clone();
        let history = &record.history;
        let rejections = Rejections::of(&schedule.cluster, history);
        all.extend(standing::judge(&Paths::new(&schedule), history, &rejections));
        let with_cuts = rejections.as_cuts(&schedule);
        let paths = Paths::new(&with_cuts);
        let reports = completeness::judge(&paths, history);
        all.extend(reports.violations);
        all.extend(accuracy::judge(&paths, history));
        all.extend(leaves::judge(&paths, history));
        all.extend(revivals::judge(&schedule.cluster, history));
        all.extend(replacements::judge(history));
        all.extend(leader::judge(&with_cuts, history));
        all.extend(closed_ports::judge(&with_cuts, history));
        all.extend(deliveries::judge(&paths, history));
        all.sort_by_key(|violation| violation.at);
        let mut violations = BTreeMap::new();
        for violation in all {
            violations.entry(violation.kind).or_insert(violation);
        }
        Self { schedule, record, violations, delays: reports.delays }
    }

    /// Returns true if there is no violation.
    pub fn is_clean(&self) -> bool {
        self.violations.is_empty()
    }

    /// Returns the timeline of the first violation of each kind, or of the run if it has none.
    pub fn timelines(&self) -> String {
        if self.violations.is_empty() {
            return timeline::of(&self.schedule, &self.record.history, None) + "No violation.\n";
        }
        self.violations.keys().map(|&kind| self.describe(kind)).collect::<Vec<_>>().join("\n")
    }

    pub(super) fn describe(&self, kind: Kind) -> String {
        let timeline =
            timeline::of(&self.schedule, &self.record.history, self.violations.get(&kind));
        format!("{kind:?}\n{timeline}{}\n", self.command())
    }

    /// Returns the command that replays the schedule.
    pub(super) fn command(&self) -> String {
        format!("swim-sim search --replay '{}'", self.schedule)
    }
}
