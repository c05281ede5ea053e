//! Scenario `rapid`: the faults of the Rapid paper (Suresh et al. 2018, section 7.2). Are faulty
//! members marked degraded for good, and no others?

use std::collections::BTreeSet;
use std::time::Duration;

use swim_core::MemberState;
use swim_core::engine::MemberIdx;

use super::trial::{Trial, mean, or_never, run_all};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::{Io, Node};
use crate::oracle::Oracle;
use crate::report::{Cell, Report, Table};
use crate::world::{Moment, Observer, World};

pub(super) static RAPID: Scenario = Scenario {
    name: "rapid",
    about: "the Rapid paper's faults at 1 % of the members: crash, isolation, 80 % one-way loss",
    min_nodes: 10,
    defaults: Defaults { nodes: &[1_000], seeds: 2, against: &["memberlist"], seconds: 300 },
    quick: Defaults { nodes: &[40], seeds: 1, against: &[], seconds: 60 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Length, Flag::Profile],
    run: rapid,
};

/// Fault of the faulty nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// Nodes crash (figure 8).
    Crash,
    /// Nodes receive nothing for 20 s of every 40 s (figure 9).
    PeriodicIsolation,
    /// Nodes lose 80 % of the packets that they send (figure 10).
    EgressLoss,
    /// Nodes lose 80 % of the packets sent to them (figure 10's caption).
    IngressLoss,
}

impl Fault {
    /// All faults.
    pub const ALL: [Self; 4] =
        [Self::Crash, Self::PeriodicIsolation, Self::EgressLoss, Self::IngressLoss];

    /// Returns the name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Crash => "crash",
            Self::PeriodicIsolation => "isolated 20 s of 40 s",
            Self::EgressLoss => "80 % egress loss",
            Self::IngressLoss => "80 % ingress loss",
        }
    }
}

/// Fault of some nodes for some time.
#[derive(Debug, Clone)]
pub struct Rapid {
    /// Number of nodes; 1,000 in the paper.
    pub nodes: u32,
    /// Number of faulty nodes; 10 in the paper.
    pub faulty: usize,
    /// Kind of fault.
    pub fault: Fault,
    /// Network between the nodes, apart from the fault.
    pub network: Network,
    /// Length of the fault.
    pub length: Duration,
}

/// Views of the healthy nodes at one time.
#[derive(Debug, Clone, Copy, Default)]
pub struct ViewSample {
    /// Seconds since the fault began.
    pub second: u64,
    /// Live members in the smallest view.
    pub least: usize,
    /// Live members in the largest view.
    pub most: usize,
    /// Number of different views.
    pub views: usize,
    /// Share of pairs of a healthy and a faulty node in which the healthy one marks the other as
    /// degraded. After a crash: in which the other is not live.
    pub marked: f64,
}

/// Outcome of one run, in the views of healthy nodes, sampled once a second.
#[derive(Debug, Clone, Default)]
pub struct RapidOutcome {
    /// Seconds until every faulty node was first marked degraded in all views, or not live after a
    /// crash.
    pub all_marked: Option<f64>,
    /// Seconds after that in which a mark was missing in some view.
    pub back: u64,
    /// Seconds until no faulty node was live in any view, for the first time.
    pub all_removed: Option<f64>,
    /// Healthy members that were marked degraded in some view at some time.
    pub healthy_marked: usize,
    /// Deaths declared of healthy members.
    pub false_deaths: u64,
    /// Number of times that members became live or stopped being live, per node.
    pub changes: f64,
    /// Number of these changes after the first minute, per node.
    pub late_changes: f64,
    /// Seconds in which views differed.
    pub disagreement: u64,
    /// Bytes sent per node and second, headers included.
    pub bytes: f64,
    /// All samples.
    pub samples: Vec<ViewSample>,
}

const WARM_UP: Duration = Duration::from_secs(20);
const SECOND: Duration = Duration::from_secs(1);
/// Length of the isolated phases and of those between, in seconds.
const PHASE: u64 = 20;
const HEAVY_LOSS: f64 = 0.8;
/// Seconds after which a stable membership has settled.
const SETTLED: u64 = 60;

/// Counts how often members become live or stop being live in the views of healthy nodes.
#[derive(Debug, Default)]
struct Turnover {
    faulty: BTreeSet<MemberIdx>,
    changes: u64,
}

impl<N: Node> Observer<N> for Turnover {
    fn node_called(&mut self, _: Moment<'_>, at: MemberIdx, _: &N, io: &Io<N::Packet>) {
        if io.changes.is_empty() || self.faulty.contains(&at) {
            return;
        }
        let is_live = |state: Option<MemberState>| state.is_some_and(MemberState::is_live);
        let turned = io.changes.iter().filter(|it| is_live(it.old) != is_live(it.new));
        self.changes += turned.count() as u64;
    }
}

type Cluster<N> = World<N, (Oracle, Turnover)>;

impl Experiment for Rapid {
    type Outcome = RapidOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> RapidOutcome {
        let observer = (Oracle::default(), Turnover::default());
        let mut world = World::new(seed, self.network.clone(), make, observer);
        world.add_converged(self.nodes);
        world.run_for(WARM_UP);
        let chosen = world.rng().choose(self.faulty, self.nodes as usize);
        let faulty: Vec<MemberIdx> = chosen.into_iter().map(MemberIdx).collect();
        world.observer.0.clear();
        world.observer.0.set_anomalous(&faulty);
        let turnover = Turnover { faulty: faulty.iter().copied().collect(), changes: 0 };
        world.observer.1 = turnover;
        let before = world.traffic();
        let mut outcome = RapidOutcome::default();
        let mut marked = BTreeSet::new();
        let mut early_changes = 0;
        let seconds = self.length.as_secs();
        for second in 0..seconds {
            self.apply_faults(&mut world, &faulty, second);
            world.run_for(SECOND);
            let sample = sample_views(&world, second + 1);
            outcome.add(&world, sample);
            add_marked(&world, &mut marked);
            if second < SETTLED {
                early_changes = world.observer.1.changes;
            }
        }
        let healthy = (self.nodes as usize - faulty.len()) as f64;
        outcome.healthy_marked = marked.len();
        outcome.false_deaths = world.observer.0.false_deaths_by_healthy().count() as u64;
        outcome.changes = world.observer.1.changes as f64 / healthy;
        outcome.late_changes = (world.observer.1.changes - early_changes) as f64 / healthy;
        let sent = (world.traffic() - before).bytes() as f64;
        outcome.bytes = sent / f64::from(self.nodes) / seconds as f64;
        outcome
    }
}

impl Rapid {
    /// Applies the faults that start or end in this second.
    fn apply_faults<N: Node>(&self, world: &mut Cluster<N>, faulty: &[MemberIdx], second: u64) {
        for &node in faulty {
            match self.fault {
                Fault::Crash if second == 0 => world.crash(node),
                Fault::EgressLoss if second == 0 => world.network.set_egress_loss(node, HEAVY_LOSS),
                Fault::IngressLoss if second == 0 => {
                    world.network.set_ingress_loss(node, HEAVY_LOSS);
                }
                Fault::PeriodicIsolation if second.is_multiple_of(PHASE) => {
                    let isolated = (second / PHASE).is_multiple_of(2);
                    world.network.set_ingress_loss(node, f64::from(u8::from(isolated)));
                }
                _ => {}
            }
        }
    }
}

fn healthy<N: Node>(world: &Cluster<N>) -> impl Iterator<Item = &N> {
    let faulty = &world.observer.1.faulty;
    world.running().filter(|(at, _)| !faulty.contains(at)).map(|(_, node)| node)
}

fn is_live<N: Node>(node: &N, member: MemberIdx) -> bool {
    node.state(member).is_some_and(MemberState::is_live)
}

fn sample_views<N: Node>(world: &Cluster<N>, second: u64) -> ViewSample {
    let mut sample = ViewSample { second, least: usize::MAX, ..ViewSample::default() };
    let mut views = BTreeSet::new();
    let (mut pairs, mut marked) = (0_u64, 0_u64);
    for node in healthy(world) {
        sample.least = sample.least.min(node.live_count());
        sample.most = sample.most.max(node.live_count());
        views.insert(node.view_hash());
        for &member in &world.observer.1.faulty {
            pairs += 1;
            // A running member must be marked, a crashed one removed.
            let is_running = world.truth().is_running(member);
            marked += u64::from(if is_running {
                node.is_degraded(member)
            } else {
                !is_live(node, member)
            });
        }
    }
    sample.views = views.len();
    sample.marked = marked as f64 / pairs.max(1) as f64;
    sample
}

/// Adds the healthy members that some healthy node marks as degraded.
fn add_marked<N: Node>(world: &Cluster<N>, marked: &mut BTreeSet<MemberIdx>) {
    let faulty = &world.observer.1.faulty;
    let members = || (0..world.truth().len() as u32).map(MemberIdx);
    for node in healthy(world) {
        let degraded = members().filter(|member| node.is_degraded(*member));
        marked.extend(degraded.filter(|member| !faulty.contains(member)));
    }
}

impl RapidOutcome {
    fn add<N: Node>(&mut self, world: &Cluster<N>, sample: ViewSample) {
        let second = sample.second as f64;
        if sample.marked >= 1.0 {
            self.all_marked.get_or_insert(second);
        } else if self.all_marked.is_some() {
            self.back += 1;
        }
        let has_live_faulty = |node| world.observer.1.faulty.iter().any(|&of| is_live(node, of));
        if self.all_removed.is_none() && !healthy(world).any(has_live_faulty) {
            self.all_removed = Some(second);
        }
        self.disagreement += u64::from(sample.views > 1);
        self.samples.push(sample);
    }
}

/// Number of faulty members: 1 %, as in the paper, and at least two.
fn faulty(nodes: u32) -> usize {
    (nodes / 100).max(2) as usize
}

fn rapid(settings: &Settings) -> Report {
    let of_fault = |fault| {
        settings.clusters().map(move |(nodes, contender)| {
            let (network, length) = (settings.network(), settings.length);
            Trial::new(
                nodes,
                contender,
                Rapid { nodes, faulty: faulty(nodes), fault, network, length },
            )
        })
    };
    let trials: Vec<_> = Fault::ALL.into_iter().flat_map(of_fault).collect();
    let outcomes = run_all(settings, "rapid", &trials);
    let columns = [
        ("fault", ""),
        ("nodes", ""),
        ("contender", ""),
        ("all marked everywhere", "s"),
        ("then unmarked somewhere", "s"),
        ("all removed everywhere", "s"),
        ("healthy marked", ""),
        ("healthy declared dead", ""),
        ("came or went", "1/node"),
        ("after 60 s", "1/node"),
        ("views differed", "s"),
        ("sent", "B/s/node"),
    ];
    let mut table = Table::new("Rapid's faults", columns);
    for (trial, runs) in trials.iter().zip(&outcomes) {
        table.row([
            trial.experiment.fault.name().into(),
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            mean(runs, 0, |it| or_never(it.all_marked)),
            mean(runs, 0, |it| it.back as f64),
            mean(runs, 0, |it| or_never(it.all_removed)),
            mean(runs, 0, |it| it.healthy_marked as f64),
            mean(runs, 0, |it| it.false_deaths as f64),
            mean(runs, 1, |it| it.changes),
            mean(runs, 1, |it| it.late_changes),
            mean(runs, 0, |it| it.disagreement as f64),
            mean(runs, 0, |it| it.bytes),
        ]);
    }
    settings.note_conditions(&mut table);
    table.note(format!(
        "{} s from the start of the fault, sampled once a second in the views of healthy members. \
         Marked: degraded, or not live for a crashed member.",
        settings.length.as_secs()
    ));
    Report::new("rapid", vec![table])
}
