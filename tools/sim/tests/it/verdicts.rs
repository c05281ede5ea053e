//! Verdicts of whole nodes in pauses, crashes and partial outages.

use std::time::Duration;

use swim_core::Options;
use swim_core::engine::MemberIdx;
use swim_sim::contender::Contender;
use swim_sim::network::Network;
use swim_sim::nodes::whole::WholeNode;
use swim_sim::oracle::Oracle;
use swim_sim::scenarios::{Disturbance, Verdicts, VerdictsOutcome, Zone};
use swim_sim::world::World;

const SECOND: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_secs(5);

fn runs(nodes: u32, disturbance: Disturbance, seeds: u64) -> Vec<VerdictsOutcome> {
    let swim = Contender::named("swim", nodes).unwrap();
    let experiment = Verdicts { nodes, network: Network::default(), disturbance };
    (0..seeds).map(|seed| swim.run(&experiment, seed)).collect()
}

/// Returns the median of the seconds until all know, and checks that no running member died.
fn median(nodes: u32, disturbance: Disturbance, seeds: u64) -> f64 {
    let runs = runs(nodes, disturbance, seeds);
    assert!(runs.iter().all(|run| run.false_deaths == 0), "{runs:?}");
    let mut times: Vec<f64> = runs.iter().map(|run| run.all_know.unwrap()).collect();
    times.sort_by(f64::total_cmp);
    times[times.len() / 2]
}

fn world(seed: u64, nodes: u32) -> World<WholeNode, Oracle> {
    let make = |member, boot, seed| WholeNode::new(&Options::lan(), member, boot, seed);
    let mut world = World::new(seed, Network::default(), make, Oracle::default());
    world.add_converged(nodes);
    world
}

#[test]
#[ignore = "needs --release"]
fn five_silent_seconds_cause_no_death() {
    for nodes in [2, 3, 5, 12, 40] {
        let third = (nodes >= 12).then_some(Disturbance::ThirdCutOff(PAUSE));
        for silence in
            [Disturbance::Pause(PAUSE), Disturbance::Silence(PAUSE)].into_iter().chain(third)
        {
            let runs = runs(nodes, silence, 6);
            assert!(runs.iter().all(|run| run.false_deaths == 0), "{nodes}: {silence:?}");
        }
    }
}

#[test]
fn crash_is_known_within_a_second() {
    for (nodes, limit) in [(2, 0.5), (5, 0.5), (12, 0.6), (100, 1.0)] {
        assert!(median(nodes, Disturbance::Crash(1), 3) < limit, "{nodes} nodes");
    }
}

#[test]
fn silent_host_is_known_in_six_seconds() {
    assert!(median(4, Disturbance::HostFailure(1), 31) < 6.1);
}

#[test]
fn no_silent_host_waits_long_for_a_probe() {
    for (nodes, seeds, limit) in [(4, 30, 6.5), (40, 10, 7.5)] {
        let runs = runs(nodes, Disturbance::HostFailure(1), seeds);
        assert!(runs.iter().all(|run| run.all_know.unwrap() < limit), "{runs:?}");
    }
}

#[test]
fn member_that_starts_later_follows_the_schedule() {
    for seed in 0..10 {
        let mut world = world(seed, 1);
        for member in (1..4).map(MemberIdx) {
            world.run_for(SECOND * 13 / 10);
            world.start(member);
            world.join(member, &[MemberIdx(0)]);
        }
        world.run_for(10 * SECOND + SECOND * seed as u32 / 10);
        world.crash(MemberIdx(0));
        world.run_for(SECOND * 13 / 2);
        assert_eq!(world.observer.deaths.len(), 3, "seed {seed}");
    }
}

#[test]
#[ignore = "needs --release"]
fn bridge_reports_no_death_and_nobody_twice() {
    for is_one_way in [false, true] {
        for run in runs(25, Disturbance::Bridge { bridges: 1, is_one_way }, 4) {
            assert_eq!((run.within_reach, run.repeated), (0, 0));
        }
    }
}

#[test]
#[ignore = "needs --release"]
fn suspicions_find_the_one_bridge() {
    let runs = runs(100, Disturbance::Bridge { bridges: 1, is_one_way: true }, 6);
    assert!(runs.iter().all(|run| run.false_deaths == 0), "{runs:?}");
}

#[test]
fn slow_member_stays_alive() {
    for nodes in [4, 12, 40] {
        let runs = runs(nodes, Disturbance::Slow(SECOND / 10), 2);
        assert!(runs.iter().all(|run| run.false_deaths == 0), "{nodes} nodes");
    }
}

#[test]
fn returning_side_spreads_no_verdict() {
    for run in runs(24, Disturbance::ThirdCutOff(8 * SECOND), 4) {
        assert_eq!(run.within_reach, 0);
    }
}

#[test]
#[ignore = "needs --release"]
fn mass_failures_are_known_within_seconds() {
    // Some have lost both watchers, and wait for the tolerated pause.
    assert!(median(12, Disturbance::Crash(9), 5) < 7.0);
    assert!(median(100, Disturbance::HostFailure(50), 3) < 15.0);
    assert!(median(100, Disturbance::HostFailure(90), 3) < 30.0);
}

#[test]
#[ignore = "needs --release"]
fn silent_zone_is_known_almost_like_one_host() {
    let swim = Contender::named("swim", 100).unwrap();
    let mean = |victims, are_adjacent| {
        let (network, limit) = (Network::default(), 60 * SECOND);
        let zone = Zone { nodes: 100, network, victims, are_adjacent, is_crash: false, limit };
        (0..5).map(|seed| swim.run(&zone, seed).all_know.unwrap()).sum::<f64>() / 5.0
    };
    let (one, random, adjacent) = (mean(1, false), mean(50, false), mean(50, true));
    assert!(random.max(adjacent) < 1.3 * one, "{one}, {random}, {adjacent}");
}

#[test]
fn pause_behind_a_rejecting_firewall_is_tolerated() {
    // The firewall is there from the start, or comes long before the pause.
    for (seed, added_after) in [(1, 0), (2, 0), (3, 20), (4, 20)] {
        let (mut world, member) = (world(seed, 8), MemberIdx(3));
        world.run_for(added_after * SECOND);
        world.reject_streams(member);
        world.run_for(if added_after == 0 { 5 } else { 250 } * SECOND);
        world.freeze(member);
        world.run_for(PAUSE);
        world.release(member);
        world.run_for(10 * SECOND);
        assert_eq!(world.observer.deaths.len(), 0, "seed {seed}");
    }
}

#[test]
fn repeated_short_outages_do_not_add_up() {
    for seed in 0..6 {
        let mut world = world(seed, 8);
        world.run_for(10 * SECOND);
        for _ in 0..8 {
            world.network.split((0..8).map(|node| u16::from(node == 3)).collect());
            world.run_for(4 * SECOND);
            world.network.heal();
            world.run_for(2 * SECOND);
        }
        assert_eq!(world.observer.deaths.len(), 0, "seed {seed}");
    }
}

#[test]
fn leave_is_no_crash() {
    for (seed, nodes) in [(1, 2), (2, 5), (3, 100)] {
        let mut world = world(seed, nodes);
        world.run_for(10 * SECOND);
        world.leave(MemberIdx(1));
        world.run_for(SECOND / 10);
        world.kill(MemberIdx(1));
        world.run_for(10 * SECOND);
        assert_eq!(world.observer.deaths.len(), 0, "{nodes} nodes");
    }
}
