//! Scenario `leadership`: the time without a leader and with two, under random faults.

use super::trial::{Trial, run_all};
use super::{Defaults, Flag, Scenario, Settings};
use crate::experiments::{Leadership, LeadershipOutcome, Outage};
use crate::report::{Cell, Report, Table};
use crate::statistics::Sample;

pub(super) static LEADERSHIP: Scenario = Scenario {
    name: "leadership",
    about: "random partitions, pauses and restarts: the time without a leader, and with two",
    min_nodes: 3,
    defaults: Defaults { nodes: &[5, 100], seeds: 5, against: &[], seconds: 1 },
    quick: Defaults { nodes: &[5], seeds: 1, against: &[], seconds: 1 },
    flags: &[Flag::Nodes, Flag::Loss],
    run: leadership,
};

/// Faults in each run.
const FAULTS: u32 = 10;
const KINDS: [(&str, Outage, bool); 6] = [
    ("followers are cut off", Outage::Partition, false),
    ("a follower pauses", Outage::Pause, false),
    ("a follower restarts", Outage::Restart, false),
    ("the leader's side is cut off", Outage::Partition, true),
    ("the leader pauses", Outage::Pause, true),
    ("the leader restarts", Outage::Restart, true),
];

fn leadership(settings: &Settings) -> Report {
    let (mut names, mut trials) = (Vec::new(), Vec::new());
    for (nodes, contender) in settings.clusters() {
        for (name, outage, hits_leader) in KINDS {
            let network = settings.network();
            let experiment = Leadership { nodes, network, outage, hits_leader, faults: FAULTS };
            names.push(name);
            trials.push(Trial::new(nodes, contender.clone(), experiment));
        }
    }
    let columns = [
        ("nodes", ""),
        ("fault", ""),
        ("no leader", "s"),
        ("longest", "s"),
        ("two leaders", "s"),
        ("longest", "s"),
        ("verdict to successor, longest", "s"),
    ];
    let mut table = Table::new("The lead under faults", columns);
    let outcomes = run_all(settings, "leadership", &trials);
    for ((trial, name), runs) in trials.iter().zip(names).zip(&outcomes) {
        let all = |times: fn(&LeadershipOutcome) -> &Vec<f64>| -> Sample {
            runs.iter().flat_map(times).copied().collect()
        };
        let (without, with_two) = (all(|it| &it.without), all(|it| &it.with_two));
        let figures = [without.mean(), without.max(), with_two.mean(), with_two.max()];
        let after_verdict = match trial.experiment.hits_leader {
            true => Cell::number(all(|it| &it.after_verdict).max(), 2),
            false => Cell::Missing,
        };
        let first = [Cell::count(trial.nodes.into()), name.into()];
        table.row(
            first.into_iter().chain(figures.map(|it| Cell::number(it, 2))).chain([after_verdict]),
        );
    }
    table.note(format!(
        "Means for one fault of 1 to 20 s; {FAULTS} faults in each of {}. A leader must be live \
         for 10 s.",
        settings.runs()
    ));
    Report { tables: vec![table], ..Report::new("leadership") }
}
