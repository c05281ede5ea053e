//! Experiments in small clusters: each measures what its documentation says.

use std::time::Duration;

use swim_core::engine::MemberIdx;
use swim_sim::contender::{Contender, Experiment};
use swim_sim::network::{Latency, Network};
use swim_sim::node::Node as _;
use swim_sim::nodes::swim::{Setup, SwimNode};
use swim_sim::scenarios::{
    Agreement, Anomalies, Boot, Cluster, Dissemination, Events, Fault, Join, Load, Machines,
    MassJoin, Partition, Rapid,
};
use swim_sim::world::{Cpu, World};

fn network() -> Network {
    Network::new(Latency::Fixed(Duration::from_millis(1)))
}

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn run_with<E: Experiment>(name: &str, experiment: &E, seed: u64) -> E::Outcome {
    Contender::named(name, 32).expect("a contender").run(experiment, seed)
}

fn run<E: Experiment>(experiment: &E, seed: u64) -> E::Outcome {
    run_with("swim", experiment, seed)
}

/// Returns a processor that needs this time for each packet.
fn busy(millis: u64) -> Option<Cpu> {
    Some(Cpu { per_packet: Duration::from_millis(millis), per_kilobyte: Duration::ZERO })
}

#[test]
fn new_member_knows_all_after_round_trips() {
    let join = Join { nodes: 16, network: network(), limit: secs(60) };
    let outcome = run(&join, 1);
    assert!(outcome.joiner_half <= outcome.joiner_all);
    assert!(outcome.joiner_all.is_some_and(|seconds| (0.002..0.02).contains(&seconds)));
    assert!(outcome.half <= outcome.most && outcome.most <= outcome.all);
    assert!(outcome.all.is_some());
}

#[test]
fn join_and_leave_reach_all_members() {
    for name in ["swim", "memberlist", "foca"] {
        let dissemination = Dissemination { nodes: 16, network: network(), limit: secs(60) };
        let outcome = run_with(name, &dissemination, 1);
        for reach in [outcome.join, outcome.leave] {
            assert!(reach.half.is_some() && reach.half <= reach.most, "{name}: {reach:?}");
            assert!(reach.most <= reach.all && reach.all.is_some(), "{name}: {reach:?}");
        }
    }
}

#[test]
fn events_reach_all_members_once_and_in_order() {
    let (length, limit) = (secs(4), secs(60));
    let events = Events { nodes: 16, network: network(), count: 200, length, bytes: 64, limit };
    let outcome = run(&events, 1);
    assert_eq!((outcome.delivered, outcome.rejected, outcome.disorder), (1.0, 0, 0), "{outcome:?}");
    assert_eq!(outcome.repeated, 0);
    assert_eq!((outcome.times.len(), Some(outcome.times.max())), (200, outcome.slowest));
    assert!(outcome.half <= outcome.all && outcome.all <= outcome.slowest, "{outcome:?}");
    assert!(outcome.all.is_some_and(|seconds| seconds < 2.0), "{outcome:?}");
    assert_eq!((outcome.suspicions, outcome.deaths), (0, 0));
}

/// The probe rings are alike, because all nodes learned of the others in the same order.
#[test]
#[ignore = "needs --release"]
fn many_events_spread_fast_despite_equal_probe_rings() {
    let (length, limit) = (secs(5), secs(60));
    let events = Events { nodes: 300, network: network(), count: 50, length, bytes: 64, limit };
    let outcome = run(&events, 1);
    assert!(outcome.slowest.is_some_and(|seconds| seconds < 1.0), "{outcome:?}");
}

#[test]
fn busy_seed_serves_joins_one_by_one() {
    let at_once = |seed_cpu| {
        let (within, limit) = (Duration::ZERO, secs(60));
        run(&Boot { nodes: 20, network: network(), within, seed_cpu, limit }, 1)
    };
    let (idle, busy) = (at_once(None), at_once(busy(20)));
    assert!(idle.half < busy.half, "{idle:?} {busy:?}");
    // The last of 19 waits for the others.
    assert!(busy.all.is_some_and(|seconds| seconds >= 19.0 * 0.02), "{busy:?}");
    let shares = busy.progress.windows(2).map(|pair| (pair[0].1, pair[1].1));
    assert!(shares.clone().all(|(before, after)| before <= after));
    assert_eq!(busy.progress.last().map(|last| last.1), Some(1.0));
}

#[test]
#[ignore = "needs --release"]
fn slow_seed_shares_a_mass_join() {
    let per_packet = Duration::from_millis(1);
    let seed_cpu = Some(Cpu { per_packet, per_kilobyte: 2 * per_packet });
    let (within, limit) = (Duration::ZERO, secs(10));
    let boot = run(&Boot { nodes: 300, network: network(), within, seed_cpu, limit }, 1);
    // A list for each node would take 300² / 2 records of 20 bytes.
    assert!(boot.all.is_some() && boot.seed_bytes < 600_000.0, "{boot:?}");
}

#[test]
fn mass_join_delivers_each_record_about_once() {
    let (nodes, limit) = (150, secs(10));
    let agents = Contender::named("swim", nodes).expect("a contender").with_extensions();
    let join = agents.run(&MassJoin { nodes, network: network(), limit }, 1);
    assert!(join.all.is_some_and(|seconds| seconds < 1.5), "{join:?}");
    assert!(join.synced.is_some_and(|seconds| seconds < 0.5), "{join:?}");
    // Each node sends 76 kB if it gossips every record.
    assert!(join.traffic.bytes() < 50_000 * u64::from(nodes), "{join:?}");
    assert!(join.traffic.streams < 16 * u64::from(nodes), "{join:?}");
}

#[test]
fn busy_node_handles_waiting_packets_later() {
    let setup = Setup::product();
    let make = move |me, boot, seed| SwimNode::new(&setup, me, boot, seed);
    let mut world = World::new(1, network(), make, ());
    let [seed, first, second] = [0, 1, 2].map(MemberIdx);
    [seed, first, second].into_iter().for_each(|node| world.start(node));
    world.set_cpu(seed, busy(100));
    world.join(first, &[seed]);
    world.join(second, &[seed]);
    let served = |world: &World<SwimNode, ()>| {
        let joined = [first, second].into_iter().filter_map(|node| world.node(node));
        joined.filter(|node| node.live_count() > 1).count()
    };
    for (millis, expected) in [(90, 0), (60, 1), (100, 2)] {
        world.run_for(Duration::from_millis(millis));
        assert_eq!(served(&world), expected, "at {}", world.now());
    }
}

#[test]
fn partitioned_halves_merge_again() {
    let (length, limit) = (secs(60), secs(120));
    let partition = Partition { nodes: 12, network: network(), length, limit };
    let outcome = run(&partition, 1);
    assert!(outcome.apart && outcome.healed.is_some(), "{outcome:?}");
    assert_eq!(run_with("memberlist", &partition, 1).healed, None, "memberlist does not reconnect");
}

#[test]
fn members_agree_again_after_each_change() {
    let (stable_for, length) = (secs(10), secs(30));
    for seed in 0..4 {
        let outcome = run(&Agreement { nodes: 12, network: network(), stable_for, length }, seed);
        for phase in [outcome.crash, outcome.join, outcome.healing] {
            assert!(phase.live < 10.0 && phase.two_leaders < 1.0, "seed {seed}: {outcome:?}");
        }
        // The side that was cut off may need a while to detect that most members are gone.
        let cut_off = outcome.partition.two_leaders;
        assert!(cut_off < 20.0, "seed {seed}: {outcome:?}");
        // After the partition, both leaders stay until the members of the other side are stable.
        assert!(outcome.healing.leader > 5.0, "seed {seed}: {outcome:?}");
    }
}

#[test]
fn plain_swim_matches_the_load_of_its_paper() {
    let load = Load { nodes: 24, network: network(), period: secs(1), periods: 40 };
    let runs: Vec<_> = (0..60).map(|seed| run_with("swim2002", &load, seed)).collect();
    let sent: Vec<f64> = runs.iter().flat_map(|it| it.sent.iter().copied()).collect();
    let mean = |values: &[f64]| values.iter().sum::<f64>() / values.len() as f64;
    assert!((1.98..=2.02).contains(&mean(&sent)), "{}", mean(&sent));
    // The first failed ping is sent after 1 period on average, and fails at its end.
    let first: Vec<f64> = runs.iter().filter_map(|it| it.first).collect();
    assert_eq!(first.len(), runs.len());
    assert!((1.6..2.4).contains(&mean(&first)), "{}", mean(&first));
    // The logistic curve of the paper: 1.6 periods to half of 23, 3.2 to all but one.
    let half: Vec<f64> = runs.iter().filter_map(|it| it.half).collect();
    assert!((1.2..2.4).contains(&mean(&half)), "{}", mean(&half));
}

#[test]
fn crashed_members_are_removed_for_good() {
    let (fault, length) = (Fault::Crash, secs(30));
    let crash = Rapid { nodes: 24, faulty: 2, fault, network: network(), length };
    let outcome = run(&crash, 1);
    assert!(outcome.all_removed.is_some() && outcome.all_marked == outcome.all_removed);
    assert_eq!((outcome.back, outcome.healthy_marked, outcome.false_deaths), (0, 0, 0));
    assert_eq!((outcome.changes, outcome.late_changes), (2.0, 0.0));
    assert_eq!(outcome.samples.len(), 30);
    let last = outcome.samples.last().expect("a sample");
    assert_eq!((last.least, last.most, last.views, last.marked), (22, 22, 1, 1.0));
}

#[test]
fn memberlist_removes_isolated_members_and_never_marks_them() {
    let (fault, length) = (Fault::PeriodicIsolation, secs(40));
    let isolation = Rapid { nodes: 24, faulty: 2, fault, network: network(), length };
    let outcome = run_with("memberlist", &isolation, 1);
    let sizes = |second: usize| {
        let sample = outcome.samples[second - 1];
        (sample.least, sample.most)
    };
    assert_eq!((sizes(1), sizes(20), sizes(40)), ((24, 24), (22, 22), (24, 24)));
    assert!(outcome.all_removed.is_some() && outcome.all_marked.is_none(), "{outcome:?}");
    assert!(outcome.samples.iter().all(|sample| sample.marked == 0.0));
}

#[test]
fn member_with_very_slow_processor_is_declared_dead() {
    let machines = |slow, cpu, drift| Machines {
        nodes: 16,
        network: network(),
        length: secs(60),
        drift,
        slow,
        cpu,
    };
    let slow = run(&machines(2, busy(2_000), 0), 1);
    assert!(slow.slow_deaths >= 2 * 14 && slow.false_deaths == 0, "{slow:?}");
    let drift = run(&machines(0, None, 10_000), 1);
    assert_eq!((drift.slow_deaths, drift.false_deaths, drift.suspicions), (0, 0, 0));
    assert!(drift.first.is_some() && drift.first <= drift.all);
}

#[test]
fn cluster_experiment_measures_an_idle_cluster() {
    let (length, limit) = (secs(60), secs(60));
    let outcome = run(&Cluster { nodes: 16, network: network(), length, limit }, 1);
    assert_eq!((outcome.suspected, outcome.declared_dead), (0, 0));
    let rate = outcome.traffic.datagrams as f64 / 60.0 / 16.0;
    assert!((1.9..2.2).contains(&rate), "{rate}");
    assert!(outcome.crash_first.is_some() && outcome.crash_first <= outcome.crash_all);
    assert!(outcome.join_all.is_some() && outcome.joiner_all.is_some());
}

#[test]
fn anomalies_end_after_two_minutes() {
    let length = |duration, interval| {
        let [duration, interval] = [duration, interval].map(Duration::from_millis);
        let anomalies = Anomalies { nodes: 9, slow: 1, duration, interval: Some(interval) };
        anomalies.length().as_secs_f64()
    };
    assert!((length(32_768, 16_384) - (3.0 * 32.768 + 2.0 * 16.384)).abs() < 1e-9);
    assert!((length(60_000, 1) - 120.001).abs() < 1e-9);
    assert!((120.0..120.2).contains(&length(128, 1)));
}
