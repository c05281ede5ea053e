//! Scenario `rolling`: all members are restarted one after the other.

use std::time::Duration;

use swim_core::MemberIdx;

use super::trial::{Trial, mean, pooled, run_all};
use super::views::{Kind, UpdateReach};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::Node;
use crate::oracle::Oracle;
use crate::report::{Cell, Report, Table};
use crate::world::World;

pub(super) static ROLLING: Scenario = Scenario {
    name: "rolling",
    about: "members restart one after the other: false positives and time until they are back",
    min_nodes: 3,
    defaults: Defaults { nodes: &[100], seeds: 5, against: &["memberlist", "foca"], seconds: 1 },
    quick: Defaults { nodes: &[12], seeds: 2, against: &[], seconds: 1 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Profile],
    run: rolling,
};

/// Restart of every node, one after the other.
#[derive(Debug, Clone)]
pub struct Rolling {
    /// Number of nodes.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Time from one restart to the next.
    pub every: Duration,
    /// Time for which each node is down.
    pub down: Duration,
    /// True if each node leaves gracefully before it stops.
    pub graceful: bool,
}

/// Outcome of one run.
#[derive(Debug, Clone, Default)]
pub struct RollingOutcome {
    /// Deaths declared of running members.
    pub false_deaths: u64,
    /// Seconds from each start until the node was alive in all other views; infinite if it was not
    /// before the next restart.
    pub back: Vec<f64>,
    /// Bytes sent per node and second, headers included.
    pub bytes: f64,
}

const WARM_UP: Duration = Duration::from_secs(20);
/// Time for which a node runs after it has left, to gossip its leave message.
const LEAVE_TIME: Duration = Duration::from_millis(500);

impl Experiment for Rolling {
    type Outcome = RollingOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> RollingOutcome {
        let observer = (Oracle::default(), UpdateReach::default());
        let mut world = World::new(seed, self.network.clone(), make, observer);
        world.add_converged(self.nodes);
        world.run_for(WARM_UP);
        world.observer.0.clear();
        let (begin, before) = (world.now(), world.traffic());
        let mut outcome = RollingOutcome::default();
        for node in (0..self.nodes).map(MemberIdx) {
            let next = world.now() + self.every;
            self.restart(&mut world, node);
            world.run_until(next.max(world.now()));
            let others = self.nodes as usize - 1;
            let back = world.observer.1.seconds_until(100, others).unwrap_or(f64::INFINITY);
            outcome.back.push(back);
        }
        let seconds = world.now().since(begin).as_secs_f64();
        let sent = (world.traffic() - before).bytes() as f64;
        outcome.bytes = sent / f64::from(self.nodes) / seconds;
        outcome.false_deaths = world.observer.0.false_deaths().count() as u64;
        outcome
    }
}

impl Rolling {
    fn restart<N: Node>(&self, world: &mut World<N, (Oracle, UpdateReach)>, node: MemberIdx) {
        if self.graceful {
            world.leave(node);
            world.run_for(LEAVE_TIME);
        }
        world.crash(node);
        world.run_for(self.down);
        let now = world.now();
        world.observer.1.follow(node, Kind::Alive, now);
        world.start(node);
        world.join(node, &[MemberIdx((node.0 + 1) % self.nodes)]);
    }
}

/// Time from one restart to the next.
const EVERY: Duration = Duration::from_secs(20);
/// Variants of a restart: label in the table, whether the member leaves gracefully, and seconds
/// until it starts again.
const WAYS: [(&str, bool, u64); 4] =
    [("leave", true, 2), ("killed", false, 0), ("killed", false, 2), ("killed", false, 10)];

fn rolling(settings: &Settings) -> Report {
    let of_way = |way: usize| {
        let (_, graceful, down) = WAYS[way];
        let down = Duration::from_secs(down);
        settings.clusters().map(move |(nodes, contender)| {
            let network = settings.network();
            (
                way,
                Trial::new(
                    nodes,
                    contender,
                    Rolling { nodes, network, every: EVERY, down, graceful },
                ),
            )
        })
    };
    let (ways, trials): (Vec<_>, Vec<_>) = (0..WAYS.len()).flat_map(of_way).unzip();
    let columns = [
        ("stopped by", ""),
        ("down", "s"),
        ("nodes", ""),
        ("contender", ""),
        ("false deaths", ""),
        ("back everywhere, median", "s"),
        ("99 %", "s"),
        ("not back in time", ""),
        ("sent", "B/s/node"),
    ];
    let mut table = Table::new("Rolling restarts", columns);
    let outcomes = run_all(settings, "rolling", &trials);
    for ((way, trial), runs) in ways.into_iter().zip(&trials).zip(outcomes) {
        let back = pooled(&runs, |it| &it.back);
        let late = back.values().iter().filter(|seconds| seconds.is_infinite()).count();
        table.row([
            WAYS[way].0.into(),
            Cell::count(WAYS[way].2),
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            mean(&runs, 1, |it| it.false_deaths as f64),
            Cell::number(back.median(), 2),
            Cell::number(back.percentile(99.0), 2),
            Cell::count(late as u64),
            mean(&runs, 0, |it| it.bytes),
        ]);
    }
    settings.note_conditions(&mut table);
    table.note(format!(
        "A restart every {} s; the next member is the seed. False deaths are of running members, \
         summed over all observers. Back: from the start until it is alive in all other views.",
        EVERY.as_secs()
    ));
    Report::new("rolling", vec![table])
}
