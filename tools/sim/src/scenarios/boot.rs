//! Scenario `boot`: a join storm, in which a whole cluster starts through one seed (Suresh et al.,
//! "Stable and consistent membership at scale with Rapid", 2018, section 7).

use std::collections::BTreeSet;
use std::time::Duration;

use swim_core::engine::{Accusers, MemberIdx, Message, Removal, Rumor};
use swim_core::{MemberState, Time};

use super::trial::{Trial, mean, or_never, run_all};
use super::views::Pairs;
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::Node;
use crate::report::{Cell, Report, Table};
use crate::size;
use crate::world::{Cpu, World};

pub(super) static BOOT: Scenario = Scenario {
    name: "boot",
    about: "a whole cluster joins through one seed, within 1 s or at once: time until all know all",
    min_nodes: 3,
    defaults: Defaults { nodes: &[100, 1_000, 2_000], seeds: 3, against: &[], seconds: 120 },
    quick: Defaults { nodes: &[24], seeds: 2, against: &[], seconds: 30 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Length, Flag::Profile],
    run: |settings| boot(settings, "boot", &WAYS[..2]),
};

pub(super) static SLOW_SEED: Scenario = Scenario {
    name: "slow-seed",
    about: "a whole cluster joins at once through one seed with a slow processor",
    defaults: Defaults { nodes: &[2_000], ..BOOT.defaults },
    run: |settings| boot(settings, "slow-seed", &WAYS[2..]),
    ..BOOT
};

/// All nodes but the first join through the first.
#[derive(Debug, Clone)]
pub struct Boot {
    /// Number of nodes in the end.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Time within which the nodes join, each at a random moment. Zero means all at once.
    pub within: Duration,
    /// Processor time that packets cost the seed.
    pub seed_cpu: Option<Cpu>,
    /// Maximum time to wait after the last join.
    pub limit: Duration,
}

/// Outcome of one run.
#[derive(Debug, Clone, Default)]
pub struct BootOutcome {
    /// Seconds from the last join until half of all pairs knew each other; 0 if they did before.
    pub half: Option<f64>,
    /// Seconds until 99 % of them did.
    pub most: Option<f64>,
    /// Seconds until all did.
    pub all: Option<f64>,
    /// Bytes sent per node until then, headers included.
    pub bytes: f64,
    /// Bytes sent by the seed.
    pub seed_bytes: f64,
    /// Number of different view sizes, sampled at all nodes once a second.
    pub sizes: usize,
    /// Handshakes per node in the first minute; 0 if the transport has none.
    pub handshakes: f64,
    /// Share of pairs that know each other, by seconds from the first join.
    pub progress: Vec<(f64, f64)>,
}

/// Time for which the seed runs before the first join.
const SEED_WARM_UP: Duration = Duration::from_secs(2);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// Samples of the progress for each sample of the view sizes.
const SAMPLES_PER_SECOND: usize = 4;

impl Experiment for Boot {
    type Outcome = BootOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> BootOutcome {
        let mut world = World::new(seed, self.network.clone(), make, Pairs::of(self.nodes));
        let first = MemberIdx(0);
        world.start(first);
        world.set_cpu(first, self.seed_cpu);
        world.run_for(SEED_WARM_UP);
        let begin = world.now();
        let joins = self.joins(&mut world);
        let last = joins.last().copied().unwrap_or(begin);
        let mut outcome = BootOutcome::default();
        let mut sizes = BTreeSet::new();
        let mut joins = joins.into_iter().peekable();
        for sample in 0.. {
            let now = begin + SAMPLE_INTERVAL * sample as u32;
            while let Some(at) = joins.next_if(|at| *at <= now) {
                world.run_until(at);
                let node = MemberIdx(world.truth().len() as u32);
                world.start(node);
                world.join(node, &[first]);
            }
            world.run_until(now);
            outcome.progress.push((now.since(begin).as_secs_f64(), world.observer.share()));
            if sample % SAMPLES_PER_SECOND == 0 {
                sizes.extend(world.running().map(|(_, node)| node.live_count()));
            }
            if world.observer.reached[2].is_some() || now >= last + self.limit {
                break;
            }
        }
        let after = |at: Option<Time>| at.map(|at| at.since(last.min(at)).as_secs_f64());
        [outcome.half, outcome.most, outcome.all] = world.observer.reached.map(after);
        outcome.bytes = world.traffic().bytes() as f64 / f64::from(self.nodes);
        outcome.seed_bytes = world.traffic_of(first).bytes() as f64;
        outcome.sizes = sizes.len();
        if world.running().any(|(_, node)| node.handshakes() > 0) {
            world.run_until(world.now().max(begin + Duration::from_secs(60)));
            let handshakes: u64 = world.running().map(|(_, node)| node.handshakes()).sum();
            outcome.handshakes = handshakes as f64 / f64::from(self.nodes);
        }
        outcome
    }
}

impl Boot {
    /// Returns the times at which the others join, ascending.
    fn joins<N: Node>(&self, world: &mut World<N, Pairs>) -> Vec<Time> {
        let now = world.now();
        let rng = world.rng();
        let mut at: Vec<Time> =
            (1..self.nodes).map(|_| now + self.within.mul_f64(rng.unit())).collect();
        at.sort_unstable();
        at
    }
}

/// Variant of the join storm: label in the table, time within which all join, and whether the seed
/// needs processor time.
type Way = (&'static str, Duration, bool);

const WAYS: [Way; 3] = [
    ("within 1 s", Duration::from_secs(1), false),
    ("at once", Duration::ZERO, false),
    ("at once, busy seed", Duration::ZERO, true),
];

/// Time that the seed in the Rapid paper spends on a join, estimated from its figures.
const PER_JOIN: Duration = Duration::from_millis(1);
const PER_MEMBER: Duration = Duration::from_micros(10);

/// Processor time of the seed in the simulator's terms: a packet is a join, and kilobytes are
/// members.
fn busy() -> Cpu {
    Cpu { per_packet: PER_JOIN, per_kilobyte: PER_MEMBER.mul_f64(1_000.0 / record_bytes()) }
}

/// Size of one member in a full view, in bytes.
fn record_bytes() -> f64 {
    let rumor = |member| Rumor {
        member: MemberIdx(member),
        state: MemberState::Alive,
        // Members start at different seconds of a year.
        incarnation: u64::from(1_790_000_000 + member * 7_919) << 32,
        age: None,
        with_profile: true,
        accusers: Accusers::default(),
        removal: Removal::No,
    };
    let members = 1_000;
    let view: Vec<Rumor> = (0..members).map(rumor).collect();
    size::message(MemberIdx(0), |_| false, &Message::Sync(&view)) as f64 / f64::from(members)
}

fn boot(settings: &Settings, name: &'static str, ways: &[Way]) -> Report {
    let of_way = |&(way, within, is_busy): &Way| {
        settings.clusters().map(move |(nodes, contender)| {
            let (network, limit) = (settings.network(), settings.length);
            let seed_cpu = is_busy.then(busy);
            (way, Trial::new(nodes, contender, Boot { nodes, network, within, seed_cpu, limit }))
        })
    };
    let (labels, trials): (Vec<_>, Vec<_>) = ways.iter().flat_map(of_way).unzip();
    let outcomes = run_all(settings, name, &trials);
    let columns = [
        ("all join", ""),
        ("nodes", ""),
        ("contender", ""),
        ("50 % of pairs", "s"),
        ("99 % of pairs", "s"),
        ("all know all", "s"),
        ("sent", "kB/node"),
        ("sent by the seed", "MB"),
        ("view sizes seen", ""),
        ("handshakes", "per node"),
    ];
    let mut table = Table::new("A cluster starts through one seed", columns);
    for ((way, trial), runs) in labels.iter().zip(&trials).zip(&outcomes) {
        table.row([
            (*way).into(),
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            mean(runs, 2, |it| or_never(it.half)),
            mean(runs, 2, |it| or_never(it.most)),
            mean(runs, 2, |it| or_never(it.all)),
            mean(runs, 0, |it| it.bytes / 1e3),
            mean(runs, 1, |it| it.seed_bytes / 1e6),
            mean(runs, 0, |it| it.sizes as f64),
            mean(runs, 1, |it| it.handshakes),
        ]);
    }
    settings.note_conditions(&mut table);
    table.note(
        "Seconds from the last join; 0 if reached before it. View sizes are sampled once a second. \
         Handshakes are those of the first minute.",
    );
    if ways.iter().any(|(.., is_busy)| *is_busy) {
        table.note(format!(
        "A busy seed spends {} ms on each packet, and {} us on each member that it reads or sends: \
         {:.0} us per kB, at {:.1} B per member.",
        PER_JOIN.as_millis(),
        PER_MEMBER.as_micros(),
        busy().per_kilobyte.as_secs_f64() * 1e6,
        record_bytes()
    ));
    }
    Report::new(name, vec![table])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_seed_spends_time_on_each_member() {
        let cpu = busy();
        let of_thousand = cpu.per_kilobyte.mul_f64(record_bytes());
        assert!((of_thousand.as_secs_f64() - 0.01).abs() < 1e-6, "{of_thousand:?}");
        assert!((20.0..60.0).contains(&record_bytes()), "{}", record_bytes());
    }
}
