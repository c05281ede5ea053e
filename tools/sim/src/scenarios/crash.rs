//! Scenario `crash`: time until the first member and all members detect it.

use std::time::Duration;

use swim_core::engine::MemberIdx;

use super::trial::{Trial, mean, pooled, run_all, total};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::Node;
use crate::oracle::Oracle;
use crate::report::{Cell, Report, Table};
use crate::world::World;

pub(super) static CRASH: Scenario = Scenario {
    name: "crash",
    about: "one member crashes: time until the first member and all members declare it dead",
    min_nodes: 3,
    defaults: Defaults {
        nodes: &[32, 100, 1_000],
        seeds: 30,
        against: &["memberlist"],
        seconds: 120,
    },
    quick: Defaults { nodes: &[32], seeds: 4, against: &[], seconds: 60 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Length, Flag::Profile],
    run: crash,
};

/// Crash in an idle cluster.
#[derive(Debug, Clone)]
pub struct Crash {
    /// Number of nodes before the crash.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Number of nodes that crash at the same moment.
    pub crashed: usize,
    /// Maximum time until all know.
    pub limit: Duration,
}

/// Outcome of one run.
#[derive(Debug, Clone, Default)]
pub struct CrashOutcome {
    /// Seconds until the first node declared each crashed member dead.
    pub first: Vec<f64>,
    /// Seconds until 99 % of the others had.
    pub most: Vec<f64>,
    /// Seconds until all others had; missing if that never happened.
    pub everywhere: Vec<f64>,
    /// Deaths declared of running members.
    pub false_deaths: u64,
    /// Bytes sent per surviving node and second, headers included, from the crash to the end.
    pub bytes: f64,
    /// Seconds until no crashed member was live in any view.
    pub all_gone: Option<f64>,
}

const WARM_UP: Duration = Duration::from_secs(20);

impl Experiment for Crash {
    type Outcome = CrashOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> CrashOutcome {
        let mut world = World::new(seed, self.network.clone(), make, Oracle::default());
        world.add_converged(self.nodes);
        // Crashes happen at any phase of a period.
        let phase = Duration::from_secs(1).mul_f64(world.rng().unit());
        world.run_for(WARM_UP + phase);
        world.observer.clear();
        let (start, before) = (world.now(), world.traffic());
        let chosen = world.rng().choose(self.crashed, self.nodes as usize);
        let gone: Vec<MemberIdx> = chosen.into_iter().map(MemberIdx).collect();
        gone.iter().for_each(|&node| world.crash(node));
        let survivors = self.nodes as usize - gone.len();
        let goal = survivors * gone.len();
        let all = world.run_until_holds(self.limit, Duration::from_millis(10), |world| {
            world.observer.deaths.len() >= goal && is_gone(world, &gone)
        });
        let passed = world.now().since(start).as_secs_f64();
        #[expect(clippy::cast_precision_loss, reason = "bytes per second")]
        let bytes = (world.traffic() - before).bytes() as f64 / passed / survivors as f64;
        let mut outcome = CrashOutcome {
            false_deaths: world.observer.false_deaths().count() as u64,
            bytes,
            all_gone: all.map(|it| it.as_secs_f64()),
            ..CrashOutcome::default()
        };
        for &of in &gone {
            let times: Vec<f64> = (world.observer.deaths.iter())
                .filter(|death| death.of == of)
                .map(|death| death.now.since(start).as_secs_f64())
                .collect();
            outcome.first.extend(times.first());
            outcome.most.extend(times.get((survivors * 99).div_ceil(100) - 1));
            outcome.everywhere.extend(times.get(survivors - 1));
        }
        outcome
    }
}

fn is_gone<N: Node>(world: &World<N, Oracle>, gone: &[MemberIdx]) -> bool {
    world.running().all(|(_, node)| {
        gone.iter().all(|&of| !node.state(of).is_some_and(swim_core::MemberState::is_live))
    })
}

fn crash(settings: &Settings) -> Report {
    let mut trials = Vec::new();
    for (nodes, contender) in settings.clusters() {
        let (network, limit) = (settings.network(), settings.length);
        trials.push(Trial::new(nodes, contender, Crash { nodes, network, crashed: 1, limit }));
    }
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("first", "s"),
        ("first, 99 % of runs", "s"),
        ("99 % of members", "s"),
        ("all", "s"),
        ("false deaths", ""),
        ("sent meanwhile", "B/s/node"),
    ];
    let mut table = Table::new("A crash, until it is declared dead", columns);
    for (trial, runs) in trials.iter().zip(run_all(settings, "crash", &trials)) {
        table.row([
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            mean(&runs, 2, |it| only(&it.first)),
            Cell::number(pooled(&runs, |it| &it.first).percentile(99.0), 2),
            mean(&runs, 2, |it| only(&it.most)),
            mean(&runs, 2, |it| only(&it.everywhere)),
            total(&runs, |it| it.false_deaths),
            mean(&runs, 0, |it| it.bytes),
        ]);
    }
    settings.note_conditions(&mut table);
    table.note(format!("Each run ends after {} s at the latest.", settings.length.as_secs_f64()));
    Report::new("crash", vec![table])
}

/// Returns the time of the only crashed member.
fn only(times: &[f64]) -> f64 {
    times.first().copied().unwrap_or(f64::INFINITY)
}
