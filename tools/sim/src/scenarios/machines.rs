//! Scenarios `drift` and `slow`: clocks that run fast or slow, and slow processors.

use std::time::Duration;

use swim_core::engine::MemberIdx;

use super::trial::{Trial, mean, or_never, run_all};
use super::views::{Kind, UpdateReach};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::Node;
use crate::oracle::Oracle;
use crate::report::{Cell, Report, Table};
use crate::world::{Cpu, World};

pub(super) static DRIFT: Scenario = Scenario {
    name: "drift",
    about: "clocks that run up to 20 % fast or slow: false positives and detection time",
    min_nodes: 3,
    defaults: Defaults { nodes: &[100], seeds: 5, against: &["memberlist", "foca"], seconds: 300 },
    quick: Defaults { nodes: &[16], seeds: 2, against: &[], seconds: 20 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Length, Flag::Profile],
    run: drift,
};

pub(super) static SLOW: Scenario = Scenario {
    name: "slow",
    about: "1 member in 16 needs up to 400 ms for each packet: false positives and detection time",
    min_nodes: 16,
    defaults: Defaults { nodes: &[128], seeds: 5, against: &["memberlist", "foca"], seconds: 300 },
    quick: Defaults { nodes: &[16], seeds: 2, against: &[], seconds: 20 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Length, Flag::Profile],
    run: slow,
};

/// Cluster of such machines, in which one healthy node crashes in the end.
#[derive(Debug, Clone)]
pub struct Machines {
    /// Number of nodes.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Length of the measurement before the crash.
    pub length: Duration,
    /// Maximum error of each clock, fast or slow, in parts per million.
    pub drift: u32,
    /// Number of nodes with a slow processor.
    pub slow: usize,
    /// Processor time that packets cost those nodes.
    pub cpu: Option<Cpu>,
}

/// Outcome of one run.
#[derive(Debug, Clone, Copy, Default)]
pub struct MachinesOutcome {
    /// Deaths declared of running members without a slow processor.
    pub false_deaths: u64,
    /// Deaths declared of members with a slow processor.
    pub slow_deaths: u64,
    /// Members that became suspect, counted once for each view.
    pub suspicions: u64,
    /// Bytes sent per node and second, headers included.
    pub bytes: f64,
    /// Seconds from the crash until the first node declared it.
    pub first: Option<f64>,
    /// Seconds until all had declared it.
    pub all: Option<f64>,
}

const WARM_UP: Duration = Duration::from_secs(20);
const LIMIT: Duration = Duration::from_secs(120);

impl Experiment for Machines {
    type Outcome = MachinesOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> MachinesOutcome {
        let observer = (Oracle::default(), UpdateReach::default());
        let mut world = World::new(seed, self.network.clone(), make, observer);
        for node in (0..self.nodes).map(MemberIdx).filter(|_| self.drift > 0) {
            let share = 2.0 * world.rng().unit() - 1.0;
            world.set_drift(node, (share * f64::from(self.drift)) as i64);
        }
        world.add_converged(self.nodes);
        world.run_for(WARM_UP);
        let chosen = world.rng().choose(self.slow + 1, self.nodes as usize);
        let mut slow: Vec<MemberIdx> = chosen.into_iter().map(MemberIdx).collect();
        let victim = slow.pop().unwrap_or(MemberIdx(0));
        slow.iter().for_each(|&node| world.set_cpu(node, self.cpu));
        world.observer.0.clear();
        world.observer.0.set_anomalous(&slow);
        let before = world.traffic();
        world.run_for(self.length);
        let oracle = &world.observer.0;
        let of_slow = oracle.deaths.iter().filter(|death| oracle.is_anomalous(death.of)).count();
        let seconds = self.length.as_secs_f64() * f64::from(self.nodes);
        let outcome = MachinesOutcome {
            false_deaths: oracle.false_deaths().count() as u64,
            slow_deaths: of_slow as u64,
            suspicions: oracle.suspicions,
            bytes: (world.traffic() - before).bytes() as f64 / seconds,
            ..MachinesOutcome::default()
        };
        let (first, all) = self.crash(&mut world, victim);
        MachinesOutcome { first, all, ..outcome }
    }
}

impl Machines {
    fn crash<N: Node>(
        &self,
        world: &mut World<N, (Oracle, UpdateReach)>,
        victim: MemberIdx,
    ) -> (Option<f64>, Option<f64>) {
        let (now, others) = (world.now(), self.nodes as usize - 1);
        world.observer.1.follow(victim, Kind::Gone, now);
        world.crash(victim);
        let check_interval = Duration::from_millis(50);
        world.run_until_holds(LIMIT, check_interval, |world| {
            world.observer.1.seconds().len() >= others
        });
        let reach = &world.observer.1;
        (reach.seconds().first().copied(), reach.seconds_until(100, others))
    }
}

/// Maximum clock errors in parts per million: from good clocks to impossible ones.
const DRIFTS: [u32; 5] = [0, 100, 10_000, 50_000, 200_000];
/// Processor time per packet, in ms.
const PER_PACKET: [u64; 5] = [10, 50, 100, 200, 400];
/// Divisor that gives the number of slow members: one in 16.
const SHARE: u32 = 16;

fn base(settings: &Settings, nodes: u32) -> Machines {
    let (network, length) = (settings.network(), settings.length);
    Machines { nodes, network, length, drift: 0, slow: 0, cpu: None }
}

fn drift(settings: &Settings) -> Report {
    let of_drift = |drift| {
        settings.clusters().map(move |(nodes, contender)| {
            Trial::new(nodes, contender, Machines { drift, ..base(settings, nodes) })
        })
    };
    let trials: Vec<_> = DRIFTS.into_iter().flat_map(of_drift).collect();
    let outcomes = run_all(settings, "drift", &trials);
    let fault_column = |experiment: &Machines| Cell::number(f64::from(experiment.drift) / 1e4, 2);
    let mut table = table("Clock drift", ("off by up to", "%"), &trials, &outcomes, fault_column);
    notes(&mut table, settings);
    table.note("Each clock runs fast or slow by a random error up to that limit.");
    Report::new("drift", vec![table])
}

fn slow(settings: &Settings) -> Report {
    let of_cpu = |millis| {
        let per_packet = Duration::from_millis(millis);
        let cpu = Some(Cpu { per_packet, per_kilobyte: Duration::ZERO });
        settings.clusters().map(move |(nodes, contender)| {
            let slow = (nodes / SHARE) as usize;
            Trial::new(nodes, contender, Machines { slow, cpu, ..base(settings, nodes) })
        })
    };
    let trials: Vec<_> = PER_PACKET.into_iter().flat_map(of_cpu).collect();
    let outcomes = run_all(settings, "slow", &trials);
    let fault_column = |experiment: &Machines| {
        let cost = experiment.cpu.map_or(Duration::ZERO, |cpu| cpu.per_packet);
        Cell::number(cost.as_secs_f64() * 1e3, 0)
    };
    let mut table =
        table("Slow processors", ("per packet", "ms"), &trials, &outcomes, fault_column);
    notes(&mut table, settings);
    table.note(format!(
        "1 member in {SHARE} needs this time for each packet. It does nothing else \
         meanwhile, and packets wait."
    ));
    Report::new("slow", vec![table])
}

fn table(
    title: &str,
    fault_column: (&'static str, &'static str),
    trials: &[Trial<Machines>],
    outcomes: &[Vec<MachinesOutcome>],
    fault_cell: impl Fn(&Machines) -> Cell,
) -> Table {
    let columns = [
        fault_column,
        ("nodes", ""),
        ("contender", ""),
        ("ordinary declared dead", ""),
        ("odd declared dead", ""),
        ("suspicions", ""),
        ("sent", "B/s/node"),
        ("crash known to one", "s"),
        ("crash known to all", "s"),
    ];
    let mut table = Table::new(title, columns);
    for (trial, runs) in trials.iter().zip(outcomes) {
        table.row([
            fault_cell(&trial.experiment),
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            mean(runs, 1, |it| it.false_deaths as f64),
            slow_deaths_cell(&trial.experiment, mean(runs, 1, |it| it.slow_deaths as f64)),
            trial.suspicions(mean(runs, 0, |it| it.suspicions as f64)),
            mean(runs, 0, |it| it.bytes),
            mean(runs, 2, |it| or_never(it.first)),
            mean(runs, 2, |it| or_never(it.all)),
        ]);
    }
    table
}

/// Leaves the cell empty in the `drift` scenario, where every member has a wrong clock.
fn slow_deaths_cell(experiment: &Machines, deaths: Cell) -> Cell {
    if experiment.slow == 0 { Cell::Missing } else { deaths }
}

fn notes(table: &mut Table, settings: &Settings) {
    settings.note_conditions(table);
    table.note(format!(
        "{} s, then one healthy member crashes. Each observer that suspects or declares dead counts.",
        settings.length.as_secs_f64()
    ));
}
