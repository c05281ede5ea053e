//! Scenario `overload`: all members share one processor. Does an overload end with its cause?
//!
//! The *headroom* is the processor's capacity, divided by what the idle cluster uses. A small
//! cluster gets a slower processor, so it has the same delays as a large one on a real core.

use std::rc::Rc;
use std::time::Duration;

use swim_core::engine::MemberIdx;

use super::trial::{Trial, or_never, run_all, sample};
use super::views::agree;
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::Node;
use crate::oracle::Oracle;
use crate::report::{Cell, Report, Table};
use crate::world::World;

pub(super) static OVERLOAD: Scenario = Scenario {
    name: "overload",
    about: "all members share one processor: least headroom to recover from a pause, split or start",
    min_nodes: 4,
    defaults: Defaults { nodes: &[100], seeds: 3, against: &["memberlist"], seconds: 60 },
    quick: Defaults { nodes: &[12], seeds: 1, against: &[], seconds: 30 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Length],
    run: overload,
};

/// The cause of an overload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trigger {
    /// Half of the members stand still for 15 s.
    Pause,
    /// The network is split into halves for 15 s.
    Partition,
    /// All members start within 15 s, and join through the first three.
    MassStart,
}

/// Searches for the least headroom from which a cluster recovers.
#[derive(Debug, Clone)]
pub struct Overload {
    /// Number of nodes.
    pub nodes: u32,
    /// Cause of the overload.
    pub trigger: Trigger,
    /// The headrooms to choose from, ascending.
    pub headrooms: Vec<f64>,
    /// Maximum time from the end of the cause to the recovery.
    pub limit: Duration,
}

/// A run that ended with all members live in all views, and with time to spare on the processor.
#[derive(Debug, Clone, Copy)]
pub struct Recovery {
    /// Headroom of the processor.
    pub headroom: f64,
    /// Seconds from the end of the cause.
    pub seconds: f64,
    /// Deaths declared in that time, summed over all observers.
    pub false_deaths: u64,
}

const WARM_UP: Duration = Duration::from_secs(10);
/// Time over which the idle load is measured. Each member compares its view once in it.
const IDLE: Duration = Duration::from_secs(30);
const CAUSE: Duration = Duration::from_secs(15);
/// Time over which the load is measured after the cause.
const WINDOW: Duration = Duration::from_secs(4);
const SEEDS: u32 = 3;

impl Experiment for Overload {
    type Outcome = Option<Recovery>;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> Option<Recovery> {
        let make = Rc::new(make);
        let new_world = || {
            let make = Rc::clone(&make);
            let make = move |node, boot, seed| make(node, boot, seed);
            World::new(seed, Network::default(), make, Oracle::default())
        };
        let idle_load = self.idle_load(new_world());
        // A bisection, which assumes that more headroom never hurts.
        let (mut untried, mut least) = (&self.headrooms[..], None);
        while !untried.is_empty() {
            let middle = untried.len() / 2;
            let recovery = self.recover(new_world(), idle_load, untried[middle]);
            untried = if recovery.is_some() { &untried[..middle] } else { &untried[middle + 1..] };
            least = recovery.or(least);
        }
        least
    }
}

impl Overload {
    /// Returns the share of a real core that the idle cluster uses.
    fn idle_load<N: Node>(&self, mut world: World<N, Oracle>) -> f64 {
        world.add_converged(self.nodes);
        world.run_for(WARM_UP);
        world.share_processor(1.0);
        world.run_for(IDLE);
        world.processor_time().div_duration_f64(IDLE)
    }

    fn recover<N: Node>(
        &self,
        mut world: World<N, Oracle>,
        idle_load: f64,
        headroom: f64,
    ) -> Option<Recovery> {
        if self.trigger != Trigger::MassStart {
            world.add_converged(self.nodes);
            world.run_for(WARM_UP);
        }
        let capacity = idle_load * headroom;
        world.share_processor(1.0 / capacity);
        self.cause_overload(&mut world);
        world.observer.clear();
        let end_of_cause = world.now();
        while world.now() < end_of_cause + self.limit {
            let before = world.processor_time();
            world.run_for(WINDOW);
            let load = (world.processor_time() - before).div_duration_f64(WINDOW);
            let is_calm = (load - idle_load).abs() < (load - capacity).abs();
            if is_calm && agree(&world, self.nodes as usize) {
                let seconds = world.now().since(end_of_cause).as_secs_f64();
                let false_deaths = world.observer.deaths.len() as u64;
                return Some(Recovery { headroom, seconds, false_deaths });
            }
        }
        None
    }

    fn cause_overload<N: Node>(&self, world: &mut World<N, Oracle>) {
        let n = self.nodes as usize;
        let half = world.rng().choose(n / 2, n);
        match self.trigger {
            Trigger::Pause => {
                half.iter().for_each(|&node| world.freeze(MemberIdx(node)));
                world.run_for(CAUSE);
                half.iter().for_each(|&node| world.release(MemberIdx(node)));
            }
            Trigger::Partition => {
                let groups = (0..self.nodes).map(|node| half.contains(&node).into());
                world.network.split(groups.collect());
                world.run_for(CAUSE);
                world.network.heal();
            }
            Trigger::MassStart => {
                for node in 0..self.nodes {
                    let seeds: Vec<MemberIdx> = (0..node.min(SEEDS)).map(MemberIdx).collect();
                    world.start(MemberIdx(node));
                    if node > 0 {
                        world.join(MemberIdx(node), &seeds);
                    }
                    world.run_for(CAUSE / self.nodes);
                }
            }
        }
    }
}

const HEADROOMS: [f64; 11] = [1.5, 2.0, 3.0, 4.0, 6.0, 8.0, 12.0, 16.0, 24.0, 32.0, 48.0];
const TRIGGERS: [(&str, Trigger); 3] = [
    ("pause", Trigger::Pause),
    ("partition", Trigger::Partition),
    ("mass start", Trigger::MassStart),
];

fn overload(settings: &Settings) -> Report {
    let of_trigger = |(label, trigger)| {
        settings.clusters().map(move |(nodes, contender)| {
            let (headrooms, limit) = (HEADROOMS.into(), settings.length);
            (label, Trial::new(nodes, contender, Overload { nodes, trigger, headrooms, limit }))
        })
    };
    let (labels, trials): (Vec<&str>, Vec<_>) = TRIGGERS.into_iter().flat_map(of_trigger).unzip();
    let outcomes = run_all(settings, "overload", &trials);
    let columns = [
        ("cause", ""),
        ("nodes", ""),
        ("contender", ""),
        ("least headroom", ""),
        ("in the worst run", ""),
        ("recovered after", "s"),
        ("deaths until then", ""),
    ];
    let mut table = Table::new("Recovery on a shared processor", columns);
    for ((label, trial), runs) in labels.iter().zip(&trials).zip(&outcomes) {
        let figures = |figure: fn(Recovery) -> f64| sample(runs, |it| or_never(it.map(figure)));
        table.row([
            (*label).into(),
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            Cell::number(figures(|it| it.headroom).median(), 1),
            Cell::number(figures(|it| it.headroom).max(), 1),
            Cell::number(figures(|it| it.seconds).median(), 0),
            Cell::number(figures(|it| it.false_deaths as f64).median(), 0),
        ]);
    }
    table.note(format!(
        "Medians of {}. Headroom: the processor's capacity over the load of the contender's idle \
         cluster, one of {HEADROOMS:?}. The cause lasts {} s. Within {} s after it, all views must \
         agree, and the load must be nearer to idle than to full.",
        settings.runs(),
        CAUSE.as_secs(),
        settings.length.as_secs_f64()
    ));
    table.note(
        "The model of memberlist lacks the gossip to dead members that heals a short partition, so \
         that row says nothing about memberlist.",
    );
    Report::new("overload", vec![table])
}
