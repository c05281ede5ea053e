//! Scenario `udp-blocked`: datagrams are blocked while streams pass.

use std::time::Duration;

use swim_core::MemberState;
use swim_core::engine::MemberIdx;

use super::trial::{Trial, mean, or_never, run_all, sample, total};
use super::views::agree;
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::{Blocked, Network};
use crate::node::Node;
use crate::oracle::Oracle;
use crate::report::{Cell, Report, Table};
use crate::world::World;

pub(super) static UDP_BLOCKED: Scenario = Scenario {
    name: "udp-blocked",
    about: "UDP is blocked while TCP passes: detection time, dissemination and false positives",
    min_nodes: 4,
    defaults: Defaults {
        nodes: &[8, 100],
        seeds: 10,
        against: &["swim-without-by_stream"],
        seconds: 120,
    },
    quick: Defaults { nodes: &[8], seeds: 2, against: &[], seconds: 30 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Length],
    run: udp_blocked,
};

/// Crash and join while datagrams are blocked, then an idle phase.
#[derive(Debug, Clone)]
pub struct UdpBlocked {
    /// Number of nodes.
    pub nodes: u32,
    /// Network between the nodes, apart from the block.
    pub network: Network,
    /// Pairs of nodes between which datagrams are blocked.
    pub blocked: Blocked,
    /// Maximum time until all know of the crash, and of the join.
    pub limit: Duration,
    /// Length of the idle phase.
    pub length: Duration,
}

/// Outcome of one run.
#[derive(Debug, Clone, Default)]
pub struct UdpBlockedOutcome {
    /// Seconds from the crash until the member was dead in all views.
    pub crash: Option<f64>,
    /// Seconds from the start of a new member until all views agreed.
    pub join: Option<f64>,
    /// Deaths declared of running members, until the end.
    pub false_deaths: u64,
    /// Suspicions in the idle phase, over all observers.
    pub suspicions: u64,
    /// Bytes sent per node and second in the idle phase, headers included.
    pub bytes: f64,
    /// Streams opened per node and second in the idle phase.
    pub streams: f64,
    /// Seconds from the end of the block until all views agreed.
    pub healed: Option<f64>,
}

const WARM_UP: Duration = Duration::from_secs(20);
const STEP: Duration = Duration::from_millis(10);

impl Experiment for UdpBlocked {
    type Outcome = UdpBlockedOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> UdpBlockedOutcome {
        let mut world = World::new(seed, self.network.clone(), make, Oracle::default());
        world.add_converged(self.nodes);
        world.run_for(WARM_UP);
        world.network.blocked = self.blocked;
        world.run_for(WARM_UP);
        let seconds = |passed: Option<Duration>| passed.map(|it| it.as_secs_f64());
        // Neither node 0, which may be the only blocked one, nor the seed.
        let gone = MemberIdx(2 + world.rng().below(u64::from(self.nodes) - 2) as u32);
        world.crash(gone);
        let crash = world.run_until_holds(self.limit, STEP, |world| {
            world.running().all(|(_, node)| !node.state(gone).is_some_and(MemberState::is_live))
        });
        let joiner = MemberIdx(self.nodes);
        world.start(joiner);
        world.join(joiner, &[MemberIdx(1)]);
        let n = self.nodes as usize;
        let join = world.run_until_holds(self.limit, STEP, |world| agree(world, n));
        let (before, suspicions) = (world.traffic(), world.observer.suspicions);
        world.run_for(self.length);
        let traffic = world.traffic() - before;
        let suspicions = world.observer.suspicions - suspicions;
        world.network.blocked = Blocked::Nowhere;
        let healed = world.run_until_holds(self.limit, STEP, |world| agree(world, n));
        let node_seconds = self.length.as_secs_f64() * f64::from(self.nodes);
        #[expect(clippy::cast_precision_loss, reason = "rates")]
        let [bytes, streams] =
            [traffic.bytes(), traffic.streams].map(|count| count as f64 / node_seconds);
        UdpBlockedOutcome {
            crash: seconds(crash),
            join: seconds(join),
            false_deaths: world.observer.false_deaths().count() as u64,
            suspicions,
            bytes,
            streams,
            healed: seconds(healed),
        }
    }
}

/// Maximum time until all know of a crash or a join.
const LIMIT: Duration = Duration::from_secs(120);
/// Variants: label in the table, blocked pairs, and packet loss.
const BLOCKS: [(&str, Blocked, f64); 7] = [
    ("nowhere", Blocked::Nowhere, 0.0),
    ("everywhere", Blocked::Everywhere, 0.0),
    ("everywhere, 20 % loss", Blocked::Everywhere, 0.2),
    ("at one", Blocked::AtOne, 0.0),
    ("at one, 20 % loss", Blocked::AtOne, 0.2),
    ("between halves", Blocked::BetweenHalves, 0.0),
    ("between halves, 20 % loss", Blocked::BetweenHalves, 0.2),
];

fn udp_blocked(settings: &Settings) -> Report {
    let of_block = |&(_, blocked, loss): &(&str, Blocked, f64)| {
        settings.clusters().map(move |(nodes, contender)| {
            let mut network = settings.network();
            network.loss = loss;
            let (limit, length) = (LIMIT, settings.length);
            Trial::new(nodes, contender, UdpBlocked { nodes, network, blocked, limit, length })
        })
    };
    let trials: Vec<_> = BLOCKS.iter().flat_map(of_block).collect();
    let each = trials.len() / BLOCKS.len();
    let columns = [
        ("blocked", ""),
        ("nodes", ""),
        ("contender", ""),
        ("dead everywhere", "s"),
        ("slowest", "s"),
        ("a join", "s"),
        ("live declared dead", ""),
        ("suspected", ""),
        ("sent", "B/s/node"),
        ("streams", "1/s/node"),
        ("one view after", "s"),
    ];
    let mut table = Table::new("Datagrams blocked", columns);
    for (at, (trial, runs)) in
        trials.iter().zip(run_all(settings, "udp-blocked", &trials)).enumerate()
    {
        let crash = sample(&runs, |it| or_never(it.crash));
        table.row([
            BLOCKS[at / each].0.into(),
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            Cell::interval(&crash, 2),
            Cell::number(crash.max(), 2),
            mean(&runs, 2, |it| or_never(it.join)),
            total(&runs, |it| it.false_deaths),
            total(&runs, |it| it.suspicions),
            mean(&runs, 0, |it| it.bytes),
            mean(&runs, 2, |it| it.streams),
            mean(&runs, 2, |it| or_never(it.healed)),
        ]);
    }
    table.note(format!(
        "{}; a crash 20 s after the block began, then a join, then {} idle s, of which suspicions, \
         bytes and streams are; deaths are summed over all observers and the whole run. ∞: not \
         within {} s.",
        settings.runs(),
        settings.length.as_secs_f64(),
        LIMIT.as_secs()
    ));
    Report::new("udp-blocked", vec![table])
}
