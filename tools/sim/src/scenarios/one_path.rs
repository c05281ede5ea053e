//! Scenario `one-path`: a split after which only one pair of members has a path.

use std::time::Duration;

use swim_core::MemberState;
use swim_core::engine::MemberIdx;

use super::trial::{Trial, or_never, run_all, sample};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::Node;
use crate::oracle::Oracle;
use crate::report::{Cell, Report, Table};
use crate::world::World;

pub(super) static ONE_PATH: Scenario = Scenario {
    name: "one-path",
    about: "a split ends for only one pair of members: time until these two find each other",
    min_nodes: 4,
    defaults: Defaults { nodes: &[100, 1_000], seeds: 10, against: &[], seconds: 1 },
    quick: Defaults { nodes: &[16], seeds: 2, against: &[], seconds: 1 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss],
    run: one_path,
};

const WARM_UP: Duration = Duration::from_secs(20);
/// Long enough for all verdicts, and for the backoff of reconnects to reach its limit.
const SPLIT: Duration = Duration::from_secs(120);
const LIMIT: Duration = Duration::from_secs(3_600);
/// Maximum cluster size for a split into halves, which takes long to simulate.
const MAX_FOR_HALVES: u32 = 300;

/// The first hosts are cut off from the rest. Then the first one and the last one get a path.
#[derive(Debug, Clone)]
pub struct OnePath {
    /// Number of nodes.
    pub nodes: u32,
    /// Number of hosts on the first side.
    pub cut_off: u32,
    /// Network within each side.
    pub network: Network,
}

impl Experiment for OnePath {
    /// Seconds until the two members list each other as Alive.
    type Outcome = Option<f64>;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> Option<f64> {
        let mut world = World::new(seed, self.network.clone(), make, Oracle::default());
        world.add_converged(self.nodes);
        world.run_for(WARM_UP);
        world.network.split((0..self.nodes).map(|host| u16::from(host < self.cut_off)).collect());
        // The path can open at any time between two attempts.
        let length = SPLIT.mul_f64(1.0 + world.rng().unit());
        world.run_for(length);
        world.network.heal();
        let pair = (MemberIdx(0), MemberIdx(self.nodes - 1));
        for one in (0..self.cut_off).map(MemberIdx) {
            for other in (self.cut_off..self.nodes).map(MemberIdx).filter(|it| (one, *it) != pair) {
                world.network.cut(one, other);
                world.network.cut(other, one);
            }
        }
        let healed = world.run_until_holds(LIMIT, Duration::from_millis(100), |world| {
            let lists = |at, of| world.node(at).and_then(|it| it.state(of));
            [lists(pair.0, pair.1), lists(pair.1, pair.0)] == [Some(MemberState::Alive); 2]
        });
        healed.map(|it| it.as_secs_f64())
    }
}

fn one_path(settings: &Settings) -> Report {
    let mut trials = Vec::new();
    for (nodes, contender) in settings.clusters() {
        let halves = (5..=MAX_FOR_HALVES).contains(&nodes).then_some(nodes / 2);
        for cut_off in [2].into_iter().chain(halves) {
            let experiment = OnePath { nodes, cut_off, network: settings.network() };
            trials.push(Trial::new(nodes, contender.clone(), experiment));
        }
    }
    let columns =
        [("nodes", ""), ("contender", ""), ("cut off", ""), ("median", "s"), ("slowest", "s")];
    let mut table = Table::new("Time until the one pair with a path is alive", columns);
    for (trial, runs) in trials.iter().zip(run_all(settings, "one-path", &trials)) {
        let seconds = sample(&runs, |it| or_never(*it));
        table.row([
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            Cell::count(trial.experiment.cut_off.into()),
            Cell::number(seconds.median(), 0),
            Cell::number(seconds.max(), 0),
        ]);
    }
    settings.note_conditions(&mut table);
    Report::new("one-path", vec![table])
}
