//! Adds up the outcomes of a search.

use std::collections::BTreeMap;
use std::time::Duration;

use swim_core::Time;

use super::judge::accuracy::have_short_faults_killed;
use super::judge::violation::Kind;
use super::outcome::Outcome;
use super::run::Peak;
use super::schedule::Schedule;
use crate::report::{Cell, Report, Table};

/// Size from which a cluster counts as large.
const LARGE: u32 = 30;
/// Number of seeds that are shown for each kind of violations.
const SHOWN_SEEDS: usize = 5;

/// A schedule with a violation.
#[derive(Debug)]
pub(super) struct Finding {
    pub(super) packets: u64,
    pub(super) seed: u64,
    pub(super) schedule: Schedule,
}

#[derive(Debug, Default)]
pub(super) struct Summary {
    schedules: u64,
    large: u64,
    added_up: u64,
    simulated: Duration,
    packets: u64,
    pub(super) findings: BTreeMap<Kind, Vec<Finding>>,
    /// Number of reports for each delay, in tenths of a second.
    delays: BTreeMap<u128, u64>,
    peaks: BTreeMap<&'static str, Peak>,
}

impl Summary {
    pub(super) fn add(&mut self, outcome: &Outcome) {
        let (seed, packets) = (outcome.schedule.cluster.seed, outcome.record.packets);
        self.schedules += 1;
        self.large += u64::from(outcome.schedule.members() >= LARGE);
        self.added_up +=
            u64::from(have_short_faults_killed(&outcome.schedule, &outcome.record.history));
        self.simulated += outcome.record.history.end.since(Time::ZERO);
        self.packets += packets;
        for &kind in outcome.violations.keys() {
            let finding = Finding { packets, seed, schedule: outcome.schedule.clone() };
            self.findings.entry(kind).or_default().push(finding);
        }
        for delay in &outcome.delays {
            *self.delays.entry(delay.as_millis().div_ceil(100)).or_default() += 1;
        }
        for peak in &outcome.record.peaks {
            let highest = self.peaks.entry(peak.table).or_insert(*peak);
            *highest = std::cmp::max_by_key(*highest, *peak, |it| (it.entries, it.limit));
        }
    }

    pub(super) fn report(&self) -> Report {
        Report::new("search", vec![self.unfilled_tables(), self.totals(), self.violations()])
    }

    fn totals(&self) -> Table {
        let large = format!("with {LARGE} members or more");
        let columns = [
            ("schedules", ""),
            (large.as_str(), ""),
            ("simulated", "h"),
            ("packets", ""),
            ("median delay", "s"),
            ("99 %", "s"),
            ("added up", ""),
        ];
        let mut table = Table::new("Search", columns);
        table.row([
            Cell::count(self.schedules),
            Cell::count(self.large),
            Cell::number(self.simulated.as_secs_f64() / 3_600.0, 1),
            Cell::count(self.packets),
            self.delay(50),
            self.delay(99),
            Cell::count(self.added_up),
        ]);
        table.note("Delay: an untouched member reports a silent host this long after the pause.");
        table.note("Added up: schedules in which only short faults together have caused a death.");
        table
    }

    fn delay(&self, percentile: u64) -> Cell {
        let mut missing = (self.delays.values().sum::<u64>() * percentile).div_ceil(100);
        for (&tenths, &reports) in &self.delays {
            if reports >= missing {
                return Cell::number(tenths as f64 / 10.0, 1);
            }
            missing -= reports;
        }
        Cell::Missing
    }

    fn violations(&self) -> Table {
        let columns = [("violation", ""), ("schedules", ""), ("first seeds", "")];
        let mut table = Table::new("Violations", columns);
        for (kind, findings) in &self.findings {
            let mut seeds: Vec<_> = findings.iter().map(|it| it.seed).collect();
            seeds.sort_unstable();
            let seeds: Vec<_> = seeds.iter().take(SHOWN_SEEDS).map(u64::to_string).collect();
            table.row([
                format!("{kind:?}").into(),
                Cell::count(findings.len() as u64),
                seeds.join(" ").into(),
            ]);
        }
        table
    }

    fn unfilled_tables(&self) -> Table {
        let columns = [("table", ""), ("most seen", ""), ("limit", "")];
        let mut table = Table::new("Bounded tables that no schedule has filled", columns);
        for peak in self.peaks.values().filter(|peak| peak.entries < peak.limit) {
            let [entries, limit] = [peak.entries, peak.limit].map(|it| Cell::count(it as u64));
            table.row([peak.table.into(), entries, limit]);
        }
        let filled = self.peaks.len() - table.rows.len();
        table.note(format!(
            "{filled} others were full. Tables are sampled, so a short peak can be missed."
        ));
        table
    }
}
