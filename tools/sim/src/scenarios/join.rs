//! Scenario `join`: one member joins an idle cluster.

use std::time::Duration;

use swim_core::engine::MemberIdx;

use super::trial::{Trial, mean, or_never, run_all};
use super::views::{Growth, Kind, UpdateReach};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::Node;
use crate::report::{Cell, Report, Table};
use crate::world::World;

pub(super) static JOIN: Scenario = Scenario {
    name: "join",
    about: "one new member joins through a seed: time until all know it, and until it knows all",
    min_nodes: 2,
    defaults: Defaults {
        nodes: &[32, 100, 1_000],
        seeds: 10,
        against: &["memberlist"],
        seconds: 120,
    },
    quick: Defaults { nodes: &[16], seeds: 2, against: &[], seconds: 30 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Length, Flag::Profile],
    run: join,
};

/// Join of an idle cluster, through one random member.
#[derive(Debug, Clone)]
pub struct Join {
    /// Number of nodes before the join.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Maximum time until all know.
    pub limit: Duration,
}

/// Outcome of one run, in seconds from the join.
#[derive(Debug, Clone, Copy, Default)]
pub struct JoinOutcome {
    /// Time until half of the others knew the new member.
    pub half: Option<f64>,
    /// Time until 99 % did.
    pub most: Option<f64>,
    /// Time until all did.
    pub all: Option<f64>,
    /// Time until the new member knew half of the members.
    pub joiner_half: Option<f64>,
    /// Time until it knew all.
    pub joiner_all: Option<f64>,
    /// Bytes that the new member and its seed had sent by the end, headers included.
    pub bytes: f64,
}

const WARM_UP: Duration = Duration::from_secs(20);

impl Experiment for Join {
    type Outcome = JoinOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> JoinOutcome {
        let observer = (UpdateReach::default(), Growth::default());
        let mut world = World::new(seed, self.network.clone(), make, observer);
        world.add_converged(self.nodes);
        let phase = Duration::from_secs(1).mul_f64(world.rng().unit());
        world.run_for(WARM_UP + phase);
        let (others, now) = (self.nodes as usize, world.now());
        let (through, joiner) =
            (world.rng().below(self.nodes.into()) as u32, MemberIdx(self.nodes));
        let through = MemberIdx(through);
        let before = world.traffic_of(through);
        world.start(joiner);
        world.observer.0.follow(joiner, Kind::Alive, now);
        world.observer.1.follow(joiner, others + 1, now);
        world.join(joiner, &[through]);
        let step = Duration::from_millis(10);
        world.run_until_holds(self.limit, step, |world| {
            world.observer.0.seconds().len() >= others && world.observer.1.all.is_some()
        });
        let sent = world.traffic_of(through) - before + world.traffic_of(joiner);
        let (reach, growth) = (&world.observer.0, &world.observer.1);
        JoinOutcome {
            half: reach.seconds_until(50, others),
            most: reach.seconds_until(99, others),
            all: reach.seconds_until(100, others),
            joiner_half: growth.half,
            joiner_all: growth.all,
            bytes: sent.bytes() as f64,
        }
    }
}

fn join(settings: &Settings) -> Report {
    let trial = |(nodes, contender)| {
        let (network, limit) = (settings.network(), settings.length);
        Trial::new(nodes, contender, Join { nodes, network, limit })
    };
    let trials: Vec<_> = settings.clusters().map(trial).collect();
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("50 % know it", "s"),
        ("99 % know it", "s"),
        ("all know it", "s"),
        ("it knows 50 %", "s"),
        ("it knows all", "s"),
        ("sent by it and its seed", "kB"),
    ];
    let mut table = Table::new("One new member", columns);
    for (trial, runs) in trials.iter().zip(run_all(settings, "join", &trials)) {
        table.row([
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            mean(&runs, 2, |it| or_never(it.half)),
            mean(&runs, 2, |it| or_never(it.most)),
            mean(&runs, 2, |it| or_never(it.all)),
            mean(&runs, 3, |it| or_never(it.joiner_half)),
            mean(&runs, 3, |it| or_never(it.joiner_all)),
            mean(&runs, 1, |it| it.bytes / 1_000.0),
        ]);
    }
    settings.note_conditions(&mut table);
    Report::new("join", vec![table])
}
