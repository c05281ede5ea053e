//! Scenario `convergence`: dissemination time by the size of the cluster.

use std::time::Duration;

use swim_core::engine::MemberIdx;

use super::trial::{Trial, mean, or_never, run_all};
use super::views::{Kind, UpdateReach};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::{Experiment, MAX_WHOLE_NODES};
use crate::network::Network;
use crate::node::Node;
use crate::report::{Cell, Report, Table};
use crate::world::World;

pub(super) static CONVERGENCE: Scenario = Scenario {
    name: "convergence",
    about: "time until all know of a join or a leave, by cluster size",
    min_nodes: 3,
    defaults: Defaults {
        nodes: &[10, 32, 100, 320, 1_000, 3_200, 10_000],
        seeds: 5,
        against: &[],
        seconds: 60,
    },
    quick: Defaults { nodes: &[8, 16, 32], seeds: 2, against: &[], seconds: 30 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Length, Flag::Profile],
    run: convergence,
};

/// Join and then a leave in an idle cluster.
#[derive(Debug, Clone)]
pub struct Dissemination {
    /// Number of nodes before the join.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Maximum time until all know of either.
    pub limit: Duration,
}

/// Seconds until an update had reached half of the others, 99 % of them, and all.
#[derive(Debug, Clone, Copy, Default)]
pub struct Reach {
    /// Seconds until half of them had it.
    pub half: Option<f64>,
    /// Seconds until 99 % had it.
    pub most: Option<f64>,
    /// Seconds until all had it.
    pub all: Option<f64>,
}

/// Outcome of one run.
#[derive(Debug, Clone, Copy, Default)]
pub struct DisseminationOutcome {
    /// Dissemination of the join.
    pub join: Reach,
    /// Dissemination of the leave.
    pub leave: Reach,
    /// Datagrams sent per node from the leave until all knew.
    pub datagrams: f64,
}

const WARM_UP: Duration = Duration::from_secs(15);
/// Time between the two, after which the join is no longer gossiped.
const BETWEEN: Duration = Duration::from_secs(10);
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

impl Experiment for Dissemination {
    type Outcome = DisseminationOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> DisseminationOutcome {
        let mut world = World::new(seed, self.network.clone(), make, UpdateReach::default());
        world.add_converged(self.nodes);
        let phase = Duration::from_secs(1).mul_f64(world.rng().unit());
        world.run_for(WARM_UP + phase);
        let (through, newcomer) = (MemberIdx(0), MemberIdx(self.nodes));
        let now = world.now();
        world.observer.follow(newcomer, Kind::Alive, now);
        world.start(newcomer);
        world.join(newcomer, &[through]);
        let join = self.spread(&mut world);
        world.run_for(BETWEEN);
        let leaver = MemberIdx(world.rng().below(self.nodes.into()) as u32);
        let (now, before) = (world.now(), world.traffic());
        world.observer.follow(leaver, Kind::Gone, now);
        world.leave(leaver);
        let leave = self.spread(&mut world);
        let sent = (world.traffic() - before).datagrams;
        DisseminationOutcome { join, leave, datagrams: sent as f64 / f64::from(self.nodes) }
    }
}

impl Dissemination {
    /// Waits until all have received the update.
    fn spread<N: Node>(&self, world: &mut World<N, UpdateReach>) -> Reach {
        // All but the member that the update is about.
        let others = world.truth().len() - 1;
        world.run_until_holds(self.limit, CHECK_INTERVAL, |world| {
            world.observer.seconds().len() >= others
        });
        let reach = &world.observer;
        Reach {
            half: reach.seconds_until(50, others),
            most: reach.seconds_until(99, others),
            all: reach.seconds_until(100, others),
        }
    }
}

fn convergence(settings: &Settings) -> Report {
    // Sizes are comparable only with the same kind of node.
    let fits_whole = settings.nodes.iter().all(|nodes| *nodes <= MAX_WHOLE_NODES);
    let settings = &if fits_whole { settings.clone() } else { settings.on_bare_engine() };
    let trial = |(nodes, contender)| {
        let (network, limit) = (settings.network(), settings.length);
        Trial::new(nodes, contender, Dissemination { nodes, network, limit })
    };
    let trials: Vec<_> = settings.clusters().map(trial).collect();
    let outcomes = run_all(settings, "convergence", &trials);
    let mut figures = times(settings, &trials, &outcomes);
    settings.note_conditions(&mut figures);
    Report::new("convergence", vec![figures])
}

fn times(
    settings: &Settings,
    trials: &[Trial<Dissemination>],
    outcomes: &[Vec<DisseminationOutcome>],
) -> Table {
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("join: 50 %", "s"),
        ("join: 99 %", "s"),
        ("join: all", "s"),
        ("leave: 50 %", "s"),
        ("leave: 99 %", "s"),
        ("leave: all", "s"),
        ("datagrams for the leave", "1/node"),
    ];
    let mut table = Table::new("Dissemination of one update", columns);
    for (trial, runs) in trials.iter().zip(outcomes) {
        let cells = |reach: fn(&DisseminationOutcome) -> Reach| {
            [
                mean(runs, 2, |it| or_never(reach(it).half)),
                mean(runs, 2, |it| or_never(reach(it).most)),
                mean(runs, 2, |it| or_never(reach(it).all)),
            ]
        };
        let first = [Cell::count(trial.nodes.into()), trial.contender.name.clone().into()];
        let row = first.into_iter().chain(cells(|it| it.join)).chain(cells(|it| it.leave));
        table.row(row.chain([mean(runs, 1, |it| it.datagrams)]));
    }
    table.note(format!("∞: not reached within {} s.", settings.length.as_secs_f64()));
    table
}
