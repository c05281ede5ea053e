//! Scenarios `steady` and `loss`: traffic and false positives of an idle cluster, with more and
//! more packet loss.

use std::time::Duration;

use swim_core::engine::MemberIdx;

use super::trial::{Trial, mean, run_all, total};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::{Network, Streams};
use crate::node::Node;
use crate::oracle::{Oracle, incidents};
use crate::report::{Cell, Report, Table};
use crate::world::{Traffic, World};

pub(super) static STEADY: Scenario = Scenario {
    name: "steady",
    about: "idle cluster without loss: datagrams and bytes per node and second",
    min_nodes: 2,
    defaults: Defaults {
        nodes: &[32, 100, 320, 1_000, 3_200, 10_000],
        seeds: 3,
        against: &[],
        seconds: 60,
    },
    quick: Defaults { nodes: &[10, 32], seeds: 2, against: &[], seconds: 20 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Length, Flag::Profile],
    run: steady,
};

pub(super) static LOSS: Scenario = Scenario {
    name: "loss",
    about: "0 to 30 % packet loss: false positives and traffic",
    min_nodes: 2,
    defaults: Defaults {
        nodes: &[100],
        seeds: 5,
        against: &["memberlist", "foca-5s"],
        seconds: 600,
    },
    quick: Defaults { nodes: &[16], seeds: 2, against: &[], seconds: 20 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Length, Flag::Profile],
    run: loss,
};

/// Idle cluster in a network.
#[derive(Debug, Clone)]
pub struct Loss {
    /// Number of nodes.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Length of the measurement.
    pub length: Duration,
}

/// Outcome of one run.
#[derive(Debug, Clone, Default)]
pub struct LossOutcome {
    /// Deaths declared, all of them of live members.
    pub false_deaths: u64,
    /// Members that became suspect, counted once for each view.
    pub suspicions: u64,
    /// The deaths, each counted once however many views had it.
    pub death_incidents: u64,
    /// The suspicions, counted in the same way.
    pub suspicion_incidents: u64,
    /// Traffic of the run.
    pub traffic: Traffic,
    /// Length of the run times the number of nodes, in seconds.
    pub node_seconds: f64,
}

impl LossOutcome {
    /// Returns the bytes per node and second, headers included.
    pub fn bytes(&self) -> f64 {
        #[expect(clippy::cast_precision_loss, reason = "bytes per second")]
        let bytes = self.traffic.bytes() as f64;
        bytes / self.node_seconds
    }

    /// Returns the datagrams per node and second.
    pub fn datagrams(&self) -> f64 {
        #[expect(clippy::cast_precision_loss, reason = "datagrams per second")]
        let datagrams = self.traffic.datagrams as f64;
        datagrams / self.node_seconds
    }
}

impl Experiment for Loss {
    type Outcome = LossOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> LossOutcome {
        let mut world = World::new(seed, self.network.clone(), make, Oracle::default());
        world.add_converged(self.nodes);
        world.run_for(Duration::from_secs(20));
        world.observer.clear();
        let before = world.traffic();
        world.run_for(self.length);
        LossOutcome {
            false_deaths: world.observer.false_deaths().count() as u64,
            suspicions: world.observer.suspicions,
            death_incidents: incidents(world.observer.false_deaths()),
            suspicion_incidents: world.observer.suspicion_incidents(),
            traffic: world.traffic() - before,
            node_seconds: f64::from(self.nodes) * self.length.as_secs_f64(),
        }
    }
}

/// Loss rates of the `loss` scenario.
const LOSSES: [f64; 6] = [0.0, 0.01, 0.05, 0.1, 0.2, 0.3];

/// Combines every network with every cluster. Trials of one cluster are adjacent.
fn trials(settings: &Settings, networks: &[Network]) -> Vec<Trial<Loss>> {
    let length = settings.length;
    let clusters = settings.clusters();
    let with_networks = clusters.flat_map(|(nodes, contender)| {
        networks.iter().map(move |network| {
            Trial::new(nodes, contender.clone(), Loss { nodes, network: network.clone(), length })
        })
    });
    with_networks.collect()
}

fn steady(settings: &Settings) -> Report {
    let trials = trials(settings, &[settings.network()]);
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("datagrams", "1/s/node"),
        ("sent", "B/s/node"),
        ("of it by stream", "B/s/node"),
        ("suspicions", ""),
    ];
    let mut table = Table::new("Traffic of an idle cluster", columns);
    for (trial, runs) in trials.iter().zip(run_all(settings, "steady", &trials)) {
        let by_stream = |it: &LossOutcome| {
            (it.traffic.stream_bytes + it.traffic.stream_headers) as f64 / it.node_seconds
        };
        table.row([
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            mean(&runs, 3, |it| it.datagrams()),
            mean(&runs, 1, |it| it.bytes()),
            mean(&runs, 1, by_stream),
            trial.suspicions(total(&runs, |it| it.suspicions)),
        ]);
    }
    table.note(format!(
        "{}; {} s after 20 s of warm-up; IP, UDP and TCP headers included; profile {}.",
        settings.runs(),
        settings.length.as_secs_f64(),
        settings.profile.name()
    ));
    Report::new("steady", vec![table])
}

fn loss(settings: &Settings) -> Report {
    let losses = settings.loss.map_or(LOSSES.to_vec(), |loss| vec![loss]);
    let network = |loss: &f64| {
        let mut network = settings.network();
        network.loss = *loss;
        network.streams = Streams::OneShot;
        network
    };
    let networks: Vec<_> = losses.iter().map(network).collect();
    let trials = trials(settings, &networks);
    let outcomes = run_all(settings, "loss", &trials);
    let columns = [
        ("loss", "%"),
        ("nodes", ""),
        ("contender", ""),
        ("live declared dead", ""),
        ("false deaths", "incidents"),
        ("suspicions", ""),
        ("false suspicions", "incidents"),
        ("datagrams", "1/s/node"),
        ("sent", "B/s/node"),
    ];
    let mut table = Table::new("Uniform loss", columns);
    for (trial, runs) in trials.iter().zip(&outcomes) {
        table.row([
            Cell::number(100.0 * trial.experiment.network.loss, 0),
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            mean(runs, 1, |it| it.false_deaths as f64),
            mean(runs, 1, |it| it.death_incidents as f64),
            trial.suspicions(mean(runs, 0, |it| it.suspicions as f64)),
            trial.suspicions(mean(runs, 0, |it| it.suspicion_incidents as f64)),
            mean(runs, 2, |it| it.datagrams()),
            mean(runs, 0, |it| it.bytes()),
        ]);
    }
    note_conditions(&mut table, settings);
    table.note(
        "Datagrams are lost independently, a stream with its first packet: harsher than TCP.",
    );
    Report::new("loss", vec![table])
}

fn note_conditions(table: &mut Table, settings: &Settings) {
    table.note(format!(
        "{}; {} s after 20 s of warm-up; profile {}. Each observer that suspects or declares dead \
         counts, but an incident counts once; all members are up. Bytes include headers.",
        settings.runs(),
        settings.length.as_secs_f64(),
        settings.profile.name()
    ));
}
