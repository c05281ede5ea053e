//! Scenario `mass-join`: the whole cost of a start of many agents, with their keys and links.
//!
//! Unlike `boot`, it goes on counting after all know all, because gossip may go on too.

use std::time::Duration;

use swim_core::engine::MemberIdx;

use super::trial::{Trial, mean, or_never, run_all};
use super::views::Pairs;
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::Node;
use crate::report::{Cell, Report, Table};
use crate::world::{Traffic, World};

pub(super) static MASS_JOIN: Scenario = Scenario {
    name: "mass-join",
    about: "agents with keys, requests and links join at once: traffic until 30 s after all know all",
    min_nodes: 3,
    defaults: Defaults { nodes: &[100, 1_000], seeds: 1, against: &[], seconds: 120 },
    quick: Defaults { nodes: &[24], seeds: 2, against: &[], seconds: 30 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Length, Flag::Profile],
    run: mass_join,
};

/// All nodes but the first join through the first, at the same moment.
#[derive(Debug, Clone)]
pub struct MassJoin {
    /// Number of nodes in the end.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Maximum time until all know all and are synced.
    pub limit: Duration,
}

/// Outcome of one run.
#[derive(Debug, Clone, Copy, Default)]
pub struct MassJoinOutcome {
    /// Seconds until all knew all.
    pub all: Option<f64>,
    /// Seconds until all had the keys of the cluster.
    pub synced: Option<f64>,
    /// Traffic of all nodes, until 30 s after all knew all.
    pub traffic: Traffic,
}

/// Time for which the seed runs before the joins.
const SEED_WARM_UP: Duration = Duration::from_secs(2);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);
/// Time for which traffic still counts after all know all.
const AFTERMATH: Duration = Duration::from_secs(30);

impl Experiment for MassJoin {
    type Outcome = MassJoinOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> MassJoinOutcome {
        let mut world = World::new(seed, self.network.clone(), make, Pairs::of(self.nodes));
        let first = MemberIdx(0);
        world.start(first);
        world.run_for(SEED_WARM_UP);
        let begin = world.now();
        for node in (1..self.nodes).map(MemberIdx) {
            world.start(node);
            world.join(node, &[first]);
        }
        let mut unsynced = (0..self.nodes).map(MemberIdx).peekable();
        let synced = world.run_until_holds(self.limit, SAMPLE_INTERVAL, |world| {
            while unsynced.next_if(|node| is_synced(world, *node)).is_some() {}
            unsynced.peek().is_none()
        });
        world.run_unless(begin + self.limit, |pairs| pairs.reached[2].is_some());
        let all = world.observer.reached[2];
        world.run_until(world.now().max(all.unwrap_or(begin) + AFTERMATH));
        MassJoinOutcome {
            all: all.map(|at| at.since(begin).as_secs_f64()),
            synced: synced.map(|after| after.as_secs_f64()),
            traffic: world.traffic(),
        }
    }
}

fn is_synced<N: Node>(world: &mut World<N, Pairs>, member: MemberIdx) -> bool {
    let mut is_synced = false;
    world.call(member, |node, now, io| {
        is_synced = node.live_count() > 1 && node.poll_synced(now, io);
    });
    is_synced
}

fn mass_join(settings: &Settings) -> Report {
    let mut trials = Vec::new();
    for (nodes, contender) in settings.clusters() {
        let experiment = MassJoin { nodes, network: settings.network(), limit: settings.length };
        trials.push(Trial::new(nodes, contender.with_extensions(), experiment));
    }
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("all know all", "s"),
        ("all are synced", "s"),
        ("sent", "kB/node"),
        ("datagrams", "per node"),
        ("streams", "per node"),
    ];
    let mut table = Table::new("Agents join at once", columns);
    for (trial, runs) in trials.iter().zip(run_all(settings, "mass-join", &trials)) {
        let per_node = |count: u64| count as f64 / f64::from(trial.nodes);
        table.row([
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            mean(&runs, 2, |it| or_never(it.all)),
            mean(&runs, 2, |it| or_never(it.synced)),
            mean(&runs, 0, |it| per_node(it.traffic.bytes()) / 1e3),
            mean(&runs, 0, |it| per_node(it.traffic.datagrams)),
            mean(&runs, 1, |it| per_node(it.traffic.streams)),
        ]);
    }
    settings.note_conditions(&mut table);
    table.note("Traffic counts until 30 s after all know all, with headers. A link is one stream.");
    Report::new("mass-join", vec![table])
}
