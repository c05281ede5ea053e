//! Storm: all faults of nodes and network, mixed at random by the seed of the world.

use std::time::Duration;

use swim_core::Time;
use swim_core::engine::MemberIdx;
use swim_sim::network::{Bursts, Latency, Network};
use swim_sim::node::Node;
use swim_sim::world::{Condition, Observer, World};

/// Time between two faults of nodes.
const STEP: Duration = Duration::from_secs(2);
/// Maximum share of nodes that are down or paused at once: one in four.
const MAX_FAULTY_DIVISOR: u32 = 4;
/// Number of nodes at the end of the list that crash at some time and stay down. The others are
/// seeds, and run again at the end.
const PERMANENT_CRASHES: u32 = 2;
const SEEDS: usize = 3;

/// Action on a node at a later time.
#[derive(Debug, Clone, Copy)]
enum DelayedAction {
    Release,
    Crash,
    Join,
}

/// Storm over the nodes below `n`.
#[derive(Debug)]
pub(crate) struct Storm {
    n: u32,
    steps: u64,
    delayed: Vec<(Time, MemberIdx, DelayedAction)>,
    partition_end: Option<Time>,
}

/// Returns a network with one-way delays of about a millisecond, and sometimes of ten.
pub(crate) fn network() -> Network {
    Network::new(Latency::LogNormal { median: Duration::from_millis(1), sigma: 0.7 })
}

impl Storm {
    /// Creates a storm over nodes that already run.
    pub(crate) fn new(n: u32) -> Self {
        Self { n, steps: 0, delayed: Vec::new(), partition_end: None }
    }

    /// Causes faults for a while.
    pub(crate) fn cause_faults<N: Node, W: Observer<N>>(
        &mut self,
        world: &mut World<N, W>,
        duration: Duration,
    ) {
        let end = world.now() + duration;
        while world.now() < end {
            if self.steps.is_multiple_of(10) {
                self.change_network(world);
            }
            self.steps += 1;
            self.cause_node_fault(world);
            self.run_due_actions(world, world.now());
            world.run_for(STEP);
        }
    }

    /// Ends all faults: no packet is lost, and all nodes run except the last [`PERMANENT_CRASHES`].
    pub(crate) fn end_faults<N: Node, W: Observer<N>>(&mut self, world: &mut World<N, W>) {
        world.network = network();
        self.run_due_actions(world, Time(u64::MAX));
        for node in (0..self.n).map(MemberIdx) {
            world.release(node);
            let left = world.truth().of(node).left;
            if left || node.0 >= self.n - PERMANENT_CRASHES {
                world.crash(node);
            }
        }
        for node in (0..self.n - PERMANENT_CRASHES).map(MemberIdx) {
            if !world.truth().is_running(node) {
                self.start(world, node);
            } else if world.node(node).is_some_and(|node| node.live_count() < 2) {
                // A whole node gives up a join that a partition has blocked for five seconds.
                self.join(world, node);
            }
        }
    }

    fn change_network<N: Node, W: Observer<N>>(&mut self, world: &mut World<N, W>) {
        let rng = world.rng();
        let loss = [0.0, 0.02, 0.1, 0.2][rng.below(4) as usize];
        let bursts = rng.chance(0.25).then(|| Bursts {
            good: Duration::from_secs(8),
            bad: Duration::from_secs(1),
            loss_good: 0.0,
            loss_bad: 0.5,
        });
        let (duplication, reordering) = (0.2 * rng.unit(), 0.3 * rng.unit());
        let reorder_delay = Duration::from_millis(rng.below(400));
        let starts_partition = self.partition_end.is_none() && rng.chance(0.3);
        let duration = Duration::from_secs(10 + rng.below(30));
        let groups: Vec<u16> = (0..self.n).map(|_| rng.below(2) as u16).collect();
        let network = &mut world.network;
        (network.loss, network.bursts, network.duplication) = (loss, bursts, duplication);
        (network.reordering, network.reorder_delay) = (reordering, reorder_delay);
        if starts_partition {
            network.split(groups);
            self.partition_end = Some(world.now() + duration);
        }
    }

    /// Causes a fault at a random node.
    fn cause_node_fault<N: Node, W: Observer<N>>(&mut self, world: &mut World<N, W>) {
        let node = MemberIdx(world.rng().below(u64::from(self.n)) as u32);
        let of = world.truth().of(node);
        if self.delayed.iter().any(|&(_, node_with_action, _)| node_with_action == node) {
            return;
        }
        if of.condition == Condition::Down {
            if node.0 < self.n - PERMANENT_CRASHES {
                self.start(world, node);
            }
            return;
        }
        let faulty = (0..self.n).filter(|&i| !world.truth().is_healthy(MemberIdx(i))).count();
        if of.condition != Condition::Up || faulty >= (self.n / MAX_FAULTY_DIVISOR) as usize {
            return;
        }
        match world.rng().below(7) {
            0 => world.crash(node),
            1 => world.kill(node),
            2 => self.restart_with_memory(world, node),
            3 => self.restart(world, node),
            4 => self.pause(world, node, World::freeze),
            5 => self.pause(world, node, World::hold),
            _ => {
                world.leave(node);
                self.delay_action(world.now() + 2 * STEP, node, DelayedAction::Crash);
            }
        }
    }

    fn delay_action(&mut self, at: Time, node: MemberIdx, what: DelayedAction) {
        self.delayed.push((at, node, what));
    }

    fn pause<N: Node, W: Observer<N>>(
        &mut self,
        world: &mut World<N, W>,
        node: MemberIdx,
        how: impl FnOnce(&mut World<N, W>, MemberIdx),
    ) {
        how(world, node);
        let duration = Duration::from_millis(500 + world.rng().below(15_000));
        self.delay_action(world.now() + duration, node, DelayedAction::Release);
    }

    fn start<N: Node, W: Observer<N>>(&mut self, world: &mut World<N, W>, node: MemberIdx) {
        world.start(node);
        self.join(world, node);
    }

    /// Joins later, so that other members still have the former incarnation when the node is back.
    fn restart<N: Node, W: Observer<N>>(&mut self, world: &mut World<N, W>, node: MemberIdx) {
        world.restart(node);
        self.delay_action(world.now() + STEP, node, DelayedAction::Join);
    }

    fn restart_with_memory<N: Node, W: Observer<N>>(
        &mut self,
        world: &mut World<N, W>,
        node: MemberIdx,
    ) {
        world.restart_with_memory(node);
        // The node may have known no other member yet.
        if world.node(node).is_none_or(|node| node.live_count() < 2) {
            self.join(world, node);
        }
    }

    fn join<N: Node, W: Observer<N>>(&mut self, world: &mut World<N, W>, node: MemberIdx) {
        let seeds = world.rng().choose(SEEDS, (self.n - PERMANENT_CRASHES) as usize);
        let seeds: Vec<MemberIdx> = seeds.into_iter().map(MemberIdx).collect();
        world.join(node, &seeds);
    }

    /// Runs the actions that are due.
    fn run_due_actions<N: Node, W: Observer<N>>(&mut self, world: &mut World<N, W>, now: Time) {
        if self.partition_end.is_some_and(|partition_end| partition_end <= now) {
            world.network.heal();
            self.partition_end = None;
        }
        let due: Vec<_> = self.delayed.extract_if(.., |(at, ..)| *at <= now).collect();
        for (_, node, what) in due {
            match what {
                DelayedAction::Release => world.release(node),
                DelayedAction::Crash => world.crash(node),
                DelayedAction::Join => self.join(world, node),
            }
        }
    }
}
