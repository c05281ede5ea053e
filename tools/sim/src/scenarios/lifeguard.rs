//! Scenarios `lifeguard` and `lifeguard-table`: the experiments of the Lifeguard paper (Dadgar,
//! Phillips, Currey 2018, section 5).
//!
//! False positives, latency and load are shares of plain SWIM's in the same runs. The paper's
//! shares of false positives stand beside them. Its times are real ones, and so are left out.

use std::time::Duration;

use super::anomalies::{Anomalies, AnomalyOutcome, DURATIONS, INTERVALS, SLOW};
use super::trial::{Trial, run_all};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Contender;
use crate::report::{Cell, Report, Table};
use crate::statistics::Sample;

pub(super) static LIFEGUARD: Scenario = Scenario {
    name: "lifeguard",
    about: "the Lifeguard paper's anomalies: false positives, latency and load relative to SWIM",
    min_nodes: 16,
    defaults: Defaults { nodes: &[128], seeds: 1, against: &["lifeguard"], seconds: 120 },
    quick: Defaults { nodes: &[32], seeds: 1, against: &[], seconds: 120 },
    flags: &[Flag::Nodes, Flag::Against, Flag::OnlyLong],
    run: |settings| report("lifeguard", settings),
};

pub(super) static LIFEGUARD_TABLE: Scenario = Scenario {
    name: "lifeguard-table",
    about: "the same for every configuration of the Lifeguard paper, next to its figures",
    min_nodes: 16,
    defaults: Defaults { nodes: &[128], seeds: 1, against: &CONFIGURATIONS, seconds: 120 },
    quick: Defaults { nodes: &[32], seeds: 1, against: &["lifeguard"], seconds: 120 },
    flags: &[Flag::Nodes, Flag::Against, Flag::OnlyLong],
    run: |settings| report("lifeguard-table", settings),
};

/// Contender that corresponds to plain SWIM in the paper.
const BASELINE: &str = "lifeguard-baseline";

const CONFIGURATIONS: [&str; 12] = [
    "lha-probe",
    "lha-suspicion",
    "buddy",
    "lifeguard",
    "lifeguard-a2b2",
    "lifeguard-a2b4",
    "lifeguard-a2b6",
    "lifeguard-a4b2",
    "lifeguard-a4b4",
    "lifeguard-a4b6",
    "lifeguard-a5b2",
    "lifeguard-a5b4",
];

/// Figures of the paper (tables IV and VII): FP and FP- in % of SWIM.
const PAPER: [(&str, [f64; 2]); 13] = [
    (BASELINE, [100.0, 100.0]),
    ("lha-probe", [67.72, 32.88]),
    ("lha-suspicion", [3.00, 6.71]),
    ("buddy", [94.08, 44.57]),
    ("lifeguard", [1.53, 1.89]),
    ("lifeguard-a2b2", [98.37, 31.15]),
    ("lifeguard-a2b4", [43.64, 22.47]),
    ("lifeguard-a2b6", [24.16, 13.65]),
    ("lifeguard-a4b2", [37.72, 20.29]),
    ("lifeguard-a4b4", [8.04, 9.50]),
    ("lifeguard-a4b6", [3.18, 4.83]),
    ("lifeguard-a5b2", [26.61, 15.38]),
    ("lifeguard-a5b4", [5.43, 5.05]),
];

/// Minimum length in ms of a long anomaly. Shorter ones cause hardly a false positive, and no
/// detection.
const LONG: u64 = 8_192;

/// Returns the cells of the experiment: number of slow members, length and pause of the anomalies.
/// Cells without a pause are the threshold experiment, which gives the latencies.
fn cells(settings: &Settings, nodes: u32) -> Vec<Anomalies> {
    let long = |duration: &u64| *duration >= LONG || !settings.only_long;
    let mut cells = Vec::new();
    for slow in some(settings, &SLOW).filter(|slow| 2 * slow <= nodes as usize) {
        for duration in some(settings, &DURATIONS).filter(long) {
            let cell = |interval| Anomalies {
                nodes,
                slow,
                duration: Duration::from_millis(duration),
                interval,
            };
            let intervals = some(settings, &INTERVALS).map(Duration::from_millis);
            cells.extend(intervals.map(|interval| cell(Some(interval))));
            cells.extend((duration >= LONG).then(|| cell(None)));
        }
    }
    cells
}

/// Returns all of the paper's values of a parameter, or a third of them for a quick run.
fn some<T: Copy>(settings: &Settings, values: &[T]) -> impl Iterator<Item = T> {
    let (skipped, step) = if settings.quick { (1, 3) } else { (0, 1) };
    values.iter().copied().skip(skipped).step_by(step)
}

/// All runs of one contender.
struct Runs {
    name: String,
    cells: Vec<(Anomalies, AnomalyOutcome)>,
}

impl Runs {
    fn interval_cells(&self) -> impl Iterator<Item = &(Anomalies, AnomalyOutcome)> {
        self.cells.iter().filter(|(cell, _)| cell.interval.is_some())
    }

    /// Sums a figure over the interval experiment, for one number of slow members or all.
    fn sum(&self, slow: Option<usize>, figure: impl Fn(&AnomalyOutcome) -> u64) -> f64 {
        let chosen =
            self.interval_cells().filter(|(cell, _)| slow.is_none_or(|slow| cell.slow == slow));
        chosen.map(|(_, outcome)| figure(outcome)).sum::<u64>() as f64
    }

    /// Returns the latencies of the threshold experiment.
    fn latencies(&self, figure: impl Fn(&AnomalyOutcome) -> &Vec<f64>) -> Sample {
        let once = self.cells.iter().filter(|(cell, _)| cell.interval.is_none());
        once.flat_map(|(_, outcome)| figure(outcome)).copied().collect()
    }

    fn paper(&self) -> [f64; 2] {
        let of = PAPER.iter().find(|(name, _)| *name == self.name);
        of.map_or([f64::NAN; 2], |(_, figures)| *figures)
    }
}

/// Runs the grid, for plain SWIM first.
fn run(label: &str, settings: &Settings, nodes: u32) -> Vec<Runs> {
    let others = settings.contenders_for(nodes).filter(|it| it.name != BASELINE);
    let contenders: Vec<_> = Contender::named(BASELINE, nodes).into_iter().chain(others).collect();
    let cells = cells(settings, nodes);
    let trial = |contender: &Contender, at: usize, cell: &Anomalies| Trial {
        salt: at as u64,
        ..Trial::new(nodes, contender.clone(), *cell)
    };
    let trials_of =
        |contender| cells.iter().enumerate().map(move |(at, cell)| trial(contender, at, cell));
    let trials: Vec<_> = contenders.iter().flat_map(trials_of).collect();
    let mut outcomes = run_all(settings, label, &trials).into_iter();
    let runs_of = |contender: &Contender| {
        let outcomes = outcomes.by_ref().take(cells.len());
        let with_cell = cells
            .iter()
            .zip(outcomes)
            .flat_map(|(cell, runs)| runs.into_iter().map(move |outcome| (*cell, outcome)));
        Runs { name: contender.name.clone(), cells: with_cell.collect() }
    };
    contenders.iter().map(runs_of).collect()
}

fn report(name: &str, settings: &Settings) -> Report {
    // The paper blocks single loops of an agent, and a whole node has only one.
    let settings = &settings.on_bare_engine();
    let mut report = Report::new(name, Vec::new());
    for &nodes in &settings.nodes {
        let all = run(name, settings, nodes);
        report.tables.push(blame(settings, nodes, &all));
        report.tables.push(latency(nodes, &all));
        report.tables.push(by_slow(nodes, &all));
    }
    report
}

fn false_deaths(outcome: &AnomalyOutcome) -> u64 {
    outcome.false_deaths
}

fn by_healthy(outcome: &AnomalyOutcome) -> u64 {
    outcome.false_deaths_by_healthy
}

fn messages(outcome: &AnomalyOutcome) -> u64 {
    outcome.traffic.datagrams + outcome.traffic.streams
}

fn blame(settings: &Settings, nodes: u32, all: &[Runs]) -> Table {
    let columns = [
        ("contender", ""),
        ("FP", ""),
        ("FP-", ""),
        ("FP", "% of SWIM"),
        ("FP-", "% of SWIM"),
        ("paper FP", "%"),
        ("paper FP-", "%"),
        ("messages", "% of SWIM"),
        ("bytes", "% of SWIM"),
        ("sent", "B/s/node"),
    ];
    let mut table =
        Table::new(format!("Lifeguard's grid, {nodes} nodes: false positives"), columns);
    let Some(swim) = all.first() else { return table };
    for runs in all {
        let share = |figure: fn(&AnomalyOutcome) -> u64| {
            100.0 * runs.sum(None, figure) / swim.sum(None, figure)
        };
        let [paper, paper_by_healthy] = runs.paper();
        let bytes = |outcome: &AnomalyOutcome| outcome.traffic.bytes();
        let seconds: f64 = runs.interval_cells().map(|(cell, _)| cell.length().as_secs_f64()).sum();
        table.row([
            runs.name.clone().into(),
            Cell::number(runs.sum(None, false_deaths), 0),
            Cell::number(runs.sum(None, by_healthy), 0),
            Cell::number(share(false_deaths), 2),
            Cell::number(share(by_healthy), 2),
            Cell::number(paper, 2),
            Cell::number(paper_by_healthy, 2),
            Cell::number(share(messages), 1),
            Cell::number(share(bytes), 1),
            Cell::number(runs.sum(None, bytes) / seconds / f64::from(nodes), 0),
        ]);
    }
    let runs = swim.interval_cells().count();
    table.note(format!(
        "FP: members outside the anomaly that were declared dead; FP-: those declared dead by \
         such members. {runs} runs of the interval experiment each, {}; SWIM is {BASELINE}, {:.1} FP \
         a run (the paper: 78.5).",
        settings.runs(),
        swim.sum(None, false_deaths) / runs as f64
    ));
    table
}

fn latency(nodes: u32, all: &[Runs]) -> Table {
    let columns = [
        ("contender", ""),
        ("detections", ""),
        ("first, median", "s"),
        ("first, 99 %", "s"),
        ("first, 99.9 %", "s"),
        ("all, median", "s"),
        ("all, 99 %", "s"),
        ("all, 99.9 %", "s"),
        ("first, median", "% of SWIM"),
        ("first, 99 %", "% of SWIM"),
    ];
    let mut table = Table::new(format!("Lifeguard's grid, {nodes} nodes: detection"), columns);
    let Some(swim) = all.first() else { return table };
    let swim = swim.latencies(|it| &it.first);
    for runs in all {
        let first = runs.latencies(|it| &it.first);
        let full = runs.latencies(|it| &it.everywhere);
        table.row([
            runs.name.clone().into(),
            Cell::count(first.len() as u64),
            Cell::number(first.median(), 2),
            Cell::number(first.percentile(99.0), 2),
            Cell::number(first.percentile(99.9), 2),
            Cell::number(full.median(), 2),
            Cell::number(full.percentile(99.0), 2),
            Cell::number(full.percentile(99.9), 2),
            Cell::number(100.0 * first.median() / swim.median(), 1),
            Cell::number(100.0 * first.percentile(99.0) / swim.percentile(99.0), 1),
        ]);
    }
    table.note(
        "From the start of one anomaly of 8 s or more until a slow member is declared dead by the \
         first healthy member and by all. Only detections before the end of the run count.",
    );
    table
}

/// Returns the numbers of slow members that were run.
fn numbers_of_slow(all: &[Runs]) -> Vec<usize> {
    let mut slow: Vec<_> =
        all.first().into_iter().flat_map(|runs| &runs.cells).map(|(cell, _)| cell.slow).collect();
    slow.dedup();
    slow
}

fn by_slow(nodes: u32, all: &[Runs]) -> Table {
    let kinds = |runs: &Runs| ["FP", "FP-"].map(|kind| (format!("{kind} {}", runs.name), ""));
    let first = [("C".to_owned(), "")];
    let columns = first.into_iter().chain(all.iter().flat_map(kinds));
    let mut table =
        Table::new(format!("Lifeguard's grid, {nodes} nodes: by slow members"), columns);
    for slow in numbers_of_slow(all) {
        let sums = |runs: &Runs| {
            let sum = |figure: fn(&AnomalyOutcome) -> u64| runs.sum(Some(slow), figure);
            [Cell::number(sum(false_deaths), 0), Cell::number(sum(by_healthy), 0)]
        };
        table.row([Cell::count(slow as u64)].into_iter().chain(all.iter().flat_map(sums)));
    }
    table
}
