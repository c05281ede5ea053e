//! Members that lack CPU time: an overload ends, and late members still do their job.

use std::time::Duration;

use swim_core::engine::MemberIdx;
use swim_core::{MemberState, Options, Time};
use swim_sim::contender::Contender;
use swim_sim::network::{Latency, Network};
use swim_sim::node::{Io, Node, Via};
use swim_sim::nodes::whole::{WholeNode, WirePacket};
use swim_sim::oracle::Oracle;
use swim_sim::scenarios::{Overload, Recovery, Trigger};
use swim_sim::world::World;

const SECOND: Duration = Duration::from_secs(1);
const LATENESS: Duration = Duration::from_millis(600);

/// When a member handles its timers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Timing {
    Punctual,
    /// Always [`LATENESS`] after they are due.
    Late,
    /// Once a second.
    Tick,
    /// The process runs once in each [`LATENESS`], so its packets wait too.
    Starved,
}

/// A whole node with late timers.
struct LateNode {
    node: WholeNode,
    timing: Timing,
    /// Offset of the ticks in microseconds.
    phase: u64,
}

impl Node for LateNode {
    type Packet = WirePacket;

    fn next_timeout(&self) -> Option<Time> {
        let due = self.node.next_timeout()?;
        Some(match self.timing {
            Timing::Punctual | Timing::Starved => due,
            Timing::Late => due + LATENESS,
            Timing::Tick => Time((due.0 + self.phase + 1).next_multiple_of(1_000_000) - self.phase),
        })
    }

    fn handle_timeout(&mut self, now: Time, io: &mut Io<WirePacket>) {
        self.node.handle_timeout(now, io);
    }

    fn handle_packet(
        &mut self,
        now: Time,
        from: MemberIdx,
        via: Via,
        packet: &mut WirePacket,
        io: &mut Io<WirePacket>,
    ) {
        self.node.handle_packet(now, from, via, packet, io);
    }

    fn preload(&mut self, now: Time, members: &[(MemberIdx, u32)], io: &mut Io<WirePacket>) {
        self.node.preload(now, members, io);
    }

    fn join(&mut self, now: Time, seeds: &[MemberIdx], io: &mut Io<WirePacket>) {
        self.node.join(now, seeds, io);
    }

    fn leave(&mut self, now: Time, io: &mut Io<WirePacket>) {
        self.node.leave(now, io);
    }

    fn state(&self, member: MemberIdx) -> Option<MemberState> {
        self.node.state(member)
    }

    fn live_count(&self) -> usize {
        self.node.live_count()
    }

    fn view_hash(&self) -> u64 {
        self.node.view_hash()
    }
}

type Cluster = World<LateNode, Oracle>;

/// Starts `nodes` members, of which the first `late` have this `timing`.
fn cluster(nodes: u32, late: u32, timing: Timing, seed: u64) -> Cluster {
    cluster_on(Network::default(), nodes, late, timing, seed)
}

fn cluster_on(network: Network, nodes: u32, late: u32, timing: Timing, seed: u64) -> Cluster {
    let make = move |me: MemberIdx, boot, seed| LateNode {
        node: WholeNode::new(&Options::lan(), me, boot, seed),
        timing: if me.0 < late { timing } else { Timing::Punctual },
        phase: seed % 1_000_000,
    };
    let mut world = World::new(seed, network, make, Oracle::default());
    world.add_converged(nodes);
    run_until(&mut world, 20 * SECOND, |_| false);
    world
}

/// Runs until the condition `holds`, and returns the seconds that took. Starved members run in
/// turns.
fn run_until(world: &mut Cluster, limit: Duration, holds: impl Fn(&Cluster) -> bool) -> f64 {
    const TURNS: u32 = 12;
    let mut turn = 0;
    let passed = world.run_until_holds(limit, LATENESS / TURNS, |world| {
        let starved = world.running().filter(|(_, it)| it.timing == Timing::Starved);
        for node in starved.map(|(node, _)| node).collect::<Vec<_>>() {
            if node.0 % TURNS == turn { world.release(node) } else { world.freeze(node) }
        }
        turn = (turn + 1) % TURNS;
        holds(world)
    });
    passed.map_or(f64::INFINITY, |it| it.as_secs_f64())
}

/// Lets the last `silent` hosts fall silent, and returns the seconds until all have reported them.
fn detect(world: &mut Cluster, silent: u32) -> f64 {
    let nodes = world.truth().len() as u32;
    let victims = || (nodes - silent..nodes).map(MemberIdx);
    victims().for_each(|victim| world.crash(victim));
    let is_done =
        |node: &LateNode| victims().all(|it| !node.state(it).is_some_and(MemberState::is_live));
    run_until(world, 200 * SECOND, |world| world.running().all(|(_, node)| is_done(node)))
}

/// Compares the mean times of detection with limits, which are in the order of [`Timing`].
fn assert_detection(nodes: u32, silent: u32, limits: [f64; 4]) {
    const SEEDS: u32 = 3;
    let timings = [Timing::Punctual, Timing::Late, Timing::Tick, Timing::Starved];
    let means = timings.map(|timing| {
        let run = |seed: u32| detect(&mut cluster(nodes, nodes, timing, seed.into()), silent);
        (0..SEEDS).map(run).sum::<f64>() / f64::from(SEEDS)
    });
    assert!(means.iter().zip(limits).all(|(mean, limit)| *mean <= limit), "{means:?}");
}

#[test]
fn late_observers_report_a_silent_host() {
    // Late observers may take three times as long as they would without a throttle.
    assert_detection(3, 1, [5.8, 3.0 * 9.3, 3.0 * 11.2, 3.0 * 9.1]);
    assert_detection(24, 1, [7.0, 3.0 * 39.5, 3.0 * 16.1, 3.0 * 11.3]);
}

/// No ack is prompt here, so none ends a throttling.
#[test]
fn distant_late_observers_report_a_silent_host() {
    for one_way in [SECOND / 100, SECOND / 10] {
        for (timing, nearby) in [(Timing::Late, 39.5), (Timing::Tick, 16.1)] {
            let network = Network::new(Latency::Fixed(one_way));
            let seconds = detect(&mut cluster_on(network, 24, 24, timing, 1), 1);
            assert!(seconds <= 3.0 * nearby, "{timing:?} at {one_way:?}: {seconds} s");
        }
    }
}

#[test]
#[ignore = "needs --release"]
fn late_observers_report_a_mass_failure() {
    assert_detection(60, 30, [11.8, 3.0 * 17.9, 3.0 * 25.8, 3.0 * 17.4]);
}

#[test]
fn one_pause_does_not_delay_later_reports() {
    for (pause, limit) in [(1, 8.0), (4, 11.0), (15, 8.0), (60, 8.5)] {
        let mut world = cluster(24, 0, Timing::Punctual, 1);
        world.freeze(MemberIdx(0));
        world.run_for(pause * SECOND);
        world.release(MemberIdx(0));
        world.run_for(SECOND);
        let seconds = detect(&mut world, 12);
        assert!(seconds < limit, "{seconds} s after a pause of {pause} s");
    }
}

#[test]
fn late_member_refutes_at_once_and_accuses_nobody() {
    let late = MemberIdx(0);
    let is_alive = |world: &Cluster| {
        world.running().all(|(_, node)| node.state(late) == Some(MemberState::Alive))
    };
    for timing in [Timing::Late, Timing::Tick] {
        let mut world = cluster(24, 1, timing, 1);
        assert_eq!(world.observer.suspicions, 0, "{timing:?} delays no ack");
        for _ in 0..3 {
            world.hold(late);
            world.run_for(4 * SECOND);
            assert!(!is_alive(&world));
            world.release(late);
            let seconds = run_until(&mut world, SECOND, is_alive);
            assert!(seconds <= 0.1, "{timing:?}: {seconds} s");
            world.run_for(10 * SECOND);
        }
        assert_eq!(world.observer.deaths.len(), 0, "{timing:?}");
    }
}

fn recovery(nodes: u32, trigger: Trigger, headroom: f64) -> Option<Recovery> {
    let experiment = Overload { nodes, trigger, headrooms: vec![headroom], limit: 60 * SECOND };
    Contender::named("swim", nodes).unwrap().run(&experiment, 1)
}

#[test]
fn recovery_needs_headroom() {
    assert!(recovery(16, Trigger::Pause, 16.0).is_some_and(|it| it.seconds <= 12.0));
    assert!(recovery(16, Trigger::Pause, 0.5).is_none());
}

#[test]
#[ignore = "needs --release"]
fn overload_ends_with_its_cause() {
    for trigger in [Trigger::Pause, Trigger::Partition, Trigger::MassStart] {
        let run = recovery(100, trigger, 4.0);
        assert!(run.is_some_and(|it| it.seconds <= 40.0), "{trigger:?}: {run:?}");
    }
}
