//! Scenario `churn`: members crash and new ones join all the time.

use std::time::Duration;

use swim_core::{MemberIdx, MemberState};

use super::trial::{Trial, mean, or_never, run_all};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::Node;
use crate::oracle::Oracle;
use crate::report::{Cell, Report, Table};
use crate::world::World;

pub(super) static CHURN: Scenario = Scenario {
    name: "churn",
    about: "members crash and new ones join all the time: how accurate are the views?",
    min_nodes: 4,
    defaults: Defaults { nodes: &[100], seeds: 5, against: &["memberlist", "foca"], seconds: 300 },
    quick: Defaults { nodes: &[16], seeds: 2, against: &[], seconds: 30 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Length, Flag::Profile],
    run: churn,
};

/// At a steady rate, a member crashes and a new one with another name joins.
#[derive(Debug, Clone)]
pub struct Churn {
    /// Number of running nodes at any time.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Time from one crash to the next.
    pub every: Duration,
    /// Length of the churn.
    pub length: Duration,
}

/// Outcome of one run, sampled once a second.
#[derive(Debug, Clone, Copy, Default)]
pub struct ChurnOutcome {
    /// Share of live members that are missing in a view, as a mean over views and time.
    pub missing: f64,
    /// Crashed members that are still live in a view, as a mean over views and time.
    pub stale: f64,
    /// Deaths declared of running members.
    pub false_deaths: u64,
    /// Bytes sent per node and second, headers included.
    pub bytes: f64,
    /// Seconds from the end of the churn until all views were correct.
    pub settled: Option<f64>,
}

const WARM_UP: Duration = Duration::from_secs(20);
const SECOND: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(120);

impl Experiment for Churn {
    type Outcome = ChurnOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> ChurnOutcome {
        let mut world = World::new(seed, self.network.clone(), make, Oracle::default());
        world.add_converged(self.nodes);
        world.run_for(WARM_UP);
        world.observer.clear();
        let (begin, before) = (world.now(), world.traffic());
        let (end, mut next) = (begin + self.length, begin);
        let mut outcome = ChurnOutcome::default();
        let mut samples = 0.0;
        while world.now() < end {
            let sample_time = world.now() + SECOND;
            while next < sample_time {
                world.run_until(next);
                replace_one(&mut world);
                next += self.every;
            }
            world.run_until(sample_time);
            let (missing, stale) = errors(&world);
            outcome.missing += missing;
            outcome.stale += stale;
            samples += 1.0;
        }
        outcome.missing /= samples;
        outcome.stale /= samples;
        outcome.false_deaths = world.observer.false_deaths().count() as u64;
        let sent = (world.traffic() - before).bytes() as f64;
        outcome.bytes = sent / f64::from(self.nodes) / samples;
        let is_correct = |world: &mut World<N, Oracle>| errors(world) == (0.0, 0.0);
        let settled = world.run_until_holds(LIMIT, SECOND / 4, is_correct);
        outcome.settled = settled.map(|it| it.as_secs_f64());
        outcome
    }
}

fn replace_one<N: Node>(world: &mut World<N, Oracle>) {
    let running: Vec<MemberIdx> = world.running().map(|(node, _)| node).collect();
    let chosen = world.rng().choose(2, running.len());
    let [victim, through] = chosen[..] else { return };
    world.crash(running[victim as usize]);
    let newcomer = MemberIdx(world.truth().len() as u32);
    world.start(newcomer);
    world.join(newcomer, &[running[through as usize]]);
}

/// Returns the share of live members that a view lacks, and the number of crashed members that are
/// live in it.
fn errors<N: Node>(world: &World<N, Oracle>) -> (f64, f64) {
    let (mut views, mut missing, mut stale) = (0.0, 0, 0);
    let (running, crashed): (Vec<_>, Vec<_>) =
        world.truth().iter().map(|(node, _)| node).partition(|it| world.truth().is_running(*it));
    let is_live =
        |node: &N, member: MemberIdx| node.state(member).is_some_and(MemberState::is_live);
    for (_, node) in world.running() {
        views += 1.0;
        let stale_in_view = crashed.iter().filter(|member| is_live(node, **member)).count();
        stale += stale_in_view;
        missing += running.len() - (node.live_count() - stale_in_view);
    }
    (missing as f64 / views / running.len() as f64, stale as f64 / views)
}

/// Seconds from one crash to the next.
const EVERY: [u64; 3] = [20, 5, 1];

fn churn(settings: &Settings) -> Report {
    let of_rate = |every| {
        settings.clusters().map(move |(nodes, contender)| {
            let (network, length) = (settings.network(), settings.length);
            let every = Duration::from_secs(every);
            Trial::new(nodes, contender, Churn { nodes, network, every, length })
        })
    };
    let trials: Vec<_> = EVERY.into_iter().flat_map(of_rate).collect();
    let columns = [
        ("a crash every", "s"),
        ("nodes", ""),
        ("contender", ""),
        ("live ones missing", "%"),
        ("crashed ones held live", "1/view"),
        ("live declared dead", ""),
        ("sent", "B/s/node"),
        ("right after", "s"),
    ];
    let mut table = Table::new("Members come and go", columns);
    for (trial, runs) in trials.iter().zip(run_all(settings, "churn", &trials)) {
        table.row([
            Cell::number(trial.experiment.every.as_secs_f64(), 0),
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            mean(&runs, 3, |it| 100.0 * it.missing),
            mean(&runs, 2, |it| it.stale),
            mean(&runs, 1, |it| it.false_deaths as f64),
            mean(&runs, 0, |it| it.bytes),
            mean(&runs, 1, |it| or_never(it.settled)),
        ]);
    }
    settings.note_conditions(&mut table);
    table.note(format!(
        "{} s, views sampled once a second. Each new member has a new name, and joins through \
         a random member. Right after: from the last crash until all views are correct.",
        settings.length.as_secs_f64()
    ));
    Report::new("churn", vec![table])
}
