//! Scenario `suspect`: the packets that one suspect gets, and the time that it needs to refute.

use std::time::Duration;

use swim_core::{MemberIdx, MemberState, Time};

use super::trial::{Trial, or_never, run_all, sample};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::{Io, Node};
use crate::report::{Cell, Report, Table};
use crate::world::{Moment, Observer, World};

pub(super) static SUSPECT: Scenario = Scenario {
    name: "suspect",
    about: "packets that a silent member gets, and the time that it needs to refute",
    min_nodes: 2,
    defaults: Defaults { nodes: &[4, 14, 100, 200, 1_000], seeds: 5, against: &[], seconds: 1 },
    quick: Defaults { nodes: &[20], seeds: 1, against: &[], seconds: 1 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss],
    run: suspect,
};

const SILENT: MemberIdx = MemberIdx(1);
const SECOND: Duration = Duration::from_secs(1);
/// Maximum time for all members to agree.
const LIMIT: Duration = Duration::from_secs(60);

/// One member is cut off for just the tolerated pause of five seconds, and later for good.
#[derive(Debug, Clone)]
pub struct SilentMember {
    /// Number of nodes.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
}

/// Outcome of one run. Times are in seconds.
#[derive(Debug, Clone, Copy)]
pub struct SilentMemberOutcome {
    /// The most datagrams and streams that were sent to the member within a second.
    pub peak: usize,
    /// Time from its return until the first other member lists it as alive again.
    pub first_alive: Option<f64>,
    /// The same until all do.
    pub all_alive: Option<f64>,
    /// Time from its second outage until all list it as dead.
    pub all_dead: Option<f64>,
}

/// The times of the packets to the silent member.
#[derive(Default)]
struct Packets(Vec<Time>);

impl<N: Node> Observer<N> for Packets {
    fn node_called(&mut self, moment: Moment<'_>, _: MemberIdx, _: &N, io: &Io<N::Packet>) {
        self.0.extend(io.sent.iter().filter(|sent| sent.to == SILENT).map(|_| moment.now));
    }
}

/// Runs until so many other members list the silent one in a state. Returns the time since `start`.
fn wait_for<N: Node>(
    world: &mut World<N, Packets>,
    members: u32,
    state: MemberState,
    start: Time,
) -> Option<f64> {
    world.run_until_holds(LIMIT, SECOND / 50, |world| {
        let others = world.running().filter(|(member, _)| *member != SILENT);
        others.filter(|(_, node)| node.state(SILENT) == Some(state)).count() >= members as usize
    })?;
    Some(world.now().since(start).as_secs_f64())
}

impl Experiment for SilentMember {
    type Outcome = SilentMemberOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> SilentMemberOutcome {
        let mut world = World::new(seed, self.network.clone(), make, Packets::default());
        world.add_converged(self.nodes);
        let phase = SECOND.mul_f64(world.rng().unit());
        world.run_for(10 * SECOND + phase);
        world.network.split((0..self.nodes).map(|node| u16::from(node == SILENT.0)).collect());
        world.run_for(5 * SECOND);
        world.network.heal();
        let (returned, others) = (world.now(), self.nodes - 1);
        let first_alive = wait_for(&mut world, 1, MemberState::Alive, returned);
        let all_alive = wait_for(&mut world, others, MemberState::Alive, returned);
        world.run_for(15 * SECOND);
        world.crash(SILENT);
        let failed = world.now();
        let all_dead = wait_for(&mut world, others, MemberState::Dead, failed);
        let times = &world.observer.0;
        let in_second = |first| times.partition_point(|&at| at < times[first] + SECOND) - first;
        let peak = (0..times.len()).map(in_second).max().unwrap_or(0);
        SilentMemberOutcome { peak, first_alive, all_alive, all_dead }
    }
}

fn suspect(settings: &Settings) -> Report {
    let mut trials = Vec::new();
    for (nodes, contender) in settings.clusters() {
        let experiment = SilentMember { nodes, network: settings.network() };
        trials.push(Trial::new(nodes, contender.clone(), experiment));
    }
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("packets in a second", ""),
        ("first lists it alive", "s"),
        ("all list it alive", "s"),
        ("all list it dead", "s"),
    ];
    let mut table = Table::new("One suspect", columns);
    for (trial, runs) in trials.iter().zip(&run_all(settings, "suspect", &trials)) {
        table.row([
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            Cell::number(sample(runs, |it| it.peak as f64).max(), 0),
            Cell::number(sample(runs, |it| or_never(it.first_alive)).max(), 2),
            Cell::number(sample(runs, |it| or_never(it.all_alive)).max(), 2),
            Cell::number(sample(runs, |it| or_never(it.all_dead)).max(), 2),
        ]);
    }
    table.note(format!("Each cell is the worst of {}.", settings.runs()));
    Report::new("suspect", vec![table])
}
