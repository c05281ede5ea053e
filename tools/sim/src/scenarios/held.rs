//! Scenario `held`: some members pause for seconds again and again.

use std::time::Duration;

use swim_core::engine::MemberIdx;

use super::trial::{Trial, mean, run_all};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::{Latency, Network};
use crate::node::Node;
use crate::oracle::{Oracle, incidents};
use crate::report::{Cell, Report, Table};
use crate::world::World;

pub(super) static HELD: Scenario = Scenario {
    name: "held",
    about: "1 member in 16 pauses for 5, 8, 12 or 16 s of every 32 s: who is declared dead?",
    min_nodes: 16,
    defaults: Defaults {
        nodes: &[128],
        seeds: 5,
        against: &["memberlist", "foca-5s"],
        seconds: 600,
    },
    quick: Defaults { nodes: &[32], seeds: 2, against: &[], seconds: 64 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Length],
    run: held,
};

/// `slow` of `nodes` pause for `pause` in every `period`.
#[derive(Debug, Clone, Copy)]
pub struct Held {
    /// Number of nodes.
    pub nodes: u32,
    /// Number of nodes that pause.
    pub slow: usize,
    /// Length of each pause.
    pub pause: Duration,
    /// Time from the start of one pause to the next.
    pub period: Duration,
    /// Length of the experiment.
    pub length: Duration,
    /// True if whole processes stop, rather than only their packets.
    pub frozen: bool,
}

/// Outcome of one run.
#[derive(Debug, Clone, Default)]
pub struct HeldOutcome {
    /// Deaths declared of healthy members.
    pub false_deaths: u64,
    /// False deaths that healthy members declared.
    pub false_deaths_by_healthy: u64,
    /// Deaths declared of members that pause.
    pub slow_deaths: u64,
    /// The false deaths, each counted once however many members declared it.
    pub false_incidents: u64,
    /// The deaths of members that pause, counted in the same way.
    pub slow_incidents: u64,
    /// Bytes sent per node and second, headers included.
    pub bytes: f64,
}

impl Experiment for Held {
    type Outcome = HeldOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> HeldOutcome {
        let network = Network::new(Latency::Fixed(Duration::from_millis(1)));
        let mut world = World::new(seed, network, make, Oracle::default());
        world.add_converged(self.nodes);
        world.run_for(Duration::from_secs(20));
        let chosen = world.rng().choose(self.slow, self.nodes as usize);
        let slow: Vec<MemberIdx> = chosen.into_iter().map(MemberIdx).collect();
        world.observer.clear();
        world.observer.set_anomalous(&slow);
        let (before, end) = (world.traffic(), world.now() + self.length);
        while world.now() < end {
            for &node in &slow {
                if self.frozen { world.freeze(node) } else { world.hold(node) }
            }
            world.run_for(self.pause);
            slow.iter().for_each(|&node| world.release(node));
            world.run_for(self.period.saturating_sub(self.pause));
        }
        let oracle = &world.observer;
        let seconds = self.length.as_secs_f64() * f64::from(self.nodes);
        #[expect(clippy::cast_precision_loss, reason = "bytes per second")]
        let bytes = (world.traffic() - before).bytes() as f64 / seconds;
        let of_slow = oracle.deaths.iter().filter(|death| oracle.is_anomalous(death.of));
        HeldOutcome {
            false_deaths: oracle.false_deaths().count() as u64,
            false_deaths_by_healthy: oracle.false_deaths_by_healthy().count() as u64,
            slow_deaths: of_slow.clone().count() as u64,
            false_incidents: incidents(oracle.false_deaths()),
            slow_incidents: incidents(of_slow),
            bytes,
        }
    }
}

const PAUSES: [u64; 4] = [5, 8, 12, 16];
const PERIOD: Duration = Duration::from_secs(32);
/// Divisor that gives the number of paused members: one in 16.
const SHARE: u32 = 16;

fn held(settings: &Settings) -> Report {
    let pauses: &[u64] = if settings.quick { &PAUSES[3..] } else { &PAUSES };
    let kinds =
        [false, true].into_iter().flat_map(|frozen| pauses.iter().map(move |p| (frozen, *p)));
    let of_kind = |(frozen, pause): (bool, u64)| {
        settings.clusters().map(move |(nodes, contender)| {
            let (pause, length) = (Duration::from_secs(pause), settings.length);
            let slow = (nodes / SHARE) as usize;
            Trial::new(
                nodes,
                contender,
                Held { nodes, slow, pause, period: PERIOD, length, frozen },
            )
        })
    };
    let trials: Vec<_> = kinds.flat_map(of_kind).collect();
    let columns = [
        ("held", ""),
        ("pause", "s"),
        ("nodes", ""),
        ("contender", ""),
        ("healthy declared dead", ""),
        ("by healthy members", ""),
        ("held declared dead", ""),
        ("deaths of healthy", "incidents"),
        ("deaths of held", "incidents"),
        ("sent", "B/s/node"),
    ];
    let mut table = Table::new("Members that pause", columns);
    for (trial, runs) in trials.iter().zip(run_all(settings, "held", &trials)) {
        let what = if trial.experiment.frozen { "the process" } else { "its packets" };
        table.row([
            what.into(),
            Cell::number(trial.experiment.pause.as_secs_f64(), 0),
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            mean(&runs, 1, |it| it.false_deaths as f64),
            mean(&runs, 1, |it| it.false_deaths_by_healthy as f64),
            mean(&runs, 0, |it| it.slow_deaths as f64),
            mean(&runs, 1, |it| it.false_incidents as f64),
            mean(&runs, 1, |it| it.slow_incidents as f64),
            mean(&runs, 0, |it| it.bytes),
        ]);
    }
    table.note(format!(
        "{}; {} s; 1 member in {SHARE} pauses every {} s. Deaths are summed over all \
         observers, but an incident counts once.",
        settings.runs(),
        settings.length.as_secs_f64(),
        PERIOD.as_secs()
    ));
    table.note(
        "Its packets: timers run, packets wait in both directions. The process: as with SIGSTOP.",
    );
    Report::new("held", vec![table])
}
