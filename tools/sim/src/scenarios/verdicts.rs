//! Scenario `verdicts`: deaths that are reported in pauses, crashes and partial outages.

use std::time::Duration;

use super::trial::{Trial, or_never, run_all, sample, total};
use super::{Defaults, Flag, Scenario, Settings};
use crate::experiments::{Disturbance, Verdicts};
use crate::report::{Cell, Report, Table};

pub(super) static VERDICTS: Scenario = Scenario {
    name: "verdicts",
    about: "verdicts and false deaths in pauses, crashes, bridged groups and mass failures",
    min_nodes: 2,
    defaults: Defaults { nodes: &[2, 5, 12, 100, 300], seeds: 10, against: &[], seconds: 1 },
    quick: Defaults { nodes: &[12], seeds: 2, against: &[], seconds: 1 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss],
    run: verdicts,
};

/// Maximum cluster size for disturbances of many members, which take long to simulate.
const MAX_FOR_GROUPS: u32 = 300;

fn disturbances(nodes: u32) -> Vec<(&'static str, Disturbance)> {
    let seconds = Duration::from_secs;
    let mut all = vec![
        ("one pauses for 5 s", Disturbance::Pause(seconds(5))),
        ("one is cut off for 5 s", Disturbance::Silence(seconds(5))),
        ("one process crashes", Disturbance::Crash(1)),
        ("one host falls silent", Disturbance::HostFailure(1)),
    ];
    if (12..=MAX_FOR_GROUPS).contains(&nodes) {
        all.extend([
            ("two groups and a bridge", Disturbance::Bridge { is_one_way: false }),
            ("the same, one way", Disturbance::Bridge { is_one_way: true }),
            ("a third is cut off for 5 s", Disturbance::ThirdCutOff(seconds(5))),
            ("a third is cut off for 8 s", Disturbance::ThirdCutOff(seconds(8))),
            ("three quarters crash", Disturbance::Crash(nodes * 3 / 4)),
            ("half of the hosts fall silent", Disturbance::HostFailure(nodes / 2)),
            ("nine tenths fall silent", Disturbance::HostFailure(nodes * 9 / 10)),
        ]);
    }
    all
}

fn verdicts(settings: &Settings) -> Report {
    let (mut names, mut trials) = (Vec::new(), Vec::new());
    for (nodes, contender) in settings.clusters() {
        for (name, disturbance) in disturbances(nodes) {
            let experiment = Verdicts { nodes, network: settings.network(), disturbance };
            names.push(name);
            trials.push(Trial::new(nodes, contender.clone(), experiment));
        }
    }
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("disturbance", ""),
        ("all know, median", "s"),
        ("slowest run", "s"),
        ("running members reported dead", ""),
        ("by one that reached them", ""),
        ("twice by the same", ""),
    ];
    let mut table = Table::new("Verdicts", columns);
    let outcomes = run_all(settings, "verdicts", &trials);
    for ((trial, name), runs) in trials.iter().zip(names).zip(&outcomes) {
        let times = sample(runs, |it| or_never(it.all_know));
        let [median, slowest] = match trial.experiment.disturbance {
            Disturbance::Crash(_) | Disturbance::HostFailure(_) => {
                [times.percentile(50.0), times.max()].map(|time| Cell::number(time, 2))
            }
            _ => [Cell::Missing, Cell::Missing],
        };
        table.row([
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            name.into(),
            median,
            slowest,
            total(runs, |it| it.false_deaths),
            total(runs, |it| it.within_reach),
            total(runs, |it| it.repeated),
        ]);
    }
    table.note(format!("Reports are summed over all members and {}.", settings.runs()));
    Report { tables: vec![table], ..Report::new("verdicts") }
}
