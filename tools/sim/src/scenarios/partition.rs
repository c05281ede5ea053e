//! Scenario `partition`: a network partition that heals.

use std::time::Duration;

use swim_core::engine::MemberIdx;

use super::trial::{Trial, mean, or_never, run_all};
use super::views::agree;
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::Node;
use crate::oracle::Oracle;
use crate::report::{Cell, Report, Table};
use crate::world::World;

pub(super) static PARTITION: Scenario = Scenario {
    name: "partition",
    about: "the network is partitioned into halves for 10 minutes: time until views agree again",
    min_nodes: 4,
    defaults: Defaults { nodes: &[100, 1_000], seeds: 3, against: &[], seconds: 600 },
    quick: Defaults { nodes: &[16], seeds: 2, against: &[], seconds: 60 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Length, Flag::Profile],
    run: partition,
};

/// No packet passes between the two halves.
#[derive(Debug, Clone)]
pub struct Partition {
    /// Number of nodes.
    pub nodes: u32,
    /// Network within each half.
    pub network: Network,
    /// Length of the partition.
    pub length: Duration,
    /// Maximum time until the views agree afterwards.
    pub limit: Duration,
}

/// Outcome of one run.
#[derive(Debug, Clone, Copy, Default)]
pub struct PartitionOutcome {
    /// True if each half had only its own members live when the network healed.
    pub apart: bool,
    /// Seconds from then until all members were live in all views.
    pub healed: Option<f64>,
    /// Bytes sent per node in that time, headers included.
    pub bytes: f64,
    /// Bytes sent per node and second in the second part of the partition, when the views of the
    /// halves are stable.
    pub bytes_apart: f64,
    /// Deaths declared after the network had healed.
    pub late_deaths: u64,
}

const WARM_UP: Duration = Duration::from_secs(20);
/// Share of the partition after which the halves have declared each other dead, if they do so at
/// all.
const SETTLED: f64 = 0.5;

impl Experiment for Partition {
    type Outcome = PartitionOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> PartitionOutcome {
        let mut world = World::new(seed, self.network.clone(), make, Oracle::default());
        let n = self.nodes as usize;
        world.add_converged(self.nodes);
        world.run_for(WARM_UP);
        let mut groups = vec![0; n];
        world.rng().choose(n / 2, n).into_iter().for_each(|node| groups[node as usize] = 1);
        world.network.split(groups.clone());
        world.run_for(self.length.mul_f64(SETTLED));
        let settled = world.traffic();
        world.run_for(self.length.mul_f64(1.0 - SETTLED));
        let before = world.traffic();
        let sizes = [n - n / 2, n / 2];
        let apart = world
            .running()
            .all(|(at, node)| node.live_count() == sizes[usize::from(groups[at.0 as usize])]);
        world.observer.clear();
        world.network.heal();
        let step = Duration::from_millis(50);
        let healed = world.run_until_holds(self.limit, step, |world| agree(world, n));
        let seconds_apart = self.length.mul_f64(1.0 - SETTLED).as_secs_f64();
        PartitionOutcome {
            apart,
            healed: healed.map(|it| it.as_secs_f64()),
            bytes: (world.traffic() - before).bytes() as f64 / n as f64,
            bytes_apart: (before - settled).bytes() as f64 / n as f64 / seconds_apart,
            late_deaths: world.observer.deaths.len() as u64,
        }
    }
}

/// Maximum time until all members have one view.
const LIMIT: Duration = Duration::from_secs(300);

fn partition(settings: &Settings) -> Report {
    let trial = |(nodes, contender)| {
        let (network, length, limit) = (settings.network(), settings.length, LIMIT);
        Trial::new(nodes, contender, Partition { nodes, network, length, limit })
    };
    let trials: Vec<_> = settings.clusters().map(trial).collect();
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("halves apart", "% of runs"),
        ("one view", "s"),
        ("median", "s"),
        ("slowest", "s"),
        ("sent until then", "kB/node"),
        ("sent while apart", "B/s/node"),
        ("deaths after healing", ""),
    ];
    let mut table = Table::new("A partition, healed", columns);
    for (trial, runs) in trials.iter().zip(run_all(settings, "partition", &trials)) {
        let healed = super::trial::sample(&runs, |it| or_never(it.healed));
        let apart = runs.iter().filter(|it| it.apart).count();
        table.row([
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            Cell::number(100.0 * apart as f64 / runs.len() as f64, 0),
            Cell::interval(&healed, 2),
            Cell::number(healed.median(), 2),
            Cell::number(healed.max(), 2),
            mean(&runs, 1, |it| it.bytes / 1e3),
            mean(&runs, 0, |it| it.bytes_apart),
            mean(&runs, 1, |it| it.late_deaths as f64),
        ]);
    }
    settings.note_conditions(&mut table);
    table.note(format!(
        "Random halves for {} s. ∞: no common view within {} s. While apart: the second half of \
         that time.",
        settings.length.as_secs_f64(),
        LIMIT.as_secs()
    ));
    Report::new("partition", vec![table])
}
