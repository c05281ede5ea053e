//! Scenario `reconnection`: the cost of the return from an outage that counts as an absence.

use std::time::Duration;

use swim_core::MemberState;
use swim_core::engine::MemberIdx;

use super::trial::{Trial, mean, or_never, run_all, sample};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::Node;
use crate::oracle::Oracle;
use crate::report::{Cell, Report, Table};
use crate::world::World;

pub(super) static RECONNECTION: Scenario = Scenario {
    name: "reconnection",
    about: "one host or all hosts lose the network for two minutes: time and bytes of the return",
    min_nodes: 4,
    defaults: Defaults { nodes: &[100, 1_000], seeds: 3, against: &[], seconds: 120 },
    quick: Defaults { nodes: &[16], seeds: 2, against: &[], seconds: 60 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Length, Flag::Profile],
    run: reconnection,
};

/// The first hosts reach nobody for a while.
#[derive(Debug, Clone)]
struct Reconnection {
    nodes: u32,
    cut_off: u32,
    network: Network,
    length: Duration,
}

#[derive(Debug, Clone, Copy, Default)]
struct Outcome {
    /// Seconds from the end of the outage until all members were Alive in all views.
    healed: Option<f64>,
    /// Bytes sent per node in the [`WINDOW`], headers included.
    bytes: f64,
    /// Deaths declared in that time.
    deaths: usize,
}

const WARM_UP: Duration = Duration::from_secs(20);
/// Time after the outage in which traffic counts.
const WINDOW: Duration = Duration::from_secs(60);

impl Experiment for Reconnection {
    type Outcome = Outcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> Outcome {
        let mut world = World::new(seed, self.network.clone(), make, Oracle::default());
        world.add_converged(self.nodes);
        world.run_for(WARM_UP);
        let group = |host: u32| u16::try_from(host.min(self.cut_off)).unwrap_or(u16::MAX);
        world.network.split((0..self.nodes).map(group).collect());
        world.run_for(self.length);
        world.observer.clear();
        world.network.heal();
        let (before, end) = (world.traffic(), world.now() + WINDOW);
        let lists_all = |node: &N| {
            (0..self.nodes).all(|it| node.state(MemberIdx(it)) == Some(MemberState::Alive))
        };
        let healed = world.run_until_holds(WINDOW, Duration::from_millis(100), |world| {
            world.running().all(|(_, node)| lists_all(node))
        });
        world.run_for(end.since(world.now()));
        Outcome {
            healed: healed.map(|it| it.as_secs_f64()),
            bytes: (world.traffic() - before).bytes() as f64 / f64::from(self.nodes),
            deaths: world.observer.deaths.len(),
        }
    }
}

fn reconnection(settings: &Settings) -> Report {
    let mut trials = Vec::new();
    for (nodes, contender) in settings.clusters() {
        for cut_off in [1, nodes] {
            let (network, length) = (settings.network(), settings.length);
            let experiment = Reconnection { nodes, cut_off, network, length };
            trials.push(Trial::new(nodes, contender.clone(), experiment));
        }
    }
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("cut off", ""),
        ("all alive, median", "s"),
        ("sent in a minute", "kB/node"),
        ("deaths afterwards", ""),
    ];
    let mut table = Table::new("The end of an outage", columns);
    for (trial, runs) in trials.iter().zip(run_all(settings, "reconnection", &trials)) {
        table.row([
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            Cell::count(trial.experiment.cut_off.into()),
            Cell::number(sample(&runs, |it| or_never(it.healed)).median(), 1),
            mean(&runs, 1, |it| it.bytes / 1e3),
            mean(&runs, 1, |it| it.deaths as f64),
        ]);
    }
    settings.note_conditions(&mut table);
    table.note(format!("The outage lasts {} s.", settings.length.as_secs_f64()));
    Report::new("reconnection", vec![table])
}
