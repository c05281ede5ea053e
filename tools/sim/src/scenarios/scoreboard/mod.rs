//! Scenario `scoreboard`: every figure that the simulator is there to improve, next to its goal.
//!
//! Figures of other implementations are measured in the same run (`--against`), or cited from a
//! paper.

mod detection;
mod membership;
mod traffic;

use super::trial::{Trial, run_all};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::{Contender, ENGINE, Experiment};
use crate::network::Network;
use crate::report::{Cell, Report, Table};
use crate::statistics::Sample;

pub(super) static SCOREBOARD: Scenario = Scenario {
    name: "scoreboard",
    about: "every figure next to its goal and the papers; --nodes limits the cluster size",
    min_nodes: 16,
    defaults: Defaults { nodes: &[10_000], seeds: 3, against: &[], seconds: 600 },
    quick: Defaults { nodes: &[1_000], seeds: 1, against: &[], seconds: 60 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Length, Flag::OnlyLong],
    run: scoreboard,
};

/// Factor for the number of seeds of cheap experiments.
const OFTEN: u64 = 10;

/// Goal for a figure.
#[derive(Debug, Clone, Copy)]
enum Goal {
    AtMost(f64),
    AtLeast(f64),
}

impl Goal {
    fn is_met_by(self, figure: f64) -> bool {
        match self {
            Self::AtMost(most) => figure <= most,
            Self::AtLeast(least) => figure >= least,
        }
    }

    fn text(self, decimals: usize) -> String {
        let (sign, value) = match self {
            Self::AtMost(most) => ("≤", most),
            Self::AtLeast(least) => ("≥", least),
        };
        if value == 0.0 {
            "0".to_owned()
        } else {
            format!("{sign} {}", Cell::number(value, decimals).text())
        }
    }
}

/// The papers that rows cite.
const PAPERS: &str = "Lifeguard: Dadgar, Phillips and Currey 2018, tables IV to VI. Rapid: Suresh et \
                      al. 2018, read from the figures of section 7. Both measured real processes.";

/// End of the rows in which `swim` is not a whole node.
const ON_ENGINE: &str = "(bare engine)";

/// One figure of the scoreboard.
struct Row {
    /// Experiment that gives the figure.
    experiment: String,
    /// Name of the figure, with its unit.
    figure: &'static str,
    /// The figure of a paper, with the name of the paper; empty if none has it.
    published: &'static str,
    goal: Goal,
    decimals: usize,
    /// Results by contender; empty where the contender was not run.
    ours: Vec<Sample>,
}

/// Rows so far, and the settings for more.
struct Board<'a> {
    settings: &'a Settings,
    rows: Vec<Row>,
}

/// Outcomes of one experiment by contender; empty where the contender was not run.
type Outcomes<E> = Vec<Vec<<E as Experiment>::Outcome>>;

impl Board<'_> {
    /// Returns `n`, or the largest cluster size allowed if that is smaller.
    fn nodes(&self, n: u32) -> u32 {
        n.min(self.most())
    }

    /// Returns the same, or `None` if the result is not above `than`, for which a row exists
    /// already.
    fn more_nodes(&self, n: u32, than: u32) -> Option<u32> {
        Some(self.nodes(n)).filter(|nodes| *nodes > than)
    }

    fn most(&self) -> u32 {
        self.settings.nodes.iter().copied().max().unwrap_or(u32::MAX)
    }

    /// Returns the network of all rows: by default 1 ms one way, no loss.
    fn network(&self) -> Network {
        self.settings.network()
    }

    /// Runs an experiment with every contender.
    fn run<E: Experiment + Clone>(&self, label: &str, nodes: u32, what: &E) -> Outcomes<E> {
        self.run_with(self.settings, label, nodes, what)
    }

    /// Runs a cheap experiment, with more seeds.
    fn run_often<E: Experiment + Clone>(&self, label: &str, nodes: u32, what: &E) -> Outcomes<E> {
        let mut settings = self.settings.clone();
        let count = settings.seeds.end - settings.seeds.start;
        settings.seeds.end = settings.seeds.start.saturating_add(OFTEN * count);
        self.run_with(&settings, label, nodes, what)
    }

    /// Returns the settings with the bare engine in the column of `swim`.
    fn settings_on_engine(&self) -> Settings {
        let mut settings = self.settings.clone();
        settings.contenders[0] = ENGINE.to_owned();
        settings
    }

    fn run_on_engine<E: Experiment + Clone>(
        &self,
        label: &str,
        nodes: u32,
        what: &E,
    ) -> Outcomes<E> {
        self.run_with(&self.settings_on_engine(), label, nodes, what)
    }

    fn run_with<E: Experiment + Clone>(
        &self,
        settings: &Settings,
        label: &str,
        nodes: u32,
        what: &E,
    ) -> Outcomes<E> {
        let contenders: Vec<Contender> =
            settings.contenders.iter().filter_map(|it| Contender::named(it, nodes)).collect();
        let feasible = contenders.iter().filter(|it| it.is_feasible(nodes));
        let trials: Vec<_> =
            feasible.map(|contender| Trial::new(nodes, contender.clone(), what.clone())).collect();
        let mut outcomes = run_all(settings, label, &trials).into_iter();
        let outcomes_of = |it: &Contender| {
            it.is_feasible(nodes).then(|| outcomes.next()).flatten().unwrap_or_default()
        };
        contenders.iter().map(outcomes_of).collect()
    }

    /// Adds a figure, with its value in every run of every contender.
    fn add<O>(
        &mut self,
        (experiment, figure): (&str, &'static str),
        (goal, decimals): (Goal, usize),
        outcomes: &[Vec<O>],
        value: impl Fn(&O) -> f64,
    ) {
        let ours = outcomes.iter().map(|runs| super::trial::sample(runs, &value)).collect();
        self.add_samples((experiment, figure), (goal, decimals), ours);
    }

    fn add_samples(
        &mut self,
        (experiment, figure): (&str, &'static str),
        (goal, decimals): (Goal, usize),
        ours: Vec<Sample>,
    ) {
        let experiment = experiment.to_owned();
        self.rows.push(Row { experiment, figure, published: "", goal, decimals, ours });
    }

    /// Adds the figure of a paper to the last row.
    fn cite(&mut self, published: &'static str) {
        self.rows.last_mut().expect("a row was added before").published = published;
    }
}

fn scoreboard(settings: &Settings) -> Report {
    let mut board = Board { settings, rows: Vec::new() };
    detection::rows(&mut board);
    traffic::rows(&mut board);
    membership::rows(&mut board);
    traffic::speed_rows(&mut board);
    let first = ["experiment", "figure", "in a paper", "goal"].map(str::to_owned);
    let columns = first.into_iter().chain(settings.contenders.iter().cloned());
    let columns = columns.chain(["goal met".to_owned()]).map(|heading| (heading, ""));
    let mut table = Table::new("Scoreboard", columns);
    let mut met = 0;
    for row in &board.rows {
        let is_met = row.ours.first().is_some_and(|ours| row.goal.is_met_by(ours.mean()));
        met += usize::from(is_met);
        let first = [
            row.experiment.clone().into(),
            row.figure.into(),
            row.published.into(),
            row.goal.text(row.decimals).into(),
        ];
        let ours = row.ours.iter().map(|ours| figure(ours, row.decimals));
        let last = [if is_met { "yes" } else { "no" }.into()];
        table.row(first.into_iter().chain(ours).chain(last));
    }
    table.note(format!(
        "{}, {OFTEN} times as many for a silent host and a join; means with their 95 % confidence \
         interval; ∞: not reached in at least one run. swim meets {met} of {} goals.",
        settings.runs(),
        board.rows.len()
    ));
    table.note(format!("swim runs as whole nodes, except in rows that end with \"{ON_ENGINE}\"."));
    table.note(PAPERS);
    Report { tables: vec![table], ..Report::new("scoreboard") }
}

/// Formats a figure. A single value has no interval: it is a percentile of many values, or the only
/// run.
fn figure(ours: &Sample, decimals: usize) -> Cell {
    if ours.len() == 1 {
        Cell::number(ours.mean(), decimals)
    } else {
        Cell::interval(ours, decimals)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn goal_is_met_at_its_bound() {
        assert!(Goal::AtMost(2.0).is_met_by(2.0) && !Goal::AtMost(2.0).is_met_by(f64::INFINITY));
        assert!(Goal::AtLeast(2.0).is_met_by(2.0) && !Goal::AtLeast(2.0).is_met_by(1.9));
        assert!(!Goal::AtMost(2.0).is_met_by(f64::NAN));
        assert_eq!(Goal::AtMost(1_200.0).text(0), "≤ 1,200");
        assert_eq!(Goal::AtMost(0.0).text(0), "0");
    }
}
